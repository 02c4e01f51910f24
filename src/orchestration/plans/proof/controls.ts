/** Turns every approval of a published plan into a control: an approval with a rule about who may answer, which cannot be bypassed. */
import type { ApprovalRule, Plan, Step } from '../plan.ts';

const anyoneButRequester: ApprovalRule = { users: [], roles: [], count: 1, requesterMayAnswer: false };

/**
 * Gives an approval the default rule if it has none. An approval without a rule can be answered by the requester, can be answered in
 * advance, and is skipped by a noop run.
 */
export const withDefaultApprovalRule = (step: Step): Step =>
  step.work.kind === 'approve'
    ? { ...step, work: { ...step.work, rule: step.work.rule ?? anyoneButRequester } }
    : step;

/**
 * Gives all approvals a rule, and makes every other step directly require the last approval before it.
 *
 * Publishing has already proved that each step depends on that approval, but perhaps only indirectly, as in approval → build → deploy.
 * In a resumed run, `build` may be done already, and `deploy` would then start without waiting for the approval.
 */
export const withEnforcedApprovals = (plan: Plan): Plan => {
  const steps: Step[] = [];
  let lastApproval: string | undefined;
  for (const step of plan.steps) {
    if (step.work.kind === 'approve') {
      lastApproval = step.name;
      steps.push(withDefaultApprovalRule(step));
    } else if (lastApproval === undefined || step.require.includes(lastApproval)) {
      steps.push(step);
    } else {
      steps.push({ ...step, require: [lastApproval, ...step.require] });
    }
  }
  return { ...plan, steps };
};
