/**
 * Which answers to an approval a viewer is offered. The servers still decide whether an answer counts.
 *
 * A step without an approval rule is answered by resolving or rejecting its approval key. For a step with a rule, the orchestrator stores a
 * question record that lists the approvals so far, and each person writes an answer key of their own.
 */
import { runPreview } from '../../../orchestration/operations/index.ts';
import { stepsByName, approvalRuleOf, eligibleText } from '../../../orchestration/plans/model/index.ts';
import { approvalKey, answerKey } from '../../../protocol/keys/index.ts';
import { isAskedBy, personOf } from '../../../orchestration/plans/engine/index.ts';
import type { Action, PendingApproval } from '../../models/index.ts';
import type { RunState } from '../views/plans-snapshot.ts';
import type { Rights } from './rights.ts';

export interface ApproverStatus {
  readonly mayApprove: boolean;
  readonly mayRefuse: boolean;
  /** For a step with a rule: the id of its question record, which an approval must name. */
  readonly questionId?: number;
  /** Why the viewer's approval would not count, despite the permission to answer. */
  readonly ineligible?: string;
}

const mayNotAnswer = { mayApprove: false, mayRefuse: false };

export const approverStatus = (
  { facts, requester }: RunState,
  step: string,
  { may, principal, roles }: Rights,
): ApproverStatus => {
  const { plan, id, run } = facts;
  const approvalStep = stepsByName(run.plan).get(step);
  const rule = approvalStep && approvalRuleOf(approvalStep);
  if (rule === undefined) {
    const key = approvalKey(plan, id, step);
    return { mayApprove: may('resolve', key), mayRefuse: may('reject', key) };
  }
  const questionRecord = facts.questions?.get(step);
  if (questionRecord === undefined || principal === undefined) return mayNotAnswer;
  if (!may('resolve', answerKey(plan, id, step, principal))) return mayNotAnswer;
  // One person can have principals in several realms, so compare people and not principals.
  const isViewer = (other: string): boolean => personOf(other) === personOf(principal);
  if (!rule.requesterMayAnswer && [requester, ...(run.requesters ?? [])].some(isViewer))
    return { ...mayNotAnswer, ineligible: 'You requested this run, so another person must answer.' };
  // If the viewer's roles are unknown, only the servers can tell.
  if (!isAskedBy(rule, principal, roles ?? rule.roles))
    return { ...mayNotAnswer, ineligible: `Only ${eligibleText(rule)} may answer.` };
  if (questionRecord.approvedBy.some(isViewer))
    return { mayApprove: false, mayRefuse: true, ineligible: 'You have approved this.' };
  return { mayApprove: true, mayRefuse: true, questionId: questionRecord.id };
};

/** The Approve and Refuse buttons. Each has a confirmation prompt, and shows the equivalent command line. */
export const approvalOffers = (
  state: RunState,
  approval: PendingApproval,
  rights: Rights,
  formatCommand: (...words: readonly string[]) => string,
): readonly Action[] => {
  const { plan, run, step, question: prompt } = approval;
  const { mayApprove, mayRefuse, questionId } = approverStatus(state, step, rights);
  const actions: Action[] = [];
  if (mayApprove) {
    // Sentences about the run as a whole (`terms`) and about its steps, for the approver to review.
    const { terms, steps } = runPreview(state.facts.run);
    actions.push({
      request: {
        name: 'approve',
        plan,
        run,
        step,
        ...(questionId !== undefined && { question: questionId }),
      },
      label: 'Approve',
      question: prompt,
      review: { ...approval, terms: [`${approval.requester} started run ${run}`, ...terms], steps },
      command: formatCommand('plan', 'approve', run, step),
      isFinal: true,
    });
  }
  if (mayRefuse) {
    actions.push({
      request: { name: 'refuse', plan, run, step, reason: '' },
      label: 'Refuse',
      question: `${prompt} If you refuse, the step fails with your reason.`,
      command: formatCommand('plan', 'refuse', run, step),
      text: { label: 'Reason', option: '--reason', isNeeded: true },
      isFinal: true,
    });
  }
  return actions;
};
