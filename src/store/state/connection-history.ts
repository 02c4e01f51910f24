/**
 * Each session remembers its most recent connection in its `last…` fields, even while it is detached, and the log position at which that
 * connection began. If a principal may have only one connection, the servers compare these positions to keep the newest.
 *
 * This history is only in memory. It is neither on disk nor in snapshots, and its fields are 0 while it is unknown.
 */
import type { Session } from './records/key-record.ts';
import type { Attachment, SessionTable } from './records/sessions.ts';

/** Whether the session has a connection to a server. `member` is the id of that server, and ids start at 1. */
export const isAttached = (session: Session): boolean => session.member !== 0;

export const isLastConnectionKnown = (session: Session): boolean => session.lastMember !== 0;

export const wasLastAttachedTo = (
  session: Session,
  { member, incarnation, connection }: Attachment,
): boolean =>
  session.lastMember === member &&
  session.lastIncarnation === incarnation &&
  session.lastConnection === connection;

const copyHistory = (from: Session | undefined, to: Session): void => {
  to.connectedAtLogPosition = from?.connectedAtLogPosition ?? 0;
  to.lastMember = from?.lastMember ?? 0;
  to.lastIncarnation = from?.lastIncarnation ?? 0;
  to.lastConnection = from?.lastConnection ?? 0;
};

/**
 * Fills in the history of a snapshot's sessions from `oldSessions`, which the snapshot has replaced.
 *
 * A connection that `oldSessions` lacks began in one of the entries that the snapshot has skipped. This server (`self`) assumes the last
 * of them for its own connections, and the first for all others. So two servers never both conclude that their own connection is older.
 */
export const restoreConnectionHistory = (
  sessions: SessionTable,
  oldSessions: SessionTable,
  skippedEntries: { readonly first: number; readonly last: number },
  self: Pick<Attachment, 'member' | 'incarnation'>,
): void => {
  for (const session of sessions.all()) {
    const oldSession = oldSessions.find(session.id);
    const isSameConnection = oldSession !== undefined && wasLastAttachedTo(oldSession, session);
    if (isSameConnection || !isAttached(session)) {
      copyHistory(oldSession, session);
    } else {
      const isOwn = session.member === self.member && session.incarnation === self.incarnation;
      session.connectedAtLogPosition = isOwn ? skippedEntries.last : skippedEntries.first;
    }
  }
};
