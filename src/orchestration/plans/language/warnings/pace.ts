/** Warns where the pace of a step's nodes, or its reaction to failures, is not what its keywords suggest. */
import { concurrencyOf, needsOf } from '../../engine/rules.ts';
import type { Step } from '../../plan.ts';
import type { YamlPart } from '../parts.ts';
import { isExclusion, parseItems } from '../selection.ts';
import { isLimited } from './limited-steps.ts';
import { overlappedSteps, sharedNodeCount } from './overlaps.ts';

/** A compiled step, with its place in a plan file. */
export interface WrittenStep {
  readonly step: Step;
  readonly part: YamlPart;
  /** The `lockstep` of its plan, or else of the nearest plan around it. */
  readonly lockstep: boolean | undefined;
}

const useLockstep = 'set lockstep: true at the top of the plan';

/** Omits the names of the sub-plans that both steps are in. */
const nameFrom = ({ name: viewer }: Step, { name }: Step): string => {
  const prefix = viewer.slice(0, viewer.lastIndexOf('.') + 1);
  return name.startsWith(prefix) ? name.slice(prefix.length) : name;
};

const choosesItsPace = ({ part }: WrittenStep): boolean => part.field('wait_for_all') !== undefined;

/** A failed node keeps its turn, which stops the others. */
const warnIfFailedCheckRollsOn = ({ step, part }: WrittenStep): void => {
  if (!isLimited(step) || step.check === undefined) return;
  if (step.maxFailures !== undefined || step.turn !== undefined) return;
  part
    .field('check')
    ?.reportWarning(
      `a failure does not stop the next nodes, so a bad change reaches all of them: ${useLockstep}, or add max_failures: 0`,
    );
};

/** A single pattern, such as `web*`, expresses no order. */
const listsAnOrder = (targets: YamlPart): boolean => {
  const selectors = targets.items().flatMap(({ value }) => {
    const parsed = parseItems(String(value));
    return parsed.ok ? parsed.items : [];
  });
  return selectors.filter(({ selection }) => !isExclusion(selection)).length > 1;
};

/** Whether the nodes leave `earlier` in the order in which `step` lists them. */
const passesNodesInOrder = (earlier: Step, step: Step): boolean =>
  concurrencyOf(earlier) === 1 && step.targets.every((node, index) => earlier.targets[index] === node);

const warnIfOrderIsNotKept = ({ step, part }: WrittenStep, overlapped: readonly Step[]): void => {
  const targets = part.field('targets');
  if (!isLimited(step) || targets === undefined || !listsAnOrder(targets)) return;
  const cause = overlapped.findLast(
    (other) => needsOf(step).some((need) => need.step === other.name) && !passesNodesInOrder(other, step),
  );
  if (cause === undefined) return;
  targets.reportWarning(
    `the nodes start in the order in which they finish step ${nameFrom(step, cause)}, not in this order: ${useLockstep}, or add wait_for_all: true`,
  );
};

/** Whether `step` works on only some of the nodes that `limited` takes in turn, or on those that it passes over. */
const isOnSomeMembersOf = (limited: Step, step: Step): boolean => {
  const shared = sharedNodeCount(limited, step);
  const selectsOthers = step.only !== undefined && JSON.stringify(step.only) !== JSON.stringify(limited.only);
  return shared > 0 && (shared < limited.targets.length || selectsOthers);
};

const warnOfOwnPace = (written: readonly WrittenStep[]): void => {
  const overlappedByStep = overlappedSteps(written.map(({ step }) => step));
  /** For each limited step: the first step that can overtake it. Once that one waits, so do the steps after it. */
  const overtakers = new Map<Step, Step>();
  for (const each of written) {
    const { step, part, lockstep } = each;
    if (lockstep !== undefined) continue;
    warnIfFailedCheckRollsOn(each);
    if (choosesItsPace(each) || step.noop) continue;
    const overlapped = overlappedByStep.get(step) ?? [];
    warnIfOrderIsNotKept(each, overlapped);
    const overtaken = overlapped.findLast((other) => isLimited(other) && isOnSomeMembersOf(other, step));
    if (overtaken === undefined || overtakers.has(overtaken)) continue;
    overtakers.set(overtaken, step);
    part.reportWarning(
      `can start while step ${nameFrom(step, overtaken)} is still working on other nodes, because each node waits only for itself: ${useLockstep}, or add wait_for_all: true`,
    );
  }
};

/** A step that waits for all nodes sees only that the step above has succeeded, and no longer leaves out a node that failed there. */
const warnOfToleratedNodes = (written: readonly WrittenStep[]): void => {
  const tolerant = written.map(({ step }) => step).filter(({ maxFailures = 0 }) => maxFailures > 0);
  for (const each of written) {
    const { step, part, lockstep } = each;
    if (lockstep !== true || choosesItsPace(each)) continue;
    const cause = tolerant.findLast(
      (other) => step.require.includes(other.name) && sharedNodeCount(other, step) > 0,
    );
    if (cause === undefined) continue;
    part.reportWarning(
      `also runs on the nodes whose failure step ${nameFrom(step, cause)} tolerates: leave them out with wait_for_all: false and max_failures, or confirm this with wait_for_all: true`,
    );
  }
};

/** `written` has all steps, each after those that it needs. */
export const warnOfPace = (written: readonly WrittenStep[]): void => {
  if (written.some(({ step }) => isLimited(step))) warnOfOwnPace(written);
  warnOfToleratedNodes(written);
};
