/**
 * Chooses which steps of a loop to fail, so that a node fails. A probe is a step that catches its errors, and that a condition tests.
 *
 * To fail all steps is not always enough. With `when: [serving.ok, current.failed]`, a step runs, and can fail, only if the probe
 * `current` fails and `serving` does not. The conditions say so, which avoids a search through all combinations of probes.
 */
import { sharedNameOf } from '../listed-steps.ts';
import type { Step } from '../plan.ts';

interface Probes {
  /** These must fail for the step to run. */
  readonly failing: readonly string[];
  /** The conditions leave these open, because they test a whole sub-plan, or that a step is skipped. */
  readonly open: readonly string[];
}

const probesOf = (step: Step, stepsByName: ReadonlyMap<string, Step>): Probes => {
  const mustFail = new Map<Step, boolean>();
  const mustRun = new Set([step]);
  const tested = new Set([step]);
  const stepsOf = (names: readonly string[]): readonly Step[] =>
    names.flatMap((name) => stepsByName.get(name) ?? []);
  // A set's iterator also visits what is added meanwhile.
  for (const { when } of mustRun)
    for (const { steps, is, caught = [] } of when) {
      const [only] = steps.length === 1 && caught.length === 0 && is !== 'skipped' ? stepsOf(steps) : [];
      if (only === undefined) continue;
      mustFail.set(only, is === 'failed');
      mustRun.add(only);
    }
  for (const { when } of tested)
    for (const one of stepsOf(when.flatMap(({ steps }) => steps))) tested.add(one);
  const probes = [...tested].filter(({ catchErrors }) => catchErrors);
  return {
    failing: sharedNamesOf(probes.filter((probe) => mustFail.get(probe) === true)),
    open: sharedNamesOf(probes.filter((probe) => !mustFail.has(probe))),
  };
};

const sharedNamesOf = (steps: readonly Step[]): readonly string[] => [
  ...new Set(steps.map(({ name }) => sharedNameOf(name))),
];

/** The sets of shared names whose failures may fail a node, the likeliest first. `steps` are those of all iterations. */
export function* waysToFail(steps: readonly Step[]): Generator<ReadonlySet<string>> {
  yield new Set(sharedNamesOf(steps));
  for (const name of sharedNamesOf(steps)) yield new Set([name]);
  const stepsByName = new Map(steps.map((step) => [step.name, step]));
  const uncaught = steps.filter(({ catchErrors }) => !catchErrors);
  const uncaughtNames = sharedNamesOf(uncaught);
  for (const step of new Map(uncaught.map((one) => [sharedNameOf(one.name), one])).values()) {
    const { failing, open } = probesOf(step, stepsByName);
    for (const more of [[], ...open.map((name) => [name]), open])
      yield new Set([...failing, ...more, ...uncaughtNames]);
  }
}
