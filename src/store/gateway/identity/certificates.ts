/** Reads a client's certificate, whose signature has been verified, into plain data. */
import type { X509Certificate } from 'node:crypto';
import {
  certificateParts,
  clientCertificateProblem,
  commonNamesOf,
  dnsNamesIn,
  extensionText,
  hasNameConstraints,
  listAddressesIn,
  serialOf,
} from '../../../lib/certificates/index.ts';
import type { CertificateExtension } from '../../../lib/certificates/index.ts';
import { extensionBytesMax, isSegment } from '../../../protocol/scopes/index.ts';
import type { TlsIdentity } from '../../../protocol/scopes/index.ts';

export interface CertificateFacts {
  /** Exactly as in the certificate. It can be a segment of a key. */
  readonly name: string;
  /** The part of the certificate that the name was taken from. */
  readonly namedBy: TlsIdentity;
  /** Lower-case hex without leading zeros. */
  readonly serial: string;
  /** Milliseconds since 1970. */
  readonly issuedAtMs: number;
  readonly expiresAtMs: number;
  /** The addresses of its revocation lists, as `listAddressesIn` returns them. Absent if it names none. */
  readonly listAddresses?: readonly string[];
  /** By OID. Only extensions whose value is a single short text. */
  readonly extensions: ReadonlyMap<string, string>;
}

export type CertificateVerdict =
  | { readonly ok: true; readonly facts: CertificateFacts }
  /** `problem` is shown to the client, and logged. */
  | { readonly ok: false; readonly problem: string };

/** Checks everything but the signature and the dates. `identity` says whether the name is the common name or the DNS name. */
export const readCertificate = (leaf: X509Certificate, identity: TlsIdentity): CertificateVerdict => {
  try {
    return readOrThrow(leaf, identity);
  } catch {
    return {
      ok: false,
      problem: 'the certificate is not valid DER, or its key cannot be read: reissue it',
    };
  }
};

const readOrThrow = (leaf: X509Certificate, identity: TlsIdentity): CertificateVerdict => {
  const parts = certificateParts(leaf.raw);
  const { extensions } = parts;
  const name = identity === 'cn' ? commonNameOf(leaf) : dnsNameOf(extensions);
  if (!name.ok) return name;
  const problem = clientCertificateProblem(leaf, parts);
  if (problem !== undefined) return { ok: false, problem: `the certificate ${problem}` };
  const extensionValues = new Map<string, string>();
  for (const extension of extensions) {
    const text = extensionText(extension);
    if (text !== undefined && Buffer.byteLength(text) <= extensionBytesMax)
      extensionValues.set(extension.oid, text);
  }
  const listAddresses = listAddressesIn(extensions);
  const facts: CertificateFacts = {
    name: name.name,
    namedBy: identity,
    serial: serialOf(leaf),
    issuedAtMs: Date.parse(leaf.validFrom),
    expiresAtMs: Date.parse(leaf.validTo),
    ...(listAddresses.length > 0 && { listAddresses }),
    extensions: extensionValues,
  };
  return { ok: true, facts };
};

/** Why a realm cannot use this certificate as a trusted CA; undefined if it can. */
export const authorityProblem = (certificate: X509Certificate): string | undefined => {
  if (!certificate.ca) return "is not a CA certificate: use the CA's own certificate";
  try {
    return hasNameConstraints(certificate)
      ? 'has name constraints, which are not supported: use a CA without them'
      : undefined;
  } catch {
    return 'is not valid DER: reissue it';
  }
};

type NameVerdict =
  { readonly ok: true; readonly name: string } | { readonly ok: false; readonly problem: string };

/** One of the parts between a DNS name's dots: RFC 5280's preferred syntax in lower case, plus '_', which service names use. */
const dnsLabelPattern = /^[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?$/;

const isLowerCaseDnsName = (name: string): boolean =>
  name.split('.').every((label) => dnsLabelPattern.test(label));

const dnsNameOf = (extensions: readonly CertificateExtension[]): NameVerdict => {
  const names = dnsNamesIn(extensions);
  const [name] = names;
  if (name === undefined) {
    const problem =
      'the certificate has no DNS name (subject alternative name): issue one with the name of the agent';
    return { ok: false, problem };
  }
  if (names.length > 1) {
    const problem = `the certificate has ${names.length} DNS names (subject alternative names): issue one with exactly one`;
    return { ok: false, problem };
  }
  const shown = JSON.stringify(name.slice(0, 40));
  if (name.includes('*'))
    return {
      ok: false,
      problem: `the DNS name ${shown} is a wildcard: issue a certificate with the name of one agent`,
    };
  // Refuse upper case: DNS ignores case and keys do not, so one host could become two principals.
  if (!isLowerCaseDnsName(name)) {
    const problem = `the DNS name ${shown} must have only a-z 0-9 - _ between dots, in lower case: issue a certificate with such a name`;
    return { ok: false, problem };
  }
  return segmentProblem('DNS name', name) ?? { ok: true, name };
};

const commonNameOf = (leaf: X509Certificate): NameVerdict => {
  const [name, ...others] = commonNamesOf(leaf);
  if (name === undefined) {
    const problem = 'the certificate has no common name (CN): issue one with the name of the agent';
    return { ok: false, problem };
  }
  if (others.length > 0) {
    const problem = 'the certificate has more than one common name (CN): issue one with exactly one';
    return { ok: false, problem };
  }
  return segmentProblem('common name', name) ?? { ok: true, name };
};

/** The name becomes one segment of a key, so it must be a valid one. */
export const segmentProblem = (
  what: string,
  name: string,
): { readonly ok: false; readonly problem: string } | undefined => {
  if (isSegment(name)) return undefined;
  const shown = JSON.stringify(name.slice(0, 40));
  const problem = `the ${what} ${shown} is not a valid key segment: it must be 1 to 128 of A-Z a-z 0-9 . _ ~ @ : = -, and not . or ..`;
  return { ok: false, problem };
};
