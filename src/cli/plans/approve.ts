/** Answers a step that asks a person. */
import { answerGiven, answerTo, approvalKey } from '../../orchestration/plans/index.ts';
import { failure } from '../command-options.ts';
import type { VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { hasErrorCode } from '../member-changes.ts';
import { FollowedRun, type RunAddress } from './followed-run.ts';

interface AnswerOptions {
  readonly timeoutMs: number;
  /** The reason, if the step is refused. */
  readonly refusal?: string;
}

/** Gives the name of the step. Without one, there must be exactly one that asks. */
export const answerStep = async (
  client: VerbClient,
  address: RunAddress,
  wanted: string | undefined,
  { timeoutMs, refusal }: AnswerOptions,
): Promise<string> => {
  const followed = new FollowedRun(client, address);
  await followed.load(timeoutMs);
  const { facts, view } = followed;
  if (facts === undefined || view === undefined)
    throw await failure('NOT_FOUND', `there is no run ${address.run}`);
  const answerOf = (step: string) => client.get(approvalKey(address.plan, address.run, step), { timeoutMs });
  const asking = view.steps.filter(({ asks }) => asks !== undefined).map(({ name }) => name);
  const step = wanted ?? asking[0];
  if (step === undefined) {
    const last = facts.run.plan.steps.findLast(({ name }) => facts.approvals.has(name))?.name;
    const given = last === undefined ? '' : answerGiven(last, await answerOf(last));
    throw new UsageError(`the run ${address.run} asks nothing now${given}`);
  }
  if (wanted === undefined && asking.length > 1)
    throw new UsageError(`several steps ask: name one of ${asking.join(', ')}`);
  const before = await answerOf(step);
  const given = answerGiven(step, before);
  if (!asking.includes(step) || given !== '') {
    const others = asking.filter((name) => name !== step);
    const hint = others.length === 0 ? 'no step does' : `${others.join(', ')} does`;
    throw new UsageError(`the step ${step} asks nothing now, ${hint}${given}`);
  }
  try {
    const operation = answerTo(approvalKey(address.plan, address.run, step), before, refusal);
    await client.batch([operation], { timeoutMs });
    return step;
  } catch (error) {
    if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
    throw new UsageError(`the step ${step} asks nothing now${answerGiven(step, await answerOf(step))}`);
  }
};
