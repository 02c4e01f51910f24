/** Needs that follow from other needs. The compiler omits them, so that a long plan stays small and its drawing readable. */
import type { Step } from '../plan.ts';
import { goesOnAlone, limitsOf, needsOf, type Need } from './rules.ts';

/** By name: earlier steps that must be ok, or that must only have ended. */
export type Needs = ReadonlyMap<string, 'ok' | 'ended'>;

/** What else is certain once a step has its `needs`. `earlier`: all steps above, in the order of the plan. */
const impliedBy = (
  needs: Needs,
  step: Pick<Step, 'targets' | 'waitForAll'>,
  earlier: ReadonlyMap<string, Step>,
): Needs => {
  const targets = goesOnAlone(step) ? step.targets : [];
  const implied = new Map<string, 'ok' | 'ended'>();
  /** The steps through which a need is implied, without those that all of `targets` pass on their own. */
  const chains = new Map<string, readonly Step[]>();
  for (const before of [...earlier.values()].toReversed()) {
    if (implied.get(before.name) !== 'ok' && needs.get(before.name) !== 'ok') continue;
    const inherited = chains.get(before.name) ?? [];
    const chain = goesOnAlone(before) && hasAll(before, targets) ? inherited : [...inherited, before];
    for (const { step: name, ok } of needsOf(before)) {
      const other = earlier.get(name);
      if (other === undefined || implied.get(name) === 'ok') continue;
      // A resumed run repeats `other`, while `before` is done from the start.
      if (other.repeatOnResume === true && before.repeatOnResume !== true) continue;
      // Any step of the chain can be left out, and then the one after it takes over its needs for its own targets.
      if (!chain.every((link) => waitsForAllOf(link, other))) continue;
      implied.set(name, ok ? 'ok' : 'ended');
      if (ok) chains.set(name, chain);
    }
  }
  return implied;
};

export const fewestNeeds = (
  needs: Needs,
  step: Pick<Step, 'targets' | 'waitForAll' | 'only' | 'values'>,
  earlier: ReadonlyMap<string, Step>,
): Pick<Step, 'require' | 'after'> => {
  // A resumed run repeats the steps whose results are used, although the steps in between are done.
  const used = new Set([...(step.only ?? []), ...(step.values ?? [])].map((value) => value.step));
  const implied = impliedBy(needs, step, earlier);
  const kept = (need: 'ok' | 'ended'): readonly string[] =>
    [...earlier.keys()].filter(
      (name) =>
        needs.get(name) === need && (used.has(name) || ![need, 'ok'].includes(implied.get(name) ?? '')),
    );
  return { require: kept('ok'), after: kept('ended') };
};

/** The needs that the compiler may have omitted. */
export const impliedNeedsOf = (step: Step, earlier: ReadonlyMap<string, Step>): readonly Need[] => {
  const needs: Needs = new Map(
    needsOf(step)
      .toReversed()
      .map(({ step: name, ok }) => [name, ok ? 'ok' : 'ended']),
  );
  return [...impliedBy(needs, step, earlier)].map(([name, need]) => ({ step: name, ok: need === 'ok' }));
};

const hasAll = (step: Step, targets: readonly string[]): boolean => {
  if (targets.length === 0 || targets.length > step.targets.length) return false;
  const own = new Set(step.targets);
  return targets.every((target) => own.has(target));
};

/** Whether `step` can be ok only after `earlier`, which it needs, has ended on all targets, with no failure that is tolerated. */
const waitsForAllOf = (step: Step, earlier: Step): boolean => {
  if (limitsOf(step).failuresToBeOk > 0 || limitsOf(earlier).failuresToBeOk > 0) return false;
  return (
    !goesOnAlone(step) || step.targets.length >= earlier.targets.length || !hasAll(earlier, step.targets)
  );
};
