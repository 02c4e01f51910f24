/** Finds a rollback that runs when nothing has changed, a step that restores the wrong state, and a loop that is mistaken for a rollback. */
import { isProgram } from '../../model/index.ts';
import { draftIn } from '../outline.ts';
import { awaitedByItem } from './conditions.ts';
import { isCleanup, isLoopEntry, isWork, repeatOf, shareNodes, withInner, type Entry } from './entries.ts';
import { isActivation, isDisruptive, isDrain, isTest, isUndoing } from './purposes.ts';

const catchesErrors = ({ item }: Entry): boolean => item.part.field('catch_errors')?.flag() === true;

const isApproval = ({ item }: Entry): boolean => draftIn(item)?.work.kind === 'approve';

const failuresTestedBy = ({ item }: Entry, entries: readonly Entry[]): readonly Entry[] =>
  entries.filter(({ name }) => item.when.some(({ step, is }) => step === name && is === 'failed'));

/** An ordinary step often gets a value from elsewhere, such as a build's version, so only work on the source's own nodes counts. */
const mayChangeValue = (other: Entry, source: Entry, user: Entry): boolean => {
  if (!isWork(other)) return false;
  if (user.isRollback || isCleanup(user)) return shareNodes(other, source) || shareNodes(other, user);
  return shareNodes(other, source) && !other.isUsed && !isTest(other);
};

/** Results are not kept for a resumed run, so the step that noted the old state runs again, and finds the new one. */
const reportValueReadAgain = (user: Entry, above: readonly Entry[]): void => {
  for (const step of new Set(draftIn(user.item)?.values?.map((value) => value.step))) {
    const source = above.find(({ name }) => name === step);
    if (source === undefined || repeatOf(source) === true) continue;
    const change = above
      .slice(above.indexOf(source) + 1)
      .findLast((other) => mayChangeValue(other, source, user));
    if (change === undefined) continue;
    user.item.part.hazard(
      `a resumed run repeats step ${step}, and so can give this step a value from after step ${change.name}: pass the old value as a parameter of the plan, or make step ${step} return the same value each time, and confirm that with repeat_on_resume: true on it`,
    );
  }
};

/** A step with a limit, a check or a class that it applies is real work, whose rollback the loop probably is. */
const mayBeProbe = (entry: Entry): boolean =>
  withInner(entry).every((each) => {
    const draft = draftIn(each.item);
    if (draft === undefined || each.isNoop) return true;
    return (
      isProgram(draft) && draft.concurrency === undefined && draft.turn === undefined && !isDisruptive(each)
    );
  });

const reportLoopAfterProbe = (entry: Entry, above: readonly Entry[]): void => {
  const loop = withInner(entry).find((each) => isLoopEntry(each) && !each.isNoop);
  if (loop === undefined) return;
  for (const probe of failuresTestedBy(entry, above)) {
    const isConfirmed = withInner(probe).some((each) => repeatOf(each) === false);
    if (!catchesErrors(probe) || !mayBeProbe(probe) || isConfirmed) continue;
    entry.item.part
      .field('when')
      ?.hazard(
        `${probe.name}.failed makes the loop ${loop.name} a rollback, so a resumed run repeats the nodes that it has finished: let step ${probe.name} print its answer and compare ${probe.name}.output, or confirm a rollback with repeat_on_resume: false on that step`,
      );
  }
};

/** Whether an entry waits for the named one, directly or not. */
type Awaits = (entry: Entry, name: string) => boolean;

/** The steps that must have succeeded for the rollback to run. */
const guardsOf = (undo: Entry, tested: Entry, above: readonly Entry[]): readonly Entry[] => {
  const { require, valueSources, lockstep } = undo.item;
  // If one of its own conditions is false, the tested step has not failed.
  const conditions = [...undo.item.when, ...tested.item.when];
  const names = new Set([
    ...(require ?? []),
    ...valueSources,
    ...conditions.filter(({ is }) => is !== 'failed' && is !== 'skipped').map(({ step }) => step),
  ]);
  const keepsApprovals = lockstep !== undefined && require === undefined;
  return above.filter(
    (entry) =>
      names.has(entry.name) || (keepsApprovals && isApproval(entry) && entry.item.index < tested.item.index),
  );
};

/** The last step whose failure starts the rollback although nothing that it undoes has started, and the step that it undoes. */
const failureBeforeChange = (
  undo: Entry,
  tested: Entry,
  above: readonly Entry[],
  awaits: Awaits,
): readonly [Entry, Entry] | undefined => {
  const course = above.filter((entry) => entry === tested || awaits(tested, entry.name));
  // `when: smoke.failed` is meant for the deployment above the smoke test too.
  const changes = course.filter(
    (entry) => isWork(entry) && shareNodes(entry, undo) && !isDrain(entry) && !isTest(entry),
  );
  const change = changes.findLast((entry) => !isActivation(entry)) ?? changes[0];
  if (change === undefined) return undefined;
  // So is it for a canary, or another change on nodes of its own.
  const first = changes.find((entry) => !shareNodes(entry, change) && awaits(change, entry.name)) ?? change;
  const guards = guardsOf(undo, tested, above);
  const cause = course.findLast(
    (entry) => awaits(first, entry.name) && (isWork(entry) || entry.isNoop) && !catchesErrors(entry),
  );
  if (cause === undefined) return undefined;
  return guards.some((guard) => guard === cause || awaits(guard, cause.name)) ? undefined : [cause, first];
};

const reportNeedlessRollback = (undo: Entry, above: readonly Entry[], awaits: Awaits): void => {
  const earlierParts = above.filter((entry) => entry.isRollback && awaits(undo, entry.name));
  const parts = [...earlierParts, undo].flatMap(withInner);
  // A person who is asked first can see what has failed.
  if (undo.isNoop || !isUndoing(undo) || parts.some(isApproval)) return;
  for (const tested of failuresTestedBy(undo, above)) {
    const [cause, change] = failureBeforeChange(undo, tested, above, awaits) ?? [];
    if (cause === undefined || change === undefined) continue;
    // A rollback that drains the node itself stops there if that fails again.
    if (isDrain(cause) && undo.inside.some(({ name }) => name === cause.name)) continue;
    // `.ok` is false for a step that its condition has skipped.
    const remedy =
      cause.item.when.length > 0
        ? `add require: ${cause.name}`
        : `write when: [${cause.name}.ok, ${tested.name}.failed]`;
    undo.item.part
      .field('when')
      ?.hazard(
        `${tested.name}.failed is also true if step ${cause.name} fails, so this step can run although step ${change.name} never started: ${remedy}, or, if that is intended, move both steps into a sub-plan and test that`,
      );
  }
};

/** `entries` are those of one plan file. */
export const reportRollbacks = (entries: readonly Entry[]): void => {
  let awaited: ReturnType<typeof awaitedByItem> | undefined;
  const awaits: Awaits = (entry, name) =>
    (awaited ??= awaitedByItem(entry.siblings)).get(entry.name)?.has(name) === true;
  for (const [index, entry] of entries.entries()) {
    reportRollbacks(entry.inside);
    const above = entries.slice(0, index);
    reportValueReadAgain(entry, above);
    if (!entry.isRollback && !isCleanup(entry)) continue;
    reportLoopAfterProbe(entry, above);
    reportNeedlessRollback(entry, above, awaits);
  }
};
