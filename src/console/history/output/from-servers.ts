/**
 * Builds the history's first records of a finished run's output, from what the servers have: the last 4 KiB in each order's result.
 * Output that is incomplete gets the problem `pending`, and the console fetches it from the node later.
 */
import { expectsOutput, ifAllowed, listAll, outputSources } from '../../../orchestration/operations/index.ts';
import type { OutputSource, StoreReader } from '../../../orchestration/operations/index.ts';
import {
  stepsByName,
  hasPrivateOutput,
  isOk,
  isOutcome,
  type Step,
  type TargetStatus,
  type TargetView,
} from '../../../orchestration/plans/model/index.ts';
import {
  wasNeverBegun,
  planView,
  readRunFacts,
  type RunFacts,
} from '../../../orchestration/plans/engine/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { orderKey, orderResultKey, planResultKey, planRunKey } from '../../../protocol/keys/index.ts';
import type { OutputSettings } from '../../settings.ts';
import { isEntryOfRun, type EntrySummary } from '../records.ts';
import {
  needsFetch,
  nodeLimits,
  truncateToLimit,
  type ArchivedOutput,
  type NodeOutput,
  type RunProblem,
} from './records.ts';

const timeoutMs = 10_000;

/** An empty record for the order that `source` describes. Records are grouped by node, so they do not repeat its name. */
const pendingOutput = (source: OutputSource): ArchivedOutput => {
  const { node: _node, ...origin } = source.origin;
  return { ...origin, order: source.order, text: '', omittedBytes: 0, problem: 'pending' };
};

/** The record for an order that the servers still have, in `source.stored`. `isExpected` means that the node should have output. */
const outputFromResult = (source: OutputSource): ArchivedOutput => {
  const output = { ...pendingOutput(source), isExpected: expectsOutput(source.stored) };
  const tail = source.stored?.result?.output;
  if (tail === undefined) return output;
  const { text, bytes } = tail;
  const omittedBytes = Math.max(0, bytes - Buffer.byteLength(text));
  // Invalid UTF-8 was replaced by the longer U+FFFD, so a string that contains it may be truncated even if the sizes match.
  const isWhole = omittedBytes === 0 && !text.includes('\uFFFD');
  return { ...output, text, omittedBytes, printedBytes: bytes, problem: isWhole ? undefined : 'pending' };
};

/** The most attempts that the step's `tries` allow for this order. Only the node knows how many were made. */
const attemptsMaxOf = (step: Step | undefined, { origin }: OutputSource): number => {
  const { tries = 1, check } = step ?? {};
  return origin.phase === 'check' ? tries * (check?.tries ?? 1) : tries;
};

const hasRun = (status: TargetStatus): boolean => status !== 'skipped' && status !== 'cancelled';
const hasFailed = (status: TargetStatus): boolean => hasRun(status) && isOutcome(status) && !isOk(status);

/** The record for an order that the servers do not have: it was deleted, or never given. Undefined if it cannot have run. */
const outputOfMissingOrder = (
  facts: RunFacts,
  source: OutputSource,
  status: TargetStatus,
): ArchivedOutput | undefined => {
  const areAllOrdersDeleted = facts.orders.size === 0;
  // Without the orders, only the node knows whether it had started before the cancellation.
  const mayHaveRun = hasRun(status) || (status === 'cancelled' && areAllOrdersDeleted);
  if (!mayHaveRun) return undefined;
  // An order with a phase is a reboot or a check, which the target may never have reached.
  const isMainWork = source.origin.phase === undefined;
  return {
    ...pendingOutput(source),
    attemptsMax: attemptsMaxOf(stepsByName(facts.run.plan).get(source.origin.step), source),
    isExpected: hasRun(status) && areAllOrdersDeleted && isMainWork,
  };
};

/** The record for one order, whose target has this status. Undefined if the order never ran. */
const outputOfOrder = (
  futures: ReadonlyMap<string, Future>,
  facts: RunFacts,
  source: OutputSource,
  status: TargetStatus,
): ArchivedOutput | undefined => {
  const { order, stored } = source;
  const isSensitive = [order, orderResultKey(order)].some((key) => futures.get(key)?.sensitive);
  if (isSensitive) return { ...pendingOutput(source), problem: 'private' };
  if (stored === undefined) return outputOfMissingOrder(facts, source, status);
  return wasNeverBegun(stored) ? undefined : outputFromResult(source);
};

const targetId = (step: string, node: string): string => `${step}/${node}`;

/** The targets by `targetId`. For a resumed run, it omits those that the earlier run completed, unless they got a new order. */
const targetsOf = (facts: RunFacts): ReadonlyMap<string, TargetView> => {
  const targets = new Map<string, TargetView>();
  for (const step of planView(facts).steps)
    for (const target of step.targets) targets.set(targetId(step.name, target.node), target);
  const completedEarlier = facts.run.resumes?.done ?? {};
  for (const [step, nodes] of Object.entries(completedEarlier)) {
    for (const node of nodes) {
      const firstOrder = orderKey(node, facts.id, `${step}.1`);
      if (!facts.orders.has(firstOrder)) targets.delete(targetId(step, node));
    }
  }
  return targets;
};

interface RunOutputs {
  readonly byNode: ReadonlyMap<string, readonly ArchivedOutput[]>;
  readonly failedNodes: ReadonlySet<string>;
}

const collectOutputs = (futures: ReadonlyMap<string, Future>, facts: RunFacts): RunOutputs => {
  const targets = targetsOf(facts);
  const nodes = new Set([...targets.values()].map(({ node }) => node));
  const byNode = new Map<string, ArchivedOutput[]>();
  const failedNodes = new Set<string>();
  for (const source of outputSources(facts, nodes)) {
    const { step, node } = source.origin;
    const status = targets.get(targetId(step, node))?.status ?? 'skipped';
    const output = outputOfOrder(futures, facts, source, status);
    if (output === undefined) continue;
    byNode.set(node, [...(byNode.get(node) ?? []), output]);
    if (hasFailed(status)) failedNodes.add(node);
  }
  return { byNode, failedNodes };
};

/** Matches the keys of the run's orders. If the run has only one node, as most do, it names it: `*` makes the server visit every node. */
const ordersPattern = (run: string, steps: readonly Step[]): string => {
  const nodes = [...new Set(steps.flatMap(({ targets }) => targets))];
  const onlyNode = nodes.length === 1 ? nodes[0] : undefined;
  return orderKey(onlyNode ?? '*', run, '**');
};

/** The futures of the run, its result and its orders, or the reason why the run's output cannot be kept. */
const fetchRunFutures = async (
  client: StoreReader,
  summary: EntrySummary,
): Promise<ReadonlyMap<string, Future> | RunProblem> => {
  const { plan, run = '' } = summary;
  const keys = [planRunKey(plan, run), planResultKey(plan, run)];
  const [runFuture, result] = await Promise.all(keys.map((key) => ifAllowed(client.get(key, { timeoutMs }))));
  if (runFuture === undefined || result === undefined || !isEntryOfRun(summary, runFuture))
    return 'unreadable';
  const futures = new Map([runFuture, result].map((future) => [future.key, future]));
  const compiledPlan = readRunFacts(futures)?.run.plan;
  if (compiledPlan === undefined) return 'unreadable';
  if (runFuture.sensitive || hasPrivateOutput(compiledPlan)) return 'private';
  const orderFutures = await listAll(client, ordersPattern(run, compiledPlan.steps), {
    timeoutMs,
    values: true,
  });
  for (const future of orderFutures) futures.set(future.key, future);
  return futures;
};

/** A record for each node that may have printed something, or the reason why the run's output cannot be kept. */
export const readOutputFromServers = async (
  client: StoreReader,
  summary: EntrySummary,
  settings: OutputSettings,
  nowMs: number,
): Promise<RunProblem | readonly NodeOutput[]> => {
  const futures = await fetchRunFutures(client, summary);
  if (typeof futures === 'string') return futures;
  const facts = readRunFacts(futures);
  if (facts === undefined) return 'unreadable';
  const { byNode, failedNodes } = collectOutputs(futures, facts);
  // Apply the size limits, which differ for failed nodes. `dueAtMs` schedules the fetch of whatever is missing.
  const limits = nodeLimits(settings, byNode.size, failedNodes.size);
  return [...byNode].map(([node, outputs]) => {
    const limit = failedNodes.has(node) ? limits.failed : limits.other;
    return {
      node,
      ...limit,
      outputs: truncateToLimit(outputs, limit.bytesMax),
      ...(outputs.some(needsFetch) && { dueAtMs: nowMs }),
    };
  });
};
