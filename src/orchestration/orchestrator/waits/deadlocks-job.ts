/**
 * Keeps the wait graph up to date with all waiting records and turn queues, and fails deadlocked waits.
 *
 * A waiting client publishes a waiting record, which lists what it awaits, and declares a future called the verdict. This job fails a wait
 * by resolving that verdict with an error.
 *
 * After each change, the job updates the graph and searches it. For each deadlock, the graph chooses one wait to fail: the victim. The job
 * verifies the deadlock against the store, and then writes the victim's verdict.
 */
import { noBytes } from '../../../lib/values/index.ts';
import { resolveTo, type Change, type Future, type Operation } from '../../../protocol/index.ts';
import { parseWaitingKey, waitingRecordKey } from '../../../protocol/keys/index.ts';
import { parsePrincipal } from '../../../protocol/scopes/index.ts';
import {
  circularWait,
  deleteIfUnchanged,
  namedKeys,
  readWaitingRecord,
  parseTurnKey,
  turnPatterns,
  verdictKey,
  waitingRecordsPattern,
} from '../../../protocol/waiting/index.ts';
import { deadlockText, holdersAndWaiters, TurnQueues, turnWaits, WaitGraph } from '../../waits/index.ts';
import type { CanSeeKey, WillNeverBeDeclared, StoredRecord, Verdict as Victim } from '../../waits/index.ts';
import { all, nextTick, sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import { futureAfter, type Job, type JobContext } from '../runtime/job.ts';
import { canSeeKey } from '../runtime/rights.ts';
import type { KeyRead } from '../runtime/store-client.ts';

/** The delay before a deadlock is verified again, if the state changed during the verification. */
const retryMs = 20;
/** A waiter that has not deleted its record this long after its verdict is considered lost. */
const acknowledgeWithinMs = 60_000;
/** The verdict is kept longer, for troubleshooting. */
const verdictTtlMs = 10 * acknowledgeWithinMs;
/** A cycle can have ten thousand nodes, and the server has other requests to answer. */
const concurrentReadsMax = 256;

/** A waiting record and its verdict, as the subscription has reported them. */
interface Waiter {
  readonly key: string;
  record: Future | undefined;
  verdict: Future | undefined;
}

/** Returns the waiter's record if the client is still waiting, which it is only while its verdict is pending. */
const activeRecordOf = ({ record, verdict }: Waiter): Future | undefined =>
  record?.state === 'resolved' && verdict?.state === 'pending' ? record : undefined;

/** A future from which a record in the graph was built, with the revision that the subscription has reported. */
interface RecordSource {
  readonly key: string;
  readonly revision: number | undefined;
}

const isSameVictim = (a: Victim, b: Victim): boolean =>
  a.record === b.record && a.revision === b.revision && a.wait === b.wait;

/** Returns a verdict's message, without keys that the waiter may not see. */
type Explain = (canSee: CanSeeKey) => string;

/** Maps the key of a verdict to that of its record. A record's key is returned unchanged. */
const recordKeyOf = (key: string): string => {
  const part = parseWaitingKey(key);
  return part?.kind === 'verdict' ? waitingRecordKey(part.name, part.id) : key;
};

/**
 * Whether separate reads show the store as it was at one revision. They do if every future's last change came no later than the earliest
 * read, because all futures then already had these states at that read.
 */
const isConsistentSnapshot = (reads: readonly KeyRead[]): boolean => {
  let lastChange = 0;
  let firstRead = Infinity;
  for (const { revision, future } of reads) {
    lastChange = Math.max(lastChange, future?.revision ?? 0);
    firstRead = Math.min(firstRead, revision);
  }
  return lastChange <= firstRead;
};

/** Runs the reads, which have not started yet, and returns their results in the same order. */
function* readInBatches(reads: readonly Coroutine<KeyRead>[]): Coroutine<KeyRead[]> {
  const results: KeyRead[] = [];
  for (let start = 0; start < reads.length; start += concurrentReadsMax) {
    const batch = yield* all(reads.slice(start, start + concurrentReadsMax));
    results.push(...batch);
  }
  return results;
}

export class DeadlocksJob implements Job {
  readonly patterns = [waitingRecordsPattern, verdictKey(waitingRecordsPattern), ...turnPatterns()];
  readonly #context: JobContext;
  #graph = new WaitGraph();
  /** By the record's key. */
  readonly #waiters = new Map<string, Waiter>();
  readonly #turns = new TurnQueues();
  /** By turn: the records that represent its queue in the graph. */
  readonly #turnRecords = new Map<string, readonly StoredRecord[]>();
  /** Records that made the graph throw. */
  readonly #ignoredRecords = new WeakSet<Future>();
  #hasWarnedOfPermissions = false;

  constructor(context: JobContext) {
    this.#context = context;
  }

  /** A record and its verdict arrive together, because they are written in one revision. */
  changed(changes: readonly Change[]): void {
    const changedWaiters = new Set<Waiter>();
    const changedTurns = new Set<string>();
    for (const change of changes) {
      const future = futureAfter(change);
      // `set` stores a turn's future and returns the turn's name. It ignores all other keys.
      const turn = this.#turns.set(change.key, future);
      if (turn !== undefined) changedTurns.add(turn);
      else changedWaiters.add(this.#setRecordOrVerdict(change.key, future));
    }
    for (const waiter of changedWaiters) this.#updateWaiter(waiter);
    for (const turn of changedTurns) this.#updateTurn(turn);
    this.#searchSoon();
  }

  /** For other jobs: the waits for keys that are not declared and, according to `isLost`, never will be. */
  stalledWaits(isLost: WillNeverBeDeclared): ReturnType<WaitGraph['stalledWaits']> {
    return this.#graph.stalledWaits(isLost);
  }

  /** Fails a wait that the caller has verified, unless its record has changed since. */
  failWait(victim: Victim, explain: Explain): void {
    const { record: recordKey, revision } = victim;
    const currentRecord = this.#waiters.get(recordKey)?.record;
    if (currentRecord?.revision !== revision) return;
    this.#context.driver.spawnUnlessRunning(`fail ${recordKey}`, this.#writeVerdict(victim, explain));
  }

  /** Stores the future in the waiter that its key belongs to, and returns that waiter. */
  #setRecordOrVerdict(key: string, future: Future | undefined): Waiter {
    const recordKey = recordKeyOf(key);
    const waiter = this.#waiters.get(recordKey) ?? { key: recordKey, record: undefined, verdict: undefined };
    this.#waiters.set(recordKey, waiter);
    if (key === recordKey) waiter.record = future;
    else waiter.verdict = future;
    return waiter;
  }

  #updateWaiter(waiter: Waiter): void {
    const activeRecord = activeRecordOf(waiter);
    if (activeRecord !== undefined) return this.#addRecord(activeRecord);
    // The wait is over. The client should now delete both futures.
    const { key, record, verdict } = waiter;
    this.#graph.removeRecord(key);
    if (record === undefined && verdict === undefined) this.#waiters.delete(key);
    if (record !== undefined && verdict !== undefined)
      this.#context.driver.spawn(this.#deleteIfAbandoned(waiter, record, verdict));
  }

  /** Nodes that are queued for a turn wait for its holders. They publish no waiting records, so these are derived from the queue. */
  #updateTurn(turn: string): void {
    const before = this.#turnRecords.get(turn) ?? [];
    const records = turnWaits(this.#turns.get(turn));
    const kept = new Set(records.map(({ key }) => key));
    for (const { key } of before) if (!kept.has(key)) this.#graph.removeRecord(key);
    if (records.length === 0) this.#turnRecords.delete(turn);
    else this.#turnRecords.set(turn, records);
    for (const stored of records) {
      this.#graph.setRecord(stored);
      for (const named of namedKeys(stored.record)) this.#context.driver.spawn(this.#lookUp(named));
    }
  }

  #addRecord(record: Future): void {
    const { driver, logger } = this.#context;
    const { key, revision, producer, value = noBytes } = record;
    try {
      const read = readWaitingRecord(value);
      if (!read.ok) {
        this.#graph.removeRecord(key);
        logger.warn({ key, producer }, `ignoring a waiting record: ${read.problem}`);
        return;
      }
      this.#graph.setRecord({ key, revision, principal: producer, record: read.record, value });
      // Read every key that the record names, even if the graph already has its state: no subscription reports changes of these keys.
      for (const named of namedKeys(read.record)) driver.spawn(this.#lookUp(named));
    } catch (error) {
      // Any agent can write a record, so a bad one must not stop the job. The graph may already contain a part of it.
      logger.error({ err: error, key, producer }, 'ignoring a waiting record that causes an error');
      this.#ignoredRecords.add(record);
      this.#rebuildGraph();
    }
  }

  #rebuildGraph(): void {
    this.#graph = new WaitGraph();
    for (const waiter of this.#waiters.values()) {
      const record = activeRecordOf(waiter);
      if (record !== undefined && !this.#ignoredRecords.has(record)) this.#addRecord(record);
    }
    this.#turnRecords.clear();
    for (const turn of this.#turns.names) this.#updateTurn(turn);
  }

  *#lookUp(key: string): Coroutine {
    yield* this.#readIntoGraph(key);
    this.#searchSoon();
  }

  *#readIntoGraph(key: string): Coroutine<KeyRead> {
    const read = yield* this.#context.store.getWithRevision(key);
    this.#graph.setFuture(key, read.revision, read.future);
    return read;
  }

  #searchSoon(): void {
    this.#context.driver.spawnUnlessRunning('search', this.#search());
  }

  *#search(): Coroutine {
    yield* nextTick();
    for (const victim of this.#graph.verdicts())
      this.#context.driver.spawnUnlessRunning(`fail ${victim.record}`, this.#breakDeadlock(victim));
  }

  *#breakDeadlock(victim: Victim): Coroutine {
    if (yield* this.#isStillDeadlocked(victim)) {
      yield* this.#writeVerdict(victim, (canSee) => deadlockText(this.#graph.cycleOf(victim), canSee));
    } else {
      yield* sleep(retryMs);
      this.#searchSoon();
    }
  }

  /** The graph may be outdated, so this reads the deadlock's records and keys again. */
  *#isStillDeadlocked(victim: Victim): Coroutine<boolean> {
    const evidence = this.#graph.evidenceFor(victim);
    const sources = evidence.records.flatMap((recordKey) => this.#sourcesOf(recordKey));
    const sourceReads = sources.map(({ key }) => this.#context.store.getWithRevision(key));
    const keyReads = Array.from(evidence.keys, (key) => this.#readIntoGraph(key));
    const results = yield* readInBatches([...sourceReads, ...keyReads]);

    // The sources come first in `results`, so they have the same indexes there.
    const hasSourceChanged = sources.some(
      ({ revision }, index) => results[index]?.future?.revision !== revision,
    );
    if (hasSourceChanged || !isConsistentSnapshot(results)) return false;
    // The graph now has the keys' current states, and must still choose the same victim.
    return this.#graph.verdicts().some((current) => isSameVictim(current, victim));
  }

  #sourcesOf(recordKey: string): readonly RecordSource[] {
    const turn = parseTurnKey(recordKey)?.turn;
    // A turn's records are not stored, but derived from the `granted` futures of all nodes in its queue.
    if (turn !== undefined) return holdersAndWaiters(this.#turns.get(turn)).map(({ granted }) => granted);
    const waiter = this.#waiters.get(recordKey);
    return [
      { key: recordKey, revision: waiter?.record?.revision },
      { key: verdictKey(recordKey), revision: waiter?.verdict?.revision },
    ];
  }

  *#writeVerdict({ record: key, wait }: Victim, explain: Explain): Coroutine {
    const { policies, logger } = this.#context;
    const { record, verdict } = this.#waiters.get(key) ?? {};
    if (record === undefined || verdict === undefined) return;
    const { producer } = record;
    const message = explain((name) => canSeeKey(policies(), producer, name));
    const value = new TextEncoder().encode(JSON.stringify({ wait, code: circularWait, message }));
    logger.info({ key, producer }, 'failed a wait that could never finish');
    yield* this.#write(producer, [
      resolveTo(verdictKey(key), value, {
        contentType: 'application/json',
        // So the verdict is written once, and only while the waiter is still there.
        preconditions: { ifRevision: verdict.revision },
        ttlMs: verdictTtlMs,
      }),
    ]);
    // While this coroutine sleeps, `spawnUnlessRunning` starts no other attempt for the record. If the write has failed, the search
    // afterwards finds the same deadlock and tries again.
    yield* sleep(acknowledgeWithinMs);
    this.#searchSoon();
  }

  /**
   * Deletes a record and its verdict that the waiter has left behind. A rejected verdict means that the waiter's session is lost, so they
   * are deleted at once. Otherwise the waiter gets time to delete them itself.
   */
  *#deleteIfAbandoned(waiter: Waiter, record: Future, verdict: Future): Coroutine {
    yield* sleep(verdict.state === 'rejected' ? 0 : acknowledgeWithinMs);
    if (waiter.record === record && waiter.verdict === verdict)
      yield* this.#write(record.producer, [record, verdict].map(deleteIfUnchanged));
  }

  /** Writes with the waiting client's permissions, and warns once if those do not suffice. */
  *#write(producer: string, operations: readonly Operation[]): Coroutine {
    const subject = parsePrincipal(producer);
    if (subject === undefined) return;
    const outcome = yield* this.#context.store.writeAsSubject(subject, operations);
    const isDenied = outcome.kind === 'refused' && outcome.failure.code === 'PERMISSION_DENIED';
    if (!isDenied || this.#hasWarnedOfPermissions) return;
    this.#hasWarnedOfPermissions = true;
    this.#context.logger.warn(
      { producer },
      `could not fail a deadlocked wait: the policies must allow ${producer} to declare, resolve and delete nodes/<its name>/waiting/**`,
    );
  }
}
