/**
 * Detects an interrupted `member replace`: the cluster has replaced the old server, but the command missed the response and
 * created no files. Repeating the command must resume the work, although the old server is no longer a member.
 */
import { existsSync } from 'node:fs';
import type { Member, MemberList } from '../../protocol/index.ts';
import { serverDirectoryOf, serverIdsIn } from './cluster-files.ts';
import { findSettings } from './copied-settings.ts';
import { idIn } from './member-changes.ts';

/** Reconstructs a removed member from its server.yaml. Undefined if that is missing or does not list it. */
const memberFromSettings = async (directory: string, id: number): Promise<Member | undefined> => {
  const settings = await findSettings(directory, [id]);
  const members: unknown = settings?.document.toJS().cluster?.members;
  if (!Array.isArray(members)) return undefined;
  const { name, peers, agents } = members.find((one: { id?: unknown } | null) => one?.id === id) ?? {};
  if (typeof name !== 'string' || typeof peers !== 'string' || typeof agents !== 'string') return undefined;
  // The file has no status, so fill in that of a removed server. `standing` is a member's current role, and `wanted` its intended one.
  const removed = { standing: 'leaving', wanted: 'removed', reachable: false, lag: 0, joined: true } as const;
  return { id, name, peersAddress: peers, agentsUrl: agents, ...removed };
};

/**
 * The old server of an interrupted replacement, or undefined if there is none.
 *
 * @param directory The cluster's directory.
 * @param idOrName The old server, as the user named it.
 * @param newName The new server's name, if it differs from the old one's.
 */
export const findReplacedMember = async (
  directory: string,
  { members }: MemberList,
  idOrName: string,
  newName: string | undefined,
): Promise<Member | undefined> => {
  // The successor in an interrupted replacement is a member that has never joined, and has no directory.
  const addedWithoutFiles = members.filter(
    ({ id, joined, wanted }) =>
      !joined && wanted !== 'removed' && !existsSync(serverDirectoryOf(directory, id)),
  );
  if (addedWithoutFiles.length === 0 || !existsSync(directory)) return undefined;
  for (const id of await serverIdsIn(directory)) {
    const isStillMember = members.some((member) => member.id === id);
    if (isStillMember) continue;
    const formerMember = await memberFromSettings(directory, id);
    if (formerMember === undefined) continue;
    const isNamedServer = idIn(idOrName) === id || idOrName === formerMember.name;
    const successorName = newName ?? formerMember.name;
    if (isNamedServer && addedWithoutFiles.some(({ name }) => name === successorName)) return formerMember;
  }
  return undefined;
};
