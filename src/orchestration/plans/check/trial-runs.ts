/** Simulates one run in which chosen jobs fail, and all others succeed. A job is one step on one target. */
import { failsPlan, isUncaughtFailure } from '../engine/rules.ts';
import type { RunState, StepState } from '../engine/step-state.ts';
import { isOk } from '../orders/order.ts';
import type { Event, Job, Moves, Simulation, Snapshot } from './simulation.ts';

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
  /** The steps that have failed or were skipped, without `catch_errors`. */
  readonly uncaught: ReadonlySet<string>;
  /** The offsets of the jobs that have started. */
  readonly started: ReadonlySet<number>;
}

const endingOf = ({ outcome, isExcluded, targets }: StepState, hasRun: boolean): StepEnding | undefined => {
  if (outcome === undefined) return undefined;
  if (isExcluded) return 'left out';
  if (!isOk(outcome) && outcome !== 'skipped') return 'failed';
  // The step's outcome does not tell: it is `skipped` if a single target is, and with max_failures it can be ok although all are.
  const hasSkipped = outcome === 'skipped' || targets.list.some((target) => target.outcome === 'skipped');
  if (!hasSkipped) return 'ok';
  return hasRun ? 'partly' : 'skipped';
};

const trialRunOf = (simulation: Simulation, { steps }: RunState): TrialRun => {
  const endings = new Map<string, StepEnding>();
  const started = new Set<number>();
  const uncaught = new Set<string>();
  // For the engine, only an order starts a loop. Here its approvals and waits count too.
  const loopsThatRan = new Set(
    steps.filter((state) => state.hasStarted).map(({ step }) => step.iteration?.loop),
  );
  let hasFailed = false;
  for (const state of steps) {
    const { step, outcome, isExcluded, targets, hasStarted } = state;
    const ending = endingOf(state, hasStarted || loopsThatRan.has(step.name));
    if (ending !== undefined) endings.set(step.name, ending);
    hasFailed ||= outcome !== undefined && failsPlan(step, { outcome, isExcluded });
    if (outcome !== undefined && isUncaughtFailure(step, { outcome, isExcluded })) uncaught.add(step.name);
    for (const [index, { offset }] of simulation.jobsOf(step.name).entries())
      if (step.targets.length === 0 ? hasStarted : (targets.list[index]?.attempt ?? 0) > 0)
        started.add(offset);
  }
  if (endings.size < steps.length) return { outcome: 'stuck', endings, uncaught, started };
  return { outcome: hasFailed ? 'failed' : 'ok', endings, uncaught, started };
};

/** The moves of the next round: those with the lowest rank. Empty if the run has finished or is stuck. */
const nextMoves = (
  { progress, failures }: Moves,
  mustFail: (job: Job) => boolean,
  rankOf: (job: Job) => number,
): readonly Event[] => {
  const [first] = progress;
  if (first?.kind === 'orders') return [first];
  // Even a failing job starts.
  const starts = progress.filter(({ kind }) => kind === 'starts');
  if (starts.length > 0) return starts;
  // A job's first move is taken, so it ends as `changed` rather than `unchanged`.
  const moveByJob = new Map<Job, Event>();
  for (const move of failures)
    if (move.kind !== 'orders' && mustFail(move.job)) moveByJob.set(move.job, move);
  for (const move of progress)
    if (move.kind !== 'orders' && !moveByJob.has(move.job)) moveByJob.set(move.job, move);
  const lowestRank = [...moveByJob.keys()].reduce((lowest, job) => Math.min(lowest, rankOf(job)), Infinity);
  return [...moveByJob].filter(([job]) => rankOf(job) === lowestRank).map(([, move]) => move);
};

/** The state in which these jobs have succeeded, and no other has begun. */
export const afterSuccessOf = (simulation: Simulation, jobs: readonly Job[]): Snapshot =>
  simulation.after(
    simulation.initial,
    jobs.flatMap((job): Event[] => [
      ...job.values.publishes.map(({ key }): Event => ({ kind: 'publishes', job, key })),
      { kind: 'ends', job, end: 'changed' },
    ]),
  );

interface TrialSettings {
  readonly from: Snapshot;
  readonly failingJobs: readonly Job[];
  readonly timing: Timing;
  /** These end only when nothing else can move. */
  readonly slowJobs: readonly Job[];
}

/** Continues the run that has reached `from`. Undefined if the time is over first. */
export const trialRun = (
  simulation: Simulation,
  { from, failingJobs, timing, slowJobs }: TrialSettings,
  isTimeOver: () => boolean,
): TrialRun | undefined => {
  const failingOffsets = new Set(failingJobs.map(({ offset }) => offset));
  const failingNodes = new Set(failingJobs.map(({ node }) => node));
  const mustFail = ({ offset }: Job): boolean => failingOffsets.has(offset);
  const slowOffsets = new Set(slowJobs.map(({ offset }) => offset));
  const rankOf = (job: Job): number => {
    if (slowOffsets.has(job.offset)) return Infinity;
    const lead = Number(mustFail(job)) + Number(failingNodes.has(job.node));
    return timing === 'early' ? -lead : lead;
  };
  let snapshot = from;
  // Asking the engine takes most of the time.
  let knownState: RunState | undefined;
  while (!isTimeOver()) {
    const moves = simulation.movesAt(snapshot, knownState);
    const round = nextMoves(moves, mustFail, rankOf);
    const [first] = round;
    if (first === undefined)
      return trialRunOf(simulation, knownState === undefined ? moves.state : simulation.stateOf(snapshot));
    knownState = first.kind === 'orders' || first.kind === 'starts' ? moves.state : undefined;
    snapshot = simulation.after(snapshot, round);
  }
  return undefined;
};
