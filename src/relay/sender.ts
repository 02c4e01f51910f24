/**
 * Sends the writes that the relay has queued on disk to the servers, one at a time and in order. `uplink` is its connection to them.
 *
 * Each write is applied once. It is identified by the id of the relay's session and its number in the queue. Before the write is sent, it
 * is marked: this identifier is saved on disk. A retry therefore uses the same identifier, even after a restart, and the cluster returns
 * the same response.
 *
 * In two cases the identifier is useless, and the key is read to find out what happened (`write-evidence.ts`):
 *
 * - The session expired, because the relay was offline for longer than its grace period. At most one write may have been sent.
 * - Another process used the same identifiers: this state directory is an older copy, from a machine snapshot or a second
 *   relay. The other process may have sent any write in the queue.
 *
 * A write is neither sent nor resent after its TTL or deadline has ended (`write-lifetime.ts`).
 */
import { strict as assert } from 'node:assert';
import { CancelledError, OperationFailedError, TimedOutError } from '../client/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import type { Future, WriteResult } from '../protocol/index.ts';
import { until } from './notifier.ts';
import type { StateDirectory } from './state-directory.ts';
import type { ReadingClient, RelayLogger, Uplink } from './uplink.ts';
import { evidenceOf } from './write-evidence.ts';
import { describeLifetime, expiredUnsentError, sendableForMs, withAgeDeducted } from './write-lifetime.ts';
import type { QueuedWrite, WriteQueue } from './write-queue.ts';
import type { Timers } from './timers.ts';

// The names under which `#mark` and `#possiblySentBelow` are kept in the state directory.
const markRecord = 'mark';
const possiblySentBelowRecord = 'doubtful';

/** The delay before a retry after a transient failure. */
const retryMs = 1_000;

const sessionEndedReason = 'its session expired before the servers responded';
const directoryCopiedReason = "another process has used this relay's state directory, or a copy of it";

/** Records that the write with this number, the head of the queue, may have been sent in this session. */
interface Mark {
  readonly id: number;
  readonly session: string;
}

/** What the store shows about a write whose response is lost. */
interface KeyReading {
  /** The current state of the write's key. Undefined if the key does not exist, or the relay may not read it. */
  readonly future: Future | undefined;
  /** The cluster time at which the write entered the queue, if known. A key that has not changed since proves that it was not applied. */
  readonly acceptedAtMs: number | undefined;
}

export class Sender {
  readonly #queue: WriteQueue;
  readonly #stateDirectory: StateDirectory;
  readonly #uplink: Uplink;
  readonly #logger: RelayLogger;
  readonly #timers: Timers;
  readonly #stopping = new AbortController();
  #mark: Mark | undefined;
  /** True from setting a mark until the first attempt to send. False for a mark loaded from disk, whose write may have been sent. */
  #isCertainlyUnsent = false;
  /** Raised when the state directory turns out to be a copy: the other process may have sent the writes below this number. */
  #possiblySentBelow = 0;
  #running: Promise<void> | undefined;

  constructor(options: {
    readonly queue: WriteQueue;
    readonly state: StateDirectory;
    readonly uplink: Uplink;
    readonly logger: RelayLogger;
    readonly timers: Timers;
  }) {
    this.#timers = options.timers;
    this.#queue = options.queue;
    this.#stateDirectory = options.state;
    this.#uplink = options.uplink;
    this.#logger = options.logger;
  }

  async start(): Promise<void> {
    this.#mark = (await this.#stateDirectory.read(markRecord)) as Mark | undefined;
    this.#possiblySentBelow =
      ((await this.#stateDirectory.read(possiblySentBelowRecord)) as number | undefined) ?? 0;
    // A write that enters an empty queue is marked at once, so that one disk sync stores both the write and its mark.
    this.#queue.onAcceptedIntoEmptyQueue = (id) => {
      const { session } = this.#uplink;
      if (session !== undefined) this.#setMark({ id, session });
    };
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        const entry = await until([this.#queue.changed], () => this.#queue.first, signal);
        const session = await until([this.#uplink.changed], () => this.#uplink.session, signal);
        await this.#markAndSend(entry, session);
      } catch (error) {
        if (signal.aborted) return;
        // A bug must not end the sending of accepted writes.
        this.#logger.error({ err: error }, 'failed to send a queued write');
        await this.#pause();
      }
    }
  }

  /** Makes one attempt at the first write. Unless `#finish` removes the write from the queue, `#run` calls this again for the same one. */
  async #markAndSend(entry: QueuedWrite, session: string): Promise<void> {
    const isMarkedInEarlierSession = this.#isMarked(entry) && this.#mark?.session !== session;
    if (isMarkedInEarlierSession) {
      if (!this.#isCertainlyUnsent) {
        await this.#recoverOutcome(entry, sessionEndedReason);
        return;
      }
      // The write was never sent in that session, so it can safely get a new identifier.
      this.#clearMark();
    }
    if (!this.#isMarked(entry)) {
      if (entry.id < this.#possiblySentBelow) {
        const outcome = await this.#finishIfPossiblyApplied(entry);
        if (outcome !== 'safe_to_send') return;
      }
      this.#setMark({ id: entry.id, session });
      await this.#stateDirectory.synced();
    }
    // A write is sent only in the session that its mark names, and that session may have been lost during the sync.
    if (this.#mark?.session === session && this.#uplink.session === session) await this.#send(entry, session);
  }

  async #send(entry: QueuedWrite, session: string): Promise<void> {
    const { client } = this.#uplink;
    assert(entry === this.#queue.first, `write ${entry.id} would overtake write ${this.#queue.first?.id}`);
    assert(
      this.#mark?.id === entry.id,
      `write ${entry.id} would be sent under the mark of ${this.#mark?.id}`,
    );
    const isFirstAttempt = this.#isCertainlyUnsent;
    const ageMs = this.#queue.ageMs(entry);
    if (sendableForMs(entry.operation, ageMs) === 0) {
      await this.#finishAsExpired(entry, ageMs);
      return;
    }
    this.#isCertainlyUnsent = false;
    entry.attempts += 1;
    try {
      const { results } = await this.#attempt(entry, session, ageMs);
      const [result] = results;
      if (result === undefined)
        throw new FuturestoreError('PROTOCOL_ERROR', "the server's response to a write has no result");
      await this.#finish(entry, { state: 'committed', result });
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      entry.lastError = error;
      const isInterrupted = error instanceof CancelledError || error instanceof TimedOutError;
      if (isInterrupted && !error.mayHaveHappened) this.#isCertainlyUnsent = isFirstAttempt;
      if (client.state.kind === 'closed') {
        // The write stays queued. Wait until the uplink has replaced the client.
        const newClient = (): ReadingClient | undefined =>
          this.#uplink.client === client ? undefined : this.#uplink.client;
        await until([this.#uplink.changed], newClient, this.#stopping.signal);
        return;
      }
      await this.#handleError(entry, error, isFirstAttempt);
    }
  }

  /**
   * The client would resend a write on its next connection, however late and with the same TTL. So an attempt at a write that can expire
   * ends with its connection, and the next one has a shorter TTL. Its timeout keeps a server without a leader from holding it too long.
   */
  async #attempt(entry: QueuedWrite, session: string, ageMs: number): Promise<WriteResult> {
    // Only a volatile write (one that is not kept across restarts) can have more than one operation.
    const operations = [withAgeDeducted(entry.operation, ageMs), ...(entry.volatile?.rest ?? [])];
    const name = { session, sequence: entry.id };
    const timeoutMs = sendableForMs(entry.operation, ageMs);
    if (timeoutMs === undefined) return this.#uplink.send(operations, { name });
    const { client, connected: server } = this.#uplink;
    const connectionLost = new AbortController();
    const stopListening = this.#uplink.changed.listen(() => {
      const { state } = client;
      if (state.kind !== 'connected' || state.server !== server) connectionLost.abort();
    });
    try {
      return await this.#uplink.send(operations, { name, timeoutMs, signal: connectionLost.signal });
    } finally {
      stopListening();
    }
  }

  async #handleError(entry: QueuedWrite, error: FuturestoreError, isFirstAttempt: boolean): Promise<void> {
    switch (error.code) {
      case 'SESSION_EXPIRED':
        // This attempt was not sent. If there was no earlier one, the write can start over in the next session.
        if (isFirstAttempt) this.#clearMark();
        else await this.#recoverOutcome(entry, sessionEndedReason);
        return;
      case 'STALE_REQUEST':
        // The servers have already seen this identifier, or later ones, from another process.
        this.#handleCopiedDirectory();
        return;
      case 'OUTCOME_UNKNOWN':
        await this.#recoverOutcome(entry, sessionEndedReason);
        return;
      case 'CANCELLED':
        // `#attempt` has ended with its connection. The next one waits for the session.
        return;
      case 'TIMED_OUT':
      case 'UNAVAILABLE':
      case 'TOO_MANY_REQUESTS':
      case 'CONNECTION_CLOSED':
        await this.#pause();
        return;
      case 'PERMISSION_DENIED':
      case 'VALUE_TOO_LARGE':
      case 'QUOTA_EXCEEDED':
        // The servers check policies before they detect duplicates, so an earlier attempt may have succeeded. Only the log's own
        // refusal for a quota, which names the operation, rules that out.
        if (isFirstAttempt || (error.code === 'QUOTA_EXCEEDED' && error instanceof OperationFailedError))
          await this.#finish(entry, { state: 'failed', error });
        else
          await this.#recoverOutcome(
            entry,
            `an earlier attempt was sent, and the retry was refused (${error.message})`,
          );
        return;
      default:
        await this.#finish(entry, { state: 'failed', error });
    }
  }

  /** Flags all queued writes as possibly sent, so that each is checked against its key first. The client opens a new session by itself. */
  #handleCopiedDirectory(): void {
    this.#logger.error(
      { queued: this.#queue.size },
      `${directoryCopiedReason}: the relay now uses a new session, and checks each queued write first; give each relay its own directory`,
    );
    this.#possiblySentBelow = this.#queue.next;
    this.#stateDirectory.put(possiblySentBelowRecord, this.#possiblySentBelow);
    this.#clearMark();
  }

  /**
   * Determines the outcome of a write that was sent but will get no response. It is not resent, since the original could still
   * arrive.
   */
  async #recoverOutcome(entry: QueuedWrite, why: string): Promise<void> {
    const reading = await this.#readKey(entry);
    if (reading === 'retry_later') return;
    // An unchanged key proves nothing while the write can still arrive, so `did_not_happen` counts as unknown.
    const evidence = this.#evidenceFor(entry, reading);
    if (evidence === 'happened' && reading.future !== undefined)
      await this.#finishAsCommitted(entry, reading.future);
    else await this.#finishAsUnknown(entry, why);
  }

  /** For a write that another process may have sent: finishes it without sending, unless its key proves that it was not applied. */
  async #finishIfPossiblyApplied(entry: QueuedWrite): Promise<'finished' | 'safe_to_send' | 'retry_later'> {
    const reading = await this.#readKey(entry);
    if (reading === 'retry_later') return 'retry_later';
    const evidence = this.#evidenceFor(entry, reading);
    if (evidence === 'did_not_happen') return 'safe_to_send';
    if (evidence === 'happened' && reading.future !== undefined)
      await this.#finishAsCommitted(entry, reading.future);
    else await this.#finishAsUnknown(entry, directoryCopiedReason);
    return 'finished';
  }

  async #readKey(entry: QueuedWrite): Promise<KeyReading | 'retry_later'> {
    const { client } = this.#uplink;
    const { signal } = this.#stopping;
    try {
      const acceptedAtMs = this.#queue.acceptedAtMs(entry, await client.clock({ signal }));
      return { future: await client.get(entry.operation.key, { signal, asStored: true }), acceptedAtMs };
    } catch (error) {
      if (signal.aborted) return 'retry_later';
      if (!(error instanceof FuturestoreError)) throw error;
      // A key that cannot be read proves nothing, so this leads to OUTCOME_UNKNOWN.
      if (error.code === 'PERMISSION_DENIED') return { future: undefined, acceptedAtMs: undefined };
      entry.lastError = error;
      await this.#pause();
      return 'retry_later';
    }
  }

  #evidenceFor(
    entry: QueuedWrite,
    { future, acceptedAtMs }: KeyReading,
  ): 'happened' | 'did_not_happen' | 'unknown' {
    return evidenceOf(entry.operation, future, this.#uplink.connected?.principal, acceptedAtMs);
  }

  async #finishAsCommitted(entry: QueuedWrite, { state, generation, revision }: Future): Promise<void> {
    await this.#finish(entry, {
      state: 'committed',
      result: { state, generation, revision, unchanged: true },
    });
  }

  /** If an attempt may have arrived, the key proves nothing: the write's value would have expired, and an equal one is another write's. */
  async #finishAsExpired(entry: QueuedWrite, ageMs: number): Promise<void> {
    const { operation } = entry;
    if (this.#isCertainlyUnsent)
      await this.#finish(entry, { state: 'failed', error: expiredUnsentError(operation, ageMs) });
    else
      await this.#finishAsUnknown(entry, `${describeLifetime(operation)} ended before the servers responded`);
  }

  async #finishAsUnknown(entry: QueuedWrite, why: string): Promise<void> {
    const { operation } = entry;
    const text = `the outcome of ${operation.kind} ${operation.key} is unknown: ${why}; read the key, then write again`;
    await this.#finish(entry, { state: 'failed', error: new FuturestoreError('OUTCOME_UNKNOWN', text) });
  }

  async #finish(entry: QueuedWrite, result: Parameters<WriteQueue['end']>[1]): Promise<void> {
    const { id, operation } = entry;
    if (result.state === 'failed' && entry.volatile === undefined) {
      const { kind, key } = operation;
      this.#logger.warn({ id, kind, key, code: result.error.code }, 'a write failed');
    }
    this.#clearMark();
    await this.#queue.end(entry, result);
  }

  #isMarked(entry: QueuedWrite): boolean {
    return this.#mark?.id === entry.id;
  }

  #setMark(mark: Mark): void {
    this.#mark = mark;
    this.#isCertainlyUnsent = true;
    this.#stateDirectory.put(markRecord, mark);
  }

  #clearMark(): void {
    this.#mark = undefined;
    this.#isCertainlyUnsent = false;
    this.#stateDirectory.remove(markRecord);
  }

  /** Ends early when the relay stops. */
  async #pause(): Promise<void> {
    const { signal } = this.#stopping;
    await this.#timers.sleep(retryMs, signal).catch(() => undefined);
  }
}
