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
import type { ActionRequest } from '../../models/index.ts';
import { rangesText } from '../incidents/texts.ts';
import type { PlansPicture } from '../views/plans-picture.ts';

type Request<Name> = Extract<ActionRequest, { readonly name: Name }>;

/** Rewords the refusals that the page has its own sentence for. */
export const refusedAs =
  (sentences: Partial<Record<RefusalReason, string>>) =>
  (error: unknown): never => {
    if (!(error instanceof OrchestrationError)) throw error;
    throw new Error(sentences[error.reason] ?? `Nothing was done: ${error.message}.`, { cause: error });
  };

const addressOf = ({ byRun }: PlansPicture, run: string): RunAddress => {
  const state = byRun.get(run);
  if (state === undefined) throw new Error(`The run ${run} is no longer there.`);
  return { plan: state.facts.plan, run };
};

export const rerunAction = async (
  context: OperationContext,
  { node, run, step }: Request<'rerun'>,
): Promise<string> => {
  // The viewer has agreed to the step that the page showed.
  const confirm = ([last]: readonly LastWork[]): void => {
    if (last?.run !== run || last.step.name !== step)
      throw new Error(`${node} has done something else since you have seen this: look at it again.`);
  };
  const started = await rerunNodes(context, await namedTargets(context, [node]), { confirm }).catch(
    refusedAs({ not_found: `Nothing is known that ${node} could do again: use futurestore run.` }),
  );
  return `${node} does it again, in the run ${started.run} of the plan rerun.`;
};

export const runAction = async (context: OperationContext, nodes: readonly string[]): Promise<string> => {
  const request = { name: 'run', work: { kind: 'agent', tags: [] } } as const;
  const started = await startWork(context, await namedTargets(context, nodes), request).catch(refusedAs({}));
  return `The agent of ${rangesText(nodes)} runs, in the run ${started.run} of the plan run.`;
};

export const cancelAction = async (
  context: OperationContext,
  plans: PlansPicture,
  run: string,
): Promise<string> => {
  const { cancelled } = await cancelRun(context, addressOf(plans, run)).catch(refusedAs({}));
  if (!cancelled) throw new Error(`The run ${run} had ended already.`);
  return `The run ${run} is cancelled.`;
};

export const resumeAction = async (
  context: OperationContext,
  plans: PlansPicture,
  run: string,
): Promise<string> => {
  const started = await resumeRun(context, addressOf(plans, run)).catch(
    refusedAs({
      still_running: `The run ${run} goes on.`,
      run_changed: `Somebody has changed the run ${run} since it has ended.`,
    }),
  );
  return `The run ${started.run} goes on where this one has ended.`;
};

export const answerAction = async (
  context: OperationContext,
  plans: PlansPicture,
  request: Request<'approve' | 'refuse'>,
): Promise<string> => {
  const { run, step } = request;
  const refusal = request.name === 'refuse' ? request.reason : undefined;
  await answerStep(context, addressOf(plans, run), { step, refusal }).catch((error: unknown) => {
    const earlier = error instanceof NoQuestionError ? error.earlierAnswer : '';
    return refusedAs({ no_question: `The step ${step} asks nothing now${earlier}.` })(error);
  });
  return `The step ${step} is ${refusal === undefined ? 'approved' : 'refused'}.`;
};
