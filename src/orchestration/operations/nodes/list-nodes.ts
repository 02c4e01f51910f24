/** The status of nodes and of their Puppet runs. */
import { bySeverity } from '../../waits/index.ts';
import type { NodeRun } from '../../waits/index.ts';
import { clusterTime } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { explainStalledRuns } from '../waits/stuck-runs.ts';
import { waitingRecords } from '../waits/wait-facts.ts';
import { readPuppetRuns, outdatedValuesByNode } from './node-runs.ts';
import type { ReplacedValue } from './node-runs.ts';
import { nodeStates } from './node-states.ts';
import type { NodeStateWithRecord } from './node-states.ts';
import { selectAmong, selectAmongAll } from './selection.ts';
import { rerunReasons } from './reruns.ts';

export interface NodeList {
  /** Nodes with problems come first. */
  readonly states: readonly NodeStateWithRecord[];
  readonly nowMs: number;
}

/** Without selectors: all nodes. */
export const listNodes = async (
  context: OperationContext,
  selectors: readonly string[],
): Promise<NodeList> => {
  const { client, timeoutMs } = context;
  const nowMs = await clusterTime(context);
  const records = await waitingRecords(client, timeoutMs);
  const all = await nodeStates(client, '*', { timeoutMs, nowMs, records, outcomes: true });
  const candidates = [...all.values()].map((state) => ({ name: state.node, ...state }));
  const selected =
    selectors.length === 0 ? [...all.keys()] : await selectAmong(context, selectors, candidates);
  const found = selected.flatMap((node) => all.get(node) ?? []);
  const latestRuns = found.flatMap(({ runs }) => runs.slice(0, 1));
  const stallExplanations = await explainStalledRuns(client, latestRuns, { timeoutMs, nowMs });
  // A node that waits for a value on which nothing is working is shown as a problem, with the explanation.
  const states = found.map((state): NodeStateWithRecord => {
    const [run] = state.runs;
    const explanation = run && stallExplanations.get(run);
    return explanation === undefined || state.status !== 'waiting'
      ? state
      : { ...state, tone: 'bad', detail: explanation };
  });
  return { states: states.sort(bySeverity), nowMs };
};

export interface NodeRunList {
  /** `reason`: why an automatic rerun was started. */
  readonly runs: readonly (NodeRun & { readonly reason: string | undefined })[];
  /** By node: the values that it used and that have been replaced since. */
  readonly replaced: ReadonlyMap<string, readonly ReplacedValue[]>;
}

/** Whether the selector is just a node's name, such as `web1.example.com`. */
export const isPlainName = (selector: string): boolean => /^[\w.~:-][\w.~:@-]*$/.test(selector);

/** Without selectors: the runs of all nodes. */
export const listNodeRuns = async (
  context: OperationContext,
  selectors: readonly string[],
): Promise<NodeRunList> => {
  const { client, timeoutMs } = context;
  // An empty filter matches all nodes.
  const filter = selectors.includes('*') ? [] : selectors;
  // Plain names are not looked up in the node records, because a node that is gone or has no relay can still have runs.
  const nodes = filter.every(isPlainName) ? filter : await selectAmongAll(context, selectors);
  const isForAllNodes = nodes.length === 0;
  const found = await readPuppetRuns(client, timeoutMs, isForAllNodes ? undefined : nodes);
  if (selectors.length > 0 && found.length === 0)
    throw new OrchestrationError(
      'not_found',
      `no Puppet runs found for ${selectors.join(', ')}: only those that use the futurestore module are recorded`,
    );
  const stallExplanations = await explainStalledRuns(client, found, {
    timeoutMs,
    nowMs: await clusterTime(context),
  });
  const rerunReasonByRun = await rerunReasons(context, nodes);
  const runs = found.map((run) => ({
    ...run,
    detail: stallExplanations.get(run) ?? run.detail,
    reason: rerunReasonByRun.get(`${run.node}/${run.id}`),
  }));
  return { runs, replaced: await outdatedValuesByNode(client, runs, timeoutMs) };
};
