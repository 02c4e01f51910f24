/** The page's buttons for runs. Each calls the operation that the command calls, and turns its result into a sentence. */
import {
  answerStep,
  cancelRun,
  namedTargets,
  NoQuestionError,
  OrchestrationError,
  rerunNodes,
  resumeRun,
  startWork,
} from '../../../orchestration/operations/index.ts';
import type {
  LastWork,
  OperationContext,
  RefusalReason,
  RunAddress,
} from '../../../orchestration/operations/index.ts';
import { missedCleanupsText } from '../../../orchestration/plans/engine/index.ts';
import type { ActionOutcome, ActionRequest } from '../../models/index.ts';
import { nameRangesText } from '../incidents/texts.ts';
import type { PlansSnapshot } from '../views/plans-snapshot.ts';

type Request<Name> = Extract<ActionRequest, { readonly name: Name }>;

/** Returns a catch handler that replaces an operation's error message with the one given for its reason. */
export const rethrowWithMessages =
  (messages: Partial<Record<RefusalReason, string>>) =>
  (error: unknown): never => {
    if (!(error instanceof OrchestrationError)) throw error;
    throw new Error(messages[error.reason] ?? `Nothing was done: ${error.message}.`, { cause: error });
  };

const rethrowWithDefaultMessage = rethrowWithMessages({});

const addressOf = ({ byRunId }: PlansSnapshot, run: string): RunAddress => {
  const state = byRunId.get(run);
  if (state === undefined) throw new Error(`Run ${run} no longer exists.`);
  return { plan: state.facts.plan, run };
};

export const rerunAction = async (
  context: OperationContext,
  { node, run, step }: Request<'rerun'>,
): Promise<string> => {
  // The viewer has agreed only to the step that the page showed, so refuse to repeat any other.
  const confirm = ([last]: readonly LastWork[]): void => {
    if (last?.run !== run || last.step.name !== step)
      throw new Error(`${node} has run another step since this dialog was opened: review it again.`);
  };
  const started = await rerunNodes(context, await namedTargets(context, [node]), { confirm }).catch(
    rethrowWithMessages({ not_found: `${node} has no recorded step to rerun: use futurestore run.` }),
  );
  return `Started run ${started.run} to repeat the step on ${node}.`;
};

export const agentWork = { kind: 'agent', tags: [] } as const;

export const runAction = async (context: OperationContext, nodes: readonly string[]): Promise<string> => {
  const request = { name: 'run', work: agentWork };
  const started = await startWork(context, await namedTargets(context, nodes), request).catch(
    rethrowWithDefaultMessage,
  );
  return `Started run ${started.run}, which runs Puppet on ${nameRangesText(nodes)}.`;
};

export const cancelAction = async (
  context: OperationContext,
  plans: PlansSnapshot,
  run: string,
): Promise<string> => {
  const { cancelled, missedCleanups } = await cancelRun(context, addressOf(plans, run)).catch(
    rethrowWithDefaultMessage,
  );
  if (!cancelled) throw new Error(`Run ${run} has already finished.`);
  return `Run ${run} was cancelled${missedCleanups === undefined ? '' : `; ${missedCleanupsText(missedCleanups)}`}.`;
};

export const resumeAction = async (
  context: OperationContext,
  plans: PlansSnapshot,
  run: string,
): Promise<ActionOutcome> => {
  const successor = plans.successors.get(run);
  if (successor !== undefined) throw new Error(`Nothing was done: run ${successor} has already resumed it.`);
  const started = await resumeRun(context, addressOf(plans, run)).catch(
    rethrowWithMessages({
      still_running: `Run ${run} is still running.`,
      run_changed: `Run ${run} was modified after it finished.`,
    }),
  );
  return { text: `Resumed as run ${started.run}.`, opens: { plan: started.plan, run: started.run } };
};

const rethrowAnswerError = (error: unknown, step: string): never => {
  const whoAnsweredSuffix = error instanceof NoQuestionError ? error.earlierAnswer : '';
  const rethrow = rethrowWithMessages({
    no_question: `Step ${step} is not waiting for approval${whoAnsweredSuffix}.`,
  });
  return rethrow(error);
};

export const answerAction = async (
  context: OperationContext,
  plans: PlansSnapshot,
  request: Request<'approve' | 'refuse'>,
): Promise<string> => {
  const { run, step } = request;
  const refusal = request.name === 'refuse' ? request.reason : undefined;
  // A step with an approval rule asks a numbered question. This is the number of the one that the viewer has reviewed.
  const question = request.name === 'approve' ? request.question : undefined;
  // `answerStep` calls this only if the step has such a rule.
  const confirm = (): void => {
    const isApproval = refusal === undefined;
    if (isApproval && question === undefined) throw new Error(`Step ${step} has a rule: review it again.`);
  };
  const answer = { step, refusal, question, confirm };
  const { missing: missingApprovals } = await answerStep(context, addressOf(plans, run), answer).catch(
    (error: unknown) => rethrowAnswerError(error, step),
  );
  if (missingApprovals > 0) return `Step ${step} has your approval, and needs ${missingApprovals} more.`;
  return `Step ${step} was ${refusal === undefined ? 'approved' : 'refused'}.`;
};
