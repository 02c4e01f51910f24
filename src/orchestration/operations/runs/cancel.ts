/** Cancels runs, and the orders of individual nodes. To cancel either is to write its result before the orchestrator or the node does. */
import { hasErrorCode, resolveTo } from '../../../protocol/index.ts';
import type { Future, Preconditions } from '../../../protocol/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import {
  cleanupsMissedByCancelling,
  factsAtCancellation,
  provisionalResult,
  type RunFacts,
} from '../../plans/engine/index.ts';
import { orderKey, orderResultKey, planResultKey } from '../../../protocol/keys/index.ts';
import { recordContentType, writeOrderResult, writePlanResult } from '../../plans/records/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import type { OperationContext, StoreClient } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { knownNodes } from '../nodes/known-nodes.ts';
import { selectAmong } from '../nodes/selection.ts';
import { sendRequest } from '../publications/request.ts';
import { ifAllowed, listAll } from '../reads.ts';
import { listRuns, runWithId } from './find-run.ts';
import { FollowedRun } from './followed-run.ts';
import type { RunAddress } from './followed-run.ts';

const causeOf = (client: StoreClient, reason: string | undefined): string => {
  const principal = client.state.server?.principal;
  const by = principal === undefined ? 'cancelled' : `cancelled by ${principalDisplayName(principal)}`;
  return reason === undefined ? by : `${by}: ${reason}`;
};

/** The order's relay was offline for too long. Its work may still be running, and stops when the relay sees a cancellation. */
const isLost = (result: Future | undefined): boolean => result?.rejection?.code === 'PRODUCER_LOST';

const canBeCancelled = (result: Future | undefined): boolean =>
  result === undefined || result.state === 'pending' || isLost(result);

interface WriteConditions {
  readonly preconditions?: Preconditions;
  readonly supersede?: true;
}

/** A result replaces the current one only if that is lost. */
const replacing = (current: Future | undefined): WriteConditions =>
  current !== undefined && isLost(current)
    ? { preconditions: { ifRevision: current.revision }, supersede: true }
    : {};

/** Writes a result, and returns false if another writer was first. */
const resolveUnlessSettled = async (
  client: StoreClient,
  key: string,
  value: Uint8Array,
  timeoutMs: number,
  conditions: WriteConditions = {},
): Promise<boolean> => {
  const operation = resolveTo(key, value, { contentType: recordContentType, ...conditions });
  try {
    await client.batch([operation], { timeoutMs });
    return true;
  } catch (error) {
    if (hasErrorCode(error, 'ALREADY_SETTLED') || hasErrorCode(error, 'PRECONDITION_FAILED')) return false;
    throw error;
  }
};

export interface CancelledRun extends RunAddress {
  /** False: it had finished already. */
  readonly cancelled: boolean;
  /** The steps with `always` that the cancellation has kept from finishing. Absent if there are none. */
  readonly missedCleanups?: readonly string[];
}

/** False if the run has finished first. */
const writeCancellation = async (
  context: OperationContext,
  facts: RunFacts,
  reason: string | undefined,
): Promise<boolean> => {
  const { client, timeoutMs } = context;
  const { plan, id: run } = facts;
  const result = writePlanResult(provisionalResult(facts, causeOf(client, reason)), facts.run.plan);
  const resultWrite = resolveUnlessSettled(client, planResultKey(plan, run), result, timeoutMs);
  if (facts.run.publication === undefined) return resultWrite;

  // A user who may only start a published plan may not write its result, which could claim that steps succeeded. If the write is denied,
  // the servers are asked to cancel the run instead.
  const isWritten = await ifAllowed(resultWrite);
  if (isWritten !== undefined) return isWritten;
  const request = { kind: 'cancel', run, ...(reason !== undefined && { reason }) } as const;
  return (await sendRequest(context, plan, request)).cancelled === true;
};

/** `reason` becomes part of the run's cause. The leader then records where the run stood. */
export const cancelRun = async (
  context: OperationContext,
  { plan, run }: RunAddress,
  reason?: string,
): Promise<CancelledRun> => {
  const readFacts = async (): Promise<RunFacts | undefined> => {
    const followed = new FollowedRun(context.client, { plan, run });
    await followed.load(context.timeoutMs);
    return followed.facts;
  };
  const facts = await readFacts();
  if (facts === undefined)
    throw new OrchestrationError('not_found', `there is no run ${run} that this version can read`);
  const cancelled = facts.result === undefined && (await writeCancellation(context, facts, reason));
  if (!cancelled || !facts.run.plan.steps.some(({ always }) => always)) return { plan, run, cancelled };
  // The run has advanced while the cancellation was on its way.
  const missedCleanups = cleanupsMissedByCancelling(factsAtCancellation((await readFacts()) ?? facts));
  return { plan, run, cancelled, ...(missedCleanups.length > 0 && { missedCleanups }) };
};

/** Throws if the user has named a plan or a run instead of a node. Cancelling that run would be wrong if a deleted node was meant. */
const refusePlanAndRunNames = async (
  client: StoreClient,
  names: readonly string[],
  timeoutMs: number,
): Promise<void> => {
  for (const name of names.filter((one) => isSegment(one))) {
    if ((await listRuns(client, name, { timeoutMs })).length > 0)
      throw new OrchestrationError(
        'invalid_request',
        `${name} is a plan, not a node. To cancel its run: futurestore plan cancel ${name}`,
      );
    if ((await runWithId(client, name, timeoutMs)) !== undefined)
      throw new OrchestrationError(
        'invalid_request',
        `${name} is a run, not a node. To cancel it: futurestore plan cancel ${name}`,
      );
  }
};

/** The nodes whose orders are to be cancelled. */
export const nodesToCancel = async (
  context: OperationContext,
  selectors: readonly string[],
): Promise<readonly string[]> => {
  const { client, timeoutMs } = context;
  const nodes = await knownNodes(client, timeoutMs);
  const notNodeNames = selectors.filter((selector) => !nodes.some(({ name }) => name === selector));
  await refusePlanAndRunNames(client, notNodeNames, timeoutMs);
  return selectAmong(context, selectors, nodes);
};

/** Cancels the node's running and queued orders, and returns their number. */
export const cancelOrders = async (
  { client, timeoutMs }: OperationContext,
  node: string,
  reason?: string,
): Promise<number> => {
  const pattern = orderKey(node, '*', '*');
  const [orders, results] = await Promise.all([
    listAll(client, pattern, { timeoutMs }),
    listAll(client, orderResultKey(pattern), { timeoutMs }),
  ]);
  const resultsByKey = new Map(results.map((result) => [result.key, result]));
  const keysToWrite = orders
    .map((order) => orderResultKey(order.key))
    .filter((key) => canBeCancelled(resultsByKey.get(key)));
  const value = writeOrderResult({ outcome: 'cancelled', cause: causeOf(client, reason), runs: [] });
  const cancelled = await Promise.all(
    keysToWrite.map((key) =>
      resolveUnlessSettled(client, key, value, timeoutMs, replacing(resultsByKey.get(key))),
    ),
  );
  return cancelled.filter(Boolean).length;
};
