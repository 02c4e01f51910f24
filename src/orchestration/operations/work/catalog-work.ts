/**
 * Turns compiled catalogs into signed work.
 *
 * If possible, each catalog becomes a package: it is encrypted for the targets and stored once, and their orders only refer to it. A relay
 * shows that it can read packages by publishing a public key, `catalogKey`. Otherwise the orders contain the plain catalogs.
 */
import { FuturestoreError } from '../../../protocol/index.ts';
import { nodeNamesText } from '../../plans/index.ts';
import type { CatalogKey, Work } from '../../plans/index.ts';
import type { OperationContext } from '../context.ts';
import { refuseOldRelays } from '../nodes/known-nodes.ts';
import type { Targets } from '../nodes/targets.ts';
import { encryptFor, packageOf, storePackage } from './packages.ts';
import { signForNodes } from './signed-work.ts';
import type { Signer } from './signed-work.ts';

interface CatalogWork {
  readonly work: Work;
  /** Set if the catalogs are sent unencrypted: the reason why. */
  readonly exposedBecause?: string;
}

/** The public keys of those targets that have published one, by node. */
const catalogKeysOf = ({ nodes, known }: Targets): Map<string, CatalogKey> => {
  const nodeRecords = new Map(known.map(({ name, nodeRecord }) => [name, nodeRecord]));
  const keys = new Map<string, CatalogKey>();
  for (const node of nodes) {
    const key = nodeRecords.get(node)?.catalogKey;
    if (key !== undefined) keys.set(node, key);
  }
  return keys;
};

/** Builds the work that applies `catalogs`, which are JSON strings, in sequence. */
export const catalogWork = async (
  context: OperationContext,
  catalogs: readonly string[],
  targets: Targets,
  signer: Signer,
): Promise<CatalogWork> => {
  const { nodes, known } = targets;
  refuseOldRelays(nodes, known);
  const signedWork = async (
    kind: 'catalog' | 'encrypted_catalog',
    contents: readonly string[],
  ): Promise<Work> => ({
    kind: 'apply',
    sections: await Promise.all(
      contents.map(async (content) => ({
        kind: 'catalog' as const,
        signed: await signForNodes(kind, content, nodes, signer),
      })),
    ),
  });
  const keys = catalogKeysOf(targets);
  const nodesWithoutKey = new Set(nodes.filter((node) => !keys.has(node)));
  if (nodesWithoutKey.size > 0) {
    const exposedBecause = `${nodeNamesText(nodesWithoutKey)} cannot decrypt catalogs: the relay lacks permission to get shared/futurestore/**`;
    return { work: await signedWork('catalog', catalogs), exposedBecause };
  }
  const packages = await Promise.all(
    catalogs.map(async (catalog) => packageOf(await encryptFor(context, catalog, keys))),
  );
  const references = packages.map(({ place }) => JSON.stringify(place));
  const work = await signedWork('encrypted_catalog', references);
  try {
    for (const encrypted of packages) await storePackage(context, encrypted);
    return { work };
  } catch (error) {
    // Without permission to store packages, the catalogs go into the order unencrypted.
    if (!(error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED')) throw error;
    return { work: await signedWork('catalog', catalogs), exposedBecause: error.message };
  }
};
