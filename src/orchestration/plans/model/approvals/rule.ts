/** Approval rules. An approval with a rule is a control, which nothing can bypass. One without a rule is only a confirmation. */
import { parseStepName } from '../loops.ts';
import type { ApprovalRule, Plan, PlanRun, Step } from '../plan.ts';

export const approvalRuleOf = ({ work }: Pick<Step, 'work'>): ApprovalRule | undefined =>
  work.kind === 'approve' ? work.rule : undefined;

export const hasApprovalRule = ({ steps }: Pick<Plan, 'steps'>): boolean =>
  steps.some((step) => approvalRuleOf(step) !== undefined);

/** 'sso:alice or role dba'. Empty if the rule names nobody. */
export const eligibleText = ({ users, roles }: ApprovalRule): string =>
  [...users, ...roles.map((role) => `role ${role}`)].join(' or ');

/** 'needs 2 approvals from role dba, not from the requester'. */
export const ruleText = (rule: ApprovalRule): string => {
  const { count, requesterMayAnswer } = rule;
  const eligible = eligibleText(rule);
  const from = eligible === '' ? '' : ` from ${eligible}`;
  return `needs ${count} ${count === 1 ? 'approval' : 'approvals'}${from}${requesterMayAnswer ? '' : ', not from the requester'}`;
};

/** Returns an error message if the run could get past a control without its approvals. */
export const bypassProblem = ({ plan, skip }: Pick<PlanRun, 'plan' | 'skip'>): string | undefined => {
  const skipped = new Set(skip);
  let lastSkippedStep: Step | undefined;
  for (const step of plan.steps) {
    const { name, catchErrors, when, iteration } = step;
    const isSkipped = skipped.has(name);
    if (approvalRuleOf(step) !== undefined) {
      const control = `step ${parseStepName(name).shared} is an approval with a rule`;
      if (isSkipped) return `${control}, so it cannot be skipped`;
      if (catchErrors) return `${control}, so neither it nor a sub-plan around it can have catch_errors`;
      // Skipping an earlier step could make the approval's condition false, and the run would then continue without it. Inside a loop,
      // the condition depends only on its own iteration.
      const isRelated = iteration === undefined || lastSkippedStep?.iteration?.loop === iteration.loop;
      if (when.length > 0 && lastSkippedStep !== undefined && isRelated)
        return `${control} and a condition, so the earlier step ${parseStepName(lastSkippedStep.name).shared} cannot be skipped`;
    }
    if (isSkipped) lastSkippedStep = step;
  }
  return undefined;
};
