/**
 * Proves for most steps that they can run, which spares `plan check` a search. For each step, it chooses the outcomes that the step's
 * conditions ask for, and lets all other work make a change. The step can run if the forecast (`forecast.ts`) then leaves no alternative.
 */
import type { Plan } from '../../model/index.ts';
import { simulatedStep } from './coverage.ts';
import { levelsOf, type Level, type Part, type Subject } from './forecast-levels.ts';
import {
  fate,
  fatesOfIteration,
  forecast,
  mustBe,
  rolesOf,
  type Fates,
  type Forecasts,
  type Scenario,
} from './forecast.ts';
import type { KnownValues } from './values.ts';

/** The outcomes that start the step, and the steps that its conditions test. Empty if nothing unusual has to happen. */
const outcomesFor = (subject: Subject, byName: ReadonlyMap<string, Subject>): ReadonlyMap<Subject, Fates> => {
  const outcomes = new Map<Subject, Fates>();
  const mustRun = new Set([subject]);
  // A set's iterator also visits what is added meanwhile.
  for (const { when } of mustRun)
    for (const { steps, is, caught = [] } of when) {
      const tested = steps.flatMap((name) => (caught.includes(name) ? [] : (byName.get(name) ?? [])));
      // Of a sub-plan, take the last step without a condition of its own.
      const chosen = tested.findLast((one) => one.when.length <= (tested[0]?.when.length ?? 0));
      if (chosen === undefined || is === 'skipped') continue;
      if (is === 'failed' || is === 'unchanged')
        outcomes.set(chosen, is === 'failed' ? fate.fails : fate.keeps);
      mustRun.add(chosen);
    }
  return outcomes;
};

/** The shared names of steps that start in some simulated run. The others may or may not. */
export const runnableSteps = (plan: Plan, catalogs: KnownValues): ReadonlySet<string> => {
  const simulated = { ...plan, steps: plan.steps.map(simulatedStep) };
  const { outer, iterations } = levelsOf({ plan: simulated, noop: false, skip: [] }, catalogs);

  const fatesInLoops = new Map<string, Fates>();
  /** A loop gets an outcome if all its steps have it. */
  const fatesOf = ({ hasNodes }: Subject, { iteration = -1 }: Part, wanted: Fates): Fates => {
    const level = iterations[iteration];
    if (level === undefined) return !hasNodes && wanted === fate.changes ? fate.keeps : wanted;
    const work: Scenario['work'] = (inner, part) => fatesOf(inner, part, wanted);
    const fates = fatesInLoops.get(`${iteration} ${wanted}`) ?? fatesOfIteration(forecast(level, { work }));
    fatesInLoops.set(`${iteration} ${wanted}`, fates);
    return fates;
  };

  /** For each step of the level: the targets that certainly start. */
  const startingIn = (level: Level): readonly (readonly [Subject, readonly Part[]])[] => {
    const forecastWith = (outcomes: ReadonlyMap<Subject, Fates>): Forecasts =>
      forecast(level, { work: (one, part) => fatesOf(one, part, outcomes.get(one) ?? fate.changes) });
    const usual = forecastWith(new Map());
    const byName = new Map(level.subjects.map((subject) => [subject.name, subject]));
    return level.subjects.map((subject) => {
      const outcomes = outcomesFor(subject, byName);
      const own = (outcomes.size === 0 ? usual : forecastWith(outcomes)).get(subject.name);
      const starts = ({ kind }: Part): boolean =>
        rolesOf(kind).every((role) => mustBe(own?.fates.get(role) ?? 0, fate.changes | fate.keeps));
      return [subject, own?.ends.includes('excluded') === false ? subject.parts.filter(starts) : []];
    });
  };

  const names = new Set<string>();
  const addStepsOf = (level: Level): void => {
    for (const [{ name }, parts] of startingIn(level)) {
      if (parts.length > 0) names.add(name);
      for (const inner of new Set(parts.flatMap(({ iteration = -1 }) => iterations[iteration] ?? [])))
        addStepsOf(inner);
    }
  };
  addStepsOf(outer);
  return names;
};
