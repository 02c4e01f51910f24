/** Describes the effect of a step's failure. The sentence states as certain only what happened in all trials. */
import type { StepEnding, TrialRun } from './trial-runs.ts';

export interface Trial {
  /** The same run without the step's failure. */
  readonly baseline: TrialRun;
  readonly run: TrialRun;
  /** The steps that started on a node that had failed. */
  readonly stepsOnFailedNodes: ReadonlySet<string>;
}

/** Each in the singular and the plural. */
const verbs = {
  ok: ['runs', 'run'],
  failed: ['also fails', 'also fail'],
  skipped: ['is skipped', 'are skipped'],
  'left out': ['is not needed', 'are not needed'],
  never: ['does not run', 'do not run'],
  elsewhere: ['can still run on other nodes', 'can still run on other nodes'],
  maybe: ['may run', 'may run'],
  mayFail: ['may also fail', 'may also fail'],
} as const;
type Effect = keyof typeof verbs;

/** Undefined if the failure makes no difference to the step. */
const effectOn = (step: string, trials: readonly Trial[]): Effect | undefined => {
  const finished = trials.filter(({ run }) => run.endings.has(step));
  if (finished.every(({ run, baseline }) => run.endings.get(step) === baseline.endings.get(step)))
    return undefined;
  const endings = new Set<StepEnding>(finished.flatMap(({ run }) => run.endings.get(step) ?? []));
  const [first] = endings;
  if (endings.size === 1 && first !== 'partly') return first;
  if (endings.has('failed')) return 'mayFail';
  if (!endings.has('ok') && !endings.has('partly')) return 'never';
  const avoidsFailedNodes = trials.every(
    ({ baseline, stepsOnFailedNodes }) =>
      baseline.endings.get(step) === 'ok' && !stepsOnFailedNodes.has(step),
  );
  return avoidsFailedNodes && !endings.has('left out') ? 'elsewhere' : 'maybe';
};

const planOutcomeText = (trials: readonly Trial[]): string => {
  const outcomes = new Set(trials.map(({ run }) => run.outcome));
  if (outcomes.has('stuck')) return outcomes.size === 1 ? 'the plan gets stuck' : 'the plan may get stuck';
  if (outcomes.size > 1) return 'the plan may fail';
  return outcomes.has('failed') ? 'the plan fails' : 'the plan succeeds';
};

const listText = (names: readonly string[]): string =>
  names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;

/** Such as 'restart is skipped; rollback runs; the plan fails'. */
export const failureText = (otherSteps: readonly string[], trials: readonly Trial[]): string => {
  const stepsByEffect = new Map<Effect, string[]>();
  for (const step of otherSteps) {
    const effect = effectOn(step, trials);
    if (effect !== undefined) stepsByEffect.set(effect, [...(stepsByEffect.get(effect) ?? []), step]);
  }
  const stepTexts = [...stepsByEffect].map(
    ([effect, names]) => `${listText(names)} ${verbs[effect][names.length === 1 ? 0 : 1]}`,
  );
  return [...stepTexts, planOutcomeText(trials)].join('; ');
};
