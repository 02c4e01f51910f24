/**
 * Transitive reduction of a step's needs (its dependencies on earlier steps). The compiler omits implied needs, so that a long
 * plan stays small and its drawing readable.
 *
 * "C needs B, and B needs A" does not always imply "C needs A", because a target that is in two steps normally waits only for its own
 * outcome in the earlier one. For example, A runs on web1 and web2, B on web1, and C on db1. Then B waits only for A on web1, so C has to
 * keep its own need for A in order to wait for web2.
 *
 * If C is excluded from a run, the steps that need it (its heirs) inherit its needs. Most have them anyway. If one does not, and has other
 * targets, C omits only the needs that are implied for any targets.
 */
import { nameInIteration, type Plan, type Step } from '../model/index.ts';
import { advancesPerTarget, needsOf, toleratesFailures, type Need } from './rules.ts';

/** Whether an earlier step must have succeeded (`ok`), or merely have finished (`ended`). */
type NeedKind = 'ok' | 'ended';

/** By the name of the earlier step. */
export type Needs = ReadonlyMap<string, NeedKind>;

type Targeting = Pick<Step, 'targets' | 'waitForAll'>;

/** Whether `step` has targets, and all of them are also targets of `other`. */
const targetsAreWithin = ({ targets }: Targeting, other: Targeting): boolean => {
  if (targets.length === 0 || targets.length > other.targets.length) return false;
  const otherTargets = new Set(other.targets);
  return targets.every((target) => otherTargets.has(target));
};

/** Whether each target of `step` has to go through `intermediate` on its own, and so has already waited there for that step's needs. */
const eachTargetPassesThrough = (step: Targeting, intermediate: Step): boolean =>
  advancesPerTarget(step) && advancesPerTarget(intermediate) && targetsAreWithin(step, intermediate);

/** Whether the success of `step` proves that `dependency` has finished on all of its targets, with no tolerated failure. */
const waitsForAllOf = (step: Step, dependency: Step): boolean => {
  if (toleratesFailures(step) || toleratesFailures(dependency)) return false;
  if (!advancesPerTarget(step)) return true;
  // As with B and A in the example above, nothing in `step` waits for the targets that only `dependency` has.
  const hasOnlySomeTargets =
    step.targets.length < dependency.targets.length && targetsAreWithin(step, dependency);
  return !hasOnlySomeTargets;
};

/** A resumed run may repeat `dependency` but treat `intermediate` as done. In that case, `intermediate` does not wait for it again. */
const isBypassedOnResume = (intermediate: Step, dependency: Step): boolean =>
  dependency.repeatOnResume === true && intermediate.repeatOnResume !== true;

/**
 * The needs that are necessarily met once the `needs` of `step` are. `earlier` holds all preceding steps, in plan order.
 *
 * Walks backwards along the paths `step` → … → `intermediate` → `dependency`. The need for `dependency` is implied if every step in between
 * is safe: either each target of `step` passes through it, or it waits for all of `dependency`. Checking only `intermediate` is not enough,
 * because an operator can skip it, and the next step on the path then waits for `dependency` with its own targets.
 */
const impliedBy = (needs: Needs, step: Targeting, earlier: ReadonlyMap<string, Step>): Needs => {
  const implied = new Map<string, NeedKind>();
  /** For each step that the walk has reached: the steps on the path to it that are safe only if they wait for all of a dependency. */
  const stepsToCheckByName = new Map<string, readonly Step[]>();
  for (const intermediate of [...earlier.values()].toReversed()) {
    const mustSucceed = needs.get(intermediate.name) === 'ok' || implied.get(intermediate.name) === 'ok';
    if (!mustSucceed) continue;

    const stepsToCheck = [...(stepsToCheckByName.get(intermediate.name) ?? [])];
    if (!eachTargetPassesThrough(step, intermediate)) stepsToCheck.push(intermediate);

    for (const { step: name, ok } of needsOf(intermediate)) {
      const dependency = earlier.get(name);
      const isAlreadyImplied = implied.get(name) === 'ok';
      if (dependency === undefined || isAlreadyImplied) continue;
      if (isBypassedOnResume(intermediate, dependency)) continue;
      // A target that looks at its own outcomes must see that it was left out there.
      if (dependency.leavesOutFailed === true && advancesPerTarget(step)) continue;
      const isPathSafe = stepsToCheck.every((between) => waitsForAllOf(between, dependency));
      if (!isPathSafe) continue;
      implied.set(name, ok ? 'ok' : 'ended');
      if (ok) stepsToCheckByName.set(name, stepsToCheck);
    }
  }
  return implied;
};

/** A need for 'ok' also covers one for 'ended'. */
const covers = (needs: Needs, name: string, kind: NeedKind): boolean =>
  needs.get(name) === kind || needs.get(name) === 'ok';

/**
 * The implied needs that may be omitted. If a needed step is excluded from a run, its own needs take its place, and the steps in between
 * may wait for only some of their targets. So those must be listed in `needs`, or be dispensable too.
 */
const dispensableOf = (
  implied: Needs,
  needs: Needs,
  earlier: ReadonlyMap<string, Step>,
  mayBeExcluded: (step: Step) => boolean,
): Needs => {
  const dispensable = new Map<string, NeedKind>();
  const isMet = (name: string, kind: NeedKind): boolean =>
    covers(needs, name, kind) || covers(dispensable, name, kind);
  for (const dependency of earlier.values()) {
    const kind = implied.get(dependency.name);
    if (kind === undefined) continue;
    const inherited = mayBeExcluded(dependency) ? needsOf(dependency) : [];
    if (!inherited.every(({ step }) => isMet(step, 'ended'))) continue;
    const coversSuccess = inherited.every(({ step, ok }) => !ok || isMet(step, 'ok'));
    dispensable.set(dependency.name, coversSuccess ? kind : 'ended');
  }
  return dispensable;
};

const storedNeedsOf = (step: Step): Needs => {
  const needs = new Map<string, NeedKind>();
  // If a step is needed in both ways, 'ok' wins.
  for (const { step: name, ok } of needsOf(step)) {
    if (ok) needs.set(name, 'ok');
    else if (!needs.has(name)) needs.set(name, 'ended');
  }
  return needs;
};

/** A step with all of its needs. Sets of steps are bit masks, because each step is compared with all later ones. */
interface Unreduced {
  readonly step: Step;
  readonly bit: bigint;
  readonly needed: bigint;
  /** Those that must succeed. */
  readonly required: bigint;
}

const unreducedOf = (steps: readonly Step[]): readonly Unreduced[] => {
  const bits = new Map(steps.map(({ name }, index) => [name, 1n << BigInt(index)]));
  const maskOf = (names: readonly string[]): bigint =>
    names.reduce((mask, name) => mask | (bits.get(name) ?? 0n), 0n);
  return steps.map((step) => {
    const required = maskOf(step.require);
    return { step, bit: maskOf([step.name]), needed: required | maskOf(step.after), required };
  });
};

const isSubset = (part: bigint, whole: bigint): boolean => (part & whole) === part;

/** Whether `heir` waits for a need of `step` in the same way as that step, so that nothing else is implied for it. */
const waitsLike = (heir: Step, step: Step): boolean =>
  advancesPerTarget(heir) ? eachTargetPassesThrough(heir, step) : !advancesPerTarget(step);

/** Whether a `later` step could inherit a need that it does not have itself, and wait for it differently. */
const hasUnlikeHeir = ({ step, bit, needed, required }: Unreduced, later: readonly Unreduced[]): boolean => {
  // The steps that would pass the needs on, and those among them that would still ask for success.
  let passers = bit;
  let strictPassers = bit;
  for (const heir of later) {
    if ((heir.needed & passers) === 0n) continue;
    const mustSucceed = (heir.required & strictPassers) !== 0n;
    // Such a step takes care of its own heirs.
    const hasAll = isSubset(needed, heir.needed) && (!mustSucceed || isSubset(required, heir.required));
    if (hasAll) continue;
    if (!waitsLike(heir.step, step)) return true;
    passers |= heir.bit;
    if (mustSucceed) strictPassers |= heir.bit;
  }
  return false;
};

/** The step without the needs that are `omitted`. */
const without = (omitted: Needs, step: Step): Step => {
  // Always keep the steps whose results this one compares (`only`) or uses as parameters (`values`). A resumed run repeats them, although
  // the steps in between are done.
  const valueSources = new Set([...(step.only ?? []), ...(step.values ?? [])].map((value) => value.step));
  const remaining = (names: readonly string[], kind: NeedKind): readonly string[] =>
    names.filter((name) => valueSources.has(name) || !covers(omitted, name, kind));
  const [require, after] = [remaining(step.require, 'ok'), remaining(step.after, 'ended')];
  const isSame = require.length === step.require.length && after.length === step.after.length;
  return isSame ? step : { ...step, require, after };
};

const anyHeir: Targeting = { targets: [] };

/** If no step lets a target go ahead, all inherit a need alike. */
const waitsForAll = (step: Step): boolean => !advancesPerTarget(step) || step.targets.length === 0;

/** Removes the implied needs from the steps of a plan, or of one iteration of a loop. An operator can exclude any step. */
export const withMinimalNeeds = (
  steps: readonly Step[],
  mayBeExcluded: (step: Step) => boolean = () => true,
): readonly Step[] => {
  const allWaitForAll = steps.every(waitsForAll);
  const unreduced = unreducedOf(steps);
  const earlier = new Map<string, Step>();
  const reduced = (one: Unreduced, index: number): Step => {
    const { step } = one;
    const needs = storedNeedsOf(step);
    // A cleanup waits for its needs to end, and a step that has failed or was skipped has not waited for its own.
    if (needs.size < 2 || step.always === true) return step;
    if (allWaitForAll) return without(impliedBy(needs, { targets: [], waitForAll: true }, earlier), step);
    const waiter = mayBeExcluded(step) && hasUnlikeHeir(one, unreduced.slice(index + 1)) ? anyHeir : step;
    return without(dispensableOf(impliedBy(needs, waiter, earlier), needs, earlier, mayBeExcluded), step);
  };
  for (const [index, one] of unreduced.entries()) earlier.set(one.step.name, reduced(one, index));
  return [...earlier.values()];
};

const usualSteps = new WeakMap<Plan, readonly Step[]>();

/** For reports and drawings: the plan's steps, without the needs that matter only if an operator skips a step. */
export const withUsualNeeds = (plan: Plan): readonly Step[] =>
  usualSteps.getOrInsertComputed(plan, ({ steps }) => {
    const levels = Map.groupBy(
      steps,
      ({ iteration }) => iteration && nameInIteration(iteration.loop, iteration.node),
    );
    const usual = new Map(
      levels
        .values()
        .filter((level) => !level.every(waitsForAll) && level.some((step) => needsOf(step).length > 1))
        .flatMap((level) => withMinimalNeeds(level, ({ when }) => when.length > 0))
        .map((step) => [step.name, step]),
    );
    return usual.size === 0 ? steps : steps.map((step) => usual.get(step.name) ?? step);
  });

/** The needs that follow from those of a compiled step, which it may no longer list. */
export const impliedNeedsOf = (step: Step, earlier: ReadonlyMap<string, Step>): readonly Need[] =>
  [...impliedBy(storedNeedsOf(step), step, earlier)].map(([name, kind]) => ({
    step: name,
    ok: kind === 'ok',
  }));
