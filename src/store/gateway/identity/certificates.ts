/** Reads a client's certificate, whose signature has been verified, into plain data. */
import type { X509Certificate } from 'node:crypto';
// Node 20: after toLegacyObject, a first import of node:tls would get a module without createSecureContext.
import 'node:tls';
import {
  certificateParts,
  derElementAt,
  derElementsIn,
  extensionText,
  objectIdentifierIn,
} from '../../../protocol/index.ts';
import type { CertificateExtension, CertificateParts, DerElement } from '../../../protocol/index.ts';
import { isSegment, parseSerial } from '../../../protocol/scopes/index.ts';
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
  /** By OID. Only extensions whose value is a single short text. */
  readonly extensions: ReadonlyMap<string, string>;
}

export type CertificateVerdict =
  | { readonly ok: true; readonly facts: CertificateFacts }
  /** For the client, and for the log. */
  | { readonly ok: false; readonly problem: string };

const clientAuthentication = '1.3.6.1.5.5.7.3.2';
const anyUsage = '2.5.29.37.0';
const keyUsages = '2.5.29.15';
const subjectAlternativeName = '2.5.29.17';
const basicConstraints = '2.5.29.19';
const nameConstraints = '2.5.29.30';
const certificatePolicies = '2.5.29.32';
const extendedUsages = '2.5.29.37';

/**
 * The extensions that are checked here. RFC 5280, 4.2, says to refuse a certificate with any other critical
 * extension.
 */
const heeded: ReadonlySet<string> = new Set([
  keyUsages,
  subjectAlternativeName,
  basicConstraints,
  certificatePolicies,
  extendedUsages,
]);

/** In the form that revocations use. */
export const serialOf = (hex: string): string => parseSerial(hex) ?? hex;

/**
 * Checks everything but the signature and the dates. `leaf` was signed by a pinned issuer. `identity`: where the
 * realm takes names from.
 */
export const readCertificate = (leaf: X509Certificate, identity: TlsIdentity): CertificateVerdict => {
  try {
    return verdictOn(leaf, identity);
  } catch {
    return {
      ok: false,
      problem: 'the certificate is not in DER, the strict form of X.509: have it issued again',
    };
  }
};

/** Texts become segments of keys, so long ones are of no use. */
const textBytesMax = 127;

const verdictOn = (leaf: X509Certificate, identity: TlsIdentity): CertificateVerdict => {
  const parts = certificateParts(leaf.raw);
  const { extensions } = parts;
  const name = identity === 'cn' ? commonNameOf(leaf) : dnsNameOf(extensions);
  if (!name.ok) return name;
  const problem = strengthProblem(leaf, parts) ?? usageProblem(leaf, extensions);
  if (problem !== undefined) return { ok: false, problem };
  const texts = new Map<string, string>();
  for (const extension of extensions) {
    const text = extensionText(extension);
    if (text !== undefined && Buffer.byteLength(text) <= textBytesMax) texts.set(extension.oid, text);
  }
  const facts: CertificateFacts = {
    name: name.name,
    namedBy: identity,
    serial: serialOf(leaf.serialNumber),
    issuedAtMs: Date.parse(leaf.validFrom),
    expiresAtMs: Date.parse(leaf.validTo),
    extensions: texts,
  };
  return { ok: true, facts };
};

/** With SHA-1 and older hashes, somebody could make another certificate with the same signature. */
const soundSignatures: ReadonlySet<string> = new Set([
  // RSA and ECDSA, each with SHA-256, SHA-384 and SHA-512.
  '1.2.840.113549.1.1.11',
  '1.2.840.113549.1.1.12',
  '1.2.840.113549.1.1.13',
  '1.2.840.10045.4.3.2',
  '1.2.840.10045.4.3.3',
  '1.2.840.10045.4.3.4',
  // Ed25519 and Ed448.
  '1.3.101.112',
  '1.3.101.113',
]);
const rsaPss = '1.2.840.113549.1.1.10';
/** SHA-256, SHA-384 and SHA-512. */
const soundHashes: ReadonlySet<string | undefined> = new Set([
  '2.16.840.1.101.3.4.2.1',
  '2.16.840.1.101.3.4.2.2',
  '2.16.840.1.101.3.4.2.3',
]);
const weakSignatures: Readonly<Record<string, string>> = {
  '1.2.840.113549.1.1.4': 'RSA and MD5',
  '1.2.840.113549.1.1.5': 'RSA and SHA-1',
  '1.2.840.10045.4.1': 'ECDSA and SHA-1',
  [rsaPss]: 'RSA-PSS and a weak or unknown hash',
};
const rsaBitsMin = 2048;

const strengthProblem = (
  leaf: X509Certificate,
  { signature, signatureHash }: CertificateParts,
): string | undefined => {
  if (!(signature === rsaPss ? soundHashes.has(signatureHash) : soundSignatures.has(signature))) {
    const what = weakSignatures[signature] ?? `the unknown algorithm ${signature}`;
    return `the certificate is signed with ${what}: have it issued with SHA-256`;
  }
  const bits = leaf.publicKey.asymmetricKeyDetails?.modulusLength;
  return bits !== undefined && bits < rsaBitsMin
    ? `the certificate's RSA key has ${bits} bits: make one with at least ${rsaBitsMin}`
    : undefined;
};

/** Of an extension whose value is a list. */
const itemsIn = ({ value }: CertificateExtension): readonly DerElement[] => [
  ...derElementsIn(value, derElementAt(value, 0)),
];

/** The first of the bits of key usage. The byte before them counts the unused ones. */
const allowsSignatures = ({ value }: CertificateExtension): boolean => {
  const { content, end } = derElementAt(value, 0);
  const [, first = 0] = value.subarray(content, end);
  return first >= 0x80;
};

const usageProblem = (
  leaf: X509Certificate,
  extensions: readonly CertificateExtension[],
): string | undefined => {
  const seen = new Set<string>();
  for (const { oid, critical } of extensions) {
    if (seen.has(oid)) return `the certificate has the extension ${oid} twice: issue one that has it once`;
    seen.add(oid);
    if (critical && !heeded.has(oid))
      return `the certificate has the critical extension ${oid}, which is not known here: issue one without it`;
  }
  if (leaf.ca) return 'the certificate belongs to an authority: issue one for the agent itself';
  const usages = extensions.find(({ oid }) => oid === keyUsages);
  if (usages !== undefined && !allowsSignatures(usages))
    return 'the certificate is not for signatures (key usage), which TLS needs: issue one that is';
  const purposes = extensions.find(({ oid }) => oid === extendedUsages);
  if (purposes === undefined) return undefined;
  const forClients = itemsIn(purposes)
    .map((item) => objectIdentifierIn(purposes.value, item))
    .some((usage) => usage === clientAuthentication || usage === anyUsage);
  return forClients
    ? undefined
    : 'the certificate is not for clients (extended key usage): issue one for client authentication';
};

/** Why an authority's certificate cannot be pinned; undefined if it can. */
export const authorityProblem = (certificate: X509Certificate): string | undefined => {
  if (!certificate.ca) return "does not belong to an authority: give the authority's own certificate";
  try {
    const constrained = certificateParts(certificate.raw).extensions.some(
      ({ oid }) => oid === nameConstraints,
    );
    return constrained ? 'has name constraints, which are not checked here: pin one without them' : undefined;
  } catch {
    return 'is not in DER, the strict form of X.509: have it issued again';
  }
};

type NameVerdict =
  { readonly ok: true; readonly name: string } | { readonly ok: false; readonly problem: string };

/**
 * The preferred syntax of RFC 5280, and '_', which names of services have. In lower case and without a dot at the
 * end.
 */
const dnsNamePattern = /^[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$/;

/** Among the kinds of alternative names. */
const dnsNameTag = 0x82;
/** The same in pieces, which DER forbids. Such a name counts, and never has the form of a DNS name. */
const dnsNameInPiecesTag = 0xa2;

const dnsNameOf = (extensions: readonly CertificateExtension[]): NameVerdict => {
  const names = extensions
    .filter(({ oid }) => oid === subjectAlternativeName)
    .flatMap((extension) =>
      itemsIn(extension)
        .filter(({ tag }) => tag === dnsNameTag || tag === dnsNameInPiecesTag)
        .map(({ content, end }) => extension.value.toString('latin1', content, end)),
    );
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
  // DNS ignores case and keys do not. So one host could become two principals.
  if (!dnsNamePattern.test(name)) {
    const problem = `the DNS name ${shown} must have only a-z 0-9 - _ between dots, in lower case: issue a certificate with such a name`;
    return { ok: false, problem };
  }
  return segmentProblem('DNS name', name) ?? { ok: true, name };
};

const commonNameOf = (leaf: X509Certificate): NameVerdict => {
  // The legacy object lists every attribute of the subject. The text form would have to be parsed.
  const names: unknown = leaf.toLegacyObject().subject?.CN;
  if (names === undefined) {
    const problem = 'the certificate has no common name (CN): issue one with the name of the agent';
    return { ok: false, problem };
  }
  if (typeof names !== 'string') {
    const problem = 'the certificate has more than one common name (CN): issue one with exactly one';
    return { ok: false, problem };
  }
  return segmentProblem('common name', names) ?? { ok: true, name: names };
};

/** The name becomes one segment of a key, so it must be a valid one. */
export const segmentProblem = (
  what: string,
  name: string,
): { readonly ok: false; readonly problem: string } | undefined => {
  if (isSegment(name)) return undefined;
  const shown = JSON.stringify(name.slice(0, 40));
  const problem = `the ${what} ${shown} is no segment of a key: it must be 1 to 128 of A-Z a-z 0-9 . _ ~ @ : = -, and not . or ..`;
  return { ok: false, problem };
};
