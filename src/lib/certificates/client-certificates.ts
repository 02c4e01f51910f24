/** The requirements for a client certificate. Servers check them, and so do producers who seal a value for the client. */
import { X509Certificate } from 'node:crypto';
import { certificateParts } from './certificate-parts.ts';
import type { CertificateExtension, CertificateParts } from './certificate-parts.ts';
import { derElementAt, derElementsIn, derTags, objectIdentifierIn } from './der.ts';
import type { DerElement } from './der.ts';
import { rsaPss } from './signatures.ts';

const clientAuthenticationOid = '1.3.6.1.5.5.7.3.2';
const anyUsageOid = '2.5.29.37.0';
const keyUsageOid = '2.5.29.15';
const subjectAlternativeNameOid = '2.5.29.17';
const basicConstraintsOid = '2.5.29.19';
const certificatePoliciesOid = '2.5.29.32';
const extendedKeyUsageOid = '2.5.29.37';

/**
 * The extensions that are checked here. RFC 5280, 4.2, says to refuse a certificate with any other critical
 * extension.
 */
const supportedExtensions: ReadonlySet<string> = new Set([
  keyUsageOid,
  subjectAlternativeNameOid,
  basicConstraintsOid,
  certificatePoliciesOid,
  extendedKeyUsageOid,
]);

/** With SHA-1 and older hashes, an attacker could make another certificate with the same signature. */
const weakSignatures: Readonly<Record<string, string>> = {
  '1.2.840.113549.1.1.4': 'RSA and MD5',
  '1.2.840.113549.1.1.5': 'RSA and SHA-1',
  '1.2.840.10045.4.1': 'ECDSA and SHA-1',
  [rsaPss]: 'RSA-PSS and a weak or unknown hash',
};
const rsaBitsMin = 2048;
/** The length of an Ed25519 key, the shortest kind. */
const keyBytesMin = 32;

const strengthProblem = (
  leaf: X509Certificate,
  { signature: { oid, hash }, publicKey }: CertificateParts,
): string | undefined => {
  if (hash === undefined || hash === 'sha1') {
    const what = weakSignatures[oid] ?? `the unknown algorithm ${oid}`;
    return `is signed with ${what}: reissue it with SHA-256`;
  }
  // Check the length first, so that Node.js never reads the details of a one-byte key (the point at infinity).
  if (publicKey.length < keyBytesMin) return 'has a key that is far too short: generate a new key';
  const bits = leaf.publicKey.asymmetricKeyDetails?.modulusLength;
  return bits !== undefined && bits < rsaBitsMin
    ? `has an RSA key of ${bits} bits: generate one with at least ${rsaBitsMin}`
    : undefined;
};

/** The elements of an extension whose value is a sequence. */
const itemsIn = ({ value }: CertificateExtension): readonly DerElement[] => [
  ...derElementsIn(value, derElementAt(value, 0)),
];

const digitalSignatureBit = 0x80;

/** Key usage is a DER bit string: one byte that counts the unused bits, and then the flags. */
const allowsSignatures = ({ value }: CertificateExtension): boolean => {
  const { content, end } = derElementAt(value, 0);
  const [, flags = 0] = value.subarray(content, end);
  return (flags & digitalSignatureBit) !== 0;
};

const usageProblem = (
  leaf: X509Certificate,
  extensions: readonly CertificateExtension[],
): string | undefined => {
  const seen = new Set<string>();
  for (const { oid, critical } of extensions) {
    if (seen.has(oid)) return `has the extension ${oid} twice: reissue it without the duplicate`;
    seen.add(oid);
    if (critical && !supportedExtensions.has(oid))
      return `has the unsupported critical extension ${oid}: issue one without it`;
  }
  if (leaf.ca) return 'is a CA certificate: issue one for the agent itself';
  const usages = extensions.find(({ oid }) => oid === keyUsageOid);
  if (usages !== undefined && !allowsSignatures(usages))
    return 'does not allow digital signatures (key usage), which TLS needs: issue one that does';
  const purposes = extensions.find(({ oid }) => oid === extendedKeyUsageOid);
  if (purposes === undefined) return undefined;
  const forClients = itemsIn(purposes)
    .map((item) => objectIdentifierIn(purposes.value, item))
    .some((usage) => usage === clientAuthenticationOid || usage === anyUsageOid);
  return forClients
    ? undefined
    : 'is not for clients (extended key usage): issue one for client authentication';
};

/**
 * Why the certificate is too weak, or not meant for a client. The result completes the sentence "the certificate …". Throws if the key
 * or a key usage extension cannot be read.
 */
export const clientCertificateProblem = (
  leaf: X509Certificate,
  parts: CertificateParts,
): string | undefined => strengthProblem(leaf, parts) ?? usageProblem(leaf, parts.extensions);

/** The same for the first certificate in PEM text, so that a client can check its own. Never throws. */
export const clientPemProblem = (pem: string): string | undefined => {
  try {
    const leaf = new X509Certificate(pem);
    return clientCertificateProblem(leaf, certificateParts(leaf.raw));
  } catch {
    return 'is not valid DER, or its key cannot be read: reissue it';
  }
};

const constructedDnsNameTag = 0xa2;

/** Throws if the alternative names cannot be read. */
export const dnsNamesIn = (extensions: readonly CertificateExtension[]): readonly string[] => {
  const names: string[] = [];
  for (const extension of extensions) {
    if (extension.oid !== subjectAlternativeNameOid) continue;
    for (const { tag, content, end } of itemsIn(extension)) {
      // DER forbids constructed encoding, but OpenSSL reads such a name, so it must not be silently skipped.
      if (tag === constructedDnsNameTag)
        throw new TypeError('a DNS name uses constructed encoding, which DER forbids');
      if (tag === derTags.dnsName) names.push(extension.value.toString('latin1', content, end));
    }
  }
  return names;
};
