/**
 * Finds out what happens if a step of a plan fails. A job is one step on one target.
 *
 * Nodes move at their own pace, so the effect depends on which nodes fail, and when. Each step therefore gets several trials, with the
 * nodes and the timing that let each later step get furthest, and those that stop it soonest.
 */
import { settledTargets } from '../engine/recompare.ts';
import { limitsOf, withLimits } from '../engine/rules.ts';
import type { PlanRun, Step } from '../plan.ts';
import { failureText, type Trial } from './failure-text.ts';
import { trimmedPlan } from './fold.ts';
import { Simulation, type Job } from './simulation.ts';
import { trialRun, type Timing, type TrialRun } from './trial-runs.ts';
import type { KnownValues } from './values.ts';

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

interface Pace {
  readonly simulation: Simulation;
  readonly timing: Timing;
}

/** A simulated run, as the starting point for the failure of a later step. */
interface Baseline {
  readonly failingJobs: readonly Job[];
  readonly run: TrialRun;
}

/** The first pace is the plan as it is. Timing matters only if a limit can keep a target from starting, or catalogs wait for each other. */
const pacesOf = (run: PlanRun, catalogs: KnownValues): readonly [Pace, ...Pace[]] => {
  const { plan } = run;
  const simulation = new Simulation(plan, catalogs, run);
  const early: Pace = { simulation, timing: 'early' };
  const canStop = plan.steps.some((step) => limitsOf(step).failuresMaxToContinue < Infinity);
  if (!canStop && catalogs.size === 0) return [early];
  const late: Pace = { simulation, timing: 'late' };
  if (!canStop || plan.steps.every((step) => limitsOf(step).atOnce === Infinity)) return [early, late];
  // A node that is slow to start moves behind the waiting nodes, so all of these can overtake it, as if there were no limit.
  const steps = plan.steps.map((step) =>
    withLimits(step, (limit, kind) => (kind === 'work' ? undefined : limit)),
  );
  return [early, late, { simulation: new Simulation({ ...plan, steps }, catalogs, run), timing: 'late' }];
};

/**
 * The sets of jobs to fail: all, and just enough to fail the step. The latter are taken from inside and from outside the targets of each
 * other step, and from each kind of catalog.
 */
const failingSetsOf = (
  step: Step,
  jobs: readonly Job[],
  steps: readonly Step[],
): readonly (readonly Job[])[] => {
  const { failuresMaxToSucceed: tolerated } = limitsOf(step);
  const count = tolerated < jobs.length ? tolerated + 1 : 1;
  const preferences: ((job: Job) => boolean)[] = [() => true];
  for (const { targets } of steps) {
    const nodes = new Set(targets);
    preferences.push(
      ({ node }) => nodes.has(node),
      ({ node }) => !nodes.has(node),
    );
  }
  // A node alone in its combination of steps, or one that publishes values, can have an effect of its own.
  const kindOf = ({ node, values }: Job): string =>
    JSON.stringify([
      steps.map(({ targets }) => targets.includes(node)),
      values.publishes.map(({ supplies }) => supplies.map(({ name }) => name)),
    ]);
  const kinds = new Map(jobs.map((job) => [job, kindOf(job)]));
  for (const kind of new Set(kinds.values())) preferences.push((job) => kinds.get(job) === kind);
  const sets = preferences.map((isPreferred) =>
    [...jobs.filter(isPreferred), ...jobs.filter((job) => !isPreferred(job))].slice(0, count),
  );
  return [...new Map([...sets, jobs].map((set) => [keyOf(set), set])).values()];
};

const keyOf = (jobs: readonly Job[]): string =>
  jobs
    .map(({ offset }) => offset)
    .toSorted((one, other) => one - other)
    .join();

class Trials {
  /** The runs of the plan as it is. The first has no failure. */
  readonly baselines: Baseline[] = [];
  readonly #steps: readonly Step[];
  readonly #paces: readonly [Pace, ...Pace[]];
  readonly #settled: ReadonlyMap<string, ReadonlySet<string>>;
  readonly #runs = new Map<string, TrialRun>();

  constructor(run: PlanRun, catalogs: KnownValues) {
    this.#steps = run.plan.steps;
    this.#paces = pacesOf(run, catalogs);
    this.#settled = settledTargets(run);
    this.#run([], this.#paces[0], () => false);
  }

  get simulation(): Simulation {
    return this.#paces[0].simulation;
  }

  #run(failingJobs: readonly Job[], pace: Pace, isTimeOver: () => boolean): TrialRun | undefined {
    const key = `${this.#paces.indexOf(pace)}:${keyOf(failingJobs)}`;
    const known = this.#runs.get(key);
    if (known !== undefined) return known;
    const run = trialRun(pace.simulation, failingJobs, pace.timing, isTimeOver);
    if (run === undefined) return undefined;
    this.#runs.set(key, run);
    if (pace.simulation === this.simulation) this.baselines.push({ failingJobs, run });
    return run;
  }

  /** The runs in which the step starts. For a step such as a rollback, these are runs in which earlier steps fail. */
  baselinesOf(step: Step): readonly Baseline[] {
    const jobs = this.simulation.jobsOf(step.name);
    const starting = this.baselines.filter(
      ({ run }) =>
        run.endings.get(step.name) !== 'failed' &&
        run.endings.has(step.name) &&
        jobs.some(({ offset }) => run.started.has(offset)),
    );
    if (starting[0]?.failingJobs.length === 0) return starting.slice(0, 1);
    // One run for each way in which the rest of the plan ends.
    const rest = this.#steps.slice(this.#steps.indexOf(step));
    const endOf = ({ run }: Baseline): string =>
      [run.outcome, ...rest.map(({ name }) => run.endings.get(name))].join();
    return [...new Map(starting.toReversed().map((baseline) => [endOf(baseline), baseline])).values()];
  }

  /** Undefined if the time is over first. */
  trialsOf(
    step: Step,
    baselines: readonly Baseline[],
    isTimeOver: () => boolean,
  ): readonly Trial[] | undefined {
    const jobs = this.simulation
      .jobsOf(step.name)
      .filter(({ node }) => this.#settled.get(step.name)?.has(node) !== true);
    const laterSteps = this.#steps.slice(this.#steps.indexOf(step) + 1);
    const canFail = limitsOf(step).failuresMaxToSucceed < jobs.length;
    const failingSets = failingSetsOf(step, jobs, laterSteps);
    const trials: Trial[] = [];
    for (const { failingJobs: earlierFailures } of baselines)
      for (const pace of this.#paces)
        for (const failingJobs of failingSets) {
          const baseline = this.#run(earlierFailures, pace, isTimeOver);
          const run = this.#run([...earlierFailures, ...failingJobs], pace, isTimeOver);
          if (baseline === undefined || run === undefined) return undefined;
          const failedNodes = new Set(
            failingJobs.filter(({ offset }) => run.started.has(offset)).map(({ node }) => node),
          );
          const hasFailed =
            failedNodes.size > 0 && (!canFail || (run.endings.get(step.name) ?? 'failed') === 'failed');
          // Only the plan with its own limits shows whether it gets stuck.
          if (!hasFailed || (run.outcome === 'stuck' && pace.simulation !== this.simulation)) continue;
          const jobsOnFailedNodes = this.simulation.jobs.filter(
            // An approval or a wait has no nodes, so it cannot avoid the failed ones.
            (job) =>
              run.started.has(job.offset) && (failedNodes.has(job.node) || job.step.targets.length === 0),
          );
          trials.push({
            baseline,
            run,
            stepsOnFailedNodes: new Set(jobsOnFailedNodes.map((job) => job.step.name)),
          });
        }
    return trials;
  }
}

/** Simulates the run without failures, and then lets each step fail in turn, to describe the effect. */
export const tryFailures = (
  run: PlanRun,
  catalogs: KnownValues,
  isTimeOver: () => boolean,
): FailureTrials => {
  const { plan, catalogValues } = trimmedPlan(run.plan, catalogs, settledTargets(run));
  const trials = new Trials({ ...run, plan }, catalogValues);
  const ifFails: FailureEffect[] = [];
  let untried = 0;
  for (const [index, step] of plan.steps.entries()) {
    const baselines = trials.baselinesOf(step);
    if (baselines.length === 0) continue;
    const results =
      index < triedStepsMax && !isTimeOver() ? trials.trialsOf(step, baselines, isTimeOver) : undefined;
    const otherSteps = plan.steps.filter((other) => other !== step).map(({ name }) => name);
    if (results === undefined) untried += 1;
    else if (results.length > 0) ifFails.push({ step: step.name, effect: failureText(otherSteps, results) });
  }
  const startedJobs = trials.simulation.jobs.filter(({ offset }) =>
    trials.baselines.some((baseline) => baseline.run.started.has(offset)),
  );
  return { ifFails, untried, executedSteps: new Set(startedJobs.map(({ step }) => step.name)) };
};
