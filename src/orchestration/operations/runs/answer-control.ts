/**
 * Answers an approval step that has a rule about who, and how many people, must approve.
 *
 * Each person writes an answer to a key of their own. The orchestrator judges it under the rule, and records the outcome in the step's
 * question: a record with an `id`, the accepted and ignored answers, and the revision up to which it has judged them (`judgedUpTo`).
 */
import { FuturestoreError, type Future } from '../../../protocol/index.ts';
import { answerKey, planResultKey, planRunKey, questionKey } from '../../../protocol/keys/index.ts';
import { answerWrite, type Question } from '../../plans/records/index.ts';
import { readRunFacts, type RunFacts } from '../../plans/engine/index.ts';
import { approvalRuleOf } from '../../plans/model/index.ts';
import type { OperationContext } from '../context.ts';
import { NoQuestionError, OrchestrationError } from '../errors.ts';
import { listAll } from '../reads.ts';
import { approvalPreview, type ApprovalPreview } from './approval-preview.ts';
import type { RunAddress } from './followed-run.ts';

const noSuchRun = (run: string): Error => new OrchestrationError('not_found', `there is no run ${run}`);

/** The approvals with a rule that wait for answers. */
export const openQuestions = async (
  context: OperationContext,
  { plan, run }: RunAddress,
): Promise<readonly ApprovalPreview[]> => {
  const { client, timeoutMs } = context;
  const key = planRunKey(plan, run);
  const [runFuture, futuresBelow] = await Promise.all([
    client.get(key, { timeoutMs }),
    listAll(client, `${key}/**`, { timeoutMs, values: true }),
  ]);
  if (runFuture === undefined) throw noSuchRun(run);
  const futuresByKey = new Map([runFuture, ...futuresBelow].map((future) => [future.key, future]));
  const facts = readRunFacts(futuresByKey);
  if (facts === undefined) throw noSuchRun(run);
  const hasRunFinished = facts.result !== undefined;
  const stepsWithQuestion = [...(facts.questions?.keys() ?? [])];
  if (hasRunFinished || stepsWithQuestion.length === 0) return [];
  // A question that is no longer open has no preview.
  return stepsWithQuestion.flatMap(
    (step) => approvalPreview(facts, { step, startedBy: runFuture.producer }) ?? [],
  );
};

/** The stored question that the user saw in the preview. Undefined if it has been deleted or replaced. */
const previewedQuestion = (
  facts: RunFacts,
  { step, question: questionId }: ApprovalPreview,
): Question | undefined => {
  const question = facts.questions?.get(step);
  return question?.id === questionId ? question : undefined;
};

const isJudgementPending = (facts: RunFacts, preview: ApprovalPreview, answerRevision: number): boolean => {
  const hasRunFinished = facts.result !== undefined;
  const isStepDecided = facts.approvals.has(preview.step);
  if (hasRunFinished || isStepDecided) return false;
  const question = previewedQuestion(facts, preview);
  return question !== undefined && question.judgedUpTo < answerRevision;
};

/** Waits until the answer with this revision has been judged, or never will be, and returns the run's state. */
const factsOnceJudged = async (
  { client, timeoutMs }: OperationContext,
  preview: ApprovalPreview,
  answerRevision: number,
): Promise<RunFacts | undefined> => {
  const { plan, run, step } = preview;
  const keys = [planRunKey(plan, run), planResultKey(plan, run), questionKey(plan, run, step)];
  const stop = new AbortController();
  const timer = setTimeout(() => stop.abort(), timeoutMs);
  const futures = new Map<string, Future>();
  let isCaughtUp = false;
  try {
    for await (const event of client.subscribe(keys, { from: 'present', signal: stop.signal })) {
      switch (event.kind) {
        case 'future':
          futures.set(event.key, event.future);
          break;
        case 'deleted':
          futures.delete(event.key);
          break;
        case 'reset':
          futures.clear();
          isCaughtUp = false;
          break;
        case 'caught_up':
          isCaughtUp = true;
          break;
      }
      if (!isCaughtUp) continue;
      const facts = readRunFacts(futures);
      if (facts === undefined || !isJudgementPending(facts, preview, answerRevision)) return facts;
    }
  } catch (error) {
    const hasTimedOut = stop.signal.aborted;
    if (!hasTimedOut) throw error;
  } finally {
    clearTimeout(timer);
    stop.abort();
  }
  throw new FuturestoreError(
    'TIMED_OUT',
    `your answer is stored, but the servers have not judged it yet: see futurestore plan status ${run}`,
  );
};

const checkAnswerAccepted = (question: Question, principal: string, isApproval: boolean): void => {
  const ignoredAnswer = question.ignored.find(({ by }) => by === principal);
  if (ignoredAnswer !== undefined)
    throw new OrchestrationError('answer_ignored', `your answer does not count: ${ignoredAnswer.reason}`);
  const isRecorded = isApproval
    ? question.approvedBy.includes(principal)
    : question.refusal?.by === principal;
  if (!isRecorded) throw new OrchestrationError('answer_ignored', 'your answer does not count');
};

const approvalsNeeded = (facts: RunFacts, stepName: string): number => {
  for (const step of facts.run.plan.steps) {
    const rule = approvalRuleOf(step);
    if (step.name === stepName && rule !== undefined) return rule.count;
  }
  return 0;
};

/** Approves, or refuses with the reason `refusal`. Returns how many approvals are still missing. Throws unless the answer is accepted. */
export const answerApprovalWithRule = async (
  context: OperationContext,
  preview: ApprovalPreview,
  refusal: string | undefined,
): Promise<number> => {
  const { client, timeoutMs } = context;
  const { plan, run, step, question: questionId } = preview;
  // A client that goes through a relay has to ask for the user's principal.
  const principal = client.state.server?.principal ?? (await client.identify?.());
  if (principal === undefined)
    throw new FuturestoreError('UNAVAILABLE', 'the connection to the servers was lost: answer again');
  const previousAnswer = await client.get(answerKey(plan, run, step, principal), { timeoutMs });
  const answer = { question: questionId, ...(refusal !== undefined && { refusal }) };
  const operation = answerWrite({ plan, run, step, by: principal }, answer, previousAnswer);
  const { revision: answerRevision } = await client.batch([operation], { timeoutMs });

  const facts = await factsOnceJudged(context, preview, answerRevision);
  const question = facts && previewedQuestion(facts, preview);
  const wasJudged = question !== undefined && question.judgedUpTo >= answerRevision;
  if (facts === undefined || !wasJudged)
    throw new NoQuestionError(
      `step ${step} is no longer waiting for approval, so your answer does not count`,
      /* earlierAnswer */ '',
    );
  const isApproval = refusal === undefined;
  checkAnswerAccepted(question, principal, isApproval);
  return isApproval ? Math.max(0, approvalsNeeded(facts, step) - question.approvedBy.length) : 0;
};
