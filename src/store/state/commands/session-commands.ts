/**
 * Commands that open, close and detach sessions, and what happens when a session ends.
 *
 * A session is attached to one connection of one server. Without one it is detached, and ends after its grace period.
 * The pending futures that are tied to it are then rejected.
 */
import type { Change, Future } from '../../../protocol/index.ts';
import { assert } from '../assert.ts';
import type { KeyRecord, Session } from '../records/key-record.ts';
import { done, failed } from './results.ts';
import type { Tables } from '../records/tables.ts';
import { expired, generationToSettle, producerLost, stateAt } from './transitions.ts';
import type { CommandOf, CommandResult, Origin, Subject } from '../types.ts';

/** An upper bound on the commands in a log entry. A power of two, so that the sum in `logPositionOf` is exact. */
const commandsPerEntry = 1024;

/** Combines an entry's index and a command's position in it into one number. Later commands have greater numbers. */
export const logPositionOf = (index: number, position: number): number => index + position / commandsPerEntry;

/** `member` is the id of the session's server. Ids start at 1. */
const isAttached = (session: Session): boolean => session.member !== 0;

/** Enforces the limits on sessions, if necessary by ending the longest detached one. Returns the failure if there is no room. */
const makeRoomForSession = (
  tables: Tables,
  principal: string,
  changes: Change[],
): CommandResult | undefined => {
  const { sessionsPerPrincipalMax, sessionsMax } = tables.limits;
  if (tables.sessions.countOf(principal) >= sessionsPerPrincipalMax) {
    return failed(
      'LIMIT_EXCEEDED',
      `${principal} has ${sessionsPerPrincipalMax} sessions: close some, or wait until their grace period has passed`,
    );
  }
  if (tables.sessions.size >= sessionsMax) {
    const evicted = tables.sessions.longestDetached;
    if (evicted === undefined)
      return failed('LIMIT_EXCEEDED', `there are ${sessionsMax} sessions, all in use: close some`);
    endSession(tables, evicted, changes);
  }
  return undefined;
};

/**
 * Whether the session was last attached to another connection, as far as this server knows. The same connection opens its session again if
 * the command is applied twice, or if a server reattaches its sessions.
 */
const hasChangedConnection = (
  session: Session,
  { member, incarnation }: Origin,
  connection: number,
): boolean => {
  const isLastConnectionKnown = session.lastMember !== 0;
  const isSameConnection =
    session.lastMember === member &&
    session.lastIncarnation === incarnation &&
    session.lastConnection === connection;
  return isLastConnectionKnown && !isSameConnection;
};

/** Creates or resumes a session, and attaches it to the connection at `origin`, the server process that sent the command. */
export const openSession = (
  tables: Tables,
  command: CommandOf<'session_open'>,
  origin: Origin,
  changes: Change[],
): CommandResult => {
  const { principal, graceMs, connection } = command;
  let session = tables.sessions.find(command.session);
  const isNewSession = session === undefined;
  if (isNewSession && !command.resume) {
    const failure = makeRoomForSession(tables, principal, changes);
    if (failure !== undefined) return failure;
    session = tables.sessions.create(command.session, principal, graceMs);
  }
  if (session === undefined || session.principal !== principal) {
    return failed('SESSION_EXPIRED', 'the session does not exist: open a new one, with a new id');
  }
  let connectedAtLogPosition: number | undefined;
  if (isNewSession || hasChangedConnection(session, origin, connection)) {
    // If a principal may have only one connection, the servers compare these positions to keep the newest.
    tables.newConnectionPositions.push(tables.commandPosition);
    connectedAtLogPosition = logPositionOf(tables.entryIndex, tables.commandPosition);
  }
  const { member, incarnation } = origin;
  tables.sessions.attach(session, { member, incarnation, connection }, graceMs, connectedAtLogPosition);
  recordSubject(tables, session, command.subject);
  // Detach at once if the server has left the cluster: the leader would never report it as lost, so the session would never end.
  if (tables.members.isGone(origin.member)) startGracePeriod(tables, session);
  return done;
};

/** The result is the same for an unknown session and for another principal's, so it reveals nothing. */
export const closeSession = (tables: Tables, command: CommandOf<'session_close'>): CommandResult => {
  const session = tables.sessions.find(command.session);
  if (session === undefined || session.principal !== command.principal) return done;
  // A session with tied futures is only detached, so they stay pending for its grace period.
  if ((session.tiedKeys?.size ?? 0) === 0) tables.sessions.remove(session);
  else if (isAttached(session)) startGracePeriod(tables, session);
  return done;
};

export const detachSession = (
  tables: Tables,
  command: CommandOf<'session_detach'>,
  origin: Origin,
): CommandResult => {
  const session = tables.sessions.find(command.session);
  const attachedThere =
    session !== undefined &&
    session.member === origin.member &&
    session.incarnation === origin.incarnation &&
    session.connection === command.connection;
  if (attachedThere && isAttached(session)) startGracePeriod(tables, session);
  return done;
};

/**
 * Records the session's principal and credential, but only once the log has policies or revocations. Until then the state must be
 * identical to that of servers that do not know the field.
 */
export const recordSubject = (tables: Tables, session: Session, subject: Subject | undefined): void => {
  const subjectToStore = tables.access.hasReplicatedRules ? subject : undefined;
  if (subjectToStore !== session.subject) tables.sessions.setSubject(session, subjectToStore);
};

/** The session has lost its connection: its grace begins. */
export const startGracePeriod = (tables: Tables, session: Session): void => {
  tables.sessions.detach(session, tables.counters.timeMs + session.graceMs);
};

/** Rejects the pending futures that are tied to the session. */
export const endSession = (tables: Tables, session: Session, changes: Change[]): void => {
  const { timeMs, revision } = tables.counters;
  // Each future is removed from the set while the loop runs, which a Set allows.
  for (const record of session.tiedKeys ?? []) {
    const { future } = record;
    assert(future?.state === 'pending', 'a future that is not pending is tied to a session');
    // If the future's deadline has passed too, it passed before the session ended, so the deadline is the reason.
    const isPastDeadline = stateAt(future, timeMs) !== 'pending';
    const transition = isPastDeadline ? expired : producerLost;
    rejectPending(tables, record, transition(future, revision + 1, timeMs), changes);
  }
  tables.sessions.remove(session);
};

/** Replaces a pending future by the cluster's own rejection of it. */
export const rejectPending = (
  tables: Tables,
  record: KeyRecord,
  rejected: Future,
  changes: Change[],
): void => {
  const { key } = record;
  const { revision } = rejected;
  const generation = generationToSettle(rejected, tables.renumbering.floor);
  const isSameGeneration = generation === rejected.generation;
  const future = isSameGeneration ? rejected : { ...rejected, generation };
  const createdRevision = isSameGeneration ? record.createdRevision : revision;
  const slot = { future, lastGeneration: generation, createdRevision, tied: undefined, payer: undefined };
  tables.futures.put(key, record, slot, revision, tables.counters.timeMs);
  changes.push({ kind: 'future', revision, key, future });
};
