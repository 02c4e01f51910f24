/** Cancels runs of plans, and what single nodes have been asked to do. */
import { nameOf } from '../../orchestration/waits/index.ts';
import {
  cancelledResult,
  orderKey,
  orderResultKey,
  planResultKey,
  recordContentType,
  writeOrderResult,
  writePlanResult,
} from '../../orchestration/plans/index.ts';
import { resolveTo, type Future } from '../../protocol/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import { failure } from '../command-options.ts';
import type { VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { hasErrorCode } from '../member-changes.ts';
import { visible } from '../output.ts';
import { listAll } from '../wait-facts.ts';
import { findRun, listRuns, runWithId } from './find-run.ts';
import { FollowedRun, type RunAddress } from './followed-run.ts';

interface CancelOptions {
  readonly timeoutMs: number;
  /** Why, for those who look at it later. */
  readonly reason?: string;
}

const causeOf = (client: VerbClient, reason: string | undefined): string => {
  const principal = client.state.server?.principal;
  const by = principal === undefined ? 'cancelled' : `cancelled by ${nameOf(principal)}`;
  return reason === undefined ? by : `${by}: ${reason}`;
};

/**
 * False if it has ended before. Whoever resolves a result first decides how it has ended. `lost`: the rejected result that is replaced.
 */
const resolveFirst = async (
  client: VerbClient,
  key: string,
  value: Uint8Array,
  timeoutMs: number,
  lost?: Future,
): Promise<boolean> => {
  const operation = resolveTo(key, value, {
    contentType: recordContentType,
    ...(lost !== undefined && { preconditions: { ifRevision: lost.revision }, supersede: true }),
  });
  try {
    await client.batch([operation], { timeoutMs });
    return true;
  } catch (error) {
    if (hasErrorCode(error, 'ALREADY_SETTLED') || hasErrorCode(error, 'PRECONDITION_FAILED')) return false;
    throw error;
  }
};

/** False if the run has ended before. */
const cancelRun = async (
  client: VerbClient,
  address: RunAddress,
  { timeoutMs, reason }: CancelOptions,
): Promise<boolean> => {
  const followed = new FollowedRun(client, address);
  await followed.load(timeoutMs);
  const { facts } = followed;
  if (facts === undefined)
    throw await failure('NOT_FOUND', `there is no run ${address.run} that this version can read`);
  const result = cancelledResult(facts, causeOf(client, reason));
  return resolveFirst(client, planResultKey(address.plan, address.run), writePlanResult(result), timeoutMs);
};

export interface CancelledRun extends RunAddress {
  /** False: it had finished already. */
  readonly cancelled: boolean;
}

/** `text`: an id, or the name of a plan. */
export const cancelNamedRun = async (
  client: VerbClient,
  text: string,
  options: CancelOptions,
): Promise<CancelledRun> => {
  const { plan, run } = await findRun(client, text, options.timeoutMs);
  return { plan, run, cancelled: await cancelRun(client, { plan, run }, options) };
};

export const cancelledLine = ({ plan, run, cancelled }: CancelledRun): string =>
  `${visible(plan)} ${visible(run)} ${cancelled ? 'is cancelled' : 'had ended already'}\n`;

/** Throws if one of these names, which no node has, is that of a plan or a run. It is not cancelled: a node that is gone could be meant. */
export const refusePlans = async (
  client: VerbClient,
  names: readonly string[],
  timeoutMs: number,
): Promise<void> => {
  for (const name of names.filter((one) => isSegment(one))) {
    if ((await listRuns(client, name, { timeoutMs })).length > 0)
      throw new UsageError(
        `${name} is a plan, and no node. This ends its newest run: futurestore plan cancel ${name}`,
      );
    if ((await runWithId(client, name, timeoutMs)) !== undefined)
      throw new UsageError(`${name} is a run, and no node. This ends it: futurestore plan cancel ${name}`);
  }
};

/** Gives how many orders of the node are cancelled: those that it works on, and those that it has not begun. */
export const cancelOrders = async (
  client: VerbClient,
  node: string,
  { timeoutMs, reason }: CancelOptions,
): Promise<number> => {
  const pattern = orderKey(node, '*', '*');
  const [orders, results] = await Promise.all([
    listAll(client, pattern, { timeoutMs }),
    listAll(client, orderResultKey(pattern), { timeoutMs }),
  ]);
  // Its relay was away for too long. What it had begun may still go on, and ends as soon as the relay sees that it is cancelled.
  const lost = new Map(
    results.filter(({ rejection }) => rejection?.code === 'PRODUCER_LOST').map((one) => [one.key, one]),
  );
  const ended = new Set(
    results.filter(({ key, state }) => state !== 'pending' && !lost.has(key)).map(({ key }) => key),
  );
  const open = orders.map(({ key }) => orderResultKey(key)).filter((key) => !ended.has(key));
  const value = writeOrderResult({ outcome: 'cancelled', cause: causeOf(client, reason), runs: [] });
  const cancelled = await Promise.all(
    open.map((key) => resolveFirst(client, key, value, timeoutMs, lost.get(key))),
  );
  return cancelled.filter(Boolean).length;
};
