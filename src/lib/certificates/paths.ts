/**
 * Validates the path from a certificate through the authorities that are configured as trusted. Each of them is a trust anchor, and
 * certificates that a client sends along are never used. Building a path verifies signatures; checking one does not, so it can be repeated
 * for every connection when the time or a revocation list changes.
 */
import { createHash } from 'node:crypto';
import type { X509Certificate } from 'node:crypto';
import { certificateParts } from './certificate-parts.ts';
import { issuersOf, serialOf } from './certificates.ts';
import { listAddressesIn, type ListScope } from './list-scope.ts';
import { allowedClockSkewMs, validityOf } from './validity.ts';
import type { Validity } from './validity.ts';

interface Issued extends Validity {
  /** As `serialOf` returns it. */
  readonly serial: string;
}

interface Leaf extends Issued {
  /** As `listAddressesIn` returns them. Without any, only a list that names no address covers the certificate. */
  readonly listAddresses?: readonly string[] | undefined;
}

export interface Authority extends Issued {
  readonly certificate: X509Certificate;
  /** SHA-256 of its name and public key: an authority stays the same when its certificate is renewed. */
  readonly fingerprint: string;
}

/** The issuer of a certificate, then the issuer's issuer, and so on as far as they are trusted. */
export type Path = readonly Authority[];

/** The content of a revocation list whose issuer is known. */
export interface RevokedSerials {
  readonly serials: ReadonlySet<string>;
  /** Milliseconds since 1970. */
  readonly untilMs: number;
  /** Absent if the list is for all certificates of its issuer. */
  readonly scope?: ListScope | undefined;
}

export type PathProblem =
  | { readonly kind: 'expired' | 'not_valid_yet' }
  | { readonly kind: 'authority_expired' | 'authority_not_valid_yet'; readonly authority: Authority }
  /** `authority` has revoked the certificate, or the authority below it in the path. */
  | { readonly kind: 'revoked'; readonly authority: Authority; readonly serial: string }
  | { readonly kind: 'list_missing'; readonly authority: Authority }
  /** `authority` has a list, but for other certificates. */
  | { readonly kind: 'out_of_scope'; readonly authority: Authority }
  | { readonly kind: 'list_expired'; readonly authority: Authority; readonly untilMs: number };

export const authorityOf = (certificate: X509Certificate): Authority => ({
  certificate,
  fingerprint: createHash('sha256')
    .update(certificate.publicKey.export({ type: 'spki', format: 'der' }))
    .update(certificate.subject)
    .digest('hex'),
  serial: serialOf(certificate),
  ...validityOf(certificate),
});

/** Every path that starts at this issuer; at least one. There are several if `trusted` has several certificates of one authority. */
export const pathsFrom = (
  issuer: Authority,
  trusted: readonly X509Certificate[],
  below: Path = [],
): readonly Path[] => {
  const path = [...below, issuer];
  // Skip authorities that are already in the path: a root signs itself, and two authorities may have signed each other.
  const above = issuersOf(issuer.certificate, trusted)
    .map(authorityOf)
    .filter((one) => !path.some(({ fingerprint }) => fingerprint === one.fingerprint));
  return above.length === 0 ? [path] : above.flatMap((one) => pathsFrom(one, trusted, path));
};

const addressesOf = (issued: Leaf | Authority): readonly string[] => {
  if (!('certificate' in issued)) return issued.listAddresses ?? [];
  try {
    return listAddressesIn(certificateParts(issued.certificate.raw).extensions);
  } catch {
    return [];
  }
};

const covers = ({ scope }: RevokedSerials, issued: Leaf | Authority): boolean => {
  if (scope === undefined) return true;
  const { only, addresses, coversUnaddressed = false } = scope;
  if (only === ('certificate' in issued ? 'leaves' : 'authorities')) return false;
  if (addresses === undefined) return true;
  const named = addressesOf(issued);
  return named.length === 0 ? coversUnaddressed : named.some((address) => addresses.includes(address));
};

/**
 * Everything that is wrong with the certificate and its path: dates first, then revocations, each from the certificate upwards. The caller
 * decides what it tolerates. A date that cannot be read is a problem.
 */
export const pathProblems = (
  leaf: Leaf,
  path: Path,
  nowMs: number,
  listsOf: (authority: Authority) => readonly RevokedSerials[],
): readonly PathProblem[] => {
  const problems: PathProblem[] = [];
  // The comparisons are negated so that an unreadable date (NaN) fails them.
  if (!(leaf.untilMs > nowMs)) problems.push({ kind: 'expired' });
  if (!(leaf.fromMs <= nowMs + allowedClockSkewMs)) problems.push({ kind: 'not_valid_yet' });
  for (const authority of path) {
    if (!(authority.untilMs > nowMs)) problems.push({ kind: 'authority_expired', authority });
    if (!(authority.fromMs <= nowMs + allowedClockSkewMs))
      problems.push({ kind: 'authority_not_valid_yet', authority });
  }
  for (const [at, authority] of path.entries()) {
    // The certificate that this authority has issued.
    const issued = path[at - 1] ?? leaf;
    const { serial } = issued;
    const lists = listsOf(authority);
    const covering = lists.filter((list) => covers(list, issued));
    const untilMs = Math.max(...covering.map((list) => list.untilMs));
    if (lists.some(({ serials }) => serials.has(serial)))
      problems.push({ kind: 'revoked', authority, serial });
    else if (lists.length === 0) problems.push({ kind: 'list_missing', authority });
    else if (covering.length === 0) problems.push({ kind: 'out_of_scope', authority });
    else if (untilMs <= nowMs) problems.push({ kind: 'list_expired', authority, untilMs });
  }
  return problems;
};
