/**
 * Why a realm (a trusted source of identities) refuses a certificate or token whose signature is valid: for example, it has expired or is
 * revoked, or the realm's settings have changed. Each function returns undefined if it finds no reason to refuse.
 */
import type { PathProblem } from '../../../lib/certificates/index.ts';
import { pathProblems } from '../../../lib/certificates/index.ts';
import { closeCodes } from '../../../protocol/index.ts';
import type { RealmDocument } from '../../../protocol/scopes/index.ts';
import { claimsProblem } from './claims.ts';
import type { Realm } from './realm-table.ts';
import { revocationListLookup, revokedText } from './revocation-lists.ts';
import type { ProvenToken } from './tokens.ts';
import { refused } from './verdicts.ts';
import type { Proof, ProvenCertificate, RefusedIdentity } from './verdicts.ts';

/** Whether a revocation list (CRL) that has expired or is for other certificates is a reason to refuse (`fresh`), or is still used (`any_age`). */
export type CrlFreshness = 'fresh' | 'any_age';

/** The first reason to refuse. If the proof has both a certificate and a token, `realm` is the certificate's. */
export const proofRefusal = (
  realm: Realm,
  { certificate, token }: Proof,
  wallMs: number,
  crlFreshness: CrlFreshness,
): RefusedIdentity | undefined => {
  if (certificate !== undefined) {
    const refusal = certificateRefusal(realm, certificate, wallMs, crlFreshness);
    if (refusal !== undefined) return refusal;
  }
  if (token !== undefined) {
    const refusal = tokenRefusal(realm, token, wallMs) ?? claimsRefusal(realm.document, token);
    if (refusal !== undefined) return refusal;
  }
  if (certificate !== undefined && token !== undefined) return mismatchRefusal(certificate, token);
  return undefined;
};

const certificateRefusal = (
  realm: Realm,
  certificate: ProvenCertificate,
  wallMs: number,
  crlFreshness: CrlFreshness,
): RefusedIdentity | undefined => {
  const issuer = realm.authorities.find(({ fingerprint }) => fingerprint === certificate.issuer);
  if (issuer === undefined)
    return refused(
      'the realm no longer trusts the CA that signed the certificate: request a new certificate',
    );
  if (realm.document.tls?.identity !== certificate.namedBy) {
    // The new name is read from the certificate when the agent shows it again.
    const text = `the realm now takes names from a different certificate field (${realm.document.tls?.identity}): reconnect`;
    return refused(text, closeCodes.authenticationExpired);
  }
  const { serial, issuedAtMs: fromMs, expiresAtMs: untilMs, listAddresses } = certificate;
  const lookUpList = revocationListLookup(realm.revocationLists);
  const chainProblems = pathProblems(
    { serial, fromMs, untilMs, listAddresses },
    issuer.path,
    wallMs,
    lookUpList,
  );
  const refusals = chainProblems.flatMap(
    (problem) => pathRefusal(problem, certificate, realm, crlFreshness) ?? [],
  );
  // Prefer a final refusal, such as a revocation, to `identityUnavailable`, which would make the client retry.
  return refusals.find(({ closeCode }) => closeCode !== closeCodes.identityUnavailable) ?? refusals.at(-1);
};

const timeText = (ms: number): string => (Number.isNaN(ms) ? 'an invalid time' : new Date(ms).toISOString());

/** The refusal for a problem in a certificate's chain, or undefined if it is tolerated. */
const pathRefusal = (
  problem: PathProblem,
  { issuedAtMs, expiresAtMs }: ProvenCertificate,
  { document, revocationLists }: Realm,
  crlFreshness: CrlFreshness,
): RefusedIdentity | undefined => {
  const caName = (): string =>
    'authority' in problem ? JSON.stringify(problem.authority.certificate.subject) : '';
  const revocationUnknown = (why: string, advice = "update the server's revocation list"): RefusedIdentity =>
    refused(
      `it is not known whether the certificate is revoked (${why}): ${advice}`,
      closeCodes.identityUnavailable,
    );
  switch (problem.kind) {
    case 'expired':
      return refused(`the certificate expired at ${timeText(expiresAtMs)}: renew it`);
    case 'not_valid_yet':
      return refused(`the certificate is not valid before ${timeText(issuedAtMs)}: check the clocks`);
    case 'authority_expired':
      return refused(`the CA ${caName()} of the realm expired at ${timeText(problem.authority.untilMs)}`);
    case 'authority_not_valid_yet':
      // Only the latest certificate of an authority is kept. A renewal that starts tomorrow must not lock out the realm.
      return undefined;
    case 'revoked':
      return refused(revokedText(problem), closeCodes.revoked);
    case 'list_missing':
      if (document.tls?.crl === undefined) return undefined;
      return revocationLists === undefined
        ? revocationUnknown("the realm's revocation list cannot be used", "see the server's log")
        : revocationUnknown(`there is no list from ${caName()}`);
    case 'out_of_scope':
      return crlFreshness === 'fresh'
        ? revocationUnknown('the list is for other certificates', "use the CA's complete list")
        : undefined;
    case 'list_expired':
      return crlFreshness === 'fresh'
        ? revocationUnknown(`the list from ${caName()} expired at ${timeText(problem.untilMs)}`)
        : undefined;
    default:
      return problem satisfies never;
  }
};

const tokenRefusal = (realm: Realm, token: ProvenToken, wallMs: number): RefusedIdentity | undefined => {
  if (!(token.expiresAtMs > wallMs)) {
    const text = `the token expired at ${timeText(token.expiresAtMs)}: get a new one`;
    return refused(text, closeCodes.authenticationExpired);
  }
  // A token from a different realm than the certificate is left to `mismatchRefusal`.
  if (realm.name !== token.realm) return undefined;
  if (realm.token?.verifiedWith === token.verifiedWith) return undefined;
  const text = 'the keys that verified the token have changed: present the token again';
  return refused(text, closeCodes.authenticationExpired);
};

const mismatchRefusal = (certificate: ProvenCertificate, token: ProvenToken): RefusedIdentity | undefined =>
  certificate.realm === token.realm && certificate.name === token.name
    ? undefined
    : refused(
        `the certificate is for ${certificate.realm}:${certificate.name}, but the token is for ${token.realm}:${token.name}: both must be for the same principal, or use only one`,
      );

const claimsRefusal = (document: RealmDocument, { claims }: ProvenToken): RefusedIdentity | undefined => {
  const problem = claimsProblem(document, claims);
  return problem === undefined ? undefined : refused(problem);
};
