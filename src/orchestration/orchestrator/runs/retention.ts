/**
 * What to delete of finished runs: by age, and the oldest first when they exceed a limit.
 *
 * A run is deleted in two stages: first its orders with their results, and later its own records (plan, result and approvals).
 */
import { autoRerunPlanName, boltPlanName, ordersKeptMs } from '../../plans/model/index.ts';
import { orchestratorName } from '../../../protocol/events/index.ts';
import { parsePlanOrOrderKey } from '../../../protocol/keys/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { isSettled, type IndexedRun } from './run-index.ts';
import type { RunLimits } from '../run-limits.ts';

/** How many runs of each plan are kept beyond the first hour. The plan's older runs are called surplus. */
const runsKeptPerPlan = 50;
/** The minimum time that a finished run is kept, even over the limits: a command may still be reading its last results. */
const graceMs = 5000;

export interface Expired {
  readonly run: IndexedRun;
  /** What to delete: only the run's orders, or the whole run including its orders. */
  readonly what: 'orders' | 'run';
}

export interface Retention {
  /** The oldest first. */
  readonly expired: readonly Expired[];
  /** A limit stays exceeded, because some of the runs to delete finished less than `graceMs` ago. */
  readonly isOverLimit: boolean;
}

export const isPastRetention = (atMs: number | undefined, nowMs: number): boolean =>
  atMs !== undefined && atMs + ordersKeptMs <= nowMs;

/** Whether it was settled more than an hour ago. */
export const isResultPastRetention = (result: Future | undefined, nowMs: number): boolean =>
  isSettled(result) && isPastRetention(result.changedAtMs, nowMs);

/**
 * Whether this is an order result that its node may not have seen: one written by the orchestrator, or after the run finished. It must stay
 * for the full hour, whatever the limits: without it, a node that reconnects could start or continue the cancelled order.
 */
export const mayBeUnknownToNode = (
  run: IndexedRun,
  { key, producer, revision, changedAtMs }: Future,
): boolean =>
  parsePlanOrOrderKey(key)?.kind === 'order_result' &&
  (producer === orchestratorName ||
    revision > resultOf(run).revision ||
    changedAtMs >= (run.cancelledAtMs ?? Infinity));

export const newestFirst = (finished: readonly IndexedRun[]): readonly IndexedRun[] =>
  finished.toSorted((one, other) => resultOf(other).revision - resultOf(one).revision);

/** When the run finished. Only finished runs are passed, so the fallback merely satisfies the type. */
const resultOf = ({ records }: IndexedRun): Pick<Future, 'revision' | 'changedAtMs'> =>
  records.result ?? { revision: 0, changedAtMs: 0 };

/** Decides what to delete now. The runs in `neededIds` are never surplus. */
export const retentionOf = (
  finished: readonly IndexedRun[],
  limits: RunLimits,
  nowMs: number,
  neededIds: ReadonlySet<string> = new Set(),
): Retention => {
  const runs = newestFirst(finished);
  const excess = excessOf(runs, limits, neededIds);
  const expired: Expired[] = [];
  let isOverLimit = false;
  for (const run of runs.toReversed()) {
    const what = whatToDelete(run, excess, nowMs);
    if (what === 'nothing') continue;
    const isInGracePeriod = resultOf(run).changedAtMs + graceMs > nowMs;
    if (isInGracePeriod) isOverLimit = true;
    else expired.push({ run, what });
  }
  return { expired, isOverLimit };
};

/** The runs that do not fit within each limit. */
interface Excess {
  /** Beyond the number of runs per plan. */
  readonly surplus: ReadonlySet<IndexedRun>;
  /** Beyond the total size of all orders. */
  readonly overOrderLimit: ReadonlySet<IndexedRun>;
  /** Beyond the total number of runs, or the total size of their own records. */
  readonly overRunLimits: ReadonlySet<IndexedRun>;
}

const whatToDelete = (run: IndexedRun, excess: Excess, nowMs: number): Expired['what'] | 'nothing' => {
  const isPastFirstHour = isPastRetention(resultOf(run).changedAtMs, nowMs);
  // An earlier cleanup left only the order results that nodes may not have seen, and those must stay for the full hour.
  if (run.hasOnlyRetainedResults && !isPastFirstHour) return 'nothing';
  if (excess.overRunLimits.has(run)) return 'run';
  // Bolt makes a run per node, so its runs are not deleted merely for being surplus.
  if (isPastFirstHour && excess.surplus.has(run) && !isBoltRun(run)) return 'run';
  const hasOrders = run.oldestOrderAtMs !== undefined;
  if (hasOrders && (isPastFirstHour || excess.overOrderLimit.has(run))) return 'orders';
  return 'nothing';
};

/** `runs` are sorted newest first. */
const excessOf = (runs: readonly IndexedRun[], limits: RunLimits, neededIds: ReadonlySet<string>): Excess => {
  const surplus = new Set([...surplusOfPlans(runs)].filter(({ id }) => !neededIds.has(id)));
  const overOrderLimit = runsBeyondBytes(withRerunsLast(runs), limits.orderBytesMax, (run) => run.orderBytes);
  // The runs most worth keeping come first. Surplus runs go to the back, so that one busy plan does not push out the few runs of another,
  // which a schedule may want to resume.
  const byPriority = withRerunsLast([
    ...runs.filter((run) => !surplus.has(run)),
    ...[...surplus].filter((run) => !isBoltRun(run)),
    ...[...surplus].filter(isBoltRun),
  ]);
  const overRunLimits = new Set([
    ...byPriority.slice(limits.finishedRunsMax),
    ...runsBeyondBytes(byPriority, limits.recordBytesMax, (run) => run.recordBytes),
  ]);
  return { surplus, overOrderLimit, overRunLimits };
};

/** Fills `bytesMax` with runs from the start of the list, and returns the rest. The first run always fits, whatever its size. */
const runsBeyondBytes = (
  runs: readonly IndexedRun[],
  bytesMax: number,
  bytesOf: (run: IndexedRun) => number,
): ReadonlySet<IndexedRun> => {
  let bytes = 0;
  for (const [index, run] of runs.entries()) {
    bytes += bytesOf(run);
    if (bytes > bytesMax && index > 0) return new Set(runs.slice(index));
  }
  return new Set();
};

const startRevisionOf = ({ records }: IndexedRun): number => records.run?.revision ?? 0;

const planOf = ({ records }: IndexedRun): string => {
  const part = parsePlanOrOrderKey(records.run?.key ?? '');
  return part?.kind === 'run' ? part.plan : '';
};

const isBoltRun = (run: IndexedRun): boolean => planOf(run) === boltPlanName;

/** Moves automatic reruns to the end, so that they are deleted before any run that a person has started. */
const withRerunsLast = (runs: readonly IndexedRun[]): readonly IndexedRun[] => {
  const reruns = new Set(runs.filter((run) => planOf(run) === autoRerunPlanName));
  return [...runs.filter((run) => !reruns.has(run)), ...reruns];
};

/** All but the newest `runsKeptPerPlan` runs of each plan. */
const surplusOfPlans = (runs: readonly IndexedRun[]): ReadonlySet<IndexedRun> => {
  const counts = new Map<string, number>();
  const surplus = new Set<IndexedRun>();
  const lastStartedFirst = runs.toSorted((one, other) => startRevisionOf(other) - startRevisionOf(one));
  for (const run of lastStartedFirst) {
    const plan = planOf(run);
    const count = (counts.get(plan) ?? 0) + 1;
    counts.set(plan, count);
    if (count > runsKeptPerPlan) surplus.add(run);
  }
  return surplus;
};
