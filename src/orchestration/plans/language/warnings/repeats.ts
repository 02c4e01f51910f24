/** Warns where a resumed run repeats one step, but not another that belongs to it. */
import { draftIn } from '../outline.ts';
import { courseOf, isCleanup, isLoopEntry, isWork, repeatOf, shareNodes, withInner } from './entries.ts';
import type { Entry } from './entries.ts';
import { isDisruptive, isPreparation, reverses } from './purposes.ts';

/** How the entry's `when` uses the probe, as a string that is empty if it does not. */
const testsOf = ({ item }: Entry, probe: Entry): string => {
  const tests = [...item.comparisons, ...item.when].filter(({ step }) => step === probe.name);
  return tests.length === 0 ? '' : JSON.stringify(tests);
};

/** A step that a resumed run asks again: for its result, or for its outcome, as in `when: has_guests.ok`. */
const isProbe = (entry: Entry): boolean =>
  entry.isUsed || (repeatOf(entry) === true && (entry.isNoop || draftIn(entry.item)?.catchErrors === true));

/**
 * "If it has guests, evacuate; then upgrade" has the same form as "if it is old, upgrade; then enable", which is safe. So two of three signs
 * must show a preparation: the author expects the answer to change, the conditional steps are not the disruptive ones, and a later step is.
 * "If it is old, upgrade; then reboot" has the last two, so without the first, the words must show it too.
 */
const isPreparedFor = (probe: Entry, conditional: readonly Entry[], work: Entry): boolean =>
  (repeatOf(probe) === true || conditional.some(isPreparation)) &&
  [repeatOf(probe) === true, !conditional.some(isDisruptive), isDisruptive(work)].filter(Boolean).length >= 2;

/** `following` come after `entries`, in the plans around them. In a loop, all steps concern the loop's node, wherever they run. */
const warnOfPreparations = (
  entries: readonly Entry[],
  following: readonly Entry[],
  isInLoop: boolean,
): void => {
  const after = (entry: Entry): readonly Entry[] => [
    ...entries.slice(entries.indexOf(entry) + 1),
    ...following,
  ];
  for (const entry of entries.filter((each) => each.inside.length > 0 && isWork(each)))
    if (isLoopEntry(entry)) warnOfPreparations(entry.inside, [], true);
    else warnOfPreparations(entry.inside, after(entry), isInLoop);

  for (const probe of entries.filter(isProbe)) {
    const conditional = entries.filter((entry) => isWork(entry) && testsOf(entry, probe) !== '');
    const last = conditional.at(-1);
    // Different tests divide the nodes among alternatives, such as the replicas and the leader.
    if (last === undefined || new Set(conditional.map((entry) => testsOf(entry, probe))).size > 1) continue;
    const work = after(last).find(
      (entry) =>
        isWork(entry) &&
        !entry.item.when.some(({ step }) => conditional.some(({ name }) => name === step)) &&
        isPreparedFor(probe, conditional, entry) &&
        (isInLoop || isDisruptive(entry) || shareNodes(entry, probe) || shareNodes(entry, last)),
    );
    if (work === undefined) continue;
    const onProbe = repeatOf(probe) === true ? '' : ` and on step ${probe.name}`;
    for (const step of courseOf(conditional))
      if (isWork(step) && !isLoopEntry(step) && !step.isUsed && repeatOf(step) === undefined)
        step.item.part.reportWarning(
          `a resumed run repeats step ${probe.name}, but not this step where it has succeeded, even if it is needed again before step ${work.name}: set repeat_on_resume: true on this step${onProbe}, or repeat_on_resume: false if once is enough`,
        );
  }
};

/** `course` has the steps outside all loops, or those of one loop. */
const warnOfRepeatedDrains = (course: readonly Entry[]): void => {
  for (const [index, drain] of course.entries()) {
    if (!isWork(drain)) continue;
    if (isLoopEntry(drain)) warnOfRepeatedDrains(courseOf(drain.inside));
    if (repeatOf(drain) !== true || drain.isUsed) continue;
    const isOpposite = reverses(drain);
    const isEnable = (entry: Entry): boolean =>
      !entry.isRollback && !entry.isNoop && isOpposite(entry) && shareNodes(entry, drain);
    const later = course.slice(index + 1);
    const enables = later.filter((entry) => !isLoopEntry(entry) && isEnable(entry));
    if (enables.some((entry) => isCleanup(entry) || repeatOf(entry) !== undefined)) continue;
    const enable = enables.at(-1);
    if (enable === undefined) warnOfEnableInLoop(drain, later, isEnable);
    // Once the last step has succeeded on its only node, nothing is left to resume.
    else if (enable !== course.at(-1) || enable.hasSeveralTargets())
      enable.item.part.reportWarning(
        `a resumed run repeats step ${drain.name}, but not this step where it has succeeded, so step ${drain.name} can stay in effect: set repeat_on_resume: true on this step too, or repeat_on_resume: false if it does not reverse that step`,
      );
  }
};

/** A node that has finished a loop repeats none of its steps, whatever they say. */
const warnOfEnableInLoop = (
  drain: Entry,
  later: readonly Entry[],
  isEnable: (entry: Entry) => boolean,
): void => {
  for (const loop of later.filter((entry) => isLoopEntry(entry) && isWork(entry))) {
    const steps = withInner(loop).filter(({ inside }) => inside.length === 0);
    const enable = steps.find(isEnable);
    const hasOwnDrain = enable !== undefined && steps.some((step) => reverses(step)(enable));
    if (enable === undefined || hasOwnDrain || repeatOf(enable) === false) continue;
    drain.item.part
      .field('repeat_on_resume')
      ?.reportWarning(
        `a resumed run repeats this step, but not step ${enable.name} for the nodes that have finished the loop ${loop.name}: remove repeat_on_resume here, or set repeat_on_resume: false on step ${enable.name} if it does not reverse this step`,
      );
  }
};

export const warnOfRepeats = (entries: readonly Entry[]): void => {
  warnOfPreparations(entries, [], false);
  warnOfRepeatedDrains(courseOf(entries));
};
