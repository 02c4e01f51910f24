/**
 * Leases: connections that programs keep open to the relay for as long as they run. If a program dies, its pending futures are rejected
 * and its waiting records are removed, so that no client is stuck waiting for it. The HTTP API calls a lease `lifeline`.
 *
 * A waiting record publishes what a program is blocked on. Its verdict is a second future, which the cluster resolves if the wait can
 * never finish. An inherited lease is one that was opened with a previous relay process.
 */
import type { Client } from '../client/index.ts';
import { declareOperation, deleteOperation, rejectOperation, resolveOperation } from '../client/index.ts';
import type { ProcessId } from '../orchestration/processes/index.ts';
import { verdictKey, parseWaitingKey, waitingRecordKey } from '../protocol/keys/index.ts';
import { waitingRecordContentType, writeWaitingRecord } from '../protocol/waiting/index.ts';
import type { WaitingRecord } from '../protocol/waiting/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import type { Future, Operation, Preconditions } from '../protocol/index.ts';
import type { Host } from './host.ts';
import type { LeaseRecords } from './lease-records.ts';
import type { QueuedWriteOutcome, WriteQueue } from './write-queue.ts';

/** A queued write to a declared key. A settlement resolves, rejects or deletes the key. */
interface TrackedWrite {
  readonly kind: 'declaration' | 'settlement';
  /** Resolves once the write's outcome has been applied to its `DeclaredKey`. */
  readonly applied: Promise<void>;
}

/** A key that a program has declared. The servers may refuse any write, so the future's state here is updated only from outcomes. */
interface DeclaredKey {
  /** The future is pending, and must be rejected if the program dies. */
  isPending: boolean;
  /** Undefined until the servers report it. */
  generation: number | undefined;
  /** The latest write to the key, until its outcome is known. */
  inFlight: TrackedWrite | undefined;
}

interface Lease {
  /** The pending futures that end with the program. */
  readonly keys: Map<string, DeclaredKey>;
  /** The keys of its waiting records. */
  readonly records: Set<string>;
}

/** Queues all of the writes or none, in order. Resolves when the last one is committed. */
export type QueueWrites = (operations: readonly Operation[], signal?: AbortSignal) => Promise<void>;

/** Waits for the outcome of a write. Undefined if the queue did not accept it. */
type AwaitOutcome = () => Promise<QueuedWriteOutcome | undefined>;

/** The write has certainly not happened. */
const isRefused = (outcome: QueuedWriteOutcome | undefined): boolean =>
  outcome === undefined || (outcome.state === 'failed' && outcome.error.code !== 'OUTCOME_UNKNOWN');

/** Distinguishes the relay's waiting records from those of other programs with the same identity. */
const waitingRecordPrefix = 'relay-';

const removalOf = (record: string): readonly Operation[] => [
  deleteOperation(record),
  deleteOperation(verdictKey(record)),
];

const producerLostRejection = (key: string, conditions: Preconditions = {}): Operation =>
  rejectOperation(key, {
    code: 'PRODUCER_LOST',
    message: 'The program that declared this future has exited.',
    ...conditions,
  });

/** Errors that a retry cannot fix. */
const permanentErrors: ReadonlySet<string> = new Set(['PERMISSION_DENIED', 'ALREADY_SETTLED']);

const catchPermanentError = <T>(request: Promise<T>): Promise<T | 'permanent_error'> =>
  request.catch((error: unknown) => {
    if (error instanceof FuturestoreError && permanentErrors.has(error.code)) return 'permanent_error';
    throw error;
  });

/** The preconditions for rejecting a dead program's future. Undefined if it has been settled, or declared by another client. */
const rejectionConditions = (
  future: Future | undefined,
  ownPrincipal: string | undefined,
): Preconditions | undefined =>
  future?.state === 'pending' && future.producer === ownPrincipal
    ? { ifRevision: future.revision }
    : undefined;

/** The name in 'realm:name'. */
const nameOf = (principal: string): string => principal.slice(principal.indexOf(':') + 1);

export class Leases {
  readonly #write: QueueWrites;
  /** The copy of the leases on disk, which also has the inherited ones. */
  readonly #storedLeases: LeaseRecords;
  readonly #host: Host;
  readonly #open = new Map<string, Lease>();

  constructor(write: QueueWrites, stored: LeaseRecords, host: Host) {
    this.#host = host;
    this.#write = write;
    this.#storedLeases = stored;
  }

  get size(): number {
    return this.#open.size;
  }

  /**
   * Deletes the waiting records that a killed relay process left behind. A stale record claims that a running program is blocked,
   * which could cause a false deadlock. Programs report their waits again, possibly while this runs.
   */
  async deleteStaleWaitingRecords(client: Pick<Client, 'clock' | 'state' | 'listAll'>): Promise<void> {
    // Waits for a connection.
    await client.clock();
    const { state } = client;
    if (state.kind !== 'connected') return;
    const name = nameOf(state.server.principal);
    for await (const { key } of client.listAll(waitingRecordKey(name, '*'))) {
      const isHeld = [...this.#open.values()].some(({ records }) => records.has(key));
      if (key.startsWith(waitingRecordKey(name, waitingRecordPrefix)) && !isHeld)
        await this.#write(removalOf(key)).catch(() => undefined);
    }
  }

  /**
   * Rejects the pending futures of programs whose leases belong to a previous relay process, once those programs have died.
   * Surviving programs declare their keys again, or settle them.
   */
  async watchInherited(
    uplink: { readonly client: Pick<Client, 'clock' | 'state' | 'get'> },
    queue: Pick<WriteQueue, 'drained'>,
    signal: AbortSignal,
  ): Promise<void> {
    // The callback runs for each program that has died, and is retried if it throws.
    await this.#storedLeases.watch(async (keys) => {
      // The program's last writes may still be queued.
      await queue.drained(signal);
      const { client } = uplink;
      // Waits for a connection.
      await client.clock({ signal });
      const { state } = client;
      const principal = state.kind === 'connected' ? state.server.principal : undefined;
      for (const key of keys) {
        const future = await catchPermanentError(client.get(key, { signal }));
        // Another program may have declared the key during the read, which removes it from `keys`.
        if (!keys.has(key)) continue;
        // A future that the relay may not read is rejected unconditionally.
        const conditions = future === 'permanent_error' ? {} : rejectionConditions(future, principal);
        if (conditions === undefined) continue;
        await catchPermanentError(this.#write([producerLostRejection(key, conditions)], signal));
        // A retry must not reject this key a second time.
        this.#storedLeases.removeFromInherited(key);
      }
    }, signal);
  }

  /** Opens a lease, and returns its id. */
  open(): string {
    const id = this.#host.randomId();
    this.#open.set(id, { keys: new Map(), records: new Set() });
    this.#storedLeases.open(id);
    return id;
  }

  /** Records the process that holds the lease. */
  recordHolder(id: string, holder: ProcessId): void {
    if (this.#open.has(id)) this.#storedLeases.open(id, holder);
  }

  /** Ties a future that is being declared to the lease. Call it before the write is on disk, because the program may die meanwhile. */
  trackDeclaration(id: string, key: string, awaitOutcome: AwaitOutcome): void {
    const { keys } = this.#get(id);
    if (!keys.has(key)) keys.set(key, { isPending: false, generation: undefined, inFlight: undefined });
    this.#storedLeases.add(id, key);
    // Take the key from any inherited lease. It returns there if the declaration is refused.
    this.#storedLeases.transfer(key, async () => !isRefused(await awaitOutcome()));
    this.#trackWrite(id, key, 'declaration', awaitOutcome);
  }

  /** Tracks a write that will settle or delete the key. */
  trackQueuedSettlement(key: string, awaitOutcome: AwaitOutcome): void {
    for (const id of this.#open.keys()) this.#trackWrite(id, key, 'settlement', awaitOutcome);
    if (!this.#storedLeases.isInherited(key)) return;
    void awaitOutcome().then((outcome) => {
      if (!isRefused(outcome)) this.#storedLeases.removeFromInherited(key);
    });
  }

  /** A future was settled or deleted through this relay. */
  recordCommittedSettlement(key: string): void {
    for (const [id, { keys }] of this.#open) if (keys.delete(key)) this.#storedLeases.remove(id, key);
    this.#storedLeases.removeFromInherited(key);
  }

  /** The store has gone back. A dead program's futures must still be rejected, although their declarations may be lost. */
  forgetGenerations(): void {
    for (const { keys } of this.#open.values())
      for (const declared of keys.values()) declared.generation = undefined;
  }

  isOpen(id: string): boolean {
    return this.#open.has(id);
  }

  /** Throws NOT_FOUND unless the lease is open. */
  check(id: string): void {
    this.#get(id);
  }

  /** Publishes the program's waiting record under the relay's `principal`. Returns the record's key. */
  async publishWaitingRecord(
    id: string,
    principal: string,
    name: string,
    record: WaitingRecord,
    signal: AbortSignal,
  ): Promise<string> {
    const key = waitingRecordKey(nameOf(principal), `${waitingRecordPrefix}${name}`);
    const value = writeWaitingRecord(record);
    const { records } = this.#get(id);
    const isNew = !records.has(key);
    // Noted first: the program may die before the servers have answered.
    records.add(key);
    await this.#write(
      [
        declareOperation(verdictKey(key)),
        resolveOperation(key, value, { contentType: waitingRecordContentType }),
      ],
      signal,
    ).catch((error: unknown) => {
      // Nothing was written. Forget the record, or closing the lease would add needless deletions to the full queue.
      if (isNew && error instanceof FuturestoreError && error.code === 'QUEUE_FULL') records.delete(key);
      throw error;
    });
    return key;
  }

  /** Deletes a waiting record because its program continues. Resolves when the deletion is committed. */
  async withdrawWaitingRecord(id: string, name: string, signal: AbortSignal): Promise<void> {
    const { records } = this.#get(id);
    const key = [...records].find(
      (record) => parseWaitingKey(record)?.id === `${waitingRecordPrefix}${name}`,
    );
    if (key === undefined) return;
    records.delete(key);
    await this.#write(removalOf(key), signal);
  }

  /** The program is exiting cleanly, so its declared futures stay pending. */
  release(id: string): void {
    const wasInherited = this.#storedLeases.releaseInherited(id);
    if (wasInherited) return;
    const { keys } = this.#get(id);
    for (const key of keys.keys()) this.#storedLeases.remove(id, key);
    keys.clear();
  }

  /**
   * The programs outlive the relay, so their futures stay pending. Their waiting records are deleted now, because they could not
   * withdraw them later.
   */
  async stop(): Promise<void> {
    const records = [...this.#open.values()].flatMap((lease) => [...lease.records]);
    this.#open.clear();
    await Promise.all(records.map((record) => this.#queueWithoutWaiting(removalOf(record))));
  }

  /** The lease's connection has closed: rejects its pending futures, and deletes its waiting records. */
  async close(id: string): Promise<void> {
    const lease = this.#open.get(id);
    if (lease === undefined) return;
    this.#open.delete(id);
    const { keys, records } = lease;
    await Promise.all([
      ...[...keys].map(([key, declared]) => this.#reject(key, declared)),
      ...[...records].map((record) => this.#queueWithoutWaiting(removalOf(record))),
    ]);
    this.#storedLeases.end(id, keys.keys());
  }

  /** Makes this write the key's latest, and applies its outcome when it finishes. Does nothing if the lease has not declared the key. */
  #trackWrite(id: string, key: string, kind: TrackedWrite['kind'], awaitOutcome: AwaitOutcome): void {
    const { keys } = this.#get(id);
    const declared = keys.get(key);
    if (declared === undefined) return;
    const earlierWrite = declared.inFlight;
    const applyWhenFinished = async (): Promise<void> => {
      // Outcomes must be applied in order, but a write that the queue refuses finishes early. So also wait for the earlier write.
      const [outcome] = await Promise.all([awaitOutcome(), earlierWrite?.applied]);
      this.#applyOutcome(key, declared, kind, outcome);
      const isLatestWrite = declared.inFlight === thisWrite;
      if (!isLatestWrite) return;
      declared.inFlight = undefined;
      // Meanwhile the key may have left the lease, and may even have been declared again with a new entry.
      const isCurrentEntry = keys.get(key) === declared;
      if (isCurrentEntry && !declared.isPending) {
        keys.delete(key);
        this.#storedLeases.remove(id, key);
      }
    };
    const thisWrite: TrackedWrite = { kind, applied: applyWhenFinished() };
    declared.inFlight = thisWrite;
  }

  /** A write with an unknown outcome is assumed to have happened. */
  #applyOutcome(
    key: string,
    declared: DeclaredKey,
    kind: TrackedWrite['kind'],
    outcome: QueuedWriteOutcome | undefined,
  ): void {
    if (isRefused(outcome)) return;
    // An earlier declaration that was refused may have returned the key to an inherited lease.
    this.#storedLeases.removeFromInherited(key);
    const result = outcome?.state === 'committed' ? outcome.result : undefined;
    // A declaration can succeed and yet leave an already settled future as it is.
    const state = result?.state ?? 'pending';
    declared.isPending = kind === 'declaration' && state === 'pending';
    declared.generation = result?.generation;
  }

  /** Rejects a dead program's future, if it is or will be pending. */
  async #reject(key: string, declared: DeclaredKey): Promise<void> {
    const { inFlight } = declared;
    if (inFlight?.kind === 'declaration') {
      // Do not wait for the outcome: the rejection must be queued before another program can declare the key.
      await this.#queueWithoutWaiting([producerLostRejection(key)]);
      return;
    }
    if (inFlight?.kind === 'settlement') {
      // The future stays pending only if this write is refused.
      await inFlight.applied;
      const isTakenOver = [...this.#open.values()].some(({ keys }) => keys.has(key));
      if (isTakenOver) return;
    }
    const { isPending, generation } = declared;
    if (!isPending) return;
    const conditions = generation === undefined ? {} : { ifGeneration: generation };
    await this.#queueWithoutWaiting([producerLostRejection(key, conditions)]);
  }

  /** Queues the writes without waiting for their outcomes. */
  async #queueWithoutWaiting(operations: readonly Operation[]): Promise<void> {
    // The signal only limits the wait for the outcomes, so an aborted one skips that wait.
    await this.#write(operations, AbortSignal.abort()).catch(() => undefined);
  }

  #get(id: string): Lease {
    const lease = this.#open.get(id);
    if (lease !== undefined) return lease;
    throw new FuturestoreError(
      'NOT_FOUND',
      `there is no lease (lifeline) ${id.slice(0, 20)}: its connection is closed`,
    );
  }
}
