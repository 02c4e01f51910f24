/** Reads from a run's records who approved or refused each approval step, and when. */
import type { Future } from '../../../client/index.ts';
import { stepsByName, approvalRuleOf } from '../../../orchestration/plans/model/index.ts';
import type { RunFacts } from '../../../orchestration/plans/engine/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import { parsePlanKey } from '../../../protocol/keys/index.ts';

/** The answer to an approval step. */
export interface ApprovalAnswer {
  readonly who: string;
  readonly atMs: number;
  readonly isApproved: boolean;
}

/** The final answers to the run's approval steps. `futures` are those of its approval keys and question keys. */
export const answersByStep = (
  futures: readonly Future[],
  facts: RunFacts,
): ReadonlyMap<string, ApprovalAnswer> => {
  const answers = new Map<string, ApprovalAnswer>();
  for (const future of futures) {
    const key = parsePlanKey(future.key);
    if (key?.kind !== 'approval' && key?.kind !== 'question') continue;
    const step = stepsByName(facts.run.plan).get(key.step);
    const hasRule = step !== undefined && approvalRuleOf(step) !== undefined;
    let answer: ApprovalAnswer | undefined;
    if (hasRule && key.kind === 'question') answer = answerUnderRule(facts, key.step, future.changedAtMs);
    else if (!hasRule && key.kind === 'approval') answer = answerWithoutRule(future);
    if (answer !== undefined) answers.set(key.step, answer);
  }
  return answers;
};

/** A step with a rule about who must approve collects its answers in a question record. */
const answerUnderRule = (facts: RunFacts, step: string, atMs: number): ApprovalAnswer | undefined => {
  const question = facts.questions?.get(step);
  const isDecided = facts.approvals.has(step);
  if (question === undefined || !isDecided) return undefined;
  const { approvedBy, refusal } = question;
  if (refusal !== undefined) return { who: principalDisplayName(refusal.by), atMs, isApproved: false };
  return { who: approvedBy.map(principalDisplayName).join(', '), atMs, isApproved: true };
};

/** Any other step is answered by resolving or rejecting its approval key. */
const answerWithoutRule = ({ state, producer, changedAtMs }: Future): ApprovalAnswer | undefined => {
  if (state !== 'resolved' && state !== 'rejected') return undefined;
  return { who: principalDisplayName(producer), atMs: changedAtMs, isApproved: state === 'resolved' };
};
