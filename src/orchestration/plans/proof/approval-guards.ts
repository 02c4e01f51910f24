/** Finds each step's guards: the approval steps that must be approved before it can start. */
import type { Step } from '../plan.ts';
import { stepsStartableWithout } from './approval-paths.ts';

export interface GuardedStep {
  readonly step: Step;
  readonly guards: readonly Step[];
}

export const withGuards = (steps: readonly Step[]): readonly GuardedStep[] => {
  const approvals = steps
    .filter(({ work }) => work.kind === 'approve')
    .map((approval) => ({ approval, startableWithoutIt: stepsStartableWithout(approval, steps) }));
  return steps.map((step) => {
    const guards: Step[] = [];
    for (const { approval, startableWithoutIt } of approvals)
      if (approval !== step && !startableWithoutIt.has(step.name)) guards.push(approval);
    return { step, guards };
  });
};

/** For a step that follows the approval in the plan, but can start without it. */
export const unguardedStepMessage = (step: Step, approval: Step): string => {
  const isApprovalOptional = approval.when.length > 0 || approval.catchErrors;
  // An approval in a sub-plan has a name such as `deploy.confirm`. The step must then require `deploy`.
  const [topLevelName = ''] = approval.name.split('.');
  const fix = isApprovalOptional
    ? 'remove when and catch_errors from the approval and its sub-plan'
    : `add ${topLevelName} to the step's require`;
  return `step ${step.name}: can run although ${approval.name} was not approved: ${fix}, or move the step above the approval`;
};
