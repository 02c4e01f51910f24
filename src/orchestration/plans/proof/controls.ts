/** The approvals of a published plan are controls, however they are written. */
import type { ApprovalRule, Plan, Step } from '../plan.ts';

const anyoneElse: ApprovalRule = { users: [], roles: [], count: 1, requesterMayAnswer: false };

/** A mere confirmation could be answered by the requester, answered in advance, or passed with noop. */
export const asControl = (step: Step): Step =>
  step.work.kind === 'approve'
    ? { ...step, work: { ...step.work, rule: step.work.rule ?? anyoneElse } }
    : step;

/**
 * Each step also requires the approval above it. The proof has shown that this changes nothing in a new run. In a resumed run, it keeps
 * a step from starting on the strength of steps that are done already.
 */
export const withControls = (plan: Plan): Plan => {
  let approval: string | undefined;
  const steps = plan.steps.map((step) => {
    if (step.work.kind === 'approve') approval = step.name;
    else if (approval !== undefined && !step.require.includes(approval))
      return { ...step, require: [approval, ...step.require] };
    return asControl(step);
  });
  return { ...plan, steps };
};
