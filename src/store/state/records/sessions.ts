/**
 * The clients' sessions. A session remembers the answers to its writes, so that a write that is sent again happens once. Pending futures
 * can be tied to a session and are rejected when it ends. A session is attached while it has a connection to a server, and detached
 * otherwise. A detached session ends after its grace period, by a command in the log and never by a server's own clock.
 *
 * A session's `row` is the number by which indexes and timers refer to it.
 */
import { Counts } from '../../../lib/collections/index.ts';
import { assert } from '../assert.ts';
import { Session } from './key-record.ts';
import { OrderedRows } from '../indexes/ordered-rows.ts';
import { textKeys } from '../indexes/row-keys.ts';
import { RememberedAnswers, type Answer } from './remembered-answers.ts';
import { RowTimers } from '../indexes/row-timers.ts';
import { decodeSession, encodeSession, sessionPrefix, type LoadedSession } from './session-codec.ts';
import { checkRecord, type StateTable, type WriteRecord } from './state-table.ts';
import type { SessionId, Subject } from '../types.ts';

/** A session's `member` is the id of the server that it is attached to, or this value while it is detached. */
const noMember = 0;

/** Bounds the search in `newerSessionElsewhere`, which only matters for principals that are limited to one connection. */
const comparedSessionsMax = 64;

/** A session's connection: the server, that server's process (incarnation), and the connection's number in that process. */
export interface Attachment {
  readonly member: number;
  readonly incarnation: number;
  readonly connection: number;
}

/** A sort key: the time of detachment, zero-padded to the 16 digits of a safe integer, and then the id. */
const detachedKey = (session: Session): string => {
  const detachedAtMs = session.expiresAtMs - session.graceMs;
  return `${String(detachedAtMs).padStart(16, '0')}/${session.id}`;
};

export class SessionTable implements StateTable {
  readonly prefix = sessionPrefix;
  readonly #sessions = new Map<SessionId, Session>();
  readonly #sessionsByRow: (Session | undefined)[] = [];
  readonly #freeRows: number[] = [];
  /** How many sessions each principal has. */
  readonly #counts = new Counts<string>();
  readonly #attachedByMember = new Map<number, Set<Session>>();
  /** The attached sessions of each principal. Nearly all principals have one, which is stored without a Set. */
  readonly #attachedByPrincipal = new Map<string, Session | Set<Session>>();
  /**
   * Detached sessions by the time of their detachment, then by id. All servers must evict the same one first, whatever order
   * the sessions have in memory.
   */
  readonly #detached = new OrderedRows(
    textKeys((row) => {
      const session = this.#sessionsByRow[row];
      return session === undefined ? '' : detachedKey(session);
    }),
  );
  /** The expiry times of detached sessions, by their index in `#sessionsByRow`. */
  readonly timers = new RowTimers();
  #changed: Session[] = [];
  /** What `load` collects for `finishLoad`. */
  #loaded = new Map<SessionId, LoadedSession>();

  get size(): number {
    return this.#sessions.size;
  }

  find(id: SessionId): Session | undefined {
    return this.#sessions.get(id);
  }

  at(row: number): Session | undefined {
    return this.#sessionsByRow[row];
  }

  all(): Iterable<Session> {
    return this.#sessions.values();
  }

  attachedTo(member: number): readonly Session[] {
    return [...(this.#attachedByMember.get(member) ?? [])];
  }

  /**
   * Finds a session of the same principal that has connected to another server after this session connected. Of several, it returns the
   * newest. A principal with more than `comparedSessionsMax` attached sessions is not searched.
   */
  newerSessionElsewhere(session: Session): Session | undefined {
    const attached = this.#attachedByPrincipal.get(session.principal);
    const hasSeveral = attached instanceof Set;
    if (!hasSeveral || attached.size > comparedSessionsMax) return undefined;
    let newest = session;
    for (const other of attached) {
      if (other.member === session.member) continue;
      if (other.connectedAtLogPosition > newest.connectedAtLogPosition) newest = other;
    }
    return newest === session ? undefined : newest;
  }

  /** How many sessions the principal has. */
  countOf(principal: string): number {
    return this.#counts.of(principal);
  }

  get longestDetached(): Session | undefined {
    const row = this.#detached.first;
    return row === undefined ? undefined : this.#sessionsByRow[row];
  }

  /** The caller must attach or detach the new session at once. */
  create(id: SessionId, principal: string, graceMs: number): Session {
    assert(!this.#sessions.has(id), 'a session is created twice');
    const session = new Session(id, principal, this.#freeRows.pop() ?? this.#sessionsByRow.length, graceMs);
    this.#sessions.set(id, session);
    this.#sessionsByRow[session.row] = session;
    this.#counts.add(principal);
    this.markChanged(session);
    return session;
  }

  /** Attaches the session. For a new connection, `connectedAt` is the command's position in the log. */
  attach(
    session: Session,
    { member, incarnation, connection }: Attachment,
    graceMs: number,
    connectedAt?: number,
  ): void {
    assert(member > 0, 'a session is attached to no member');
    this.#clearAttachmentAndExpiry(session);
    if (connectedAt !== undefined) session.connectedAtLogPosition = connectedAt;
    session.graceMs = graceMs;
    session.member = member;
    session.incarnation = incarnation;
    session.connection = connection;
    // These copies survive a detachment. They show whether a server later attaches the same connection again, or a new one.
    session.lastMember = member;
    session.lastIncarnation = incarnation;
    session.lastConnection = connection;
    this.#indexByPrincipal(session);
    this.#indexByMember(session);
    this.markChanged(session);
  }

  /** Records the client's principal and credential, and drops the cached permissions. */
  setSubject(session: Session, subject: Subject | undefined): void {
    session.subject = subject;
    session.cachedPermissions = undefined;
    this.markChanged(session);
  }

  /** Detaches the session, which starts its grace period. */
  detach(session: Session, expiresAtMs: number): void {
    this.#clearAttachmentAndExpiry(session);
    session.expiresAtMs = expiresAtMs;
    this.#detached.add(detachedKey(session), session.row);
    this.timers.add(session.row, expiresAtMs);
    this.markChanged(session);
  }

  /** The caller has already settled the futures that were tied to it. */
  remove(session: Session): void {
    assert((session.tiedKeys?.size ?? 0) === 0, 'a session is removed with pending futures tied to it');
    this.#clearAttachmentAndExpiry(session);
    this.#sessions.delete(session.id);
    this.#sessionsByRow[session.row] = undefined;
    this.#freeRows.push(session.row);
    this.#counts.add(session.principal, -1);
    this.markChanged(session);
  }

  /** The client has the answers to all sequence numbers below `below`. */
  forgetAnswers(session: Session, below: number): void {
    if (below <= session.answeredBelow) return;
    session.answeredBelow = below;
    this.markChanged(session);
    session.answers?.forgetBelow(below);
  }

  rememberAnswer(session: Session, sequence: number, answer: Answer, hash: number): void {
    assert(sequence >= session.answeredBelow, 'an answer is remembered although the client has it');
    (session.answers ??= new RememberedAnswers()).set({
      sequence,
      answer,
      requestHash: hash,
      encoded: undefined,
    });
    this.markChanged(session);
  }

  /** Queues the session for the next `writeChanged`. */
  markChanged(session: Session): void {
    if (session.hasChanged) return;
    session.hasChanged = true;
    this.#changed.push(session);
  }

  #indexByMember(session: Session): void {
    const attached = this.#attachedByMember.get(session.member) ?? new Set<Session>();
    attached.add(session);
    this.#attachedByMember.set(session.member, attached);
  }

  #indexByPrincipal(session: Session): void {
    const others = this.#attachedByPrincipal.get(session.principal);
    if (others === undefined) this.#attachedByPrincipal.set(session.principal, session);
    else if (others instanceof Set) others.add(session);
    else this.#attachedByPrincipal.set(session.principal, new Set([others, session]));
  }

  /** Leaves the session neither attached nor detached, and removes it from the indexes of both states. */
  #clearAttachmentAndExpiry(session: Session): void {
    if (session.member !== noMember) {
      const attached = this.#attachedByPrincipal.get(session.principal);
      if (attached instanceof Set && attached.size > 1) attached.delete(session);
      else this.#attachedByPrincipal.delete(session.principal);
      this.#attachedByMember.get(session.member)?.delete(session);
      session.member = noMember;
      session.incarnation = 0;
      session.connection = 0;
    }
    if (this.timers.has(session.row)) {
      this.timers.cancel(session.row);
      this.#detached.delete(detachedKey(session), session.row);
      session.expiresAtMs = 0;
    }
  }

  // ---- records ----

  /** How many records `writeChanged` would write. */
  get changed(): number {
    return this.#changed.length;
  }

  writeChanged(write: WriteRecord): void {
    const changed = this.#changed;
    this.#changed = [];
    for (const session of changed) {
      session.hasChanged = false;
      const current = this.#sessions.get(session.id);
      // A removed session's id may have been reused. The new session is in this list too, and its record replaces the old one.
      const wasReplaced = current !== undefined && current !== session;
      if (wasReplaced) continue;
      // Writing `undefined` deletes the record of a removed session.
      write(`${this.prefix}${session.id}`, current === undefined ? undefined : encodeSession(current));
    }
  }

  writeAll(write: WriteRecord): void {
    for (const session of this.#sessions.values())
      write(`${this.prefix}${session.id}`, encodeSession(session));
  }

  load(recordKey: string, value: Uint8Array): void {
    const session = decodeSession(recordKey, value);
    checkRecord(recordKey, !this.#loaded.has(session.id), 'is there twice');
    this.#loaded.set(session.id, session);
  }

  finishLoad(): void {
    for (const loaded of this.#loaded.values()) {
      const session = this.create(loaded.id, loaded.principal, loaded.graceMs);
      if (loaded.member === noMember) this.detach(session, loaded.expiresAtMs);
      else this.attach(session, loaded, loaded.graceMs);
      session.answeredBelow = loaded.answeredBelow;
      session.subject = loaded.subject;
      for (const remembered of loaded.answers) (session.answers ??= new RememberedAnswers()).set(remembered);
      session.hasChanged = false;
    }
    this.#loaded = new Map();
    // What was loaded is on disk.
    this.#changed = [];
  }
}
