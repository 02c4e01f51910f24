/** Decides whether a certificate says who a reader is. It may come from a server that lies, so only the producer's own files count. */
import { X509Certificate } from 'node:crypto';
// Node 20: after toLegacyObject, a first import of node:tls would get a module without createSecureContext.
import 'node:tls';
import {
  certificateParts,
  clientCertificateProblem,
  dnsNamesIn,
  extensionText,
  FuturestoreError,
  skewMs,
} from '../../protocol/index.ts';
import { algorithmFor } from './envelopes.ts';
import { Revoked } from './revoked.ts';

/** The producer's own copies. */
export interface Trust {
  /** The authorities of readers, as PEM. */
  readonly authorities: readonly string[];
  /** Their revocation lists, as PEM. */
  readonly lists: readonly string[];
}

const certificatePattern = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

export const certificatesIn = (pem: string): readonly X509Certificate[] =>
  (pem.match(certificatePattern) ?? []).map((block) => new X509Certificate(block));

export const hasSigned = (authority: X509Certificate, certificate: X509Certificate): boolean =>
  authority.ca && certificate.checkIssued(authority) && certificate.verify(authority.publicKey);

/** Undefined if it throws. Any node can publish a certificate that cannot be read, which must not stop values for the others. */
const readable = <T>(read: () => T): T | undefined => {
  try {
    return read();
  } catch {
    return undefined;
  }
};

/**
 * The names that a realm of the policies could take for the node's: the common name, and the DNS name if there is only one. Several are
 * aliases, such as Puppet's `dns_alt_names`, and one of them may be the name of another node.
 */
export const namesIn = (certificate: X509Certificate): readonly string[] => {
  const common: unknown = certificate.toLegacyObject().subject?.CN;
  const others = readable(() => dnsNamesIn(certificateParts(certificate.raw).extensions)) ?? [];
  return [
    ...new Set([...(typeof common === 'string' ? [common] : []), ...(others.length === 1 ? others : [])]),
  ];
};

/** The text of an extension; undefined if there is none, or if it is no text. */
export const extensionIn = (certificate: X509Certificate, oid: string): string | undefined => {
  const extension = readable(() => certificateParts(certificate.raw))?.extensions.find(
    (one) => one.oid === oid,
  );
  return extension && extensionText(extension);
};

interface Understood {
  readonly key: string;
  readonly authorities: readonly X509Certificate[];
  readonly revoked: Revoked;
  /** Who has signed which certificate. */
  readonly signers: WeakMap<X509Certificate, readonly X509Certificate[]>;
}

/** The files are read for each write, and are mostly the same. */
let last: Understood | undefined;

const damaged = (what: string): never => {
  throw new FuturestoreError(
    'CONFIGURATION_INVALID',
    `nothing was sealed: this producer's copy of ${what} is damaged: copy it again (the profile's readers_ca, or else the files of the CA that signed its certificate)`,
  );
};

const understood = ({ authorities, lists }: Trust): Understood => {
  const key = [...authorities, ...lists].join('\n');
  if (last?.key !== key) {
    last = {
      key,
      authorities: readable(() => authorities.flatMap(certificatesIn)) ?? damaged("its readers' CA"),
      revoked: readable(() => new Revoked(lists)) ?? damaged('a revocation list'),
      signers: new WeakMap(),
    };
  }
  return last;
};

/** Several if the authority's certificate was renewed for the same key. */
const signersOf = (
  certificate: X509Certificate,
  { authorities, signers }: Understood,
): readonly X509Certificate[] => {
  const found =
    signers.get(certificate) ?? authorities.filter((authority) => hasSigned(authority, certificate));
  signers.set(certificate, found);
  return found;
};

/** Whether an authority above this one has revoked it, or one between the two. `below` ends the way up at a root, which signs itself. */
const isRevokedAuthority = (
  authority: X509Certificate,
  known: Understood,
  below: readonly X509Certificate[] = [],
): boolean => {
  const chain = [...below, authority];
  const above = signersOf(authority, known).filter(
    (one) => !chain.some(({ subject }) => subject === one.subject),
  );
  return (
    above.length > 0 &&
    above.every(
      (one) =>
        known.revoked.has(certificateParts(authority.raw), one) || isRevokedAuthority(one, known, chain),
    )
  );
};

/** False, too, if a date cannot be read. */
const isValidAt = ({ validFrom, validTo }: X509Certificate, nowMs: number): boolean =>
  nowMs + skewMs >= Date.parse(validFrom) && nowMs <= Date.parse(validTo);

const problemOf = (
  certificate: X509Certificate,
  name: string,
  known: Understood,
  nowMs: number,
): string | undefined => {
  // First, so that nothing else is read of what anybody could have made.
  const signers = signersOf(certificate, known);
  if (signers.length === 0)
    return "was not signed by a CA that this producer knows: if it is a CA of your nodes, name its file in the profile's readers_ca";
  const names = namesIn(certificate);
  if (!names.includes(name))
    return `is for ${names.join(', ') || 'nobody'}: a server or somebody else has put it there`;
  if (!isValidAt(certificate, nowMs)) return 'has expired, or is not valid yet';
  const valid = signers.filter((one) => isValidAt(one, nowMs));
  if (valid.length === 0)
    return "was signed by a CA whose certificate has expired: renew this producer's copy";
  const signer = valid.find((one) => !isRevokedAuthority(one, known));
  if (signer === undefined) return 'was signed by a CA that is revoked';
  const parts = certificateParts(certificate.raw);
  if (known.revoked.has(parts, signer)) return 'is revoked';
  return (
    clientCertificateProblem(certificate, parts) ??
    (algorithmFor(certificate.publicKey) === undefined
      ? 'has a key that can only sign: give the node one with an RSA key, or with one of the curves P-256, P-384 and P-521'
      : undefined)
  );
};

/**
 * Why this is not the certificate of a reader with this name; undefined if it is. Completes "the certificate of NAME …". Throws only if
 * the producer's own files are damaged.
 */
export const certificateProblem = (
  certificate: X509Certificate,
  name: string,
  trust: Trust,
  nowMs: number,
): string | undefined => {
  const known = understood(trust);
  try {
    return problemOf(certificate, name, known, nowMs);
  } catch {
    return 'has a form that cannot be read: have it issued again';
  }
};
