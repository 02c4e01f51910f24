/**
 * The certificate authorities that a realm pins. An authority is recognised by verifying a signature with its key,
 * never by its name, because two authorities may have the same name.
 */
import { createHash, X509Certificate } from 'node:crypto';
import { FuturestoreError } from '../../../protocol/index.ts';
import { authorityProblem, serialOf } from './certificates.ts';

export interface Authority {
  readonly realm: string;
  readonly certificate: X509Certificate;
  /** SHA-256 of its name and public key: an authority stays the same when its certificate is renewed. */
  readonly fingerprint: string;
  readonly serial: string;
  /** Milliseconds since 1970. */
  readonly expiresAtMs: number;
  /** The authority of the same realm that signed this one, if it is pinned, too. */
  parent: Authority | undefined;
}

const certificatePattern = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----/g;
/** A realm has a root and a few intermediates. Each of them is tried for every new connection. */
const authoritiesMax = 32;

const invalid = (realm: string, problem: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError('CONFIGURATION_INVALID', `realm ${realm}: ${problem}`, { cause });

/** `pem` may hold several certificates. Throws CONFIGURATION_INVALID if one of them does not belong to an authority. */
export const parseAuthorities = (realm: string, pem: string): readonly Authority[] => {
  const blocks = pem.match(certificatePattern) ?? [];
  if (blocks.length === 0) {
    throw invalid(
      realm,
      `its issuer holds no PEM certificate: give the file of the CA that signs its agents' certificates`,
    );
  }
  if (blocks.length > authoritiesMax) {
    throw invalid(
      realm,
      `its issuer holds ${blocks.length} certificates, at most ${authoritiesMax} are allowed`,
    );
  }
  const authorities = latestOfEach(blocks.map((block) => parseAuthority(realm, block)));
  for (const authority of authorities) {
    authority.parent = authorities.find(
      (other) => other.fingerprint !== authority.fingerprint && hasIssued(other, authority.certificate),
    );
  }
  return authorities;
};

/** While an authority is renewed, its old and its new certificate may both be there. The one that ends last counts. */
const latestOfEach = (all: readonly Authority[]): readonly Authority[] => {
  const latest = new Map<string, Authority>();
  for (const authority of all) {
    const known = latest.get(authority.fingerprint);
    if (known === undefined || known.expiresAtMs < authority.expiresAtMs)
      latest.set(authority.fingerprint, authority);
  }
  return [...latest.values()];
};

const fingerprintOf = ({ subject, publicKey }: X509Certificate): string =>
  createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .update(subject)
    .digest('hex');

const parseAuthority = (realm: string, block: string): Authority => {
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(block);
  } catch (error) {
    throw invalid(realm, "its issuer's PEM cannot be read: export the certificate again", error);
  }
  const problem = authorityProblem(certificate);
  if (problem !== undefined)
    throw invalid(realm, `its issuer ${JSON.stringify(certificate.subject)} ${problem}`);
  return {
    realm,
    certificate,
    fingerprint: fingerprintOf(certificate),
    serial: serialOf(certificate.serialNumber),
    expiresAtMs: Date.parse(certificate.validTo),
    parent: undefined,
  };
};

export const hasIssued = ({ certificate }: Authority, issued: X509Certificate): boolean =>
  issued.checkIssued(certificate) && issued.verify(certificate.publicKey);

/** From the authority that signed the certificate up to the last pinned one. */
export const chainOf = (authority: Authority): readonly Authority[] => {
  const chain: Authority[] = [];
  for (let one: Authority | undefined = authority; one !== undefined; one = one.parent) {
    // Two authorities may have signed each other.
    if (chain.includes(one)) break;
    chain.push(one);
  }
  return chain;
};

/** If two realms pin the same key, their agents cannot be told apart. Throws CONFIGURATION_INVALID. */
export const refuseSharedKeys = (authorities: readonly Authority[]): void => {
  const realmByKey = new Map<string, string>();
  for (const { realm, certificate } of authorities) {
    const key = certificate.publicKey.export({ type: 'spki', format: 'der' }).toString('base64');
    const other = realmByKey.get(key);
    if (other !== undefined && other !== realm) {
      throw new FuturestoreError(
        'CONFIGURATION_INVALID',
        `realms ${other} and ${realm} have the same issuer, so nobody could tell their agents apart: give each its own CA`,
      );
    }
    realmByKey.set(key, realm);
  }
};
