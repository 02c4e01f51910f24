/** Approves or refuses a step that is waiting for approval. */
import { hasErrorCode } from '../../../protocol/index.ts';
import { answerGiven, answerTo, approvalKey } from '../../plans/index.ts';
import type { OperationContext } from '../context.ts';
import { NoQuestionError, OrchestrationError } from '../errors.ts';
import { FollowedRun } from './followed-run.ts';
import type { RunAddress } from './followed-run.ts';

export interface Answer {
  /** Can be omitted if only one step asks. */
  readonly step?: string | undefined;
  /** The reason for refusing the step. Absent: the step is approved. */
  readonly refusal?: string | undefined;
}

/** Returns the name of the step. Only the first answer is accepted. */
export const answerStep = async (
  { client, timeoutMs }: OperationContext,
  address: RunAddress,
  { step: wanted, refusal }: Answer,
): Promise<string> => {
  const followed = new FollowedRun(client, address);
  await followed.load(timeoutMs);
  const { facts, view } = followed;
  if (facts === undefined || view === undefined)
    throw new OrchestrationError('not_found', `there is no run ${address.run}`);
  const answerOf = (step: string) => client.get(approvalKey(address.plan, address.run, step), { timeoutMs });
  const asking = view.steps.filter(({ asks }) => asks !== undefined).map(({ name }) => name);
  const step = wanted ?? asking[0];
  if (step === undefined) {
    const last = facts.run.plan.steps.findLast(({ name }) => facts.approvals.has(name))?.name;
    const given = last === undefined ? '' : answerGiven(last, await answerOf(last));
    throw new NoQuestionError(`run ${address.run} is not waiting for approval`, given);
  }
  if (wanted === undefined && asking.length > 1)
    throw new OrchestrationError(
      'invalid_request',
      `several steps are waiting for approval: specify one of ${asking.join(', ')}`,
    );
  const before = await answerOf(step);
  const given = answerGiven(step, before);
  if (!asking.includes(step) || given !== '') {
    const others = asking.filter((name) => name !== step);
    const hint =
      others.length === 0
        ? 'nor is any other step'
        : `but ${others.join(', ')} ${others.length === 1 ? 'is' : 'are'}`;
    throw new NoQuestionError(`step ${step} is not waiting for approval, ${hint}`, given);
  }
  try {
    const operation = answerTo(approvalKey(address.plan, address.run, step), before, refusal);
    await client.batch([operation], { timeoutMs });
    return step;
  } catch (error) {
    if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
    throw new NoQuestionError(
      `step ${step} is not waiting for approval`,
      answerGiven(step, await answerOf(step)),
    );
  }
};
