/** What OpenSSL reports about a certificate, in the forms that the rest of the program uses. */
import { X509Certificate } from 'node:crypto';
import process from 'node:process';
import type { SecureContextOptions } from 'node:tls';

const certificatePattern = /-----BEGIN CERTIFICATE-----[^]*?-----END CERTIFICATE-----/g;

export const certificateBlocks = (pem: string): readonly string[] => pem.match(certificatePattern) ?? [];

/** Parses all certificates in the PEM text. Throws if one is damaged. */
export const certificatesIn = (pem: string): readonly X509Certificate[] =>
  certificateBlocks(pem).map((block) => new X509Certificate(block));

/** The common names (CN). They are read from the legacy object, which lists each attribute, so that no string has to be parsed. */
export const commonNamesOf = (
  certificate: X509Certificate,
  part: 'subject' | 'issuer' = 'subject',
): readonly string[] => {
  // If `toLegacyObject` is the first to load TLS, Node.js 26 leaves `tls.createSecureContext` undefined, and every connection fails.
  process.getBuiltinModule('node:tls');
  return [certificate.toLegacyObject()[part]?.CN ?? []].flat();
};

/** Lower-case hex without leading zeros. Some CAs issue negative numbers, which start with a minus sign. */
export const serialOf = ({ serialNumber }: X509Certificate): string =>
  serialNumber.toLowerCase().replace(/^(-?)0+(?=.)/, '$1');

/** Checks the issuer's name and the signature, because two authorities can have the same name. */
export const isIssuedBy = (certificate: X509Certificate, authority: X509Certificate): boolean =>
  certificate.checkIssued(authority) && certificate.verify(authority.publicKey);

/** The CAs among `candidates` that issued the certificate. Several, if a CA was renewed with the same key. */
export const issuersOf = (
  certificate: X509Certificate,
  candidates: readonly X509Certificate[],
): readonly X509Certificate[] => candidates.filter((one) => one.ca && isIssuedBy(certificate, one));

/** Whether a certificate in `bundle` has the same public key as `certificate`. Both are PEM. */
export const hasKeyOf = (bundle: string, certificate: string): boolean => {
  const { publicKey } = new X509Certificate(certificate);
  return certificatesIn(bundle).some((one) => one.publicKey.equals(publicKey));
};

/**
 * The options of a TLS client that trusts only `ca` (PEM), or Node's default CAs without it. Vault and cert-manager often deliver only
 * the issuing CA, which OpenSSL would not trust without its root.
 */
export const trusting = (ca: string | Buffer | undefined): SecureContextOptions =>
  ca === undefined ? {} : { ca, allowPartialTrustChain: true };
