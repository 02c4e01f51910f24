/** Decides whether a certificate says who a reader is. It may come from a server that lies, so only the producer's own files count. */
import { X509Certificate } from 'node:crypto';
// Node 20: after toLegacyObject, a first import of node:tls would get a module without createSecureContext.
import 'node:tls';
import {
  certificateParts,
  derElementAt,
  derElementsIn,
  derTags,
  extensionText,
} from '../../protocol/index.ts';
import type { CertificateParts, DerElement } from '../../protocol/index.ts';

/** The producer's own copies. */
export interface Trust {
  /** The authorities of readers, as PEM. */
  readonly authorities: readonly string[];
  /** Their revocation lists, as PEM. */
  readonly lists: readonly string[];
}

const certificatePattern = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const listPattern = /-----BEGIN X509 CRL-----([^-]+)-----END X509 CRL-----/g;

export const certificatesIn = (pem: string): readonly X509Certificate[] =>
  (pem.match(certificatePattern) ?? []).map((block) => new X509Certificate(block));

export const hasSigned = (authority: X509Certificate, certificate: X509Certificate): boolean =>
  authority.ca && certificate.checkIssued(authority) && certificate.verify(authority.publicKey);

/** The common name, and the DNS names. The realm of the policies takes the name of the node from one of them. */
export const namesIn = (certificate: X509Certificate): readonly string[] => {
  const common: unknown = certificate.toLegacyObject().subject?.CN;
  const others = (certificate.subjectAltName ?? '').split(', ');
  return [
    ...(typeof common === 'string' ? [common] : []),
    ...others.filter((name) => name.startsWith('DNS:')).map((name) => name.slice('DNS:'.length)),
  ];
};

const wholeOf = (bytes: Buffer, { begin, end }: DerElement): string => bytes.toString('latin1', begin, end);

/** Undefined if they cannot be read. Any node can publish such a certificate, which must not stop values for the others. */
const partsOf = ({ raw }: X509Certificate): CertificateParts | undefined => {
  try {
    return certificateParts(raw);
  } catch {
    return undefined;
  }
};

/** The text of an extension; undefined if there is none, or if it is no text. */
export const extensionIn = (certificate: X509Certificate, oid: string): string | undefined => {
  const extension = partsOf(certificate)?.extensions.find((one) => one.oid === oid);
  return extension && extensionText(extension);
};

/** The numbers of revoked certificates, by authority. */
type Revoked = ReadonlyMap<string, ReadonlySet<string>>;

const revokedIn = (lists: readonly string[]): Revoked => {
  const revoked = new Map<string, Set<string>>();
  for (const [, base64 = ''] of lists.flatMap((pem) => [...pem.matchAll(listPattern)])) {
    const bytes = Buffer.from(base64, 'base64');
    const parts = [...derElementsIn(bytes, derElementAt(bytes, derElementAt(bytes, 0).content))];
    // A version may come first. Behind the algorithm and the authority are one or two dates, and then the entries, if there are any.
    const [, issuer, ...rest] = parts.slice(parts.findIndex(({ tag }) => tag === derTags.sequence));
    if (issuer === undefined) continue;
    const name = wholeOf(bytes, issuer);
    const serials = revoked.get(name) ?? new Set<string>();
    revoked.set(name, serials);
    const entries = rest.find(({ tag }) => tag === derTags.sequence);
    if (entries === undefined) continue;
    for (const entry of derElementsIn(bytes, entries))
      serials.add(wholeOf(bytes, derElementAt(bytes, entry.content)));
  }
  return revoked;
};

interface Understood {
  readonly key: string;
  readonly authorities: readonly X509Certificate[];
  readonly revoked: Revoked;
  /** Who has signed which certificate. */
  readonly signers: WeakMap<X509Certificate, X509Certificate>;
}

/** The files are read for each write, and are mostly the same. */
let last: Understood | undefined;

const understood = ({ authorities, lists }: Trust): Understood => {
  const key = [...authorities, ...lists].join('\n');
  if (last?.key !== key) {
    const certificates = authorities.flatMap(certificatesIn);
    last = { key, authorities: certificates, revoked: revokedIn(lists), signers: new WeakMap() };
  }
  return last;
};

const signerOf = (
  certificate: X509Certificate,
  { authorities, signers }: Understood,
): X509Certificate | undefined => {
  const signer =
    signers.get(certificate) ?? authorities.find((authority) => hasSigned(authority, certificate));
  if (signer !== undefined) signers.set(certificate, signer);
  return signer;
};

/** Why this is not the certificate of a reader with this name; undefined if it is. Completes "the certificate of NAME …". */
export const certificateProblem = (
  certificate: X509Certificate,
  name: string,
  trust: Trust,
  nowMs: number,
): string | undefined => {
  const known = understood(trust);
  if (!namesIn(certificate).includes(name))
    return `is for ${namesIn(certificate).join(', ') || 'nobody'}: a server or somebody else has put it there`;
  const signer = signerOf(certificate, known);
  if (signer === undefined)
    return "was not signed by a CA that this producer knows: if it is a CA of your nodes, name its file in the profile's readers_ca";
  if (certificate.ca) return 'belongs to an authority';
  for (const [one, what] of [
    [certificate, 'has expired, or is not valid yet'],
    [signer, "was signed by a CA whose certificate has expired: renew this producer's copy"],
  ] as const)
    if (nowMs < Date.parse(one.validFrom) || nowMs > Date.parse(one.validTo)) return what;
  const parts = partsOf(certificate);
  if (parts === undefined) return 'has a form that cannot be read: have it issued again';
  const { issuer, serial } = parts;
  return known.revoked.get(issuer.toString('latin1'))?.has(serial.toString('latin1')) === true
    ? 'is revoked'
    : undefined;
};
