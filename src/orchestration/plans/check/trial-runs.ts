/** Simulates one run in which chosen jobs fail, and all others succeed. A job is one step on one target. */
import { failsPlan } from '../engine/rules.ts';
import type { RunState, StepState } from '../engine/run-state.ts';
import { isOk } from '../orders/order.ts';
import type { Job, Move, Moves, Simulation, Snapshot } from './simulation.ts';

/**
 * How a whole step has ended in a run. `skipped`: an earlier failure kept it from starting on any node, and `partly`: on some nodes.
 * `left out`: its condition was false.
 */
export type StepEnding = 'ok' | 'failed' | 'partly' | 'skipped' | 'left out';

/** `early`: the failing nodes are as far ahead of the others as the plan allows. `late`: as far behind. */
export type Timing = 'early' | 'late';

export interface TrialRun {
  readonly outcome: 'ok' | 'failed' | 'stuck';
  /** By step name, for the steps that have finished. */
  readonly endings: ReadonlyMap<string, StepEnding>;
  /** The offsets of the jobs that have started. */
  readonly started: ReadonlySet<number>;
}

const endingOf = ({ outcome, isExcluded, hasStarted, targets }: StepState): StepEnding | undefined => {
  if (outcome === undefined) return undefined;
  if (isExcluded) return 'left out';
  if (!isOk(outcome) && outcome !== 'skipped') return 'failed';
  // The step's outcome does not tell: it is `skipped` if a single target is, and with max_failures it can be ok although all are.
  const hasSkipped = outcome === 'skipped' || targets.list.some((target) => target.outcome === 'skipped');
  if (!hasSkipped) return 'ok';
  return hasStarted ? 'partly' : 'skipped';
};

const trialRunOf = (simulation: Simulation, { steps }: RunState): TrialRun => {
  const endings = new Map<string, StepEnding>();
  const started = new Set<number>();
  let hasFailed = false;
  for (const state of steps) {
    const { step, outcome, isExcluded, targets, hasStarted } = state;
    const ending = endingOf(state);
    if (ending !== undefined) endings.set(step.name, ending);
    hasFailed ||= outcome !== undefined && failsPlan(step, { outcome, isExcluded });
    for (const [index, { offset }] of simulation.jobsOf(step.name).entries())
      if (step.targets.length === 0 ? hasStarted : (targets.list[index]?.attempt ?? 0) > 0)
        started.add(offset);
  }
  if (endings.size < steps.length) return { outcome: 'stuck', endings, started };
  return { outcome: hasFailed ? 'failed' : 'ok', endings, started };
};

/** Makes moves of different jobs at once. A move only raises bytes of the snapshot. */
const afterAll = (snapshot: Snapshot, moves: readonly Move[]): Snapshot => {
  const merged = snapshot.slice();
  for (const { next } of moves)
    for (let offset = 0; offset < merged.length; offset += 1)
      merged[offset] = Math.max(merged[offset] ?? 0, next[offset] ?? 0);
  return merged;
};

/** The moves of the next round: those with the lowest rank. Empty if the run has finished or is stuck. */
const nextMoves = (
  { progress, failures }: Moves,
  mustFail: (job: Job) => boolean,
  rankOf: (job: Job) => number,
): readonly Move[] => {
  // Jobs compete for nodes and turns, so they start one by one. Even a failing job starts.
  const start = progress.find(({ event }) => event.kind === 'orders' || event.kind === 'starts');
  if (start !== undefined) return [start];
  // A job's first move is taken, so it ends as `changed` rather than `unchanged`.
  const moveByJob = new Map<Job, Move>();
  for (const move of failures)
    if (move.event.kind !== 'orders' && mustFail(move.event.job)) moveByJob.set(move.event.job, move);
  for (const move of progress)
    if (move.event.kind !== 'orders' && !moveByJob.has(move.event.job)) moveByJob.set(move.event.job, move);
  const lowestRank = [...moveByJob.keys()].reduce((lowest, job) => Math.min(lowest, rankOf(job)), Infinity);
  return [...moveByJob].filter(([job]) => rankOf(job) === lowestRank).map(([, move]) => move);
};

/** Undefined if the time is over first. */
export const trialRun = (
  simulation: Simulation,
  failingJobs: readonly Job[],
  timing: Timing,
  isTimeOver: () => boolean,
): TrialRun | undefined => {
  const failingOffsets = new Set(failingJobs.map(({ offset }) => offset));
  const failingNodes = new Set(failingJobs.map(({ node }) => node));
  const mustFail = ({ offset }: Job): boolean => failingOffsets.has(offset);
  const rankOf = (job: Job): number => {
    const lead = Number(mustFail(job)) + Number(failingNodes.has(job.node));
    return timing === 'early' ? -lead : lead;
  };
  let snapshot = simulation.initial;
  while (!isTimeOver()) {
    const moves = simulation.movesAt(snapshot);
    const round = nextMoves(moves, mustFail, rankOf);
    if (round.length === 0) return trialRunOf(simulation, moves.state);
    snapshot = afterAll(snapshot, round);
  }
  return undefined;
};
