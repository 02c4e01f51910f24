/** Finds where a resumed run may act on the wrong answer of a probe, or repeats one step but not another that belongs to it. */
import { draftIn } from '../outline.ts';
import { courseOf, isCleanup, isLoopEntry, isWork, repeatOf, shareNodes, withInner } from './entries.ts';
import type { Entry } from './entries.ts';
import { isDisruptive, reverses } from './purposes.ts';

/** How the entry's `when` uses the probe, as a string that is empty if it does not. */
const testsOf = ({ item }: Entry, probe: Entry): string => {
  const tests = [...item.comparisons, ...item.when].filter(({ step }) => step === probe.name);
  return tests.length === 0 ? '' : JSON.stringify(tests);
};

/** A step whose new answer a resumed run uses: its result, or its outcome, as in `when: has_guests.ok`. */
const isProbe = (entry: Entry): boolean =>
  repeatOf(entry) === true && (entry.isUsed || entry.isNoop || draftIn(entry.item)?.catchErrors === true);

/**
 * "If it has guests, evacuate; then upgrade" has the same form as "if it is old, upgrade; then enable", which is safe. In the safe plan, only
 * the conditional steps interrupt a service.
 */
const isPreparedFor = (conditional: readonly Entry[], work: Entry): boolean =>
  !conditional.some(isDisruptive) || isDisruptive(work);

/** `following` come after `entries`, in the plans around them. In a loop, all steps concern the loop's node, wherever they run. */
const reportPreparations = (
  entries: readonly Entry[],
  following: readonly Entry[],
  isInLoop: boolean,
): void => {
  const after = (entry: Entry): readonly Entry[] => [
    ...entries.slice(entries.indexOf(entry) + 1),
    ...following,
  ];
  for (const entry of entries.filter((each) => each.inside.length > 0 && isWork(each)))
    if (isLoopEntry(entry)) reportPreparations(entry.inside, [], true);
    else reportPreparations(entry.inside, after(entry), isInLoop);

  for (const probe of entries.filter(isProbe)) {
    const conditional = entries.filter((entry) => isWork(entry) && testsOf(entry, probe) !== '');
    const last = conditional.at(-1);
    // Different tests divide the nodes among alternatives, such as the replicas and the leader.
    if (last === undefined || new Set(conditional.map((entry) => testsOf(entry, probe))).size > 1) continue;
    const work = after(last).find(
      (entry) =>
        isWork(entry) &&
        !entry.item.when.some(({ step }) => conditional.some(({ name }) => name === step)) &&
        isPreparedFor(conditional, entry) &&
        (isInLoop || isDisruptive(entry) || shareNodes(entry, probe) || shareNodes(entry, last)),
    );
    if (work === undefined) continue;
    for (const step of courseOf(conditional))
      if (isWork(step) && !isLoopEntry(step) && !step.isUsed && repeatOf(step) === undefined)
        step.item.part.hazard(
          `a resumed run repeats step ${probe.name}, but not this step where it has succeeded, even if it is needed again before step ${work.name}: set repeat_on_resume: true on this step, or repeat_on_resume: false if once is enough`,
        );
  }
};

/** `course` has the steps outside all loops, or those of one loop. */
const reportRepeatedDrains = (course: readonly Entry[]): void => {
  for (const [index, drain] of course.entries()) {
    if (!isWork(drain)) continue;
    if (isLoopEntry(drain)) reportRepeatedDrains(courseOf(drain.inside));
    if (repeatOf(drain) !== true || drain.isUsed) continue;
    const isOpposite = reverses(drain);
    const isEnable = (entry: Entry): boolean =>
      !entry.isRollback && !entry.isNoop && isOpposite(entry) && shareNodes(entry, drain);
    const later = course.slice(index + 1);
    const enables = later.filter((entry) => !isLoopEntry(entry) && isEnable(entry));
    if (enables.some((entry) => isCleanup(entry) || repeatOf(entry) !== undefined)) continue;
    const enable = enables.at(-1);
    if (enable === undefined) reportEnableInLoop(drain, later, isEnable);
    // Once the last step has succeeded on its only node, nothing is left to resume.
    else if (enable !== course.at(-1) || enable.hasSeveralTargets())
      enable.item.part.hazard(
        `a resumed run repeats step ${drain.name}, but not this step where it has succeeded, so step ${drain.name} can stay in effect: set repeat_on_resume: true on this step too, or repeat_on_resume: false if it does not reverse that step`,
      );
  }
};

/** A node that has finished a loop repeats none of its steps, whatever they say. */
const reportEnableInLoop = (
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
      ?.hazard(
        `a resumed run repeats this step, but not step ${enable.name} for the nodes that have finished the loop ${loop.name}: remove repeat_on_resume here, or set repeat_on_resume: false on step ${enable.name} if it does not reverse this step`,
      );
  }
};

/** Only the author knows whether an answer can change by itself. A cleanup is always repeated, and so are the steps inside it. */
const reportComparedSteps = (entries: readonly Entry[]): void => {
  const compared = new Set(entries.flatMap(({ item }) => item.comparisons.map(({ step }) => step)));
  for (const entry of entries.filter((each) => !isCleanup(each))) {
    reportComparedSteps(entry.inside);
    if (compared.has(entry.name) && repeatOf(entry) === undefined)
      entry.item.part.hazard(
        'its result is compared, and may differ when a run is resumed: set repeat_on_resume: true to use the new result, as for a role that can change by itself, or repeat_on_resume: false to keep the first, as for a version that this plan changes',
      );
  }
};

export const reportRepeats = (entries: readonly Entry[]): void => {
  reportComparedSteps(entries);
  reportPreparations(entries, [], false);
  reportRepeatedDrains(courseOf(entries));
};
