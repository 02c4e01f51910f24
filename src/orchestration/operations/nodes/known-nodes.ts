/** Reads the node records, and checks that the nodes accept a plan's orders. */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import {
  namedMax,
  oldRelaysProblem,
  ownScheduleText,
  nodeRecordsByName,
  unfitNodesProblem,
  type KnownNode,
  type Plan,
} from '../../plans/model/index.ts';
import { nodeRecordKey } from '../../../protocol/keys/index.ts';
import { nodesIn } from '../../plans/records/index.ts';
import type { StoreClient } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { listAll } from '../reads.ts';

export const knownNodes = async (client: StoreClient, timeoutMs: number): Promise<readonly KnownNode[]> =>
  nodesIn(await listAll(client, nodeRecordKey('*'), { timeoutMs, values: true }));

export const refuseUnfitNodes = (
  { steps }: Plan,
  nodes: readonly KnownNode[],
  skip: readonly string[] = [],
): void => {
  const problem = unfitNodesProblem(steps, nodeRecordsByName(nodes), skip);
  if (problem !== undefined) throw new OrchestrationError('unfit_nodes', problem);
};

/** For work that is prepared with its targets' help, before there is a plan to check. `known` has their records. */
export const refuseOldRelays = (nodes: readonly string[], known: readonly KnownNode[]): void => {
  const problem = oldRelaysProblem(nodes, nodeRecordsByName(known));
  if (problem !== undefined) throw new OrchestrationError('unfit_nodes', problem);
};

/** A message for each target that has no relay, and runs Puppet only on its own schedule. It explains why the run takes long. */
export const relaylessTargetNotices = (
  { steps }: Plan,
  nodes: readonly KnownNode[],
  nowMs: number,
): readonly string[] => {
  const targets = new Set(steps.flatMap((step) => step.targets));
  const lines = nodes.flatMap(({ name, nodeRecord }) =>
    nodeRecord?.ownSchedule === undefined || !targets.has(name)
      ? []
      : [escapeForTerminal(ownScheduleText(name, nodeRecord.ownSchedule, nowMs))],
  );
  const more = lines.length - namedMax;
  return more > 0 ? [...lines.slice(0, namedMax), `and likewise ${more} more nodes`] : lines;
};
