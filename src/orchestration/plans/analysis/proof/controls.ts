/** Turns every approval of a published plan into a control: an approval with a rule about who may answer, which cannot be bypassed. */
import { withIterations, type ApprovalRule, type Plan, type Step } from '../../model/index.ts';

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
  // No reference may cross a loop's boundary. The loop's own step requires the approval above it, and so holds back all iterations.
  const outline = withIterations(plan.steps);
  const steps = requiringApprovals(outline.map(({ step }) => step)).flatMap((step, index) => [
    step,
    ...(outline[index]?.iterations ?? []).flatMap((iteration) => requiringApprovals(iteration.steps)),
  ]);
  return { ...plan, steps };
};

const requiringApprovals = (steps: readonly Step[]): readonly Step[] => {
  let lastApproval: string | undefined;
  return steps.map((step) => {
    if (step.work.kind === 'approve') {
      lastApproval = step.name;
      return withDefaultApprovalRule(step);
    }
    if (lastApproval === undefined || step.require.includes(lastApproval)) return step;
    return { ...step, require: [lastApproval, ...step.require] };
  });
};
