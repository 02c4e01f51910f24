/** Puts the effect of a step's failure into a sentence. */
import type { Subject } from './forecast-levels.ts';
import type { LevelOutcome } from './forecast.ts';

/** Each in the singular and the plural. */
const verbs = {
  runs: ['runs', 'run'],
  skipped: ['is skipped', 'are skipped'],
  excluded: ['is not needed', 'are not needed'],
  never: ['does not run', 'do not run'],
  elsewhere: ['can still run on other nodes', 'can still run on other nodes'],
  maybe: ['may run', 'may run'],
  mayFail: ['may also fail', 'may also fail'],
} as const;

export type Claim = keyof typeof verbs;

export const startsNowhere = (claim: Claim | undefined): boolean =>
  claim === 'skipped' || claim === 'excluded' || claim === 'never';

export interface Effect {
  /** The step that fails, and the loop around it. */
  readonly subject: Subject;
  readonly loop: string | undefined;
  /** For each other step of its level. Undefined: not affected. */
  readonly claims: ReadonlyMap<string, Claim | undefined>;
  readonly outcome: LevelOutcome;
}

/** What holds for all iterations that have the step. */
const commonClaim = (step: string, effects: readonly Effect[]): Claim | undefined => {
  const claims = effects.filter((one) => one.claims.has(step)).map((one) => one.claims.get(step));
  if (new Set(claims).size === 1) return claims[0];
  if (claims.every(startsNowhere)) return 'never';
  return claims.includes('mayFail') ? 'mayFail' : 'maybe';
};

const listText = (names: readonly string[]): string =>
  names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;

const loopStopTexts = ({ isLoop, stopsAbove }: Subject): readonly string[] => {
  if (!isLoop || stopsAbove === Infinity) return [];
  return [`no further node starts${stopsAbove === 0 ? '' : ` once ${stopsAbove + 1} have failed`}`];
};

/** Such as 'restart is skipped; rollback runs; the plan fails'. A step inside a loop has one effect for each kind of iteration. */
export const failureText = (effects: readonly [Effect, ...Effect[]]): string => {
  const [{ subject, loop, outcome }] = effects;
  const steps = new Set(effects.flatMap(({ claims }) => [...claims.keys()]));
  const stepTexts = [...Map.groupBy(steps, (step) => commonClaim(step, effects))].flatMap(([claim, names]) =>
    claim === undefined ? [] : `${listText(names)} ${verbs[claim][names.length === 1 ? 0 : 1]}`,
  );
  const verb = effects.every((one) => one.outcome === outcome) ? outcome : 'may fail';
  const outcomeText = loop === undefined ? `the plan ${verb}` : `this node ${verb} in ${loop}`;
  return [...loopStopTexts(subject), ...stepTexts, outcomeText].join('; ');
};
