/** Signed catalogs as work for nodes. They are in the store once, and only these nodes can read them. */
import type { CatalogKey, KnownNode, StoredPackage, Work } from '../../orchestration/plans/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { VerbClient } from '../environment.ts';
import { catalogIn } from './catalog-text.ts';
import { namesOf } from './known-nodes.ts';
import { encryptFor, packageOf, publish } from './packages.ts';
import type { EncryptionOptions } from './packages.ts';
import { readText, signed } from './signed-work.ts';
import type { Signer } from './signed-work.ts';

interface Readers extends EncryptionOptions {
  readonly nodes: readonly string[];
  readonly known: readonly KnownNode[];
}

interface CatalogWork {
  readonly work: Work;
  /** Why others can read the catalogs, too. */
  readonly exposedBecause?: string;
}

/** `files`: as `puppet catalog compile` prints them. They are applied one after the other. */
export const catalogWork = async (
  client: VerbClient,
  files: readonly string[],
  { nodes, known, timeoutMs, warn }: Readers,
  signer: Signer,
): Promise<CatalogWork> => {
  const catalogs = await Promise.all(
    files.map(async (file) => catalogIn(await readText(file, signer.workingDirectory))),
  );
  const workOf = async (contents: readonly (string | StoredPackage)[]): Promise<Work> => ({
    kind: 'apply',
    sections: await Promise.all(
      contents.map(async (content) => ({
        kind: 'catalog' as const,
        signed:
          typeof content === 'string'
            ? await signed('catalog', content, nodes, signer)
            : await signed('encrypted_catalog', JSON.stringify(content), nodes, signer),
      })),
    ),
  });
  const cards = new Map(known.map(({ name, card }) => [name, card]));
  const keys = new Map<string, CatalogKey>();
  for (const node of nodes) {
    const key = cards.get(node)?.catalogKey;
    if (key !== undefined) keys.set(node, key);
  }
  const without = new Set(nodes.filter((node) => !keys.has(node)));
  if (without.size > 0) {
    const exposedBecause = `${namesOf(without)} can't read an encrypted one: the relay there is older, or may not get shared/futurestore/**`;
    return { work: await workOf(catalogs), exposedBecause };
  }
  const packages = await Promise.all(
    catalogs.map(async (catalog) => packageOf(await encryptFor(client, catalog, keys, { timeoutMs, warn }))),
  );
  const work = await workOf(packages.map(({ place }) => place));
  try {
    for (const one of packages) await publish(client, one, timeoutMs);
    return { work };
  } catch (error) {
    if (!(error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED')) throw error;
    return { work: await workOf(catalogs), exposedBecause: error.message };
  }
};
