/**
 * Approves or refuses a step that is waiting for approval.
 *
 * There are two kinds of approval step. One with a rule says who, and how many people, must approve. The orchestrator writes a question
 * record for it, and judges each answer. One without a rule has a single key, which the first answer settles.
 */
import { hasErrorCode } from '../../../protocol/index.ts';
import { planResultKey, questionKey, approvalKey } from '../../../protocol/keys/index.ts';
import {
  existingAnswerText,
  confirmationWrite,
  hasApprovalRule,
  approvalRuleOf,
  type PlanView,
} from '../../plans/model/index.ts';
import type { RunFacts } from '../../plans/engine/index.ts';
import type { OperationContext } from '../context.ts';
import { NoQuestionError, OrchestrationError } from '../errors.ts';
import { answerApprovalWithRule, openQuestions } from './answer-control.ts';
import type { ApprovalPreview } from './approval-preview.ts';
import { FollowedRun } from './followed-run.ts';
import type { RunAddress } from './followed-run.ts';

export interface Answer {
  /** Can be omitted if only one step is waiting for approval. */
  readonly step?: string | undefined;
  /** The reason for refusing the step. Absent: the step is approved. */
  readonly refusal?: string | undefined;
  /** The number of the question that the user saw in a preview. The answer is refused if the run asks another question now. */
  readonly question?: number | undefined;
  /** Called for a step with a rule, before the answer is written. If it throws, nothing is written. */
  readonly confirm?: ((preview: ApprovalPreview) => Promise<void> | void) | undefined;
}

export interface Answered {
  readonly step: string;
  /** How many more people must approve. */
  readonly missing: number;
}

const isShownAsWaiting = (view: PlanView, stepIndex: number): boolean =>
  view.steps[stepIndex]?.asks !== undefined;

/** A step with a rule is shown as waiting a moment before the orchestrator writes its question. Returns the keys of such questions. */
const unwrittenQuestionKeys = ({ plan, run }: RunAddress, facts: RunFacts, view: PlanView): string[] =>
  facts.run.plan.steps
    .filter((step, index) => approvalRuleOf(step) !== undefined && isShownAsWaiting(view, index))
    .filter(({ name }) => facts.questions?.has(name) !== true)
    .map(({ name }) => questionKey(plan, run, name));

/** The names of the steps that can be answered now. A step with a rule needs an open question for that. */
const waitingStepsOf = (facts: RunFacts, view: PlanView, questions: readonly ApprovalPreview[]): string[] =>
  facts.run.plan.steps
    .filter((step, index) => {
      if (approvalRuleOf(step) === undefined) return isShownAsWaiting(view, index);
      return questions.some((question) => question.step === step.name);
    })
    .map(({ name }) => name);

/** The step to answer if the user has named none. Undefined if no step is waiting. */
const onlyWaitingStep = (waitingSteps: readonly string[]): string | undefined => {
  if (waitingSteps.length <= 1) return waitingSteps[0];
  throw new OrchestrationError(
    'invalid_request',
    `several steps are waiting for approval: specify one of ${waitingSteps.join(', ')}`,
  );
};

const notWaitingMessage = (step: string, waitingSteps: readonly string[]): string => {
  const others = waitingSteps.filter((name) => name !== step);
  const problem = `step ${step} is not waiting for approval`;
  if (others.length === 0) return `${problem}, nor is any other step`;
  return `${problem}, but ${others.join(', ')} ${others.length === 1 ? 'is' : 'are'}`;
};

export const answerStep = async (
  context: OperationContext,
  address: RunAddress,
  { step: requestedStep, refusal, question: expectedQuestion, confirm }: Answer,
): Promise<Answered> => {
  const { client, timeoutMs } = context;
  const followed = new FollowedRun(client, address);
  await followed.load(timeoutMs);
  // `facts` has the run's stored records, and `view` each step's status.
  const { facts, view } = followed;
  if (facts === undefined || view === undefined)
    throw new OrchestrationError('not_found', `there is no run ${address.run}`);
  const approvalKeyOf = (stepName: string): string => approvalKey(address.plan, address.run, stepName);
  const readAnswer = (stepName: string) => client.get(approvalKeyOf(stepName), { timeoutMs });

  // Find the waiting steps, once all their questions are written or the run has finished.
  const unwrittenKeys = unwrittenQuestionKeys(address, facts, view);
  if (unwrittenKeys.length > 0) {
    const runResultKey = planResultKey(address.plan, address.run);
    await client.await({ anyOf: [unwrittenKeys, [runResultKey]] }, { timeoutMs });
  }
  const questions = hasApprovalRule(facts.run.plan) ? await openQuestions(context, address) : [];
  const waitingSteps = waitingStepsOf(facts, view, questions);

  // Choose the step. If there is none, the error mentions the last answer that was given.
  const step = requestedStep ?? onlyWaitingStep(waitingSteps);
  if (step === undefined) {
    const message = `run ${address.run} is not waiting for approval`;
    const answeredStep = facts.run.plan.steps.findLast(({ name }) => facts.approvals.has(name))?.name;
    if (answeredStep === undefined) throw new NoQuestionError(message, /* earlierAnswer */ '');
    throw new NoQuestionError(message, existingAnswerText(answeredStep, await readAnswer(answeredStep)));
  }
  const isWaiting = waitingSteps.includes(step);
  const preview = questions.find((question) => question.step === step);
  const hasQuestionChanged = expectedQuestion !== undefined && expectedQuestion !== preview?.question;
  if (isWaiting && hasQuestionChanged)
    throw new OrchestrationError(
      'run_changed',
      `step ${step} of run ${address.run} is not asking question ${expectedQuestion}: review the run again`,
    );

  // A waiting step with a rule: answer its question.
  if (preview !== undefined) {
    await confirm?.(preview);
    return { step, missing: await answerApprovalWithRule(context, preview, refusal) };
  }

  const existingAnswer = await readAnswer(step);
  const isAnswered = existingAnswer?.state === 'resolved' || existingAnswer?.state === 'rejected';
  if (!isWaiting || isAnswered)
    throw new NoQuestionError(
      notWaitingMessage(step, waitingSteps),
      existingAnswerText(step, existingAnswer),
    );

  // A waiting step without a rule: settle its key.
  try {
    await client.batch([confirmationWrite(approvalKeyOf(step), existingAnswer, refusal)], { timeoutMs });
    return { step, missing: 0 };
  } catch (error) {
    if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
    // The key has changed since it was read, usually because another user answered first.
    throw new NoQuestionError(
      `step ${step} is not waiting for approval`,
      existingAnswerText(step, await readAnswer(step)),
    );
  }
};
