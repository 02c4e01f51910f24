/** Compares a revocation with what the cluster stores: its nodes' certificates, its bindings and its schedules. */
import { isRevokedBy, publisherOf } from '../../client/sealed/index.ts';
import { ifAllowed, listAll } from '../../orchestration/operations/index.ts';
import { schedulesPattern, certificateKey, parseScheduleKey } from '../../protocol/keys/index.ts';
import type { Revocation } from '../../protocol/index.ts';
import { consoleRealm, parsePrincipal } from '../../protocol/scopes/index.ts';
import type { PolicyDocument, Principal } from '../../protocol/scopes/index.ts';
import type { CommandClient } from '../command/environment.ts';

/** Whether the names differ only in letter case, or in the domain that one of them omits. */
const areAlike = (one: string, other: string): boolean => {
  const [a, b] = [`${one}.`.toLowerCase(), `${other}.`.toLowerCase()];
  return a.startsWith(b) || b.startsWith(a);
};

/** The principals that the policies or earlier revocations name. A binding without a realm names one in every realm. */
const namedPrincipals = async (
  client: CommandClient,
  realm: string,
  timeoutMs: number,
): Promise<readonly Principal[]> => {
  const { document, fileDocument, revocations } = await client.access({ timeoutMs });
  const text = Buffer.from(fileDocument ?? document).toString();
  const bindings = text === '' ? [] : (JSON.parse(text) as PolicyDocument).bindings;
  return [
    ...bindings.flatMap(({ principal: name, ...binding }) =>
      name === undefined ? [] : { realm: binding.realm ?? realm, name },
    ),
    ...revocations.flatMap(({ revocation }) => (revocation.kind === 'principal' ? revocation : [])),
  ];
};

/** The known principals that the user may mean instead, as 'realm:name'. Empty if the revocation applies to a known one. */
export const otherReadings = async (
  client: CommandClient,
  revocation: Revocation,
  timeoutMs: number,
): Promise<readonly string[]> => {
  const { kind, realm } = revocation;
  const name = 'name' in revocation ? revocation.name : undefined;
  if (name === undefined && kind !== 'certificate') return [];
  // People log in through their groups, so the cluster knows none of their names.
  if (realm === consoleRealm) return [];
  const certificates = await listAll(client, certificateKey('*'), { timeoutMs, values: name === undefined });
  const candidates =
    name === undefined
      ? certificates
          .filter((future) => isRevokedBy(future, revocation))
          .flatMap((future) => publisherOf(future) ?? [])
      : [
          ...certificates.flatMap((future) => publisherOf(future) ?? []),
          ...((await ifAllowed(namedPrincipals(client, realm, timeoutMs))) ?? []),
        ].filter((known) => areAlike(known.name, name));
  if (candidates.some((known) => known.realm === realm && known.name === (name ?? known.name))) return [];
  return [...new Set(candidates.map((known) => `${known.realm}:${known.name}`))];
};

/** The schedules that a revoked credential may have added, as 'NAME (realm:name)'. Clients cannot read which credential it was. */
export const schedulesAtStake = async (
  client: CommandClient,
  revocation: Revocation,
  timeoutMs: number,
): Promise<readonly string[]> => {
  const name = 'name' in revocation ? revocation.name : undefined;
  return (await listAll(client, schedulesPattern, { timeoutMs })).flatMap(({ key, producer }) => {
    const author = parsePrincipal(producer);
    const schedule = parseScheduleKey(key);
    const isAtStake = author?.realm === revocation.realm && author.name === (name ?? author.name);
    return isAtStake && schedule !== undefined ? `${schedule.name} (${producer})` : [];
  });
};
