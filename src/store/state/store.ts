/**
 * The interface of the replicated state machine: applying log entries, saving and loading the state as records, and reading it.
 *
 * The state has the futures, the clients' sessions, the members, and "access" (policies and revocations). A session is attached while it
 * has a connection to a server. Otherwise it is detached, and expires after a grace period.
 */
import type { Total } from '../../lib/checksums/index.ts';
import type { Change, Failure, Future, Operation } from '../../protocol/index.ts';
import type { Pattern } from '../../protocol/scopes/index.ts';
import { assert } from './assert.ts';
import { lastEventOf } from './commands/events.ts';
import { renumberIfDue, writeRestored } from './commands/renumber.ts';
import { runCommand } from './commands/run-command.ts';
import {
  isAttached,
  isLastConnectionKnown,
  restoreConnectionHistory,
  wasLastAttachedTo,
} from './connection-history.ts';
import { changesAfter, expiredAfter, list } from './queries.ts';
import { dropServer } from './commands/server-commands.ts';
import { recordSubject, startGracePeriod, logPositionOf } from './commands/session-commands.ts';
import { rememberedAnswer, type SessionWrite } from './commands/session-writes.ts';
import { stageBatch } from './commands/writes.ts';
import type { Answer } from './records/remembered-answers.ts';
import type { Attachment } from './records/sessions.ts';
import { Tables } from './records/tables.ts';
import type { TicketKeys } from './records/ticket-keys.ts';
import type { Usage } from './records/usage.ts';
import { visibleAt } from './commands/transitions.ts';
import type {
  Access,
  Applied,
  ChangesPage,
  ChangesQuery,
  CommandResult,
  Due,
  DueFuture,
  DueSession,
  ListPage,
  ListQuery,
  LogEntry,
  MemberRecord,
  Pin,
  StateRecord,
  StateRecords,
  StateWrite,
  StoreOptions,
} from './types.ts';

const sessionsPerPrincipalMaxDefault = 4096;
const sessionsMaxDefault = 200_000;

/** How many deferred records one `takeStateWrites` returns. This many take less than a millisecond. */
const deferredMaxDefault = 96;

// A deleted key leaves a tombstone for subscribers that catch up. Tombstones are forgotten when they are too many or too old.
const tombstonesMaxDefault = 100_000;
const tombstoneAgeMsDefault = 3600 * 1000;
/** How many tombstones are forgotten with one log entry. This many take well below a millisecond. */
const forgetMax = 256;
const forgetMaxWhenBacklogged = 4096;

/**
 * The replicated state machine. The result of `apply` depends only on the state and the entry. The futures that the store
 * returns are never changed, so the caller may keep and share them.
 */
export class Store {
  readonly clusterId: string;
  readonly #tables: Tables;
  /** Between `load` and the end of `finishLoad`. */
  #isLoading = false;
  /** The index of the last applied entry. 0 if none was applied since the start. */
  #appliedIndex = 0;

  constructor(options: StoreOptions) {
    this.clusterId = options.clusterId;
    this.#tables = new Tables({
      sessionsMax: options.sessionsMax ?? sessionsMaxDefault,
      sessionsPerPrincipalMax: options.sessionsPerPrincipalMax ?? sessionsPerPrincipalMaxDefault,
      tombstonesMax: options.tombstonesMax ?? tombstonesMaxDefault,
      tombstoneAgeMs: options.tombstoneAgeMs ?? tombstoneAgeMsDefault,
    });
  }

  /** The revision of the last change. */
  get revision(): number {
    return this.#tables.counters.revision;
  }

  /** Cluster time as of the last applied entry. */
  get timeMs(): number {
    return this.#tables.counters.timeMs;
  }

  /** Increases each time a snapshot is restored into a new cluster. */
  get epoch(): number {
    return this.#tables.counters.epoch;
  }

  /** Deletions up to this revision are forgotten. A reader that has seen less cannot learn of them and must begin again. */
  get forgottenUpTo(): number {
    return this.#tables.counters.forgottenUpTo;
  }

  /** The number of the last entry in the record of who started, approved or cancelled runs. 0 if there is none. */
  get lastEvent(): number {
    return lastEventOf(this.#tables);
  }

  /** How many keys have a future. */
  get keys(): number {
    return this.#tables.futures.liveKeys.size;
  }

  get usage(): Pick<Usage, 'sizeBytes' | 'largest'> {
    return this.#tables.futures.usage;
  }

  get sessions(): number {
    return this.#tables.sessions.size;
  }

  /** How many deletions are remembered. */
  get tombstones(): number {
    return this.#tables.futures.tombstoneCount;
  }

  /** Members that were added or changed by a command, by id. The same array until something changes. */
  get members(): readonly MemberRecord[] {
    return this.#tables.members.sorted;
  }

  /** The highest member id that the log has assigned or mentioned. 0 if there is none. */
  get lastMember(): number {
    return this.#tables.counters.lastMember;
  }

  /** See `Counters.clusterVersion`. */
  get clusterVersion(): number {
    return this.#tables.counters.clusterVersion;
  }

  /** The policies and revocations in force, or `undefined` if the log has had none. The same object until something changes. */
  get access(): Access | undefined {
    return this.#tables.access.hasReplicatedRules ? this.#tables.access.current : undefined;
  }

  /** The keys for agents' TLS session tickets. The same object until they are replaced. */
  get ticketKeys(): TicketKeys | undefined {
    return this.#tables.ticketKeys.current;
  }

  /** Random, and fixed for the life of the cluster. Undefined until its first entries are applied, or if its stored ticket keys have none. */
  get foundingId(): string | undefined {
    return this.ticketKeys?.foundingId;
  }

  // ---- applying the log ----

  /** `index` must be higher than that of every entry applied so far, including those that led to the loaded state. */
  apply(entry: LogEntry, index: number): Applied {
    assert(!this.#isLoading, 'an entry is applied before the state is loaded');
    assert(index > this.#appliedIndex, `entry ${index} is applied after entry ${this.#appliedIndex}`);
    this.#appliedIndex = index;
    const counters = this.#tables.counters;
    const changes: Change[] = [];
    renumberIfDue(this.#tables, entry, changes);
    if (entry.timeMs > counters.timeMs) counters.timeMs = entry.timeMs;
    this.#tables.counterTable.hasChanged = true;
    this.#tables.access.expire(counters.timeMs);
    const applied = this.#runCommands(entry, index, changes);
    this.#forgetOldTombstones();
    this.#tables.tidyTimers();
    this.#tables.futures.encodeChanged();
    return applied;
  }

  #runCommands(entry: LogEntry, index: number, changes: Change[]): Applied {
    const results: CommandResult[] = [];
    // A command that opens a session uses these fields to record where in the log its connection began.
    this.#tables.entryIndex = index;
    this.#tables.commandPosition = 0;
    this.#tables.newConnectionPositions = [];
    for (const command of entry.commands) {
      const changesBefore = changes.length;
      const result = runCommand(this.#tables, command, changes);
      results.push(result);
      this.#tables.commandPosition += 1;
      const hasChangedFutures = changes.length > changesBefore;
      const hasChangedAccess = result.kind === 'access' && !result.unchanged;
      if (hasChangedFutures || hasChangedAccess) this.#tables.counters.revision += 1;
    }
    return { results, changes };
  }

  #forgetOldTombstones(): void {
    const counters = this.#tables.counters;
    const futures = this.#tables.futures;
    const { tombstonesMax, tombstoneAgeMs } = this.#tables.limits;
    const isBacklogged = futures.tombstoneCount > 2 * tombstonesMax;
    let budget = isBacklogged ? forgetMaxWhenBacklogged : forgetMax;
    while (budget > 0) {
      const forgotten = futures.forgetOldest(
        (deletedAtMs) =>
          futures.tombstoneCount > tombstonesMax || deletedAtMs + tombstoneAgeMs <= counters.timeMs,
      );
      if (forgotten === undefined) return;
      counters.forgottenUpTo = forgotten.revision;
      // New keys start above this generation, so that a forgotten key that is created again repeats none of its generations.
      counters.generationFloor = Math.max(counters.generationFloor, forgotten.generation);
      budget -= forgotten.count;
    }
  }

  /**
   * Call it for each applied Raft configuration, with all of its voters and learners. A member that was marked for removal and is not among
   * them has left the cluster: its records are dropped, and its sessions are detached.
   */
  applyConfiguration(members: readonly number[]): void {
    assert(!this.#isLoading, 'a configuration is applied before the state is loaded');
    const departedMembers = this.#tables.members.applyConfiguration(members);
    for (const member of departedMembers) dropServer(this.#tables, member);
    this.#tables.counterTable.hasChanged = true;
  }

  // ---- restoring a backup ----

  /**
   * Makes the loaded state the beginning of a new cluster. It gets the next epoch, because positions in the old cluster mean
   * nothing in the new one. Servers and members are dropped and all sessions detached. Sessions keep the answers to their writes.
   *
   * Without `keepAccess`, the policies and revocations are cleared, so the new servers use their policy files. With it, they are kept,
   * except that `policies` (canonical JSON), if given, replaces the policies.
   *
   * The first log entry raises the revisions and generations. It also decides whether the snapshot was saved
   * `timeDoubtMs` later than its records show.
   *
   * Call it right after `finishLoad`. Then `takeStateWrites` returns the differences from the loaded state.
   */
  prepareRestored({
    keepAccess,
    policies,
    timeDoubtMs = 0,
  }: {
    readonly keepAccess: boolean;
    readonly timeDoubtMs?: number;
    readonly policies?: Uint8Array;
  }): void {
    assert(!this.#isLoading && this.#appliedIndex === 0, 'a state that is in use is restored');
    for (const session of this.#tables.sessions.all())
      if (isAttached(session)) startGracePeriod(this.#tables, session);
    for (const { member } of this.#tables.servers.values()) dropServer(this.#tables, member);
    this.#tables.members.clear();
    if (!keepAccess) {
      this.#tables.access.clear();
      // Also clear each session's subject, the identity that was checked against these policies.
      for (const session of this.#tables.sessions.all()) recordSubject(this.#tables, session, undefined);
    } else if (policies !== undefined) {
      // The policies apply at once, because they admit the new administrator. Their revision follows with the first entry.
      const { access } = this.#tables;
      access.replacePolicies(policies, access.revision);
    }
    this.#tables.restoreWrites.clear();
    this.#tables.renumbering.set({ kind: 'due', hasNewPolicies: keepAccess && policies !== undefined });
    if (timeDoubtMs === 0) this.#tables.timeDoubt.clear();
    else this.#tables.timeDoubt.set({ laterByMs: timeDoubtMs });
    // The ticket keys belong to the old cluster, and everybody who has the snapshot knows them.
    this.#tables.ticketKeys.clear();
    this.#tables.counters.epoch += 1;
    this.#tables.counterTable.hasChanged = true;
  }

  /** Changes a future during a restore, after `prepareRestored`. Returns false if the operation has failed or changed nothing. */
  writeRestored(operation: Operation): boolean {
    assert(!this.#isLoading && this.#appliedIndex === 0, 'a state that is in use is restored');
    const changes: Change[] = [];
    writeRestored(this.#tables, operation, changes);
    return changes.length > 0;
  }

  /** Whether the state is restored, and its next entry must begin with the command `renumber`. */
  get isRenumberingDue(): boolean {
    return this.#tables.renumbering.current?.kind === 'due';
  }

  // ---- saving and loading ----

  /**
   * Futures that expire together are saved as one shared record, and the updates of their own records are deferred. While such updates
   * remain, call `takeStateWrites` even without a new entry.
   */
  get hasDeferredWrites(): boolean {
    return this.#tables.expiries.hasRecordsToRewrite;
  }

  /** About how many records the next `takeStateWrites` returns. */
  get changedRecords(): number {
    return this.#tables.futures.changed + this.#tables.sessions.changed;
  }

  /** The current version of each record that has changed since the last call, and up to `deferredMax` deferred records. */
  takeStateWrites(deferredMax: number = deferredMaxDefault): readonly StateWrite[] {
    return this.#tables.takeStateWrites(deferredMax);
  }

  /** What the records on disk must add up to, once all writes that were taken are there. Ask right after `finishLoad` or `takeStateWrites`. */
  get writtenTotal(): Total {
    return this.#tables.written.total;
  }

  /** The whole state as records, in the order of their keys. Later entries do not change them, so they can be iterated slowly, but only once. */
  freeze(): Iterable<StateRecord> {
    return this.#tables.freeze();
  }

  /**
   * Takes records from disk or from a snapshot, in any order and number of calls. Only for a new store. `finishLoad` must
   * follow. Throws DATA_DAMAGED, with the key of the record, for records that cannot be part of a state.
   */
  load(records: StateRecords): void {
    assert(this.#isLoading || this.#isNew, 'records are loaded into a store that is in use');
    if (records.length > 0) this.#isLoading = true;
    this.#tables.load(records);
  }

  /** All records are loaded. Throws DATA_DAMAGED if they contradict each other. */
  finishLoad(): void {
    const steps = this.finishLoadInSteps();
    let step = steps.next();
    while (step.done !== true) step = steps.next();
  }

  /** `finishLoad` in steps of a few milliseconds. The store must not be used between them. */
  *finishLoadInSteps(): Generator<void, void, undefined> {
    if (this.#isLoading) yield* this.#tables.finishLoad();
    this.#isLoading = false;
  }

  get #isNew(): boolean {
    return this.#appliedIndex === 0 && !this.#tables.counterTable.isLoaded;
  }

  // ---- reading futures ----

  /** The future as it was applied. Use `fresh` before you show it to a reader. */
  get(key: string): Future | undefined {
    return this.#tables.futures.find(key)?.future;
  }

  /** The future as a reader may see it at this cluster time: without a value if its TTL has ended. */
  fresh(future: Future, nowMs: number): Future {
    return visibleAt(future, nowMs);
  }

  /** If a pending future is tied to a detached session, adds two times: when the session was detached, and when it will expire. */
  withProducerLossTimes(future: Future): Future {
    if (future.state !== 'pending') return future;
    const session = this.#tables.futures.find(future.key)?.tied;
    if (session === undefined || isAttached(session)) return future;
    const { expiresAtMs, graceMs } = session;
    return { ...future, producerGoneSinceMs: expiresAtMs - graceMs, producerLostAtMs: expiresAtMs };
  }

  list(query: ListQuery): ListPage {
    return list(this.#tables.futures, query);
  }

  /** The changes after a revision, including the deletions that are remembered. */
  changesAfter(query: ChangesQuery): ChangesPage {
    return changesAfter(this.#tables.futures, query, this.#tables.counters.revision);
  }

  /** Pins the present revision for a reader that has everything up to `readUpTo`. The caller must release the pin. */
  pin(patterns: readonly Pattern[], readUpTo: number): Pin {
    return this.#tables.futures.pins.open(patterns, this.revision, readUpTo);
  }

  /** Every generation since the last restore is above this. 0 if there was none. */
  get restoreFloor(): number {
    return this.#tables.renumbering.floor;
  }

  /** Why the operations would fail in the present state, apart from policies and limits. */
  failureOf(operations: readonly Operation[], principal: string, nowMs: number): Failure | undefined {
    const { futures, counters } = this.#tables;
    const batch = stageBatch(futures, counters.generationFloor, operations, {
      nowMs,
      revision: this.revision + 1,
      principal,
      session: undefined,
      strictQuotas: false,
      restoreFloor: this.restoreFloor,
    });
    return batch.kind === 'failed' ? batch.failure : undefined;
  }

  // ---- sessions and their connections ----

  /** When a session that `due` has returned lost its connection. Undefined if it has resumed or ended since. */
  detachedAtMs({ session: id, atMs }: DueSession): number | undefined {
    const session = this.#tables.sessions.find(id);
    return session?.expiresAtMs === atMs ? atMs - session.graceMs : undefined;
  }

  /**
   * Undefined unless the session exists, and its principal has the name of `principal`, in any realm. Anyone who has read the id of an ended
   * session can open a session with it.
   */
  isSessionAttached(sessionId: string, principal: string): boolean | undefined {
    const session = this.#tables.sessions.find(sessionId);
    const name = principal.slice(principal.indexOf(':'));
    return session?.principal.slice(session.principal.indexOf(':')) === name
      ? isAttached(session)
      : undefined;
  }

  hasSessionsAt(member: number): boolean {
    return this.#tables.sessions.attachedTo(member).length > 0;
  }

  /** What a retry of the write would get. Undefined if its session remembers no answer for its number. */
  rememberedAnswer(write: SessionWrite): Answer | undefined {
    return rememberedAnswer(this.#tables, write);
  }

  /** Whether the session is attached to this connection, which is identified by its server, that server's process, and its number there. */
  isAttachedTo(sessionId: string, { member, incarnation, connection }: Attachment): boolean {
    const session = this.#tables.sessions.find(sessionId);
    return (
      session?.member === member && session.incarnation === incarnation && session.connection === connection
    );
  }

  /** Whether the session's client has moved to a server other than `member`, even if it has lost its connection there too. */
  hasMovedAway(sessionId: string, member: number): boolean {
    const session = this.#tables.sessions.find(sessionId);
    if (session === undefined) return false;
    if (isAttached(session)) return session.member !== member;
    return isLastConnectionKnown(session) && session.lastMember !== member;
  }

  /** Whether the session is detached, and is known to have last used a different connection. */
  isDetachedFromOther(sessionId: string, attachment: Attachment): boolean {
    const session = this.#tables.sessions.find(sessionId);
    if (session === undefined || isAttached(session)) return false;
    return isLastConnectionKnown(session) && !wasLastAttachedTo(session, attachment);
  }

  /**
   * If a principal may have only one connection, the servers keep the one that began latest in the log. This returns the principal's
   * most recently connected session at another server, provided that it connected after the given session.
   */
  newerSessionElsewhere(sessionId: string): string | undefined {
    const session = this.#tables.sessions.find(sessionId);
    return session && this.#tables.sessions.newerSessionElsewhere(session)?.id;
  }

  /** The positions, within the last applied entry, of the commands that are known to have given a session a new connection. */
  get newConnectionPositions(): readonly number[] {
    return this.#tables.newConnectionPositions;
  }

  /**
   * Records that the session's connection began with the command at `position` in the last applied entry. Call it for this server's own
   * `session_open` commands: `apply` recognises a reconnect only if it knows the session's previous connection.
   */
  markJustConnected(sessionId: string, position: number): void {
    const session = this.#tables.sessions.find(sessionId);
    if (session !== undefined) session.connectedAtLogPosition = logPositionOf(this.#appliedIndex, position);
  }

  /** A snapshot does not record when connections began. Call this on a store that was loaded from one, to take that from `oldStore`. */
  inheritConnectionHistory(
    oldStore: Store,
    snapshotIndex: number,
    self: { readonly member: number; readonly incarnation: number },
  ): void {
    const skippedEntries = { first: oldStore.#appliedIndex + 1, last: snapshotIndex };
    restoreConnectionHistory(this.#tables.sessions, oldStore.#tables.sessions, skippedEntries, self);
  }

  // ---- housekeeping ----

  /** The process number (incarnation) and disk that the member announced at its last start. `undefined` if it has not yet, or has left. */
  announcedIncarnationOf(
    member: number,
  ): { readonly incarnation: number; readonly diskId: Uint8Array } | undefined {
    const server = this.#tables.servers.get(member);
    const hasAnnouncedStart = server !== undefined && server.diskId.length > 0;
    return hasAnnouncedStart ? server : undefined;
  }

  /**
   * The content of the next `expire` command: up to `limit` futures and sessions that are due at `nowMs`. Each is returned
   * once until `resetDue`. There may be fewer than `limit` although more are due, so ask again in the next iteration.
   */
  due(nowMs: number, limit: number): Due {
    const futures: DueFuture[] = [];
    const sessions: DueSession[] = [];
    const tables = this.#tables;
    tables.sessions.timers.visitDue(nowMs, limit, (row, atMs) => {
      const session = tables.sessions.at(row);
      assert(session !== undefined, 'a timer stands for a session that is not there');
      sessions.push({ session: session.id, atMs });
    });
    tables.futures.timers.visitDue(nowMs, limit - sessions.length, (row, atMs) => {
      const { key, future } = tables.futures.at(row);
      assert(future !== undefined, 'a timer stands for a future that is not there');
      futures.push({ key, generation: future.generation, atMs });
    });
    return { futures, sessions };
  }

  /** The expired keys among a page of those that last changed after the revision. The page ends with the revision `upTo`. */
  expiredAfter(revision: number): { readonly keys: readonly string[]; readonly upTo: number } {
    return expiredAfter(this.#tables.futures, revision, this.revision);
  }

  /** For a new leader: `due` returns everything again that is still due, because the earlier command may be lost. */
  resetDue(): void {
    this.#tables.sessions.timers.rearm();
    this.#tables.futures.timers.rearm();
  }

  /** A digest of all records. It is the same on all replicas that have applied the same entries. */
  digest(): string {
    return this.#tables.digest();
  }
}
