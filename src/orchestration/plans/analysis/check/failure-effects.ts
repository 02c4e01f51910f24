/**
 * Finds out what happens if a step fails, by comparing two forecasts (`forecast.ts`): one in which the step succeeds, and one in which it
 * fails on any of its nodes. All other work succeeds, with or without a change. A claim is certain only if the forecast proves it.
 *
 * A step inside a loop is described by its effect on its own iteration. The loop's own step has the effect on the rest of the plan.
 */
import assert from 'node:assert/strict';
import { sharedNameOf, type PlanRun } from '../../model/index.ts';
import { failureText, startsNowhere, type Claim, type Effect } from './failure-text.ts';
import { levelsOf, type Level, type Subject } from './forecast-levels.ts';
import {
  bad,
  failed,
  fate,
  fatesOfIteration,
  forecast,
  hasFailed,
  holds,
  mayBe,
  mayRun,
  mustBe,
  outcomeOf,
  ran,
  rolesOf,
  type Failure,
  type Fates,
  type Forecast,
  type Forecasts,
  type Scenario,
} from './forecast.ts';
import type { KnownValues } from './values.ts';

export interface FailureEffect {
  readonly step: string;
  /** Such as 'restart is skipped; rollback runs; the plan fails'. */
  readonly effect: string;
}

const forecastFor = ({ name }: Subject, forecasts: Forecasts): Forecast => {
  const found = forecasts.get(name);
  assert(found !== undefined, `step ${name} has no forecast`);
  return found;
};

const claimOf = (one: Forecast, failure?: Failure): Claim => {
  const { subject, ends, fates, allFates } = one;
  const mayBeExcluded = ends.includes('excluded');
  if (!mayRun(one)) {
    if (!mayBeExcluded) return 'skipped';
    return ends.length === 1 ? 'excluded' : 'never';
  }
  if (mayBe(allFates, failed)) return 'mayFail';
  const open = subject.parts.flatMap(({ kind, done }) => (done === 'yes' ? [] : rolesOf(kind, failure)));
  if (!mayBeExcluded && open.every((role) => mustBe(fates.get(role) ?? 0, ran))) return 'runs';
  const onFailedNodes = open.filter(hasFailed).map((role) => fates.get(role) ?? 0);
  return onFailedNodes.length > 0 && !onFailedNodes.some((own) => mayBe(own, ran)) ? 'elsewhere' : 'maybe';
};

/**
 * The steps that the failure may change. Equal forecasts prove nothing, because a step that may run in both can still run in only one. So a
 * step is unaffected only if all its inputs are: each comes from an unaffected step, or has the same certain answer in both forecasts.
 */
const affectedSteps = (
  { subjects }: Level,
  failing: Subject,
  both: readonly [Forecasts, Forecasts],
): ReadonlySet<string> => {
  const affected = new Set([failing.name]);
  /** These pass a difference on to the steps that require them, even if they are excluded. */
  const withAffectedGate = new Set<string>();
  /** These wait for an affected step. Even an excluded one ends only after that, and so passes a hang on. */
  const delayed = new Set<string>();
  const isLate = (name: string): boolean => affected.has(name) || delayed.has(name);
  const anyAffected = (names: readonly string[]): boolean => names.some((name) => affected.has(name));
  const isAffected = (subject: Subject, isBelow: boolean): boolean => {
    const pair = both.map((forecasts) => forecastFor(subject, forecasts));
    if (pair.every(({ ends }) => ends.join() === 'excluded')) return false;
    const fates = pair.reduce((all, { allFates }) => all | allFates, 0);
    const isOpenQuestion = (condition: Subject['when'][number]): boolean => {
      const answers = both.map((forecasts) => holds(condition, forecasts));
      return anyAffected(condition.steps) && answers.some(({ yes }) => yes) && answers.some(({ no }) => no);
    };
    const mayEndRun = pair.some((one) => one.mayEndRun);
    return (
      subject.when.some(isOpenQuestion) ||
      (withAffectedGate.has(subject.name) && mayBe(fates, fate.skipped | fate.leftOut | fate.lacks)) ||
      anyAffected(subject.sources.map(({ step }) => step)) ||
      (mayBe(fates, fate.lacks) && anyAffected(subject.publishers)) ||
      (mayEndRun && (isBelow || anyAffected(subject.turnKeepers) || delayed.has(subject.name))) ||
      (isBelow && subject.parts.some(({ done }) => done === 'maybe'))
    );
  };
  const passesOn = (name: string): boolean =>
    affected.has(name) ||
    (withAffectedGate.has(name) && both.some((all) => all.get(name)?.ends.includes('excluded')));
  const position = subjects.indexOf(failing);
  // A value or a turn can come from a step further down.
  for (let known = 0; known < affected.size;) {
    known = affected.size;
    for (const [index, subject] of subjects.entries()) {
      if (affected.has(subject.name)) continue;
      if (subject.required.some(passesOn)) withAffectedGate.add(subject.name);
      if (subject.dependencies.some(isLate)) delayed.add(subject.name);
      if (isAffected(subject, index > position)) affected.add(subject.name);
    }
  }
  return affected;
};

/** Undefined if the step starts on no node. */
const failureOf = (subject: Subject, before: Forecasts): Failure | undefined => {
  if ([...before.values()].some(({ ends }) => ends.length === 0)) return undefined;
  const { fates, allFates } = forecastFor(subject, before);
  const parts = subject.parts.filter(({ kind }) =>
    rolesOf(kind).some((role) => mayBe(fates.get(role) ?? 0, ran)),
  );
  const size = parts.reduce((sum, part) => sum + part.size, 0);
  if (size === 0) return undefined;
  // A step that tolerates all its nodes is described for any failed node. Nodes that are skipped or wait for a turn count as failures too.
  const needsAllFailures =
    subject.tolerated < size &&
    !mayBe(allFates, bad | fate.leftOut) &&
    subject.turnKeepers.length + subject.publishers.length === 0;
  const nodesMin = needsAllFailures ? subject.tolerated + 1 : 1;
  return { subject, kinds: new Set(parts.map(({ kind }) => kind)), size, nodesMin };
};

const anySuccess = fate.changes | fate.keeps | fate.idle;

/** `before` is the forecast of `scenario`, in which the step runs and succeeds. */
const effectOf = (
  level: Level,
  subject: Subject,
  scenario: Scenario,
  before: Forecasts,
): Effect | undefined => {
  const failure = failureOf(subject, before);
  if (failure === undefined) return undefined;
  // The other nodes of a failing loop may have caught failures, after which other steps run for them.
  const work: Scenario['work'] = (one, part) =>
    scenario.work(one, part) | (one === subject && one.isLoop ? anySuccess : 0);
  const after = forecast(level, { work, given: subject, failure });
  const affected = affectedSteps(level, subject, [before, after]);
  const claims = new Map<string, Claim | undefined>();
  for (const other of level.subjects) {
    if (other === subject) continue;
    claims.set(other.name, undefined);
    if (!affected.has(other.name)) continue;
    const [was, is] = [claimOf(forecastFor(other, before)), claimOf(forecastFor(other, after), failure)];
    if (was !== is || !(is === 'runs' || startsNowhere(is))) claims.set(other.name, is);
  }
  return { subject, loop: level.loop, claims, outcome: outcomeOf(after) };
};

/** The effect of each step that can run. */
const effectsIn = (level: Level, work: Scenario['work']): readonly Effect[] => {
  const usual = forecast(level, { work });
  const above = new Set<Subject>();
  /** A step such as a rollback needs an earlier failure, so any step above it may have failed. */
  const workAfterFailure: Scenario['work'] = (one, part) =>
    work(one, part) | (above.has(one) ? fate.fails | (one.isLoop ? anySuccess : 0) : 0);
  const recoverySteps = new Set<string>();
  const effects: Effect[] = [];
  for (const subject of level.subjects) {
    const { name, when } = subject;
    if (
      when.some(
        ({ is, steps }) => is === 'failed' || is === 'skipped' || steps.some((one) => recoverySteps.has(one)),
      )
    )
      recoverySteps.add(name);
    const isUsual = !recoverySteps.has(name) && mayRun(forecastFor(subject, usual));
    const scenario = { work: isUsual ? work : workAfterFailure, given: subject };
    const before = isUsual && when.length === 0 ? usual : forecast(level, scenario);
    const effect = effectOf(level, subject, scenario, before);
    if (effect !== undefined) effects.push(effect);
    above.add(subject);
  }
  return effects;
};

/** In the order of the plan. A step that cannot run has none, and neither has a loop that cannot fail. */
export const failureEffects = (run: PlanRun, catalogs: KnownValues = new Map()): readonly FailureEffect[] => {
  const { outer, iterations } = levelsOf(run, catalogs);
  const work = ({ hasNodes }: Subject): Fates => (hasNodes ? fate.changes | fate.keeps : fate.keeps);
  const fatesInLoops = iterations.map((level) => fatesOfIteration(forecast(level, { work })));
  const outside = effectsIn(
    outer,
    (subject, { iteration }) => fatesInLoops[iteration ?? -1] ?? work(subject),
  );
  const running = new Set(outside.map(({ subject }) => subject.name));
  const inside = iterations.flatMap((level) => (running.has(level.loop ?? '') ? effectsIn(level, work) : []));
  const failingLoops = new Set(inside.flatMap(({ loop, outcome }) => (outcome === 'succeeds' ? [] : loop)));
  // A node whose failure is caught still keeps its turn, and the next one may wait for that until the plan times out.
  const canFail = ({ name, isLoop, turnKeepers }: Subject): boolean =>
    !isLoop || failingLoops.has(name) || turnKeepers.length > 0;
  const effectsByStep = Map.groupBy(
    [...outside.filter(({ subject }) => canFail(subject)), ...inside],
    ({ subject }) => subject.name,
  );
  return [...new Set(run.plan.steps.map(({ name }) => sharedNameOf(name)))].flatMap((step) => {
    const [first, ...others] = effectsByStep.get(step) ?? [];
    return first === undefined ? [] : { step, effect: failureText([first, ...others]) };
  });
};
