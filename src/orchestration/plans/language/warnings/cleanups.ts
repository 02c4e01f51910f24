/** Warns of a cleanup whose effect a resumed run would not reverse. An `Item` is one entry in a list of steps: a step or a sub-plan. */
import type { Item } from '../outline.ts';

const itemsInside = ({ content }: Item): readonly Item[] =>
  content?.kind === 'plan' ? content.group.items : [];

const hasOwnWork = ({ content }: Item): boolean =>
  content?.kind === 'step' ? content.draft.targets.length > 0 : content?.kind === 'plan';

/** With either value, the keyword shows that the author has thought of a resumed run. */
const mentionsResume = (item: Item): boolean =>
  item.part.field('repeat_on_resume') !== undefined || itemsInside(item).some(mentionsResume);

/** A loop needs no warning for its own cleanups, because a node that was cleaned up starts over. */
export const warnOfCleanups = (items: readonly Item[]): void => {
  for (const item of items) {
    warnOfCleanups(itemsInside(item));
    if (item.always !== true) continue;
    const above = items.filter(({ index, always }) => index < item.index && always !== true);
    // Only a step that comes before other work can have prepared it.
    const preparations = above.filter(
      (other) => hasOwnWork(other) && above.some(({ index }) => index > other.index),
    );
    if (preparations.length === 0 || above.some(mentionsResume)) continue;
    item.part
      .field('always')
      ?.reportWarning(
        `a resumed run would not repeat the step that this cleanup undoes: set repeat_on_resume: true on that step, or repeat_on_resume: false on step ${preparations[0]?.name} if there is none`,
      );
  }
};
