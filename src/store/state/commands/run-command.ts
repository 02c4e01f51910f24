/**
 * What each command of the log does to the state.
 *
 * Each write belongs to a session and has a sequence number. The session remembers the answers until the client confirms them with
 * `answeredBelow`. Its `subject` is the client's principal and credential.
 */
import type { Change } from '../../../protocol/index.ts';
import { limits } from '../../../protocol/index.ts';
import { unreachable } from '../assert.ts';
import { dueAtMsOf, type ExpiryGroup, type Session } from '../records/key-record.ts';
import { recordEvents } from './events.ts';
import { requestHash } from './request-hash.ts';
import { done, failed } from './results.ts';
import { changeAccess, changeMembers, loseServer, startServer } from './server-commands.ts';
import { closeSession, detachSession, endSession, openSession, rejectPending } from './session-commands.ts';
import type { Tables } from '../records/tables.ts';
import { expired } from './transitions.ts';
import type { Command, CommandOf, CommandResult } from '../types.ts';
import { QuotaCheck } from '../records/usage.ts';
import { write } from './writes.ts';

/**
 * The result of a write whose session has no recorded principal and credential yet. It is not remembered, so a retry can succeed: the
 * session's server sends them as soon as it applies the first policies or revocations.
 */
const identityNotRecorded: CommandResult = {
  kind: 'failed',
  failure: {
    code: 'UNAVAILABLE',
    message:
      "the cluster's policies have just taken effect, and this session's identity is not recorded yet: retry the write",
  },
};

/** Appends the command's changes to `changes`. All of them have the next revision. */
export const runCommand = (tables: Tables, command: Command, changes: Change[]): CommandResult => {
  switch (command.kind) {
    case 'write':
      return applyWrite(tables, command, changes);
    case 'session_open':
      return openSession(tables, command, command.origin, changes);
    case 'session_close':
      return closeSession(tables, command);
    case 'session_detach':
      return detachSession(tables, command, command.origin);
    case 'server_started':
      return startServer(tables, command);
    case 'server_lost':
      return loseServer(tables, command);
    case 'member_add':
    case 'member_promote':
    case 'member_remove':
      return changeMembers(tables, command, command.origin);
    case 'acl_apply':
    case 'acl_revoke':
    case 'acl_restore':
      return changeAccess(tables, command, command.origin);
    case 'ticket_keys':
      tables.ticketKeys.replace(command.number, command.keys, tables.counters.timeMs);
      return done;
    case 'renumber':
      // It takes effect before the entry's commands, in `renumberIfDue`.
      return done;
    case 'expire':
      return expire(tables, command, changes);
    default:
      return unreachable(command, 'a command');
  }
};

/** Applies a write at most once: a repeated sequence number gets the answer that the session has remembered. */
const applyWrite = (tables: Tables, command: CommandOf<'write'>, changes: Change[]): CommandResult => {
  const { principal, sequence } = command;
  const session = tables.sessions.find(command.session);
  if (session === undefined || session.principal !== principal) {
    return failed('SESSION_EXPIRED', 'the session of this write does not exist: open a new one');
  }
  tables.sessions.forgetAnswers(session, command.answeredBelow);
  if (sequence < session.answeredBelow) {
    return failed(
      'STALE_REQUEST',
      `write ${sequence} is below ${session.answeredBelow}, up to which the client has confirmed all responses: use a new sequence number`,
    );
  }
  const remembered = session.answers?.get(sequence);
  const hash = requestHash(command.operations);
  if (remembered !== undefined) {
    // Refuse a sequence number that is reused for other operations. An answer that was stored without a hash has 0, and is not checked.
    // Servers of the first release lack this check. It changes no state, so a mixed cluster does not diverge.
    if (remembered.requestHash !== 0 && remembered.requestHash !== hash) return sequenceReused(sequence);
    return remembered.answer;
  }
  if ((session.answers?.size ?? 0) >= limits.rememberedAnswersMax) {
    return failed(
      'LIMIT_EXCEEDED',
      `the session has ${limits.rememberedAnswersMax} unconfirmed responses: confirm the received ones with answered_below`,
    );
  }
  return applyNewWrite(tables, command, session, hash, changes);
};

/** Checks the permissions of a write that the session has not seen before, executes it, and remembers its answer. */
const applyNewWrite = (
  tables: Tables,
  command: CommandOf<'write'>,
  session: Session,
  hash: number,
  changes: Change[],
): CommandResult => {
  const { principal, sequence, operations } = command;
  const { strictQuotas } = tables.access;
  let quota: QuotaCheck | undefined;
  // Once the log has policies or revocations, each write is checked against them here, in addition to the gateway's check.
  if (tables.access.hasReplicatedRules) {
    const { subject } = session;
    if (subject === undefined) return identityNotRecorded;
    const permissions = tables.access.permissionsOf(subject, session.cachedPermissions);
    session.cachedPermissions = permissions;
    const refusal = tables.access.refusal(permissions, operations, principal);
    if (refusal !== undefined) {
      const answer = { kind: 'failed', failure: refusal } as const;
      tables.sessions.rememberAnswer(session, sequence, answer, hash);
      return answer;
    }
    if (permissions.limits !== undefined) {
      const usage = tables.futures.usage.of(principal);
      quota = new QuotaCheck(principal, permissions.limits, usage, strictQuotas);
    }
  }

  // A new key's generations start above `generationFloor`, so that it never repeats a generation of a deleted key with the same name.
  const { revision: lastRevision, timeMs, generationFloor } = tables.counters;
  const context = {
    nowMs: timeMs,
    revision: lastRevision + 1,
    // Equal to `principal`. Using the session's string saves memory, because all its futures then share one copy.
    principal: session.principal,
    session,
    strictQuotas,
    restoreFloor: tables.renumbering.floor,
    authorship: command.authorship,
  };
  const answer = write(tables.futures, generationFloor, operations, context, lastRevision, changes, quota);
  // A write can carry audit events, such as who started or approved a run.
  if (command.events !== undefined && answer.kind === 'written')
    recordEvents(tables, command.events, answer.result, changes);
  tables.sessions.rememberAnswer(session, sequence, answer, hash);
  return answer;
};

const sequenceReused = (sequence: number): CommandResult =>
  failed(
    'STALE_REQUEST',
    `sequence number ${sequence} of this session was used for a different write: the client has an older copy of its data, and must open a new session`,
  );

/** `member` is the id of the server to which the session's client is connected, or 0 for none. */
const isAttachedToServer = (session: Session): boolean => session.member !== 0;

/** Expires the listed futures and detached sessions, except those that have changed since or are not due yet. */
const expire = (
  tables: Tables,
  { futures, sessions }: CommandOf<'expire'>,
  changes: Change[],
): CommandResult => {
  const { timeMs, revision } = tables.counters;
  // The futures that expire here share one disk record, which is created with the first of them.
  let group: ExpiryGroup | undefined;
  for (const { key, generation, atMs } of futures) {
    const record = tables.futures.find(key);
    const present = record?.future;
    if (record === undefined || present === undefined) continue;
    if (present.generation !== generation || dueAtMsOf(present) !== atMs || atMs > timeMs) continue;
    const future = expired(present, revision + 1, timeMs);
    // An expiry group cannot record that a future gets a new generation.
    if (present.state === 'pending' && generation <= tables.renumbering.floor) {
      rejectPending(tables, record, future, changes);
      continue;
    }
    const { lastGeneration, createdRevision } = record;
    group ??= tables.expiries.begin(revision + 1, timeMs);
    tables.futures.expire(
      record,
      // An expired future is tied to no session. Without a `payer`, it counts against its producer's quota.
      { future, lastGeneration, createdRevision, tied: undefined, payer: undefined },
      group,
    );
    changes.push({ kind: 'future', revision: revision + 1, key, future });
  }
  for (const { session: id, atMs } of sessions) {
    const session = tables.sessions.find(id);
    if (session === undefined || isAttachedToServer(session)) continue;
    if (session.expiresAtMs !== atMs || atMs > timeMs) continue;
    endSession(tables, session, changes);
  }
  return done;
};
