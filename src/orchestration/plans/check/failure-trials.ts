/** Finds out what happens if a step of a plan fails, by simulating one run for each step. A job is one step on one target. */
import { isOk } from '../orders/order.ts';
import type { Step } from '../plan.ts';
import { failsPlan, limitsOf } from '../engine/rules.ts';
import type { StepState } from '../engine/run-state.ts';
import type { Event, Job, Simulation, Snapshot } from './simulation.ts';

/** How a whole step has ended in a run. `skipped`: an earlier failure kept it from starting. `left out`: its condition was false. */
type StepEnding = 'ok' | 'failed' | 'skipped' | 'left out';

/** Undefined if the step has not finished. */
const endingOf = ({ outcome, isExcluded, hasStarted }: StepState): StepEnding | undefined => {
  if (outcome === undefined) return undefined;
  if (isExcluded) return 'left out';
  // With max_failures, a step can be ok although all of its targets were skipped.
  if (outcome === 'skipped' || !hasStarted) return 'skipped';
  return isOk(outcome) ? 'ok' : 'failed';
};

interface SimulatedRun {
  readonly failingJobs: ReadonlySet<Job>;
  readonly stepStates: readonly StepState[];
  /** By step name. */
  readonly endings: ReadonlyMap<string, StepEnding | undefined>;
}

/** Simulates the run in which these jobs fail as soon as they have started, and all others succeed. */
const simulateWithFailures = (simulation: Simulation, failingJobs: ReadonlySet<Job>): SimulatedRun => {
  // Even a failing job gets its order and starts. Its failure replaces all its later events.
  const mustFailAt = (event: Event): boolean => {
    if (event.kind === 'orders' || event.kind === 'starts') return false;
    return failingJobs.has(event.job);
  };
  let snapshot: Snapshot = simulation.initial;
  for (;;) {
    const { state, progress: normalMoves, failures: failureMoves } = simulation.movesAt(snapshot);
    const wantedFailure = failureMoves.find(({ event }) => mustFailAt(event));
    const move = wantedFailure ?? normalMoves.find(({ event }) => !mustFailAt(event));
    if (move === undefined) {
      // The run has finished or is stuck.
      const endings = new Map(state.steps.map((stepState) => [stepState.step.name, endingOf(stepState)]));
      return { failingJobs, stepStates: state.steps, endings };
    }
    snapshot = move.next;
  }
};

/** Only this many steps, from the start of the plan, are tried. */
const triedStepsMax = 200;

interface FailureEffect {
  readonly step: string;
  /** Such as 'restart is skipped; rollback runs; the plan fails'. */
  readonly effect: string;
}

interface FailureTrials {
  readonly ifFails: readonly FailureEffect[];
  /** The number of steps whose failure was not simulated, because of the limits on time and steps. */
  readonly untried: number;
  /** The steps that started in at least one run. */
  readonly executedSteps: ReadonlySet<string>;
}

/** Simulates a run without failures, and then lets each step fail in turn, to describe the effect. */
export const tryFailures = (
  simulation: Simulation,
  steps: readonly Step[],
  isTimeOver: () => boolean,
): FailureTrials => {
  const runs = [simulateWithFailures(simulation, new Set())];
  const ifFails: FailureEffect[] = [];
  let untried = 0;
  for (const [index, step] of steps.entries()) {
    // Start from a run in which the step succeeds. For a step such as a rollback, that is a run in which an earlier step fails.
    const baseline = runs.find(({ endings }) => endings.get(step.name) === 'ok');
    if (baseline === undefined) continue;
    if (index >= triedStepsMax || isTimeOver()) {
      untried += 1;
      continue;
    }
    // Fail one target more than the step tolerates.
    const jobsToFail = simulation.jobsOf(step.name).slice(0, limitsOf(step).failuresMaxToSucceed + 1);
    const run = simulateWithFailures(simulation, new Set([...baseline.failingJobs, ...jobsToFail]));
    runs.push(run);
    ifFails.push({ step: step.name, effect: effectText(step.name, baseline, run) });
  }
  const startedSteps = runs.flatMap(({ stepStates }) => stepStates).filter(({ hasStarted }) => hasStarted);
  return { ifFails, untried, executedSteps: new Set(startedSteps.map(({ step }) => step.name)) };
};

const endingVerbs: Readonly<Record<StepEnding, { readonly singular: string; readonly plural: string }>> = {
  ok: { singular: 'runs', plural: 'run' },
  failed: { singular: 'also fails', plural: 'also fail' },
  skipped: { singular: 'is skipped', plural: 'are skipped' },
  'left out': { singular: 'is not needed', plural: 'are not needed' },
};

const listText = (names: readonly string[]): string =>
  names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;

/** Describes how `run`, in which `failedStep` fails, differs from `baseline`, in which it succeeds. */
const effectText = (failedStep: string, baseline: SimulatedRun, run: SimulatedRun): string => {
  const stepsByNewEnding = new Map<StepEnding, string[]>();
  for (const [name, ending] of run.endings) {
    if (name === failedStep || ending === undefined || ending === baseline.endings.get(name)) continue;
    stepsByNewEnding.set(ending, [...(stepsByNewEnding.get(ending) ?? []), name]);
  }
  const stepTexts = [...stepsByNewEnding].map(([ending, names]) => {
    const { singular, plural } = endingVerbs[ending];
    return `${listText(names)} ${names.length === 1 ? singular : plural}`;
  });
  return [...stepTexts, planOutcomeText(run)].join('; ');
};

const planOutcomeText = ({ stepStates }: SimulatedRun): string => {
  if (stepStates.some(({ outcome }) => outcome === undefined)) return 'the plan gets stuck';
  const hasFailed = stepStates.some(
    ({ step, outcome, isExcluded }) => outcome !== undefined && failsPlan(step, { outcome, isExcluded }),
  );
  return hasFailed ? 'the plan fails' : 'the plan succeeds';
};
