/**
 * Writes from local programs: those waiting to be sent, and the outcomes of recent ones. Both are on disk. A write is accepted
 * once it is synced, and leaves the queue only with an outcome.
 *
 * Writes are numbered (`id`) as they are accepted. The relay's sender takes the `first` one, sends it to the servers, and reports the
 * outcome with `end`.
 */
import { strict as assert } from 'node:assert';
import { createHash, createHmac } from 'node:crypto';
import { FuturestoreError, isErrorCode, markExpired, requestProblem } from '../protocol/index.ts';
import type { FutureState, Operation } from '../protocol/index.ts';
import { Notifier, until } from './notifier.ts';
import { clusterMsAtMost, elapsedMs } from './clock.ts';
import type { ClusterClock, Moment } from './clock.ts';
import { operationFromRecord, operationToRecord } from './future-record.ts';
import { QueuedOperations } from './queued-operations.ts';
import type { StateDirectory } from './state-directory.ts';

const entryPrefix = 'queue/';
const outcomePrefix = 'outcome/';
const nextIdRecordName = 'next';

/** Sixteen digits hold every safe integer, so the names sort like the numbers. */
const paddedId = (id: number): string => String(id).padStart(16, '0');

/** The approximate memory of an entry, excluding its key and value. */
const overheadBytes = 512;

const bytesOf = (operation: Operation): number =>
  overheadBytes + operation.key.length + (operation.kind === 'resolve' ? operation.value.length : 0);

/** Recognises a write that a program repeats with the same `request_id`. */
interface RequestDigest {
  /** A hash of the `request_id`, which itself is never stored. */
  readonly id: string;
  /** An HMAC of the operation, keyed with the `request_id`, so that a short secret in the value cannot be guessed from it. */
  readonly content: string;
}

const requestDigest = (requestId: string, operation: Operation): RequestDigest => ({
  id: createHash('sha256').update(requestId).digest('hex'),
  content: createHmac('sha256', requestId)
    .update(JSON.stringify(operationToRecord(operation)))
    .digest('hex'),
});

/** The extra state of a volatile write: one that is kept only in memory, and does not survive a restart. */
interface VolatileWrite {
  /** The operations after the first, which are part of the same atomic write. */
  readonly rest: readonly Operation[];
  /** Set when the write has finished. It is not added to the queue's recent outcomes. */
  completion?: Completion;
}

export interface QueuedWrite {
  /** Its number in the order of acceptance. */
  readonly id: number;
  readonly operation: Operation;
  readonly acceptedAt: Moment;
  readonly request: RequestDigest | undefined;
  readonly bytes: number;
  readonly volatile?: VolatileWrite;
  /** How often this process has sent it. */
  attempts: number;
  lastError: FuturestoreError | undefined;
}

interface Committed {
  readonly state: FutureState;
  readonly generation: number;
  readonly revision: number;
  readonly unchanged: boolean;
}

type Completion =
  | { readonly state: 'committed'; readonly result: Committed }
  | { readonly state: 'failed'; readonly error: FuturestoreError };

export type QueuedWriteOutcome = {
  readonly id: number;
  readonly kind: Operation['kind'];
  readonly key: string;
  readonly request?: RequestDigest;
} & Completion;

interface QueueLimits {
  readonly queueEntriesMax: number;
  readonly queueBytesMax: number;
  readonly outcomesMax: number;
}

/** A write that was accepted with a request id. `accepted` resolves when it is on disk. */
interface KnownRequest {
  readonly writeId: number;
  readonly content: string;
  readonly accepted: Promise<unknown>;
}

/** Throws if the operation is invalid. The protocol validates only whole requests, so it is wrapped in one that is never sent. */
const checkOperation = (operation: Operation): void => {
  const body = { kind: 'write', sequence: 1, answeredBelow: 1, operations: [operation] } as const;
  const problem = requestProblem({ id: 1, body });
  if (problem !== undefined) throw new FuturestoreError(problem.code, problem.message);
};

export class WriteQueue {
  /** The relay's records on disk. */
  readonly #state: StateDirectory;
  readonly #clock: ClusterClock;
  readonly #limits: QueueLimits;
  readonly #entries = new Map<number, QueuedWrite>();
  readonly #operations = new QueuedOperations();
  readonly #outcomes = new Map<number, QueuedWriteOutcome>();
  /** By `RequestDigest.id`. */
  readonly #requests = new Map<string, KnownRequest>();
  #bytes = 0;
  #revision = 0;
  /** Writes on their way to the disk: they count as queued, but must not be sent yet. */
  #unsyncedCount = 0;
  #nextId = 1;
  #lastReply: Promise<unknown> = Promise.resolve();
  /**
   * Called when a write enters an empty queue, just before the disk is synced. The sender must note on disk which write it is about to
   * send. By doing so in this callback, it saves a second sync.
   */
  onAcceptedIntoEmptyQueue: (id: number) => void = () => undefined;
  /** Called before any program learns of the result. */
  onCommitted: (operation: Operation, result: Committed) => void = () => undefined;
  /**
   * Called for each operation of a write that has failed, or of a committed volatile write, before its caller learns of it. A restart
   * leaves no trace of a volatile write, so this is also called when one is accepted.
   */
  onOtherOutcome: (operation: Operation, error: FuturestoreError | undefined) => void = () => undefined;
  /** Notifies when a write is accepted or finishes. */
  readonly changed = new Notifier();

  constructor(state: StateDirectory, clock: ClusterClock, limits: QueueLimits) {
    this.#state = state;
    this.#clock = clock;
    this.#limits = limits;
  }

  async load(): Promise<void> {
    const next = await this.#state.read(nextIdRecordName);
    if (typeof next === 'number') this.#nextId = next;
    for await (const [name, record] of this.#state.readAll(entryPrefix))
      this.#loadEntry(Number(name), record);
    for await (const [name, record] of this.#state.readAll(outcomePrefix)) {
      const outcome = outcomeFromRecord(record);
      this.#outcomes.set(Number(name), outcome);
      this.#rememberRequest(outcome.request, Number(name), Promise.resolve());
    }
  }

  get bytes(): number {
    return this.#bytes;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The revision of the last committed write. */
  get revision(): number {
    return this.#revision;
  }

  /** The store has gone back, so it may not have reached `revision`. */
  forgetRevision(): void {
    this.#revision = 0;
  }

  /** The number that the next write will get. */
  get next(): number {
    return this.#nextId;
  }

  /** How long the first write has waited, in milliseconds; undefined if none waits. */
  get oldestMs(): number | undefined {
    const { first } = this;
    return first === undefined ? undefined : this.ageMs(first);
  }

  /** The write that is to be sent next. */
  get first(): QueuedWrite | undefined {
    const [first] = this.#entries.values();
    return first;
  }

  /** In the order in which they are sent. */
  entries(): IterableIterator<QueuedWrite> {
    return this.#entries.values();
  }

  entry(id: number): QueuedWrite | undefined {
    return this.#entries.get(id);
  }

  /** The operations on this key that have no outcome yet, whether sent or not. */
  operationsOn(key: string): readonly Operation[] {
    return this.#operations.on(key);
  }

  /** Undefined while the write is queued, and for an unknown or evicted number. */
  outcome(id: number): QueuedWriteOutcome | undefined {
    return this.#outcomes.get(id);
  }

  /** Whether a queued or recently committed write, other than a delete, is for this key. */
  hasWritten(key: string): boolean {
    const writes = [...this.#entries.values()].map(({ operation }) => operation);
    const done = [...this.#outcomes.values()].filter(({ state }) => state === 'committed');
    return [...writes, ...done].some((write) => write.key === key && write.kind !== 'delete');
  }

  /** Waits for the write's outcome. Rejects with the signal's reason. */
  settled(id: number, signal: AbortSignal): Promise<QueuedWriteOutcome> {
    return until([this.changed], () => this.outcome(id), signal);
  }

  /** Resolves when all writes accepted so far have finished. Rejects with the signal's reason. */
  async drained(signal: AbortSignal): Promise<void> {
    const lastAcceptedId = this.#nextId - 1;
    const isDrained = (): boolean => this.first === undefined || this.first.id > lastAcceptedId;
    // `until` waits for as long as its callback returns undefined.
    await until([this.changed], () => (isDrained() ? true : undefined), signal);
  }

  /** Milliseconds since the write was accepted, by the clocks of this machine. */
  ageMs({ acceptedAt }: QueuedWrite): number {
    const now = this.#clock.moment();
    // `elapsedMs` is undefined across a reboot, which leaves the wall clock. Even if that is behind, the uptime has passed.
    return elapsedMs(acceptedAt, now) ?? Math.max(now.sinceBootMs, now.wallMs - acceptedAt.wallMs);
  }

  /**
   * A lower bound on the cluster time at which the write was accepted, given the current `clusterTimeMs`. Undefined after a
   * reboot.
   */
  acceptedAtMs({ acceptedAt }: QueuedWrite, clusterTimeMs: number): number | undefined {
    const passedMs = elapsedMs(acceptedAt, this.#clock.moment());
    return passedMs === undefined ? undefined : clusterTimeMs - clusterMsAtMost(passedMs);
  }

  /**
   * Accepts a write, and returns its number once it is on disk. It will then be sent even if this process dies. Repeating a
   * request id returns the original number. Throws QUEUE_FULL, or a validation error.
   */
  async accept(operation: Operation, requestId?: string, { evenIfFull = false } = {}): Promise<number> {
    checkOperation(operation);
    const request = requestId === undefined ? undefined : requestDigest(requestId, operation);
    const original = request === undefined ? undefined : this.#findOriginal(request);
    if (original !== undefined) {
      await original.accepted;
      return original.writeId;
    }
    const bytes = bytesOf(operation);
    if (!evenIfFull) this.checkRoom([operation]);
    const id = this.#nextId;
    this.#nextId += 1;
    const accepted = this.#enqueue({
      id,
      operation,
      acceptedAt: this.#clock.moment(),
      request,
      bytes,
      attempts: 0,
      lastError: undefined,
    });
    this.#rememberRequest(request, id, accepted);
    await accepted;
    return id;
  }

  /** The earlier write with this request id, if there is one. Throws if that write had a different operation. */
  #findOriginal(request: RequestDigest): KnownRequest | undefined {
    const original = this.#requests.get(request.id);
    if (original === undefined || original.content === request.content) return original;
    const text = `request_id was used for another write (number ${original.writeId}): give each write its own`;
    throw new FuturestoreError('INVALID_ARGUMENT', text);
  }

  /**
   * Writes a reply for a remote client that has asked this node for data, such as a task's description. Replies are queued one at a
   * time, so that they cannot crowd out the node's own writes. They are volatile, because the client asks again if one is lost.
   */
  reply(operation: Operation, signal: AbortSignal): Promise<void> {
    const sent = this.#lastReply.then(() => this.volatile([operation], signal));
    this.#lastReply = sent.catch(() => undefined);
    return sent;
  }

  /**
   * Queues the operations as one atomic, volatile write, and waits for it. Rejects if the write fails. This suits callers that decide anew
   * what to write after a restart. The queue's limits do not apply, because each caller has only one such write at a time.
   */
  async volatile(operations: readonly Operation[], signal: AbortSignal): Promise<void> {
    const [operation, ...rest] = operations;
    assert(operation !== undefined, 'a write needs an operation');
    signal.throwIfAborted();
    for (const one of operations) checkOperation(one);
    const id = this.#nextId;
    this.#nextId += 1;
    for (const one of operations) this.onOtherOutcome(one, undefined);
    const volatile: VolatileWrite = { rest };
    const acceptedAt = this.#clock.moment();
    await this.#enqueue({
      id,
      operation,
      acceptedAt,
      request: undefined,
      bytes: 0,
      volatile,
      attempts: 0,
      lastError: undefined,
    });
    const completion = await until([this.changed], () => volatile.completion, signal);
    if (completion.state === 'failed') throw completion.error;
  }

  /** Throws QUEUE_FULL unless there is room for all of these writes. */
  checkRoom(operations: readonly Operation[]): void {
    const { queueEntriesMax, queueBytesMax } = this.#limits;
    const count = this.#entries.size + this.#unsyncedCount;
    const bytes = operations.reduce((sum, operation) => sum + bytesOf(operation), this.#bytes);
    if (count + operations.length <= queueEntriesMax && bytes <= queueBytesMax) return;
    const text =
      `the relay's queue is full with ${count} unsent writes (${this.#bytes} bytes), ` +
      `and the limit is ${queueEntriesMax} (${queueBytesMax} bytes): ` +
      'try again when the relay has reconnected to the servers';
    throw new FuturestoreError('QUEUE_FULL', text);
  }

  /**
   * Removes the first write from the queue, and records its outcome. If a power loss undoes this, the next process resends the write. A
   * committed write then gets the same answer, but a failed one might succeed. So a failure is synced before any program learns of it.
   */
  async end(entry: QueuedWrite, completion: Completion): Promise<void> {
    assert(entry === this.first, `write ${entry.id} has ended before write ${this.first?.id}`);
    const error = completion.state === 'failed' ? completion.error : undefined;
    const outcome = outcomeOf(entry, completion);
    // Before the sync, so that no crash can leave the cached value on disk without the write that hides it.
    if (error !== undefined || entry.volatile !== undefined)
      for (const one of operationsOf(entry)) this.onOtherOutcome(one, error);
    if (entry.volatile === undefined) {
      this.#state.remove(entryPrefix + paddedId(entry.id));
      this.#state.put(outcomePrefix + paddedId(entry.id), outcomeToRecord(outcome));
      if (error !== undefined) await this.#state.synced();
    }
    for (const { key } of operationsOf(entry)) this.#operations.removeFirst(key);
    if (entry.volatile === undefined) {
      this.#replaceWithOutcome(entry, outcome);
      this.#evictOldestOutcomes();
    } else {
      entry.volatile.completion = completion;
      this.#entries.delete(entry.id);
    }
    this.changed.notify();
  }

  #replaceWithOutcome({ id, operation, bytes }: QueuedWrite, outcome: QueuedWriteOutcome): void {
    if (outcome.state === 'committed') {
      this.#revision = outcome.result.revision;
      this.onCommitted(operation, outcome.result);
    }
    this.#entries.delete(id);
    this.#bytes -= bytes;
    this.#outcomes.set(id, outcome);
  }

  #evictOldestOutcomes(): void {
    for (const [id, { request }] of this.#outcomes) {
      if (this.#outcomes.size <= this.#limits.outcomesMax) break;
      this.#outcomes.delete(id);
      if (request !== undefined) this.#requests.delete(request.id);
      this.#state.remove(outcomePrefix + paddedId(id));
    }
  }

  /** Saves the write, and then adds it to the queue. For a volatile write only the next id is saved, so that no id is ever reused. */
  async #enqueue(entry: QueuedWrite): Promise<void> {
    const { id, operation, acceptedAt, request, bytes } = entry;
    const wasEmpty = this.#entries.size === 0 && this.#unsyncedCount === 0;
    this.#bytes += bytes;
    this.#unsyncedCount += 1;
    for (const one of operationsOf(entry)) this.#operations.add(one);
    const record = { operation: operationToRecord(operation), acceptedAt, request };
    if (entry.volatile === undefined) this.#state.put(entryPrefix + paddedId(id), record);
    this.#state.put(nextIdRecordName, this.#nextId);
    if (wasEmpty) this.onAcceptedIntoEmptyQueue(id);
    await this.#state.synced();
    // Entries are added in the order of their numbers, because calls of `synced` resolve in order.
    this.#unsyncedCount -= 1;
    this.#entries.set(id, entry);
    this.changed.notify();
  }

  #rememberRequest(request: RequestDigest | undefined, writeId: number, accepted: Promise<unknown>): void {
    if (request !== undefined)
      this.#requests.set(request.id, { writeId, content: request.content, accepted });
  }

  #loadEntry(id: number, record: unknown): void {
    const stored = record as {
      readonly operation: unknown;
      readonly acceptedAt: Moment;
      readonly request?: RequestDigest;
    };
    const operation = operationFromRecord(stored.operation);
    if (operation === undefined) throw this.#state.damaged('a queued write cannot be read');
    const { acceptedAt, request } = stored;
    const bytes = bytesOf(operation);
    this.#entries.set(id, {
      id,
      operation,
      acceptedAt,
      request,
      bytes,
      attempts: 0,
      lastError: undefined,
    });
    this.#operations.add(operation);
    this.#bytes += bytes;
    this.#nextId = Math.max(this.#nextId, id + 1);
    this.#rememberRequest(request, id, Promise.resolve());
  }
}

const operationsOf = ({ operation, volatile }: QueuedWrite): readonly Operation[] => [
  operation,
  ...(volatile?.rest ?? []),
];

const outcomeOf = ({ id, operation, request }: QueuedWrite, completion: Completion): QueuedWriteOutcome => ({
  id,
  kind: operation.kind,
  key: operation.key,
  ...(request !== undefined && { request }),
  ...completion,
});

const outcomeToRecord = (outcome: QueuedWriteOutcome): unknown => {
  if (outcome.state === 'committed') return outcome;
  const { code, message } = outcome.error;
  return { ...outcome, error: { code, message, ...('expired' in outcome.error && { expired: true }) } };
};

/** A code that only a later version knows becomes INTERNAL. */
const outcomeFromRecord = (record: unknown): QueuedWriteOutcome => {
  const stored = record as QueuedWriteOutcome & {
    readonly error?: { readonly code: string; readonly message: string };
  };
  if (stored.state === 'committed') return stored;
  const { code, message } = stored.error;
  const error = new FuturestoreError(isErrorCode(code) ? code : 'INTERNAL', message);
  return { ...stored, error: 'expired' in stored.error ? markExpired(error) : error };
};
