/**
 * Implements lockstep by filling in each step's `waitForAll`, needs, `maxFailures`, `keepsOrder` and `leavesOutFailed`. The engine knows
 * only those.
 *
 * An `Item` is one entry in a list of steps. `Needs` map the name of an earlier step to whether it must be `ok`, or merely have `ended`.
 */
import { takesMembersDown, type Needs } from '../engine/index.ts';
import { concurrencyOf, type Step } from '../model/index.ts';
import { isSkipped, prerequisitesOf, sortedByDependencies } from './outline.ts';
import type { Item, SubPlan } from './outline.ts';
import type { StepDraft } from './step.ts';

interface Pace {
  /** The plan's own `lockstep`, or else that of the plan that includes it. */
  readonly isLockstep: boolean;
  /** The plan is a step of a lockstep plan, so it must not start early, even if its own nodes then move at their own pace. */
  readonly startsInLockstep: boolean;
  /** The plan is part of a cleanup. */
  readonly isCleanup: boolean;
  /** False only for stored text from before lockstep left out the nodes whose failure was tolerated. */
  readonly leavesOutFailed: boolean;
}

/** Fills in what `lockstep` implies for a plan's items and those of its sub-plans. A step's own keywords win. */
export const withLockstep = (
  items: readonly Item[],
  root: Pick<Pace, 'isLockstep' | 'leavesOutFailed'>,
): readonly Item[] => withPace(items, { ...root, startsInLockstep: false, isCleanup: false });

const withPace = (items: readonly Item[], pace: Pace): readonly Item[] => {
  const { isLockstep, startsInLockstep } = pace;
  const failures = failuresByItem(items);
  const paced: Item[] = [];
  for (const item of items.toSorted((a, b) => a.index - b.index)) {
    const waitsForAll = isLockstep || (startsInLockstep && isFirst(item, items));
    const isCleanup = pace.isCleanup || item.always === true;
    const content = contentWithPace(item, { ...pace, startsInLockstep: waitsForAll, isCleanup });
    paced.push({
      ...item,
      ...(content !== undefined && { content }),
      ...(isLockstep && { lockstep: { failures: [...(failures.get(item.name) ?? [])] } }),
    });
  }
  // In lockstep, a step with a condition has more dependencies than when the items were sorted.
  return sortedByDependencies(paced);
};

/** Whether the item waits for no step of its own plan. */
const isFirst = (item: Item, items: readonly Item[]): boolean => {
  const prerequisites = new Set(prerequisitesOf(item, items));
  return item.when.length === 0 && items.every((other) => !prerequisites.has(other.name) || isSkipped(other));
};

const contentWithPace = ({ content, part }: Item, pace: Pace): Item['content'] => {
  const groupWithPace = (group: SubPlan, isCleanup: boolean): SubPlan => ({
    ...group,
    items: withPace(group.items, { ...pace, isCleanup, isLockstep: group.lockstep ?? pace.isLockstep }),
  });
  if (content?.kind === 'plan') return { ...content, group: groupWithPace(content.group, pace.isCleanup) };
  const waitsForAll = pace.startsInLockstep && part.field('wait_for_all') === undefined;
  // `flatten` keeps this field only in the steps that can lose a node.
  const leftOut = waitsForAll && pace.leavesOutFailed && { leavesOutFailed: true };
  if (content?.kind === 'loop') {
    // A loop takes nodes out of service, so it keeps its limits even as a cleanup.
    const groups = content.loop.groups.map((group) => groupWithPace(group, false));
    return { ...content, loop: { draft: { ...content.loop.draft, ...leftOut }, groups } };
  }
  if (content?.kind !== 'step' || content.draft.targets.length === 0) return content;
  const { draft } = content;
  // Only if all nodes are ready at once is there an order to keep.
  const keepsOrder =
    pace.isLockstep &&
    (waitsForAll || draft.waitForAll === true) &&
    concurrencyOf(draft) < draft.targets.length;
  return {
    ...content,
    draft: {
      ...draft,
      ...(waitsForAll && { waitForAll: true }),
      ...(keepsOrder && { keepsOrder }),
      ...(draft.maxFailures === undefined && stopsAtFirstFailure(draft, pace) && { maxFailures: 0 }),
      ...leftOut,
    },
  };
};

/** The default of `max_failures`. */
const stopsAtFirstFailure = (draft: StepDraft, { isLockstep, isCleanup }: Pace): boolean => {
  if (concurrencyOf(draft) === Infinity) return false;
  // A plain cleanup is tried on all its nodes, because the broken node that has failed the run is often the first. A failed check means
  // that the step itself may break them.
  const triesAll = !isLockstep || (isCleanup && draft.check === undefined);
  // After a failed reboot or patch, the node may still be down. If it has a turn, it keeps that, which already blocks the others.
  return !triesAll || (draft.turn === undefined && takesMembersDown(draft));
};

/** By name: the items whose failure each item is for. The set is empty for an item in the plan's normal course. */
export const failuresByItem = (items: readonly Item[]): ReadonlyMap<string, ReadonlySet<string>> => {
  const failures = new Map<string, ReadonlySet<string>>();
  const unconditional = new Set(items.filter(({ when }) => when.length === 0).map(({ name }) => name));
  for (const { name, when } of items) {
    const tested = when.flatMap(({ step, is }) => {
      // A step with a condition is also skipped if nothing has failed, and the item is then its alternative.
      if (is === 'skipped') return unconditional.has(step) ? [step] : [];
      // `undo.ok` can only be true after the failure that `undo` is for.
      const inherited = [...(failures.get(step) ?? [])];
      return is === 'failed' ? [step, ...inherited] : inherited;
    });
    failures.set(name, new Set(tested));
  }
  return failures;
};

/**
 * The needs of a step for a failure: the steps above must merely have ended. But a refusal also counts as a failure of the steps below the
 * approval, and must not start their rollback. So approvals stay required, unless the failure itself keeps them from being asked.
 *
 * `tested` are the steps whose failure the step is for, and `earlier` all steps so far, each after those that it needs.
 */
export const needsAfterFailure = (
  needs: Needs,
  tested: readonly string[],
  earlier: ReadonlyMap<string, Step>,
): Needs => {
  const isApproval = (name: string): boolean => earlier.get(name)?.work.kind === 'approve';
  // `when: gate.failed` is for the refusal itself.
  const isForRefusal = tested.every(isApproval);
  const stopped = new Set(tested.filter((name) => isForRefusal || !isApproval(name)));
  for (const { name, require } of earlier.values())
    if (require.some((other) => stopped.has(other))) stopped.add(name);
  return new Map(
    [...needs].map(([name, need]) => [name, isApproval(name) && !stopped.has(name) ? need : 'ended']),
  );
};
