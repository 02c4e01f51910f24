/**
 * Tries new policies on this server, with this server's own files, before they are applied to the cluster.
 *
 * A realm is a source of identities. In its `tls` settings, `issuer` has the certificates of its CAs, and `crl` is the path of their
 * revocation list on each server. The author is the administrator who applies the policies.
 */
import { pathProblems } from '../../../lib/certificates/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import type { PolicyDocument } from '../../../protocol/scopes/index.ts';
import type { PolicyTrial } from '../../server/index.ts';
import { parseAuthorities } from '../identity/authorities.ts';
import type { PinnedAuthority } from '../identity/authorities.ts';
import { checkRealms, type Identity } from '../identity/identity.ts';
import { revocationListLookup, readRevocationLists, revokedText } from '../identity/revocation-lists.ts';
import type { RevocationLists } from '../identity/revocation-lists.ts';
import type { FileReader } from '../watched-files.ts';

interface ThisServer {
  /** The policies that the new ones would replace. */
  readonly inForce: PolicyDocument;
  readonly files: FileReader;
  readonly wallMs: number;
}

const unusableListProblem = (realm: string, why: string): string =>
  `no certificate of the realm ${realm} would be accepted (${why}): correct realms.${realm}.tls.crl, or put a valid list at that path on every server`;

/** Undefined for a client without a certificate. */
export const trialAuthorOf = ({ proof: { certificate } }: Identity): PolicyTrial['author'] => {
  if (certificate === undefined) return undefined;
  const { realm, issuer, serial, listAddresses = [] } = certificate;
  return { realm, issuer, serial, listAddresses };
};

/** A problem if the lists revoke or do not cover the author's certificate, or a CA in its chain. */
const refusedAuthorProblem = (
  author: NonNullable<PolicyTrial['author']>,
  authorities: readonly PinnedAuthority[],
  lists: RevocationLists,
  wallMs: number,
): string | undefined => {
  const chain = authorities.find(({ fingerprint }) => fingerprint === author.issuer)?.path;
  if (chain === undefined) return undefined;
  // Unbounded dates, because only revocation is checked here.
  const { serial, listAddresses } = author;
  const certificate = { serial, listAddresses, fromMs: -Infinity, untilMs: Infinity };
  const problems = pathProblems(certificate, chain, wallMs, revocationListLookup(lists));
  const revoked = problems.find((problem) => problem.kind === 'revoked');
  const isOutOfScope = listAddresses !== undefined && problems.some(({ kind }) => kind === 'out_of_scope');
  if (revoked === undefined && !isOutOfScope) return undefined;
  const why =
    revoked === undefined ? 'a revocation list is only for other certificates' : revokedText(revoked);
  return `your own certificate would be refused (${why}): apply the policies with another certificate, or use force`;
};

/** Why the policies would lock out a realm or their author on this server, or undefined if they would not. The promise never rejects. */
export const policyTrialProblem = async (
  { document, author }: PolicyTrial,
  { inForce, files, wallMs }: ThisServer,
): Promise<string | undefined> => {
  let realms: PolicyDocument['realms'];
  try {
    const newPolicies = JSON.parse(Buffer.from(document).toString('utf8')) as PolicyDocument;
    realms = newPolicies.realms;
    checkRealms(realms);
  } catch (error) {
    return `the realms cannot be used: ${errorMessage(error)}`;
  }
  for (const [name, { tls }] of Object.entries(realms)) {
    if (tls?.crl === undefined) continue;
    // Unchanged settings are not tried, so that an expired revocation list does not block an urgent change of rights.
    const currentTls = inForce.realms[name]?.tls;
    const isUnchanged = tls.crl === currentTls?.crl && tls.issuer === currentTls.issuer;
    if (isUnchanged) continue;

    const isListMissing = files.version(tls.crl) === undefined;
    if (isListMissing)
      return unusableListProblem(
        name,
        `the revocation list ${tls.crl} does not exist, or the server cannot access its directory`,
      );
    const authorities = parseAuthorities(name, tls.issuer);
    let lists: RevocationLists;
    try {
      lists = await readRevocationLists({ text: files.read(tls.crl), source: tls.crl, authorities, wallMs });
    } catch (error) {
      return unusableListProblem(name, errorMessage(error));
    }

    const authorityWithoutList = authorities.find(
      ({ fingerprint, untilMs }) => untilMs > wallMs && !lists.has(fingerprint),
    );
    if (authorityWithoutList !== undefined)
      return `the certificates of ${JSON.stringify(authorityWithoutList.certificate.subject)} would be refused, because ${tls.crl} has no list from that CA: add its list, or remove the CA from the realm ${name}`;

    if (author?.realm === name) {
      const problem = refusedAuthorProblem(author, authorities, lists, wallMs);
      if (problem !== undefined) return problem;
    }
  }
  return undefined;
};
