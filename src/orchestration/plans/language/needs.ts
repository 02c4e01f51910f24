/** What a step needs, said as shortly as possible: so a plan of many steps stays small, and its drawing readable. */
import { goesOnAlone, limitsOf } from '../engine/rules.ts';
import type { Step } from '../plan.ts';

/** By name: earlier steps that must be ok, or that must only have ended. */
export type Needs = ReadonlyMap<string, 'ok' | 'ended'>;

/** `earlier`: all steps above, in the order of the plan. */
export const fewestNeeds = (
  needs: Needs,
  step: Pick<Step, 'targets' | 'waitForAll' | 'only' | 'values'>,
  earlier: ReadonlyMap<string, Step>,
): Pick<Step, 'require' | 'after'> => {
  const targets = goesOnAlone(step) ? step.targets : [];
  // A resumed run asks these steps again, although the steps in between are done.
  const speakers = new Set([...(step.only ?? []), ...(step.values ?? [])].map((value) => value.step));
  const implied = new Map<string, 'ok' | 'ended'>();
  const require: string[] = [];
  const after: string[] = [];
  for (const before of [...earlier.values()].toReversed()) {
    const need = needs.get(before.name);
    const known = implied.get(before.name);
    const isImplied = known === 'ok' || (known === 'ended' && need === 'ended');
    if (need !== undefined && (!isImplied || speakers.has(before.name)))
      (need === 'ok' ? require : after).push(before.name);
    if (known !== 'ok' && need !== 'ok') continue;
    for (const name of before.require) {
      const other = earlier.get(name);
      if (other !== undefined && implies(targets, before, other)) implied.set(name, 'ok');
    }
    for (const name of before.after) {
      const other = earlier.get(name);
      if (other !== undefined && !implied.has(name) && implies(targets, before, other))
        implied.set(name, 'ended');
    }
  }
  return { require: require.toReversed(), after: after.toReversed() };
};

/**
 * Whether all that a step with these targets needs of `earlier` is sure as soon as it has what it needs of `step`, which needs `earlier`
 * itself. A target that all three have in common goes on alone, so this depends on the targets.
 */
const implies = (targets: readonly string[], step: Step, earlier: Step): boolean => {
  // A resumed run does `earlier` again, while `step` is done from the beginning.
  if (earlier.repeatOnResume === true && step.repeatOnResume !== true) return false;
  const own = new Set(step.targets);
  if (targets.length > 0 && targets.every((target) => own.has(target))) return true;
  // Some targets need the whole step. That says enough only if none of its failures is tolerated.
  if (limitsOf(step).failuresToBeOk > 0 || limitsOf(earlier).failuresToBeOk > 0) return false;
  const before = new Set(earlier.targets);
  const needsWhole =
    !goesOnAlone(step) || own.size === 0 || step.targets.some((target) => !before.has(target));
  return needsWhole || before.size === own.size;
};
