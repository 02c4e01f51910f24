/** Finds the steps that a cleanup may undo, and that a resumed run would not repeat. */
import { courseOf, isCleanup, isLoopEntry, isWork, repeatOf, shareNodes } from './entries.ts';
import type { Entry } from './entries.ts';
import { reverses } from './purposes.ts';

interface StepInLoop {
  readonly loop: Entry;
  readonly step: Entry;
}

/** The steps on the cleanup's nodes that a node of a loop above can have behind it when the cleanup runs, and would not repeat by itself. */
const stepsInLoops = (cleanup: Entry, above: readonly Entry[]): readonly StepInLoop[] => {
  const { require = [], when } = cleanup.item;
  const needsSuccess = ({ name }: Entry): boolean =>
    require.includes(name) ||
    when.some(({ step, is }) => step === name && is !== 'failed' && is !== 'skipped');
  const loops = courseOf(above.slice(above.findLastIndex(needsSuccess) + 1)).filter(
    (entry) => isLoopEntry(entry) && isWork(entry),
  );
  return loops.flatMap((loop) => {
    const course = courseOf(loop.inside);
    // After its own cleanup, a node starts over.
    if (course.some((entry) => isCleanup(entry) && entry.item.when.length === 0 && !entry.item.require))
      return [];
    return course
      .filter(isWork)
      .slice(0, -1)
      .filter((step) => !step.isUsed && shareNodes(step, cleanup))
      .map((step) => ({ loop, step }));
  });
};

/** The steps outside loops that a resumed run can omit. One whose result is used is repeated anyway. */
const canBeOmitted = (entry: Entry): boolean => isWork(entry) && !isLoopEntry(entry) && !entry.isUsed;

/** Most loops have nothing to do with a cleanup below them, so only a step that the cleanup visibly reverses is reported. */
const reportStepsInLoops = (cleanup: Entry, above: readonly Entry[]): void => {
  const isUndone = (step: Entry): boolean => reverses(step)(cleanup);
  if (courseOf(above).filter(canBeOmitted).some(isUndone)) return;
  const forgotten = stepsInLoops(cleanup, above).find(
    ({ step }) => isUndone(step) && repeatOf(step) === undefined,
  );
  if (forgotten === undefined) return;
  cleanup.item.part
    .field('always')
    ?.hazard(
      `a resumed run continues a node where it stopped in the loop ${forgotten.loop.name}, without repeating a step that this cleanup undoes: in the sub-plan, set repeat_on_resume: true on that step and on the one that reverses it, or repeat_on_resume: false on step ${forgotten.step.name} if there is none`,
    );
};

/** The last step above the cleanup has prepared nothing. An approval or a wait can be that step. */
const possiblePreparations = (cleanup: Entry, above: readonly Entry[]): readonly Entry[] =>
  courseOf(above)
    .filter((entry) => !entry.isRollback && !isCleanup(entry) && !entry.isNoop)
    .slice(0, -1)
    .filter((step) => canBeOmitted(step) && shareNodes(step, cleanup));

/**
 * A loop's own cleanups are safe, because a node that was cleaned up starts over. So are those inside a cleanup, which is repeated as a
 * whole.
 */
export const reportCleanups = (entries: readonly Entry[]): void => {
  const cleanupsByStep = new Map<Entry, readonly string[]>();
  // `outside` are the entries above the sub-plan, in the plans that include it.
  const visit = (siblings: readonly Entry[], outside: readonly Entry[]): void => {
    for (const [index, entry] of siblings.entries()) {
      if (entry.isNoop || (!isCleanup(entry) && entry.item.content?.kind !== 'plan')) continue;
      const above = siblings.slice(0, index).filter((other) => !isCleanup(other));
      if (!isCleanup(entry)) {
        // The cleanups of a rollback are for its own steps.
        visit(entry.inside, entry.isRollback ? [] : [...outside, ...above]);
        continue;
      }
      reportStepsInLoops(entry, above);
      for (const step of possiblePreparations(entry, [...outside, ...above]))
        cleanupsByStep.set(step, [...(cleanupsByStep.get(step) ?? []), entry.name]);
    }
  };
  visit(entries, []);
  for (const [step, cleanups] of cleanupsByStep)
    if (repeatOf(step) === undefined)
      step.item.part.hazard(
        `a resumed run omits this step where it has succeeded, even if the cleanup ${cleanups.join(' or ')} has undone it: set repeat_on_resume: true if a cleanup undoes this step, or else repeat_on_resume: false`,
      );
};
