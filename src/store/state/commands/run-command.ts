/** What each command of the log does to the state. */
import type { Change } from '../../../protocol/index.ts';
import { unreachable } from '../assert.ts';
import { dueAtMsOf, type ExpiryGroup, type Session } from '../records/key-record.ts';
import { done } from './results.ts';
import { changeAccess, changeMembers, loseServer, startServer } from './server-commands.ts';
import { closeSession, detachSession, endSession, openSession, rejectPending } from './session-commands.ts';
import { applyWrite } from './session-writes.ts';
import type { Tables } from '../records/tables.ts';
import { deleted, expired } from './transitions.ts';
import type { Command, CommandOf, CommandResult } from '../types.ts';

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
    case 'cluster_version':
      tables.counters.clusterVersion = command.version;
      return done;
    case 'evict':
      return evict(tables, command, changes);
    case 'expire':
      return expire(tables, command, changes);
    default:
      return unreachable(command, 'a command');
  }
};

const evict = (
  { futures, counters }: Tables,
  { keys }: CommandOf<'evict'>,
  changes: Change[],
): CommandResult => {
  const revision = counters.revision + 1;
  for (const key of keys) {
    const record = futures.find(key);
    if (record?.future?.state !== 'expired') continue;
    futures.put(key, record, deleted(record), revision, counters.timeMs);
    changes.push({ kind: 'deleted', revision, key });
  }
  return done;
};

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
