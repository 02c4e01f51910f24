/**
 * Detects an interrupted `member replace`: the cluster has replaced the old server, but the command missed the response and
 * created no files. Repeating the command must resume the work, although the old server is no longer a member.
 */
import { existsSync } from 'node:fs';
import type { Member, MemberList } from '../../protocol/index.ts';
import { serverDirectoryOf, serverIdsIn } from './cluster-files.ts';
import { findSettings } from './taken-settings.ts';

/** As the server's own server.yaml describes it. Undefined if there is none that does. */
const describedIn = async (directory: string, id: number): Promise<Member | undefined> => {
  const settings = await findSettings(directory, [id]);
  const members: unknown = settings?.document.toJS().cluster?.members;
  if (!Array.isArray(members)) return undefined;
  const { name, peers, agents } = members.find((one: { id?: unknown } | null) => one?.id === id) ?? {};
  if (typeof name !== 'string' || typeof peers !== 'string' || typeof agents !== 'string') return undefined;
  const gone = { standing: 'leaving', wanted: 'removed', reachable: false, lag: 0, joined: true } as const;
  return { id, name, peersAddress: peers, agentsUrl: agents, ...gone };
};

/**
 * The old server: `who` is its id or its name. Undefined if no such replacement was interrupted.
 *
 * @param directory The cluster's directory, with those of its servers.
 * @param newName The name of the new server, if it is not that of the old one.
 */
export const replacedBefore = async (
  directory: string,
  { members }: MemberList,
  who: string,
  newName: string | undefined,
): Promise<Member | undefined> => {
  const unfinished = members.filter(
    ({ id, joined, wanted }) =>
      !joined && wanted !== 'removed' && !existsSync(serverDirectoryOf(directory, id)),
  );
  if (unfinished.length === 0 || !existsSync(directory)) return undefined;
  for (const id of await serverIdsIn(directory)) {
    if (members.some((member) => member.id === id)) continue;
    const gone = await describedIn(directory, id);
    if (gone === undefined || (who !== String(id) && who !== gone.name)) continue;
    if (unfinished.some(({ name }) => name === (newName ?? gone.name))) return gone;
  }
  return undefined;
};
