/** The certificate revocation lists of one realm, and what a server demands of them. */
import { setImmediate } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import {
  listScopeOf,
  readPemText,
  revocationListsIn,
  allowedClockSkewMs,
} from '../../../lib/certificates/index.ts';
import type {
  Authority,
  PathProblem,
  RevocationList,
  RevokedSerials,
} from '../../../lib/certificates/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';

interface VerifiedList extends RevokedSerials {
  /** The name of its CA. */
  readonly name: string;
  /** When the list was issued, in milliseconds since 1970. */
  readonly fromMs: number;
}

/** By the fingerprint of the authority. */
export type RevocationLists = ReadonlyMap<string, VerifiedList>;

interface ListFile {
  readonly text: string;
  /** The name of the file, for errors. */
  readonly source: string;
  readonly authorities: readonly Authority[];
  readonly wallMs: number;
}

/** About 85,000 entries of a Puppet CA. */
const charactersMax = 4 * 1024 * 1024;
/** A few milliseconds of work, after which the server gets to answer requests. */
const serialsPerSlice = 4096;

const isNewerThan = (fromMs: number, other: VerifiedList | undefined): boolean =>
  fromMs > (other?.fromMs ?? -Infinity);

/**
 * Reads a file with one or several lists. Rejects with an Error if any of them cannot be used. Lists from other CAs than `authorities`
 * are ignored.
 */
export const readRevocationLists = async ({
  text,
  source,
  authorities,
  wallMs,
}: ListFile): Promise<RevocationLists> => {
  if (text.length > charactersMax)
    throw new Error(`${source} has ${text.length} characters, but at most ${charactersMax} are allowed`);
  // Yield, so that sockets can flush before this list revokes their clients. A socket with unsent data is destroyed without a close reason.
  await setImmediate();
  const lists = new Map<string, VerifiedList>();
  for (const list of parseLists(text, source)) {
    const possibleSigners = authorities.filter(({ certificate }) => list.namesIssuer(certificate));
    if (possibleSigners.length === 0) continue;
    const unusable = (problem: string): Error =>
      new Error(`${source}: the list from ${JSON.stringify(list.issuer)} ${problem}`);
    const signer = possibleSigners.find(({ certificate }) => list.isSignedBy(certificate) === true);
    if (signer === undefined) throw unusable("was not signed by the realm's CA of that name");
    const { fromMs, untilMs } = list;
    // An expired CA publishes no new list, and its certificates are refused anyway. Its last list must not lock out the other CAs.
    if (signer.untilMs <= wallMs && (untilMs ?? 0) <= wallMs) continue;
    const scope = listScopeOf(list.extensions);
    if ('problem' in scope) throw unusable(`is a partial list (${scope.problem})`);
    const other = lists.get(signer.fingerprint);
    if (other !== undefined && !isDeepStrictEqual(other.scope, scope))
      throw unusable('is a partial list (the file has another one of that CA, for other certificates)');
    if (untilMs === undefined) throw unusable('has no next update date');
    if (fromMs > wallMs + allowedClockSkewMs)
      throw unusable(`is dated ${new Date(fromMs).toISOString()}, in the future: check the clocks`);
    if (untilMs <= wallMs) throw unusable(`expired at ${new Date(untilMs).toISOString()}`);
    // Keep the newest list of each CA.
    if (isNewerThan(fromMs, other))
      lists.set(signer.fingerprint, {
        name: list.issuerCommonName ?? list.issuer,
        serials: await serialsOf(list, source),
        fromMs,
        untilMs,
        scope,
      });
  }
  if (lists.size === 0) throw new Error(`${source} has no list from any of the realm's CAs`);
  return lists;
};

const damaged = (source: string, cause: unknown): Error =>
  new Error(`${source}: a list cannot be read`, { cause });

const parseLists = (text: string, source: string): readonly RevocationList[] => {
  let pem: string;
  try {
    pem = readPemText(text, 'revocation list');
  } catch (error) {
    throw new Error(`${source} ${errorMessage(error)}`, { cause: error });
  }
  try {
    return revocationListsIn(pem);
  } catch (error) {
    throw damaged(source, error);
  }
};

const serialsOf = async (list: RevocationList, source: string): Promise<ReadonlySet<string>> => {
  const serials = new Set<string>();
  try {
    for (const serial of list.serials()) {
      serials.add(serial);
      if (serials.size % serialsPerSlice === 0) await setImmediate();
    }
  } catch (error) {
    throw damaged(source, error);
  }
  return serials;
};

/** Takes the newer list of each authority: an old file that was put back must not make revoked certificates valid. */
export const newerOfEach = (
  fromFile: RevocationLists,
  inUse: RevocationLists | undefined,
): RevocationLists => {
  const newest = new Map(fromFile);
  for (const [fingerprint, list] of inUse ?? [])
    if (isNewerThan(list.fromMs, fromFile.get(fingerprint))) newest.set(fingerprint, list);
  return newest;
};

/** Returns a function that looks up a CA's list, for certificate chain validation (`pathProblems`). */
export const revocationListLookup =
  (lists: RevocationLists | undefined) =>
  ({ fingerprint }: Authority): readonly RevokedSerials[] => {
    const list = lists?.get(fingerprint);
    return list === undefined ? [] : [list];
  };

export const revokedText = ({ serial, authority }: Extract<PathProblem, { kind: 'revoked' }>): string =>
  `the certificate with serial ${serial} was revoked by ${JSON.stringify(authority.certificate.subject)}`;
