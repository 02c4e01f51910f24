/**
 * The handlers with which local programs write futures. Writes go through a queue on disk, where they wait while no server is reachable.
 *
 * A program can declare a future with a lease, so that the future is rejected if the program exits (`lease-routes.ts`).
 */
import { withAnySignal } from '../../lib/signals/index.ts';
import { claimKey } from '../../client/index.ts';
import type { Operation, OperationResult } from '../../protocol/index.ts';
import { FuturestoreError, hasErrorCode, markExpired } from '../../protocol/index.ts';
import { lifetimeMsOf } from '../write-lifetime.ts';
import type { QueuedWriteOutcome } from '../write-queue.ts';
import { answerJson, errorAsJson } from './answers.ts';
import { claimRequest, writeRequest } from './bodies.ts';
import { callOptions, defaultTimeoutMs } from './call.ts';
import type { Call, RelayServices } from './call.ts';

type Resolve = Extract<Operation, { readonly kind: 'resolve' }>;

const committedAsJson = (outcome: Extract<QueuedWriteOutcome, { state: 'committed' }>) => ({
  key: outcome.key,
  ...outcome.result,
});

class FinalError extends FuturestoreError {
  override get retryable(): boolean {
    return false;
  }
}

/** A repetition with the same request ID gets the same error, so it is not retryable, whatever its code. */
const errorOf = ({ error, request }: Extract<QueuedWriteOutcome, { state: 'failed' }>): FuturestoreError => {
  if (request === undefined || !error.retryable) return error;
  const final = new FinalError(error.code, `${error.message}, with a new request_id`);
  return 'expired' in error ? markExpired(final) : final;
};

/** Waits for a queued write's outcome. Undefined on timeout or, with `connectedOnly`, as soon as no server is reachable. */
const waitForOutcome = async (
  relay: RelayServices,
  call: Call,
  id: number,
  { timeoutMs, connectedOnly }: { readonly timeoutMs: number; readonly connectedOnly: boolean },
): Promise<QueuedWriteOutcome | undefined> => {
  // A repeated request may already have an outcome.
  const earlierOutcome = relay.queue.outcome(id);
  if (earlierOutcome !== undefined) return earlierOutcome;
  const giveUp = new AbortController();
  const giveUpIfOffline = (): void => {
    if (connectedOnly && relay.uplink.connected === undefined) giveUp.abort();
  };
  const stopListening = relay.uplink.changed.listen(giveUpIfOffline);
  const cancelTimer = relay.host.after(timeoutMs, () => giveUp.abort());
  giveUpIfOffline();
  try {
    return await withAnySignal([call.signal, giveUp.signal], (signal) => relay.queue.settled(id, signal));
  } catch (error) {
    const hasGivenUp = giveUp.signal.aborted && !call.signal.aborted;
    if (hasGivenUp) return undefined;
    throw error;
  } finally {
    cancelTimer();
    stopListening();
  }
};

/** A declare with a lease ties the key to that lease. A resolve, reject or delete frees the key from any lease. */
const trackInLeases = (
  { queue, leases }: RelayServices,
  { kind, key }: Operation,
  lease: string | undefined,
  idOnceQueued: Promise<number>,
): void => {
  // Uses a signal that never aborts, because the lease needs the outcome even if the program has disconnected.
  const awaitOutcome = (): Promise<QueuedWriteOutcome | undefined> =>
    idOnceQueued.then(
      (id) => queue.settled(id, new AbortController().signal),
      () => undefined,
    );
  if (lease !== undefined) leases.trackDeclaration(lease, key, awaitOutcome);
  else if (kind !== 'declare' && kind !== 'touch') leases.trackQueuedSettlement(key, awaitOutcome);
};

/** A suffix for messages that says why no server is reachable. Empty if one is. */
const connectionProblem = ({ uplink }: RelayServices): string =>
  uplink.connected === undefined && uplink.lastError !== undefined ? `: ${uplink.lastError.message}` : '';

/** The handler for one kind of write. Responds with 200 once it is committed, or with 202 while it is still queued. */
export const writeHandler =
  (kind: Operation['kind']) =>
  async (relay: RelayServices, call: Call): Promise<void> => {
    const body = writeRequest(kind, await relay.bodies.json(call.request));
    const { wait, timeoutMs = defaultTimeoutMs, operation, requestId, lease, sealedFor } = body;
    if (operation.kind === 'resolve' && sealedFor !== undefined) {
      await resolveSealed(relay, call, operation, sealedFor, timeoutMs);
      return;
    }
    if (lease !== undefined) relay.leases.check(lease);
    const idOnceQueued = relay.queue.accept(operation, requestId);
    // Do not wait for the disk first, because the program may die meanwhile.
    trackInLeases(relay, operation, lease, idOnceQueued);
    const id = await idOnceQueued;
    // With `wait: 'queued'`, the program waits for the commit only while a server is reachable.
    const outcome = await waitForOutcome(relay, call, id, { timeoutMs, connectedOnly: wait === 'queued' });
    if (outcome !== undefined) {
      if (outcome.state !== 'committed') throw errorOf(outcome);
      answerJson(call.response, 200, { result: committedAsJson(outcome) });
    } else if (wait === 'queued') {
      answerJson(call.response, 202, { queued: { id } });
    } else {
      const unlessExpired = lifetimeMsOf(operation) === undefined ? '' : ', unless it expires first';
      const message = `${kind} ${operation.key} got no response within ${timeoutMs} ms${connectionProblem(relay)}; it is queued as ${id} and will still be sent${unlessExpired}`;
      answerJson(call.response, 202, { queued: { id }, message });
    }
  };

/** Returns a function that gives the time left, for requests whose steps share one time limit. */
const countdown = ({ host }: RelayServices, timeoutMs: number): (() => number) => {
  const endMs = host.monotonicMs() + timeoutMs;
  return () => Math.max(1, Math.ceil(endMs - host.monotonicMs()));
};

/**
 * Returns the `write` callback for the client's multi-step operations. It writes through the queue, like all writes of the relay's
 * session, and waits for the commit. On timeout, the error includes `advice`.
 */
const committingWriter =
  (relay: RelayServices, call: Call, leftMs: () => number, advice: string) =>
  async (operation: Operation): Promise<OperationResult> => {
    const id = await relay.queue.accept(operation);
    const outcome = await waitForOutcome(relay, call, id, { timeoutMs: leftMs(), connectedOnly: false });
    if (outcome?.state === 'committed') return outcome.result;
    if (outcome !== undefined) throw outcome.error;
    const text = `${operation.kind} ${operation.key} got no response in time${connectionProblem(relay)}; it is queued as ${id}: ${advice}`;
    throw new FuturestoreError('UNAVAILABLE', text);
  };

/**
 * Seals the value (encrypts it for its readers) before it is queued, so that no plain text reaches the disk. Sealing needs the readers'
 * certificates from the store, so unlike other writes, this one fails if no server is reachable.
 */
const resolveSealed = async (
  relay: RelayServices,
  call: Call,
  operation: Resolve,
  sealedFor: readonly string[],
  timeoutMs: number,
): Promise<void> => {
  await refuseWithoutServer(relay);
  const leftMs = countdown(relay, timeoutMs);
  const result = await relay.uplink.client.resolveSealed(operation, sealedFor, {
    ...callOptions(call, timeoutMs),
    write: committingWriter(
      relay,
      call,
      leftMs,
      'resend the value, which changes nothing if the first write arrived',
    ),
  });
  relay.leases.recordCommittedSettlement(operation.key);
  answerJson(call.response, 200, { result: { key: operation.key, ...result } });
};

const refuseWithoutServer = async ({ uplink }: RelayServices): Promise<void> => {
  await uplink.check();
  if (uplink.connected !== undefined) return;
  const why = uplink.lastError === undefined ? '' : `: ${uplink.lastError.message}`;
  const text = `a value can be sealed only while a server is reachable, because the readers' certificates are in the store${why}`;
  throw new FuturestoreError('UNAVAILABLE', text);
};

/** Reports whether a sealed value is already stored, without writing it. Puppet uses this in noop runs. */
export const compare = async (relay: RelayServices, call: Call): Promise<void> => {
  const body = writeRequest('resolve', await relay.bodies.json(call.request));
  const { operation, sealedFor, timeoutMs = defaultTimeoutMs } = body;
  if (operation.kind !== 'resolve' || sealedFor === undefined)
    throw new FuturestoreError('INVALID_ARGUMENT', 'sealed_for must list the readers of the value');
  await refuseWithoutServer(relay);
  const same = await relay.uplink.client.isResolvedSealed(operation, sealedFor, callOptions(call, timeoutMs));
  answerJson(call.response, 200, { same });
};

/** A claim whose write has expired in the queue, or has an unknown outcome, can be made again. */
const asUnconfirmed = (error: unknown): 'unconfirmed' => {
  if (hasErrorCode(error, 'TIMED_OUT') || hasErrorCode(error, 'OUTCOME_UNKNOWN')) return 'unconfirmed';
  throw error;
};

/** Of all clients that claim a key, the first one wins. The response names the winner. */
export const claim = async (relay: RelayServices, call: Call): Promise<void> => {
  const { key, options, timeoutMs = defaultTimeoutMs } = claimRequest(await relay.bodies.json(call.request));
  const leftMs = countdown(relay, timeoutMs);
  const write = committingWriter(relay, call, leftMs, 'claim again to find out the winner');
  const { validForMs, validUntilMs, ...claimed } = await claimKey(key, options, {
    // Not `relay.reads`, which could answer from the cache.
    get: async () => {
      const future = await relay.uplink.client.get(key, callOptions(call, leftMs()));
      if (future === undefined) relay.corrections.drop(key);
      else relay.corrections.seen(future);
      return future;
    },
    write: (operation) => write(operation).catch(asUnconfirmed),
    principal: () => relay.uplink.connected?.principal,
    // The clocks by which the queue shortens the TTL.
    now: () => {
      const { sinceBootMs, wallMs } = relay.clock.moment();
      return { monotonicMs: sinceBootMs, wallMs };
    },
    restoreFloor: () => relay.uplink.client.restoreFloor(callOptions(call, leftMs())),
    clusterMs: () => relay.uplink.client.clock(callOptions(call, leftMs())),
  });
  answerJson(call.response, 200, {
    ...claimed,
    ...(validUntilMs !== undefined && {
      valid_for_ms: validForMs,
      valid_until: new Date(validUntilMs).toISOString(),
    }),
  });
};

export const listQueuedWrites = (relay: RelayServices, call: Call): Promise<void> => {
  const entries = [...relay.queue.entries()].map(({ id, operation, acceptedAt, attempts, lastError }) => ({
    id,
    kind: operation.kind,
    key: operation.key,
    queued_at_ms: Math.round(acceptedAt.wallMs),
    attempts,
    ...(lastError !== undefined && { last_error: errorAsJson(lastError) }),
  }));
  answerJson(call.response, 200, { entries });
  return Promise.resolve();
};

export const showQueuedWrite = (relay: RelayServices, call: Call): Promise<void> => {
  // Ids start at 1, so a malformed one becomes 0 and is not found.
  const id = /^[0-9]{1,16}$/.test(call.rest) ? Number(call.rest) : 0;
  const outcome = relay.queue.outcome(id);
  if (outcome?.state === 'committed') {
    answerJson(call.response, 200, { state: 'committed', result: committedAsJson(outcome) });
  } else if (outcome !== undefined) {
    answerJson(call.response, 200, { state: 'failed', error: errorAsJson(errorOf(outcome)) });
  } else if (relay.queue.entry(id) !== undefined) answerJson(call.response, 200, { state: 'queued' });
  else {
    const text = `there is no queued write ${call.rest.slice(0, 20)}: outcomes are kept only for a limited time`;
    return Promise.reject(new FuturestoreError('NOT_FOUND', text));
  }
  return Promise.resolve();
};
