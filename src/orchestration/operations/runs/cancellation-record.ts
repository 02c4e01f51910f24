/** Reads a run's result as a resume needs it: after a cancellation, with the record of where the run stood. */
import { hasErrorCode, type Future } from '../../../protocol/index.ts';
import { awaitsRecord, cancellationRecord, recordDueInMs } from '../../plans/engine/index.ts';
import { planResultKey } from '../../../protocol/keys/index.ts';
import type { PlanResult } from '../../plans/model/index.ts';
import { clusterTime, type OperationContext, type StoreClient } from '../context.ts';
import { ifAllowed } from '../reads.ts';
import { FollowedRun, type RunAddress } from './followed-run.ts';

/** Returns the future that has replaced a provisional result. Any other result is returned as it is, and so is one whose record is overdue. */
export const awaitRecord = async (
  client: Pick<StoreClient, 'await'>,
  result: Future | undefined,
  nowMs: number,
): Promise<Future | undefined> => {
  const timeoutMs = Math.ceil(recordDueInMs(result, nowMs));
  if (result === undefined || timeoutMs === 0) return result;
  try {
    const options = { timeoutMs, leastGeneration: result.generation + 1 };
    return (await ifAllowed(client.await({ anyOf: [[result.key]] }, options)))?.futures[0] ?? result;
  } catch (error) {
    if (hasErrorCode(error, 'TIMED_OUT')) return result;
    throw error;
  }
};

interface FinalResult {
  readonly future: Future | undefined;
  /** Set if the leader has not recorded a cancellation, and the run's orders still show where it stood. */
  readonly derived?: PlanResult | undefined;
}

export const readFinalResult = async (
  context: OperationContext,
  address: RunAddress,
): Promise<FinalResult> => {
  const { client, timeoutMs } = context;
  const stored = await client.get(planResultKey(address.plan, address.run), { timeoutMs });
  if (!awaitsRecord(stored)) return { future: stored };
  const nowMs = await clusterTime(context);
  const future = await awaitRecord(client, stored, nowMs);
  if (!awaitsRecord(future)) return { future };
  const followed = new FollowedRun(client, address);
  await followed.load(timeoutMs);
  const { facts } = followed;
  return { future, derived: facts && cancellationRecord(facts, nowMs) };
};
