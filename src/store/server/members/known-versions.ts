/**
 * Checks whether all servers support a feature of the log. A server that does not could not read the log, or would compute a different
 * state.
 */
import { peerProtocolVersionLeast } from '../../peers/index.ts';
import type { MemberDescription, MemberDirectory } from './member-directory.ts';
import type { Membership } from './membership.ts';

export interface KnownVersionsOptions {
  readonly self: number;
  readonly membership: Pick<Membership, 'versionOf'> & {
    readonly directory: Pick<MemberDirectory, 'current'>;
  };
}

/**
 * Finds a member that may not speak this version of the protocol between servers, and says what to do about it. undefined
 * if all members speak it.
 *
 * The version of an unreachable member is unknown, so it is assumed to be the oldest one.
 */
export const possiblyOlderMemberProblem = (
  { self, membership }: KnownVersionsOptions,
  version: number,
): string | undefined => {
  const isBehind = ({ id }: MemberDescription): boolean =>
    id !== self && (membership.versionOf(id) ?? peerProtocolVersionLeast) < version;
  const member = membership.directory.current.find(isBehind);
  if (member === undefined) return undefined;
  const { id, name } = member;
  return membership.versionOf(id) === undefined
    ? `${name} (member ${id}) is unreachable from this server, and may run a version that does not support this request: start it, replace it if it is lost, or try another server`
    : `${name} (member ${id}) runs a version that does not support this request: upgrade all servers first`;
};

/**
 * Like `possiblyOlderMemberProblem`, but ignores unreachable members. It is for features that do not work on an older server but do it no
 * harm, so that a member that is down does not block them.
 */
export const knownOlderMemberProblem = (
  { self, membership }: KnownVersionsOptions,
  version: number,
): string | undefined => {
  const older = membership.directory.current.find(({ id }) => {
    if (id === self) return false;
    const memberVersion = membership.versionOf(id);
    return memberVersion !== undefined && memberVersion < version;
  });
  return older && `${older.name} (member ${older.id}) runs an older version: upgrade all servers`;
};
