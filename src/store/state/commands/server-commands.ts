/**
 * Commands about servers, and the commands of operators: changes of members and of access.
 *
 * An incarnation is one life of a server's process. When it ends, its sessions are detached, which starts their grace periods: the
 * time that clients have to reconnect. A command's `Origin` is the server and incarnation that proposed it, with a rising request number.
 */
import { accessRefused } from '../records/access.ts';
import { assert } from '../assert.ts';
import { changeRefused, type MemberCommand } from '../records/members.ts';
import { done } from './results.ts';
import { startGracePeriod } from './session-commands.ts';
import type { ServerState } from '../records/servers.ts';
import type { Tables } from '../records/tables.ts';
import type { AccessCommand, CommandOf, CommandResult, Origin } from '../types.ts';

const unknownDiskId = new Uint8Array(0);

/**
 * A server may propose an operator's command several times. To recognise a repetition, the server's record stores the last such command:
 * its `request` number, and the `member` that it changed.
 */
type LastChange = NonNullable<ServerState['change']>;

/** The `member` of a change that was refused, or was about access. */
const noMemberChanged = 0;

const lastChangeOf = (tables: Tables, member: number, incarnation: number): LastChange | undefined => {
  const server = tables.servers.get(member);
  return server?.incarnation === incarnation ? server.change : undefined;
};

const hasLeftOrRestarted = (tables: Tables, member: number, incarnation: number): boolean => {
  if (tables.members.isGone(member)) return true;
  const server = tables.servers.get(member);
  return server !== undefined && server.incarnation > incarnation;
};

export const startServer = (
  tables: Tables,
  { member, incarnation, diskId }: CommandOf<'server_started'>,
): CommandResult => {
  // Ignore a late announcement.
  if (hasLeftOrRestarted(tables, member, incarnation)) return done;
  // A repeated announcement must not erase the last change.
  const change = lastChangeOf(tables, member, incarnation);
  tables.servers.put({ member, incarnation, diskId, change });
  for (const session of tables.sessions.attachedTo(member))
    if (session.incarnation < incarnation) startGracePeriod(tables, session);
  return done;
};

/** The leader has lost contact with this incarnation. Ignored if the server has restarted since. */
export const loseServer = (
  tables: Tables,
  { member, incarnation }: CommandOf<'server_lost'>,
): CommandResult => {
  if (tables.servers.get(member)?.incarnation !== incarnation) return done;
  for (const session of tables.sessions.attachedTo(member)) startGracePeriod(tables, session);
  return done;
};

/** Drops the record of a server that has left the cluster, and detaches its sessions. */
export const dropServer = (tables: Tables, member: number): void => {
  tables.servers.delete(member);
  for (const session of tables.sessions.attachedTo(member)) startGracePeriod(tables, session);
};

/** Refuses a command whose server has left or restarted, because no client waits for the answer any more. */
const abandonedCommandProblem = (tables: Tables, { member, incarnation }: Origin): string | undefined =>
  hasLeftOrRestarted(tables, member, incarnation)
    ? `member ${member}, which received the request, has left or restarted: retry the request`
    : undefined;

const recordLastChange = (
  tables: Tables,
  { member, incarnation, request }: Origin,
  result: CommandResult,
): void => {
  // Request numbers start at 1.
  assert(request > 0, 'a command of an operator has no number');
  const changedMember = result.kind === 'member' ? result.member : noMemberChanged;
  // The server may have no record yet, because its `server_started` command can get lost.
  const diskId = tables.servers.get(member)?.diskId ?? unknownDiskId;
  tables.servers.put({ member, incarnation, diskId, change: { request, member: changedMember } });
};

/** A repeated command changes nothing. It gets its first answer again if that is still stored, and is refused otherwise. */
export const changeMembers = (tables: Tables, command: MemberCommand, origin: Origin): CommandResult => {
  const problem = abandonedCommandProblem(tables, origin);
  if (problem !== undefined) return changeRefused(problem);
  const lastChange = lastChangeOf(tables, origin.member, origin.incarnation);
  const isRepeated = lastChange !== undefined && origin.request <= lastChange.request;
  if (isRepeated) {
    const isAnswerStored = origin.request === lastChange.request && lastChange.member !== noMemberChanged;
    if (isAnswerStored) return { kind: 'member', member: lastChange.member };
    return changeRefused(
      'this request was already processed: see futurestore member list for the current members',
    );
  }
  const result = tables.access.refusalToChange(command.by, 'member.change') ?? tables.members.change(command);
  recordLastChange(tables, origin, result);
  return result;
};

/** A repeated command is refused. Making the change again could undo later changes by others. */
export const changeAccess = (tables: Tables, command: AccessCommand, origin: Origin): CommandResult => {
  const problem = abandonedCommandProblem(tables, origin);
  if (problem !== undefined) return accessRefused(problem);
  const lastChange = lastChangeOf(tables, origin.member, origin.incarnation);
  const isRepeated = lastChange !== undefined && origin.request <= lastChange.request;
  if (isRepeated)
    return accessRefused('this request was already processed: see futurestore acl get for the current state');
  const result = tables.access.change(command);
  recordLastChange(tables, origin, result);
  return result;
};
