/**
 * Whether a plan always finishes, and the effect of each failure, in terms of the plan's steps.
 *
 * The plan is first folded (reduced to a few representative targets), and then simulated. A job is one step on one target.
 */
import { sharedNameOf, isLoop, type Plan, type Step } from '../../model/index.ts';
import { dependenciesOf, withTurnAsLimit } from '../../engine/index.ts';
import { uncheckedKeywords, type UncheckedKeyword } from './coverage.ts';
import { failureEffects, type FailureEffect } from './failure-effects.ts';
import { foldedPlan, type FoldedPlan } from './fold.ts';
import { abbreviatedList } from './key-report.ts';
import { withUsableNames } from './loop-steps.ts';
import { runnableSteps } from './runnable-steps.ts';
import { Simulation, type Event } from './simulation.ts';
import { search, type SearchOptions } from './search.ts';
import { explainStuck, jobText } from './stuck.ts';
import type { KnownValues, PlanValues } from './values.ts';

export interface PlanSoundness {
  /** The plan always finishes, and each of its steps can run. Undefined if the search ran out of time or memory. */
  readonly isSound: boolean | undefined;
  /** What the verdict does not cover. */
  readonly unchecked: readonly UncheckedKeyword[];
  /** The shortest sequence of events that gets the plan stuck, and the explanation. */
  readonly trouble?: {
    readonly way: readonly string[];
    readonly because: readonly string[];
  };
  /** Steps that can never run. */
  readonly neverRun: readonly string[];
  /** What happens if a step fails, for each step that can. Empty if the plan can get stuck, because no step is then certain to run. */
  readonly ifFails: readonly FailureEffect[];
  /** For each target that remains after folding, the number of equivalent targets that it represents. */
  readonly others: ReadonlyMap<string, number>;
}

export const uncheckedText = ({ keyword, steps, aspect }: UncheckedKeyword): string =>
  `${keyword} in ${steps.length === 1 ? 'step' : 'steps'} ${abbreviatedList(steps)}: ${aspect}`;

/** `knownValues` has what each target's catalog waits for and publishes. */
export const soundnessOfPlan = (
  plan: Plan,
  knownValues: KnownValues,
  options: Omit<SearchOptions, 'isEnough'>,
): PlanSoundness => {
  const { plan: limitedPlan, catalogs: catalogValues } = withUsableNames(withTurnLimits(plan), knownValues);
  const folded = foldedPlan(limitedPlan, catalogValues);
  const verdict = searchForVerdict(folded, runnableSteps(plan, knownValues), options);
  const ifFails =
    verdict.trouble === undefined ? failureEffects({ plan, noop: false, skip: [] }, knownValues) : [];
  return { ...verdict, ifFails, others: folded.others, unchecked: uncheckedKeywords(plan) };
};

/** A turn limits how many of a step's targets run at once. That limit is first copied into `concurrency`, which folding scales down. */
const withTurnLimits = (plan: Plan): Plan => {
  // `withTurnAsLimit` also removes the turn. Spreading `step` keeps it, because other steps may share it.
  const steps = plan.steps.map((step) => ({ ...step, ...withTurnAsLimit(step) }));
  return { ...plan, steps };
};

/** Answers two questions: can a step that waits for values get stuck, and can the steps that are not known to be runnable run at all? */
const searchForVerdict = (
  folded: FoldedPlan,
  runnable: ReadonlySet<string>,
  options: Omit<SearchOptions, 'isEnough'>,
): Pick<PlanSoundness, 'isSound' | 'trouble' | 'neverRun'> => {
  const simulation = new Simulation(folded.plan, folded.catalogValues);
  const unexecutedSteps = [...new Set(folded.plan.steps.map(({ name }) => sharedNameOf(name)))].filter(
    (name) => !runnable.has(name),
  );
  const waitingSteps = simulation.jobs
    .filter(({ values }) => values.needs.length > 0)
    .map(({ step }) => sharedNameOf(step.name));
  const stepsInDoubt = [...waitingSteps, ...unexecutedSteps];
  if (stepsInDoubt.length === 0) return { isSound: true, neverRun: [] };

  const slice = sliceOf(folded.plan, simulation.values, stepsInDoubt);
  const sliceSimulation = new Simulation(slice, folded.catalogValues);
  // Without awaited values, a step waits only for earlier steps. The search can then stop as soon as it has seen every step run.
  const alwaysFinishes = waitingSteps.length === 0;
  const result = search(sliceSimulation, {
    ...options,
    isEnough: (executed) => alwaysFinishes && unexecutedSteps.every((name) => executed.has(name)),
  });

  if (result.stuck !== undefined) {
    const { events, snapshot } = result.stuck;
    const explanation = explainStuck(sliceSimulation, snapshot);
    const way = events.flatMap((event) => eventTexts(event, explanation.steps));
    return { isSound: false, trouble: { way, because: explanation.sentences }, neverRun: [] };
  }
  if (!result.isDone) return { isSound: undefined, neverRun: [] };
  const neverRun = unexecutedSteps.filter((name) => !result.executed.has(name));
  return { isSound: neverRun.length === 0, neverRun };
};

/** Reduces the plan to the steps with these shared names, and all steps that can affect them. */
const sliceOf = (plan: Plan, values: PlanValues, names: readonly string[]): Plan => {
  const steps = new Map(plan.steps.map((step) => [step.name, step]));
  const wanted = new Set(names);
  const needed = new Set([...steps.keys()].filter((name) => wanted.has(sharedNameOf(name))));
  // The set grows while it is iterated: by each step's dependencies, and by the publishers of the keys that it waits for.
  for (const name of needed) {
    const step = steps.get(name);
    if (step === undefined) continue;
    for (const earlier of dependenciesOf(step)) needed.add(earlier);
    // A loop is kept whole.
    if (step.iteration !== undefined) needed.add(step.iteration.loop);
    if (isLoop(step))
      for (const inner of plan.steps) if (inner.iteration?.loop === name) needed.add(inner.name);
    for (const publisher of publishingStepsFor(step, values)) needed.add(publisher);
  }
  return { ...plan, steps: plan.steps.filter(({ name }) => needed.has(name)) };
};

/** The steps that publish a key that any target of `step` waits for. */
const publishingStepsFor = (step: Step, values: PlanValues): ReadonlySet<string> => {
  const needs = step.targets.flatMap((node) => values.ofTarget(step.name, node).needs);
  const publishingSteps = new Set<string>();
  for (const { supply } of needs)
    for (const key of supply.keys) {
      const publisher = values.publisherOf(key);
      if (publisher !== undefined) publishingSteps.add(publisher.step);
    }
  return publishingSteps;
};

/** Describes the event, with one sentence for each of its jobs that belongs to one of `steps`. */
const eventTexts = (event: Event, steps: ReadonlySet<string>): readonly string[] => {
  const jobs = event.kind === 'orders' ? event.jobs : [event.job];
  return jobs
    .filter(({ step }) => steps.has(step.name))
    .map(({ step, node }) => `${jobText({ step, node })} ${eventVerb(event)}`);
};

const eventVerb = (event: Event): string => {
  switch (event.kind) {
    case 'orders':
      return 'gets its order';
    case 'starts':
      return 'starts';
    case 'publishes':
      return `publishes ${event.key}`;
    case 'ends':
      return event.end === 'failed' ? 'fails' : `is ${event.end}`;
    case 'lacks':
      return 'fails because a value is missing';
    default:
      return event satisfies never;
  }
};
