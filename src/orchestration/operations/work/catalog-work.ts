/** Turns compiled catalogs into signed work. Each catalog is encrypted for the targets and stored once, and their orders only refer to it. */
import type { Work } from '../../plans/model/index.ts';
import type { OperationContext } from '../context.ts';
import { refuseOldRelays } from '../nodes/known-nodes.ts';
import type { Targets } from '../nodes/targets.ts';
import { encryptedPackage, storePackage } from './packages.ts';
import { signForNodes } from './signed-work.ts';
import type { Signer } from './signed-work.ts';

/** Builds the work that applies `catalogs`, which are JSON strings, in sequence. */
export const catalogWork = async (
  context: OperationContext,
  catalogs: readonly string[],
  targets: Targets,
  signer: Signer,
): Promise<Work> => {
  const { nodes, known } = targets;
  refuseOldRelays(nodes, known);
  const packages = await Promise.all(catalogs.map((catalog) => encryptedPackage(context, catalog, targets)));
  const sections = await Promise.all(
    packages.map(async ({ place }) => ({
      kind: 'catalog' as const,
      signed: await signForNodes('encrypted_catalog', JSON.stringify(place), nodes, signer),
    })),
  );
  for (const encrypted of packages) await storePackage(context, encrypted);
  return { kind: 'apply', sections };
};
