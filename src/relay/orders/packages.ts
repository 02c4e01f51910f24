/**
 * Fetches what an order needs from the store before it can start: a catalog, or a version of this program.
 *
 * Each is stored as a package: bytes that are split over several futures, and named by their SHA-256 digest.
 */
import { createHash } from 'node:crypto';
import { withAnySignal } from '../../lib/signals/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import type { OrderResult, StoredPackage } from '../../orchestration/plans/model/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { packagePartKey } from '../../protocol/keys/index.ts';
import { systemTimers } from '../timers.ts';
import type { Timers } from '../timers.ts';

export interface PackageStore {
  get(
    key: string,
    options: { readonly signal: AbortSignal },
  ): Promise<{ readonly value?: Uint8Array | undefined } | undefined>;
}

export interface PreparationLimits {
  readonly timers?: Timers;
  readonly stopping: AbortSignal;
  readonly timeoutMs: number;
  /** False once the order has been cancelled. */
  readonly isWanted: () => boolean;
}

const pollMs = 100;

const cancelledBeforeStart: OrderResult = {
  outcome: 'cancelled',
  cause: 'cancelled before it started',
  runs: [],
};

/**
 * Runs `work`, a preparation for an order, within the limits. Returns undefined if the order can start, and otherwise its final result.
 * `work` returns false if it finds the order cancelled.
 */
export const runPreparation = async (
  { stopping, timeoutMs, isWanted, timers = systemTimers }: PreparationLimits,
  work: (signal: AbortSignal) => Promise<boolean>,
): Promise<OrderResult | undefined> => {
  const timeout = new AbortController();
  const cancelTimeout = timers.after(timeoutMs, () => timeout.abort());
  const cancellation = new AbortController();
  const stopPolling = timers.every(pollMs, () => {
    if (!isWanted()) cancellation.abort();
  });
  try {
    const isPrepared = await withAnySignal([stopping, timeout.signal, cancellation.signal], work);
    return isPrepared ? undefined : cancelledBeforeStart;
  } catch (error) {
    // If the relay is stopping, the order gets no result: the next relay process prepares it again.
    stopping.throwIfAborted();
    if (cancellation.signal.aborted) return cancelledBeforeStart;
    if (timeout.signal.aborted)
      return { outcome: 'timed_out', cause: `timed out after ${timeoutMs / 1000} s`, runs: [] };
    return { outcome: 'failed', cause: errorMessage(error), runs: [] };
  } finally {
    cancelTimeout();
    stopPolling();
  }
};

interface FetchOptions extends Pick<PreparationLimits, 'isWanted'> {
  readonly signal: AbortSignal;
  /** Omitted for a package that an operator has signed, which may have any size. */
  readonly bytesMax?: number;
}

/** `name` is for messages. Undefined if somebody has cancelled the order meanwhile. */
export const fetchPackage = async (
  store: PackageStore,
  { digest, parts }: StoredPackage,
  name: string,
  { signal, isWanted, bytesMax = Infinity }: FetchOptions,
): Promise<Uint8Array | undefined> => {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for (let part = 0; part < parts; part += 1) {
    if (!isWanted()) return undefined;
    const key = packagePartKey(digest, part);
    const future = await store.get(key, { signal });
    if (future?.value === undefined)
      throw new FuturestoreError(
        'NOT_FOUND',
        `${name} is no longer in the store (${key}): send the order again`,
      );
    size += future.value.length;
    if (size > bytesMax)
      throw new FuturestoreError('VALUE_TOO_LARGE', `the data sent for ${name} exceeds ${bytesMax} bytes`);
    chunks.push(future.value);
  }
  const bytes = Buffer.concat(chunks);
  if (createHash('sha256').update(bytes).digest('hex') === digest) return bytes;
  throw new FuturestoreError('DATA_DAMAGED', `the stored data for ${name} does not match what was signed`);
};
