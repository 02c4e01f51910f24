/** A run's scripts, files and secrets expire in the store, and only the nodes that have had an order keep a copy. */
import { nodeNamesText } from '../../plans/model/index.ts';
import { packagePartKey } from '../../../protocol/keys/index.ts';
import type { FinishedRun } from '../../plans/engine/index.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';

/** By a package's digest: the nodes that need it, and whether each has had an order for it. */
const nodesByPackage = ({
  value,
  result,
}: FinishedRun): ReadonlyMap<string, ReadonlyMap<string, boolean>> => {
  const results = new Map(result.steps.map((step) => [step.name, step]));
  const packages = new Map<string, Map<string, boolean>>();
  for (const { name, work, targets } of value.plan.steps) {
    const sent = work.kind === 'script' || work.kind === 'task' ? work.sent : undefined;
    if (sent === undefined || value.skip.includes(name)) continue;
    const nodes = packages.get(sent.digest) ?? new Map<string, boolean>();
    packages.set(sent.digest, nodes);
    const leftOut = results.get(name)?.leftOut ?? {};
    for (const node of targets)
      nodes.set(node, nodes.get(node) === true || leftOut[node]?.outcome !== 'skipped');
  }
  return packages;
};

/** Throws if a resume would certainly fail on a node, perhaps after draining it. */
export const refuseExpiredPayloads = async (
  { client, timeoutMs }: OperationContext,
  id: string,
  finished: FinishedRun,
): Promise<void> => {
  // The runs before it may have brought the copies.
  if (finished.value.resumes !== undefined) return;
  for (const [digest, nodes] of nodesByPackage(finished)) {
    const lacking = new Set([...nodes].flatMap(([node, hasHadOrder]) => (hasHadOrder ? [] : node)));
    if (lacking.size === 0 || (await client.get(packagePartKey(digest, 0), { timeoutMs }))?.value) continue;
    throw new OrchestrationError(
      'invalid_request',
      `the scripts, files or secrets of run ${id} have expired before they reached ${nodeNamesText(lacking)}: start a new run`,
    );
  }
};
