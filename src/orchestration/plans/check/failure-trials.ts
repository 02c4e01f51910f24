/**
 * Finds out what happens if a step of a plan fails. A job is one step on one target.
 *
 * Nodes move at their own pace, so the effect depends on which nodes fail, and when. Each step therefore gets several trials, with the
 * nodes and the timing that let each later step get furthest, and those that stop it soonest.
 *
 * A step inside a loop is described by its effect on its own iteration. The loop's own step has the effect on the rest of the plan.
 */
import { groupBy } from '../../../lib/collections/index.ts';
import { settledTargets } from '../engine/recompare.ts';
import { limitsOf, withLimits } from '../engine/rules.ts';
import { sharedNameOf } from '../listed-steps.ts';
import { isLoop } from '../loops.ts';
import type { Plan, PlanRun, Step } from '../plan.ts';
import { failureText, type Trial } from './failure-text.ts';
import { failureLimitsOf, trimmedPlan } from './fold.ts';
import { reportedNamesOf } from './loop-steps.ts';
import { Simulation, type Job, type Snapshot } from './simulation.ts';
import { releasingLimitsOf, slowSetsOf, stepsForSlowNodes } from './slow-nodes.ts';
import { afterSuccessOf, trialRun, type Timing, type TrialRun } from './trial-runs.ts';
import type { KnownValues } from './values.ts';
import { waysToFail } from './ways-to-fail.ts';

/** Only this many steps, from the start of the plan, are tried. */
const triedStepsMax = 200;

interface FailureEffect {
  readonly step: string;
  /** Such as 'restart is skipped; rollback runs; the plan fails'. */
  readonly effect: string;
}

interface FailureTrials {
  readonly ifFails: readonly FailureEffect[];
  /** The steps whose failure was not simulated, because of the limits on time and steps. */
  readonly untried: readonly string[];
  /** The steps that started in at least one run. */
  readonly executedSteps: ReadonlySet<string>;
}

interface Pace {
  readonly simulation: Simulation;
  readonly timing: Timing;
  readonly slowJobs?: readonly Job[];
}

/** A simulated run, as the starting point for the failure of a later step. */
interface Baseline {
  readonly failingJobs: readonly Job[];
  readonly run: TrialRun;
}

const withoutConcurrency = (step: Step): Step =>
  withLimits(step, (limit, kind) => (kind === 'work' ? undefined : limit));

/**
 * Concurrency costs a trial many rounds, so only the steps in which it can get the plan stuck keep it. Elsewhere, it only decides how many
 * nodes a failure stops, and the trials cover that from none, because a node that is slow to start can be overtaken, to all.
 */
const withNeededConcurrency = (plan: Plan, catalogs: KnownValues): Plan => {
  const waitingNodes = new Set(
    [...catalogs.values()].flatMap((byNode) =>
      [...byNode].filter(([, { waits }]) => waits.length > 0).map(([node]) => node),
    ),
  );
  const steps = plan.steps.map((step) => {
    const { turn, ...withoutTurn } = step;
    const canBeHeldUp =
      isLoop(step) || turn !== undefined
        ? waitingNodes.size > 0
        : step.targets.some((node) => waitingNodes.has(node));
    return canBeHeldUp ? step : withoutConcurrency(withoutTurn);
  });
  return { ...plan, steps };
};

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
  const steps = plan.steps.map((step) => (isLoop(step) ? step : withoutConcurrency(step)));
  return [early, late, { simulation: new Simulation({ ...plan, steps }, catalogs, run), timing: 'late' }];
};

/** The targets of a step, without those that a resumed run does not repeat. */
type OpenTargets = (step: Step) => readonly string[];

/** Takes `count` jobs from these kinds, spread so that the later steps tolerate their nodes for as long as possible. */
const mostTolerated = (
  kinds: readonly (readonly Job[])[],
  count: number,
  laterSteps: readonly Step[],
  openTargetsOf: OpenTargets,
): readonly Job[] => {
  const budgets = laterSteps.map((step) => ({ step, left: limitsOf(step).failuresMaxToSucceed }));
  const piles = kinds.map((jobs) => ({
    jobs: [...jobs],
    budgets: budgets.filter(({ step }) => openTargetsOf(step).includes(jobs[0]?.node ?? '')),
  }));
  const reachOf = (pile: (typeof piles)[number]): number => {
    const exhausted = pile.budgets.find(({ left }) => left < 1);
    return exhausted === undefined ? budgets.length : budgets.indexOf(exhausted);
  };
  return Array.from({ length: count }).flatMap(() => {
    const [best] = piles
      .filter(({ jobs }) => jobs.length > 0)
      .sort((one, other) => reachOf(other) - reachOf(one));
    for (const budget of best?.budgets ?? []) budget.left -= 1;
    return best?.jobs.shift() ?? [];
  });
};

/**
 * The sets of jobs to fail: all, and just enough to fail the step. The latter are taken from inside and from outside the targets of each
 * later step, from each kind of catalog, and from several kinds.
 */
const failingSetsOf = (
  step: Step,
  jobs: readonly Job[],
  laterSteps: readonly Step[],
  openTargetsOf: OpenTargets,
  laterLimits: readonly number[],
): readonly (readonly Job[])[] => {
  const { failuresMaxToSucceed: tolerated } = limitsOf(step);
  const fewest = tolerated < jobs.length ? tolerated + 1 : 1;
  const counts = [fewest, ...laterLimits.map((limit) => limit + 1).filter((count) => count > fewest)];
  const targetLists = laterSteps.flatMap((later) => [later.targets, openTargetsOf(later)]);
  const laterTargets = [...new Map(targetLists.map((targets) => [targets.join(), targets])).values()].map(
    (targets) => new Set(targets),
  );
  const preferences: ((job: Job) => boolean)[] = [() => true];
  for (const nodes of laterTargets)
    preferences.push(
      ({ node }) => nodes.has(node),
      ({ node }) => !nodes.has(node),
    );
  // A node alone in its combination of steps, or one that publishes values, can have an effect of its own.
  const kindOf = ({ node, values }: Job): string =>
    JSON.stringify([
      laterTargets.map((nodes) => nodes.has(node)),
      values.publishes.map(({ supplies }) => supplies.map(({ name }) => name)),
    ]);
  const kinds = [...groupBy(jobs, kindOf).values()];
  for (const kind of kinds.map((ofKind) => new Set(ofKind))) preferences.push((job) => kind.has(job));
  const sets = preferences.flatMap((isPreferred) => {
    const inOrder = [...jobs.filter(isPreferred), ...jobs.filter((job) => !isPreferred(job))];
    return counts.map((count) => inOrder.slice(0, count));
  });
  if (kinds.length > 1 && fewest > 1) sets.push([...mostTolerated(kinds, fewest, laterSteps, openTargetsOf)]);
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

  constructor(run: PlanRun, catalogs: KnownValues, isTimeOver: () => boolean) {
    this.#steps = run.plan.steps;
    this.#paces = pacesOf(run, catalogs);
    this.#settled = settledTargets(run);
    // A loop whose nodes all differ can take minutes, so only then does the first run have a time limit.
    this.#run(
      [],
      this.#paces[0],
      this.#steps.length > triedStepsMax && this.#steps.some(isLoop) ? isTimeOver : () => false,
    );
  }

  get simulation(): Simulation {
    return this.#paces[0].simulation;
  }

  #run(failingJobs: readonly Job[], pace: Pace, isTimeOver: () => boolean): TrialRun | undefined {
    const { simulation, timing, slowJobs = [] } = pace;
    // Without failing jobs, the timing makes no difference.
    const order = failingJobs.length === 0 ? '' : `${timing}:${keyOf(slowJobs)}`;
    const key = `${simulation === this.simulation}:${order}:${keyOf(failingJobs)}`;
    const known = this.#runs.get(key);
    if (known !== undefined) return known;
    const from = this.#stateBefore(failingJobs, pace, isTimeOver);
    const run = from && trialRun(simulation, { from, failingJobs, timing, slowJobs }, isTimeOver);
    if (run === undefined) return undefined;
    this.#runs.set(key, run);
    if (pace.simulation === this.simulation) this.baselines.push({ failingJobs, run });
    return run;
  }

  /** Where a trial starts. The steps above the first failing job succeed as usual, unless they wait for a value from further down. */
  #stateBefore(failingJobs: readonly Job[], pace: Pace, isTimeOver: () => boolean): Snapshot | undefined {
    const { simulation } = pace;
    // Without waits, nothing keeps a job from succeeding. The engine ignores the jobs of the steps that it leaves out.
    if (failingJobs.length === 0)
      return afterSuccessOf(simulation, simulation.values.supplies.length === 0 ? simulation.jobs : []);
    const usual = this.#run([], pace, isTimeOver);
    if (usual === undefined) return undefined;
    if (usual.outcome !== 'ok') return simulation.initial;
    const stateAbove = ({ step }: Job): Snapshot => {
      const above = simulation.jobs
        .slice(0, simulation.jobsOf(step.name)[0]?.offset)
        .filter(({ offset }) => usual.started.has(offset));
      const snapshot = afterSuccessOf(simulation, above);
      const waiting = above.find(({ values }) =>
        values.needs.some((need) => !simulation.isMet(snapshot, need)),
      );
      return waiting === undefined ? snapshot : stateAbove(waiting);
    };
    return stateAbove(failingJobs.reduce((first, job) => (job.offset < first.offset ? job : first)));
  }

  /** The steps of the same iteration, or those outside all loops. */
  peersOf({ iteration: own }: Step): readonly Step[] {
    return this.#steps.filter(
      ({ iteration }) => iteration?.loop === own?.loop && iteration?.node === own?.node,
    );
  }

  #jobsInside(loop: Step): readonly Job[] {
    return this.simulation.jobs.filter(({ step }) => step.iteration?.loop === loop.name);
  }

  /** The runs in which the step starts. For a step such as a rollback, these are runs in which earlier steps fail. */
  baselinesOf(step: Step): readonly Baseline[] {
    const jobs = isLoop(step) ? this.#jobsInside(step) : this.simulation.jobsOf(step.name);
    const starting = this.baselines.filter(
      ({ run }) =>
        run.endings.get(step.name) !== 'failed' &&
        run.endings.has(step.name) &&
        jobs.some(({ offset }) => run.started.has(offset)),
    );
    if (starting[0]?.failingJobs.length === 0) return starting.slice(0, 1);
    // One run for each way in which the rest of the plan, or of the iteration, ends.
    const peers = this.peersOf(step);
    const rest = peers.slice(peers.indexOf(step));
    const endOf = ({ run }: Baseline): string =>
      [
        step.iteration === undefined ? run.outcome : outcomeOfIteration(run, peers),
        ...rest.map(({ name }) => run.endings.get(name)),
      ].join();
    return [...new Map(starting.toReversed().map((baseline) => [endOf(baseline), baseline])).values()];
  }

  /** Undefined if the time is over first. */
  trialsOf(
    step: Step,
    baselines: readonly Baseline[],
    isTimeOver: () => boolean,
  ): readonly Trial[] | undefined {
    const isOpen = ({ node }: Job): boolean => this.#settled.get(step.name)?.has(node) !== true;
    if (!isLoop(step)) {
      const jobs = this.simulation.jobsOf(step.name).filter(isOpen);
      return this.#trialsOfTargets(step, { jobs, failingFor: (job) => [job] }, baselines, isTimeOver);
    }
    // Each node of the loop is represented by a job. Any way to fail the node has the same effect outside the loop, so one is enough.
    const inside = this.#jobsInside(step);
    const jobsByNode = groupBy(inside, (job) => job.step.iteration?.node ?? '');
    const jobs = [...jobsByNode]
      .flatMap(([node, [first]]) => (first ? [{ ...first, node }] : []))
      .filter(isOpen);
    for (const names of waysToFail([...new Set(inside.map((job) => job.step))])) {
      const failingFor = ({ node }: Job): readonly Job[] =>
        (jobsByNode.get(node) ?? []).filter((job) => names.has(sharedNameOf(job.step.name)));
      const trials = this.#trialsOfTargets(step, { jobs, failingFor }, baselines, isTimeOver);
      if (trials?.length !== 0) return trials;
    }
    return [];
  }

  /** `jobs` has one job for each target, and `failingFor` the jobs that must fail for that target to fail. */
  #trialsOfTargets(
    step: Step,
    {
      jobs,
      failingFor,
    }: { readonly jobs: readonly Job[]; readonly failingFor: (job: Job) => readonly Job[] },
    baselines: readonly Baseline[],
    isTimeOver: () => boolean,
  ): readonly Trial[] | undefined {
    const peers = this.peersOf(step);
    const canFail = limitsOf(step).failuresMaxToSucceed < jobs.length;
    const laterSteps = peers.slice(peers.indexOf(step) + 1);
    const openTargetsOf: OpenTargets = (later) =>
      later.targets.filter((node) => this.#settled.get(later.name)?.has(node) !== true);
    const trials: Trial[] = [];
    /** False if the time is over first. */
    const addTrials = (pace: Pace, failing: readonly Job[], slow: readonly Job[] = []): boolean => {
      for (const { failingJobs: earlierFailures } of baselines) {
        const baseline = this.#run(earlierFailures, pace, isTimeOver);
        const failingJobs = [...earlierFailures, ...failing.flatMap(failingFor)];
        const run = this.#run(failingJobs, { ...pace, slowJobs: slow.flatMap(failingFor) }, isTimeOver);
        if (baseline === undefined || run === undefined) return false;
        const failedInLoop = isLoop(step) ? this.#nodesFailedIn(step, run) : undefined;
        const failedNodes = new Set(
          failing
            .filter((job) => failingFor(job).some(({ offset }) => run.started.has(offset)))
            .map(({ node }) => node)
            .filter((node) => failedInLoop?.has(node) ?? true),
        );
        const hasFailed =
          failedNodes.size > 0 && (!canFail || (run.endings.get(step.name) ?? 'failed') === 'failed');
        // Only the plan with its own limits shows whether it gets stuck.
        if (!hasFailed || (run.outcome === 'stuck' && pace.simulation !== this.simulation)) continue;
        trials.push({ baseline, run, stepsOnFailedNodes: this.#stepsOn(failedNodes, run) });
      }
      return true;
    };
    // A condition can hold only between the extremes, when some later steps tolerate the failures and others do not.
    const laterLimits = laterSteps.some(({ when }) => when.length > 0) ? failureLimitsOf(laterSteps) : [];
    const usualSets = failingSetsOf(step, jobs, laterSteps, openTargetsOf, laterLimits);
    for (const pace of this.#paces)
      for (const failing of usualSets) if (!addTrials(pace, failing)) return undefined;
    const runs = trials.map(({ run }) => run);
    const racing = stepsForSlowNodes(step, laterSteps, runs);
    const loosestPace = this.#paces.at(-1) ?? this.#paces[0];
    if (racing.length > 0)
      for (const failing of failingSetsOf(step, jobs, racing, openTargetsOf, releasingLimitsOf(step, racing)))
        for (const slow of slowSetsOf(step, racing, { jobs, failing }))
          if (!addTrials(loosestPace, failing, slow)) return undefined;
    return step.iteration === undefined ? trials : trials.map((trial) => withinIteration(trial, peers));
  }

  /** A step that fails the node need not have started: a caught failure may have caused it to be skipped. */
  #nodesFailedIn(loop: Step, { uncaught }: TrialRun): ReadonlySet<string> {
    return new Set(
      this.#steps.flatMap(({ name, iteration }) =>
        iteration?.loop === loop.name && uncaught.has(name) ? [iteration.node] : [],
      ),
    );
  }

  /** The steps and loops that have started on one of the nodes. */
  #stepsOn(nodes: ReadonlySet<string>, { started }: TrialRun): ReadonlySet<string> {
    const names = new Set<string>();
    for (const { step, node, offset } of this.simulation.jobs) {
      if (!started.has(offset)) continue;
      // An approval or a wait has no nodes, so it cannot avoid the failed ones.
      if (nodes.has(node) || step.targets.length === 0) names.add(step.name);
      if (step.iteration !== undefined && nodes.has(step.iteration.node)) names.add(step.iteration.loop);
    }
    return names;
  }
}

const outcomeOfIteration = ({ outcome, uncaught }: TrialRun, steps: readonly Step[]): TrialRun['outcome'] => {
  if (outcome === 'stuck') return outcome;
  return steps.some(({ name }) => uncaught.has(name)) ? 'failed' : 'ok';
};

/** The trial as if the iteration were the whole plan, and its steps had their shared names. */
const withinIteration = ({ baseline, run, stepsOnFailedNodes }: Trial, steps: readonly Step[]): Trial => {
  const names = steps.map(({ name }) => name);
  const viewOf = (whole: TrialRun): TrialRun => {
    const endings = [...whole.endings].filter(([name]) => names.includes(name));
    return {
      ...whole,
      outcome: outcomeOfIteration(whole, steps),
      endings: new Map(endings.map(([name, ending]) => [sharedNameOf(name), ending])),
    };
  };
  return {
    baseline: viewOf(baseline),
    run: viewOf(run),
    stepsOnFailedNodes: new Set(names.filter((name) => stepsOnFailedNodes.has(name)).map(sharedNameOf)),
  };
};

/** When the loop stops, by its real limits. Empty if it never does. */
const loopStopText = (loop: Step): string => {
  const { failuresMaxToContinue: tolerated } = limitsOf(loop);
  if (tolerated === Infinity) return '';
  return `${tolerated === 0 ? 'no further node starts' : `no further node starts once ${tolerated + 1} have failed`}; `;
};

/** Simulates the run without failures, and then lets each step fail in turn, to describe the effect. */
export const tryFailures = (
  run: PlanRun,
  catalogs: KnownValues,
  isTimeOver: () => boolean,
): FailureTrials => {
  const { plan, catalogValues, representatives } = trimmedPlan(
    withNeededConcurrency(run.plan, catalogs),
    catalogs,
    settledTargets(run),
  );
  const trials = new Trials({ ...run, plan }, catalogValues, isTimeOver);
  const tried = plan.steps.filter(
    ({ iteration }) => iteration === undefined || representatives.has(iteration.node),
  );
  const copiesByName = groupBy(tried, ({ name }) => sharedNameOf(name));
  if (trials.baselines.length === 0)
    return { ifFails: [], untried: [...copiesByName.keys()], executedSteps: new Set() };

  const untried: string[] = [];
  /** Undefined if the time is over first. */
  const trialsOfCopies = (copies: readonly Step[], isOver: () => boolean): readonly Trial[] | undefined => {
    const all: Trial[] = [];
    for (const copy of copies) {
      const baselines = trials.baselinesOf(copy);
      // The failure that would start this step may be among those that were not tried.
      if (baselines.length === 0 && untried.length === 0) continue;
      const results = isOver() ? undefined : trials.trialsOf(copy, baselines, isOver);
      if (results === undefined) return undefined;
      all.push(...results);
    }
    return all;
  };
  const ifFails: FailureEffect[] = [];
  for (const [index, [name, copies]] of [...copiesByName].entries()) {
    const results = trialsOfCopies(copies, () => index >= triedStepsMax || isTimeOver());
    if (results === undefined) untried.push(name);
    if (results === undefined || results.length === 0) continue;
    const peers = new Set(
      copies.flatMap((copy) => trials.peersOf(copy)).map((peer) => sharedNameOf(peer.name)),
    );
    peers.delete(name);
    const loop = run.plan.steps.find((step) => step.name === name && isLoop(step));
    const text = failureText([...peers], results, copies[0]?.iteration?.loop);
    ifFails.push({ step: name, effect: loop === undefined ? text : loopStopText(loop) + text });
  }
  const startedJobs = trials.simulation.jobs.filter(({ offset }) =>
    trials.baselines.some((baseline) => baseline.run.started.has(offset)),
  );
  return {
    ifFails,
    untried,
    executedSteps: new Set(startedJobs.flatMap(({ step }) => reportedNamesOf(step))),
  };
};
