/** Warns of a cleanup whose effect a resumed run would not reverse. */
import { draftIn } from '../outline.ts';
import { courseOf, isCleanup, isLoopEntry, isWork, repeatOf, shareNodes } from './entries.ts';
import type { Entry } from './entries.ts';
import { beginsAsReport, reverses } from './purposes.ts';

const stepsInside = (entry: Entry): readonly Entry[] => (isLoopEntry(entry) ? [] : entry.inside);

const mentionsResume = (entry: Entry): boolean =>
  repeatOf(entry) !== undefined || stepsInside(entry).some(mentionsResume);

const hasOwnWork = (entry: Entry): boolean =>
  !isLoopEntry(entry) && (entry.inside.length > 0 || (draftIn(entry.item)?.targets.length ?? 0) > 0);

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

const warningInLoop = ({ loop, step }: StepInLoop): string =>
  `a resumed run continues a node where it stopped in the loop ${loop.name}, without repeating a step that this cleanup undoes: in the sub-plan, set repeat_on_resume: true on that step and on the one that reverses it, or repeat_on_resume: false on step ${step.name} if there is none`;

const warningOf = (cleanup: Entry, above: readonly Entry[]): string | undefined => {
  const inLoops = stepsInLoops(cleanup, above);
  const outside = courseOf(above).filter((entry) => isWork(entry) && !isLoopEntry(entry) && !entry.isUsed);
  const isUndone = (step: Entry): boolean => reverses(step)(cleanup);
  // If the words show which step the cleanup undoes, a keyword on another step says nothing about it.
  const undoesOutside = inLoops.length > 0 && outside.some(isUndone);
  const undone = undoesOutside ? [] : inLoops.filter(({ step }) => isUndone(step));
  if (undone.length > 0) {
    const forgotten = undone.find(({ step }) => repeatOf(step) === undefined);
    return forgotten && warningInLoop(forgotten);
  }
  if (!undoesOutside && inLoops.some(({ step }) => repeatOf(step) !== undefined)) return undefined;

  // Only a step that comes before other work can have prepared it. One whose result is used is repeated anyway.
  const preparation = above.slice(0, -1).find((entry) => hasOwnWork(entry) && !entry.isUsed);
  if (preparation !== undefined && !above.some(mentionsResume))
    return `a resumed run would not repeat the step that this cleanup undoes: set repeat_on_resume: true on that step, or repeat_on_resume: false on step ${preparation.name} if there is none`;
  return undefined;
};

/** A loop needs no warning for its own cleanups, because a node that was cleaned up starts over. */
export const warnOfCleanups = (entries: readonly Entry[]): void => {
  for (const [index, entry] of entries.entries()) {
    warnOfCleanups(stepsInside(entry));
    if (!isCleanup(entry)) continue;
    const above = entries.slice(0, index).filter((other) => !isCleanup(other));
    if (beginsAsReport(entry) && !above.some((step) => reverses(step)(entry))) continue;
    const warning = warningOf(entry, above);
    if (warning !== undefined) entry.item.part.field('always')?.reportWarning(warning);
  }
};
