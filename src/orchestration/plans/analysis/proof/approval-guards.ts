/** Finds each step's guards: the approval steps that must be approved before it can start. */
import { sharedNameOf, withIterations, type Step } from '../../model/index.ts';
import { stepsStartableWithout } from './approval-paths.ts';

export interface GuardedStep {
  readonly step: Step;
  readonly guards: readonly Step[];
  /** The nearest approval above the step, if the step can start without it. */
  readonly bypassed?: Step;
}

/** Takes the steps outside all loops, or those of one iteration. */
const guardsAmong = (steps: readonly Step[]): readonly GuardedStep[] => {
  const approvals = steps
    .filter(({ work }) => work.kind === 'approve')
    .map((approval) => ({ approval, startableWithoutIt: stepsStartableWithout(approval, steps) }));
  let approvalAbove: Step | undefined;
  return steps.map((step) => {
    const guards: Step[] = [];
    for (const { approval, startableWithoutIt } of approvals)
      if (approval !== step && !startableWithoutIt.has(step.name)) guards.push(approval);
    if (step.work.kind === 'approve') approvalAbove = step;
    else if (approvalAbove !== undefined && !guards.includes(approvalAbove))
      return { step, guards, bypassed: approvalAbove };
    return { step, guards };
  });
};

/** A loop's guards also guard the steps inside it. An approval inside a loop guards only steps of its own iteration. */
export const withGuards = (steps: readonly Step[]): readonly GuardedStep[] => {
  const outline = withIterations(steps);
  return guardsAmong(outline.map(({ step }) => step)).flatMap((outer, index) => {
    const inner = (outline[index]?.iterations ?? []).flatMap((iteration) => guardsAmong(iteration.steps));
    return [outer, ...inner.map((one) => ({ ...one, guards: [...outer.guards, ...one.guards] }))];
  });
};

const fixFor = (step: Step, approval: Step): string => {
  const orMove = step.always === true ? '' : ', or move the step above the approval';
  if (approval.when.length > 0 || approval.catchErrors)
    return `remove when and catch_errors from the approval and its sub-plan${orMove}`;
  // A step can require only entries of its own file. For `deploy.confirm`, a step outside `deploy` must require `deploy`.
  const stepPath = sharedNameOf(step.name).split('.');
  const approvalPath = sharedNameOf(approval.name).split('.');
  const depth = approvalPath.findIndex((part, index) => part !== stepPath[index]);
  const required = approvalPath[depth] ?? '';
  const isInSameFile = depth === stepPath.length - 1;
  const place = isInSameFile ? "the step's require" : `the require of ${stepPath[depth] ?? ''}`;
  if (step.always !== true) return `add ${required} to ${place}${orMove}`;
  // A cleanup that requires a whole sub-plan would not run after a failure in it.
  if (depth < approvalPath.length - 1)
    return `move the approval out of the sub-plan ${required}, and add it to ${place}`;
  return `add ${required} to ${place}, and keep the steps that it cleans up after below the approval`;
};

/** For a step that follows the approval in the plan, but can start without it. */
export const unguardedStepMessage = (step: Step, approval: Step): string =>
  `step ${sharedNameOf(step.name)}: can run although ${sharedNameOf(approval.name)} was not approved: ${fixFor(step, approval)}`;
