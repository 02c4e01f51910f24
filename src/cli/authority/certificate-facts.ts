/** Reads what a certificate says about itself. It needs no library, so that a relay stays small. */
import { X509Certificate } from 'node:crypto';
// Node 20: after toLegacyObject, a first import of node:tls would get a module without createSecureContext.
import 'node:tls';
import type { Validity } from './validity.ts';

type CredentialRole = 'authority' | 'server' | 'client' | 'server and client' | 'revocation list';

export interface CredentialFacts extends Validity {
  readonly role: CredentialRole;
  /** The common name (of a revocation list: its authority's), or else the whole subject. */
  readonly name: string;
  readonly issuer: string;
  /** Hexadecimal; undefined for a revocation list. */
  readonly serial: string | undefined;
}

const textOf = (value: unknown): string | undefined =>
  Array.isArray(value) ? value.map(String).join(', ') : typeof value === 'string' ? value : undefined;

const serverUsage = '1.3.6.1.5.5.7.3.1';
const clientUsage = '1.3.6.1.5.5.7.3.2';

const roleOf = (certificate: X509Certificate): CredentialRole => {
  if (certificate.ca) return 'authority';
  // A certificate that names no usage may be used for both.
  const usages = certificate.keyUsage ?? [serverUsage, clientUsage];
  if (!usages.includes(clientUsage)) return 'server';
  return usages.includes(serverUsage) ? 'server and client' : 'client';
};

export const certificateFacts = (pem: string): CredentialFacts => {
  const certificate = new X509Certificate(pem);
  const legacy = certificate.toLegacyObject();
  return {
    role: roleOf(certificate),
    name: textOf(legacy.subject?.CN) ?? certificate.subject.replaceAll('\n', ', '),
    issuer: textOf(legacy.issuer?.CN) ?? certificate.issuer.replaceAll('\n', ', '),
    serial: certificate.serialNumber.toLowerCase(),
    fromMs: Date.parse(certificate.validFrom),
    untilMs: Date.parse(certificate.validTo),
  };
};

const certificatePattern = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----/g;

/** All certificates in the text. Throws if one of them is damaged. */
export const certificatesIn = (text: string): readonly CredentialFacts[] =>
  (text.match(certificatePattern) ?? []).map((pem) => certificateFacts(pem));
