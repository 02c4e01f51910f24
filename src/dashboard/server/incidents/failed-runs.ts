/** Groups failing nodes by cause, and dates each failure from the Puppet runs that the store still has. */
import { normalizedCause, toneOf, type NodeRun, type NodeState } from '../../../orchestration/waits/index.ts';

/** The end time of a failure that has not ended. */
const ongoing = Infinity;

/** A failure lasts from the end of the failed run (its `changedAtMs`) until the node's next run finishes. */
interface Failure {
  readonly run: NodeRun;
  readonly untilMs: number;
  /** The store has no earlier run of this node. */
  readonly isOldest: boolean;
}

export interface FailingNodes {
  /** The cause, with node-specific details removed. */
  readonly cause: string;
  /** The last run of each node. */
  readonly runs: readonly [NodeRun, ...NodeRun[]];
  /** Since this time, at least one node has always had this failure. */
  readonly sinceMs: number;
  /** Whether `sinceMs` is known to be the start. False if the failure may reach further back, into runs that are now deleted. */
  readonly isStartKnown: boolean;
}

/** The last finished run of each online node, if it failed. */
export const lastFailedRuns = (nodes: readonly NodeState[]): ReadonlyMap<string, NodeRun> => {
  const failed = new Map<string, NodeRun>();
  for (const { node, status, runs } of nodes) {
    const last = runs.find(({ isRunning }) => !isRunning);
    if (last !== undefined && status !== 'away' && hasFailed(last)) failed.set(node, last);
  }
  return failed;
};

/** `isIncluded`: whether to report a node's current failure. */
export const failingNodes = (
  nodes: readonly NodeState[],
  isIncluded: (node: string) => boolean,
): readonly FailingNodes[] => {
  // Past failures are collected too, to find out since when the ongoing ones have been occurring.
  const failuresByCause = new Map<string, Failure[]>();
  for (const { node, runs } of nodes) {
    for (const failure of failuresIn(runs)) {
      if (failure.untilMs === ongoing && !isIncluded(node)) continue;
      const cause = causeOf(failure.run);
      const failures = failuresByCause.get(cause) ?? [];
      failures.push(failure);
      failuresByCause.set(cause, failures);
    }
  }
  const groups: FailingNodes[] = [];
  for (const [cause, failures] of failuresByCause) {
    const lastRuns = failures.filter(({ untilMs }) => untilMs === ongoing).map(({ run }) => run);
    // Sort by name, because the order of `nodes` changes with each run.
    const [first, ...others] = lastRuns.sort((a, b) => (a.node < b.node ? -1 : 1));
    if (first !== undefined) groups.push({ cause, runs: [first, ...others], ...startOfFailures(failures) });
  }
  return groups;
};

/** The past and ongoing failures of one node. Its `runs` are listed newest first. */
const failuresIn = (runs: readonly NodeRun[]): readonly Failure[] => {
  const failures: Failure[] = [];
  let newerRun: NodeRun | undefined;
  for (const run of runs) {
    if (run.isRunning) continue;
    if (hasFailed(run))
      failures.push({ run, untilMs: newerRun?.changedAtMs ?? ongoing, isOldest: run === runs.at(-1) });
    newerRun = run;
  }
  return failures;
};

const latestEndFirst = (a: Failure, b: Failure): number =>
  a.untilMs === b.untilMs ? 0 : b.untilMs - a.untilMs;

/**
 * Walks back in time from the ongoing failures, until there is a gap. With failures from 10:00 until now, from 9:00 to 10:30 and from 7:00
 * to 8:00, the start is 9:00.
 */
const startOfFailures = (failures: readonly Failure[]): Pick<FailingNodes, 'sinceMs' | 'isStartKnown'> => {
  let sinceMs = Infinity;
  let wasOverBefore = true;
  for (const { run, untilMs, isOldest } of failures.toSorted(latestEndFirst)) {
    if (untilMs < sinceMs) break;
    sinceMs = Math.min(sinceMs, run.changedAtMs);
    if (isOldest) wasOverBefore = false;
  }
  return { sinceMs, isStartKnown: wasOverBefore };
};

const hasFailed = ({ status }: NodeRun): boolean => toneOf(status) === 'bad';

/** Caches `causeOf`: thousands of nodes can have failed, and their run objects are reused between snapshots. */
const causeCache = new WeakMap<NodeRun, string>();

const causeOf = (run: NodeRun): string => {
  const cause = causeCache.get(run) ?? normalizedCause(`${run.status} ${run.detail}`, run.node);
  causeCache.set(run, cause);
  return cause;
};
