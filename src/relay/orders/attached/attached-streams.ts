/**
 * Serves the streams of attached orders. Such an order exchanges input, output or files with its caller, the command that sent it.
 *
 * A stream is private: only the owner of the caller's public key (the caller key) can open it. It waits until the order has started, and
 * is then forwarded to the order's process.
 *
 * `order` is an order's key. `records` has each order's progress on this relay's disk, and `seen` has the orders as the store shows them.
 */
import { join } from 'node:path';
import type { IncomingStream, StreamHandler } from '../../../client/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import { until } from '../../notifier.ts';
import type { OrderServices } from '../order-parts.ts';
import { runnerFiles } from '../task.ts';
import type { RunnerInput } from '../task.ts';
import { forward } from './forward.ts';

type Dependencies = Pick<OrderServices, 'records' | 'seen' | 'changed' | 'host' | 'stopping'>;

const isFinishedOrCancelled = ({ records, seen }: Dependencies, order: string): boolean =>
  records.get(order)?.phase === 'done' || !seen.isWanted(order);

type OrderStatus = { readonly kind: 'running'; readonly directory: string } | { readonly kind: 'finished' };

/** Undefined while the order has not started, or while its result is still on its way to the store. */
const statusOf = (relay: Dependencies, order: string): OrderStatus | undefined => {
  const record = relay.records.get(order);
  if (record?.phase === 'begun') return { kind: 'running', directory: record.directory };
  return isFinishedOrCancelled(relay, order) ? { kind: 'finished' } : undefined;
};

/** Waits for the order to start, and returns its directory. Returns undefined if the order has finished or was cancelled. */
const waitForOrderDirectory = async (
  relay: Dependencies,
  order: string,
  signal: AbortSignal,
): Promise<string | undefined> => {
  // `until` polls after each change, until it gets a value other than undefined.
  const status = await until([relay.changed, relay.records.changed], () => statusOf(relay, order), signal);
  return status.kind === 'running' ? status.directory : undefined;
};

const waitUntilFinished = (relay: Dependencies, order: string, signal: AbortSignal): Promise<true> =>
  until(
    [relay.changed, relay.records.changed],
    () => (isFinishedOrCancelled(relay, order) ? true : undefined),
    signal,
  );

export const attachedStreams = (relay: Dependencies): StreamHandler => ({
  isPrivate: true,
  // Read the caller key from the input file of the order's process, not from the store, where a server could have replaced the order.
  callerKey: async (order) => {
    const directory = await waitForOrderDirectory(relay, order, relay.stopping);
    if (directory === undefined) return undefined;
    const inputJson = relay.host.files.read(join(directory, runnerFiles.task));
    if (!inputJson) return undefined;
    const input = JSON.parse(inputJson) as RunnerInput;
    return input.attached?.caller;
  },
  serve: async (stream: IncomingStream) => {
    const { order, signal } = stream;
    const directory = await waitForOrderDirectory(relay, order, signal);
    const wasForwarded = directory !== undefined && (await forward(stream, directory));
    if (wasForwarded) return;
    // The order has no process. Delay the error until the store has the result, which the caller then reports instead.
    await waitUntilFinished(relay, order, signal);
    throw new FuturestoreError('NOT_FOUND', `${order} has finished`);
  },
});
