/** Predicts whether OpenSSL accepts a certificate from one end of a TLS connection, so that a file can be refused before it is used. */
import type { X509Certificate } from 'node:crypto';
import { certificateParts } from './certificate-parts.ts';
import type { CertificateExtension } from './certificate-parts.ts';
import { issuersOf } from './certificates.ts';
import { derElementAt } from './der.ts';

type TlsRole = 'server' | 'client';

const keyUsageOid = '2.5.29.15';
const netscapeTypeOid = '2.16.840.1.113730.1.1';

/** For each role, the extended key usages and the flags of which one is enough. */
const allowedBy = {
  server: {
    // The last two are Server Gated Cryptography.
    purposes: ['1.3.6.1.5.5.7.3.1', '1.3.6.1.4.1.311.10.3.3', '2.16.840.1.113730.4.1'],
    // Digital signature, key encipherment, key agreement.
    keyUsages: 0x80 | 0x20 | 0x08,
    netscapeTypes: 0x40,
  },
  client: { purposes: ['1.3.6.1.5.5.7.3.2'], keyUsages: 0x80 | 0x08, netscapeTypes: 0x80 },
};

/** The extensions that may be critical: `X509_supported_extension` in OpenSSL. */
const supportedExtensions: ReadonlySet<string> = new Set([
  ...[15, 17, 19, 30, 31, 32, 33, 36, 37, 54].map((number) => `2.5.29.${number}`),
  ...['1.7', '1.8', '1.14', '48.1.5'].map((numbers) => `1.3.6.1.5.5.7.${numbers}`),
  netscapeTypeOid,
]);

const extensionsOf = ({ raw }: X509Certificate): readonly CertificateExtension[] => {
  try {
    return certificateParts(raw).extensions;
  } catch {
    // OpenSSL tolerates encodings that are not DER, so they are no reason to refuse.
    return [];
  }
};

/** The value is a bit string: one byte that counts the unused bits, and then the flags. */
const hasAnyFlag = ({ value }: CertificateExtension, flags: number): boolean => {
  const { content, end } = derElementAt(value, 0);
  return ((value.subarray(content, end)[1] ?? 0) & flags) !== 0;
};

/**
 * Why the certificate cannot be used in this role, or as a CA for it. The result completes the sentence "the certificate …".
 */
export const tlsRoleProblem = (
  certificate: X509Certificate,
  role: TlsRole,
  isIssuer = false,
): string | undefined => {
  const { purposes, keyUsages, netscapeTypes } = allowedBy[role];
  const refusal = `does not allow ${role} authentication`;
  // Despite its name, `keyUsage` has the extended key usages.
  const allowed = certificate.keyUsage ?? purposes;
  if (!allowed.some((oid) => purposes.includes(oid))) return `${refusal} (extended key usage)`;
  for (const extension of extensionsOf(certificate)) {
    const { oid, critical } = extension;
    if (critical && !supportedExtensions.has(oid)) return `has the unsupported critical extension ${oid}`;
    if (isIssuer) continue;
    if (oid === keyUsageOid && !hasAnyFlag(extension, keyUsages))
      return 'does not allow digital signatures (key usage)';
    if (oid === netscapeTypeOid && !hasAnyFlag(extension, netscapeTypes))
      return `${refusal} (Netscape certificate type)`;
  }
  return undefined;
};

/**
 * Whether the first of `presented` leads to a root in `trusted`, through certificates that are all usable. As in TLS, intermediates may
 * come from either list.
 */
export const leadsToRoot = (
  presented: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  isUsable: (certificate: X509Certificate) => boolean = () => true,
): boolean => {
  const chain = new Set(presented.slice(0, 1).filter(isUsable));
  const candidates = [...presented, ...trusted].filter(isUsable);
  // Iterating over a Set also visits the entries added meanwhile, so this follows the issuers all the way up.
  for (const certificate of chain) {
    for (const issuer of issuersOf(certificate, candidates)) chain.add(issuer);
  }
  const fingerprints = new Set([...chain].map(({ fingerprint256 }) => fingerprint256));
  return trusted.some((one) => one.subject === one.issuer && fingerprints.has(one.fingerprint256));
};
