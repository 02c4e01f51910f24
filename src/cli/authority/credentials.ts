/** Finds certificates and revocation lists in texts. */
import { certificateFacts } from './certificate-facts.ts';
import type { CredentialFacts } from './certificate-facts.ts';
import { revocationListHead } from './revocation-list-head.ts';

const listFacts = (pem: string): CredentialFacts => {
  const { issuer, fromMs, untilMs } = revocationListHead(pem);
  // Without a date of the next list, nobody can say that this one is outdated. Servers refuse it.
  return {
    role: 'revocation list',
    name: issuer,
    issuer,
    serial: undefined,
    fromMs,
    untilMs: untilMs ?? fromMs,
  };
};

const pemPattern = /-----BEGIN (CERTIFICATE|X509 CRL)-----[\s\S]*?-----END \1-----/g;

/** A certificate or a list in PEM form. */
export interface PemCredential {
  readonly kind: 'certificate' | 'revocation list';
  readonly pem: string;
  /** Undefined: it is damaged. */
  readonly facts: CredentialFacts | undefined;
}

/** All certificates and revocation lists in the text, which may also be a YAML file that contains them. */
export const credentialsIn = (text: string): readonly PemCredential[] =>
  [...text.matchAll(pemPattern)].map(([block, label]) => {
    // In a YAML file each line is indented, and text from a terminal can have spaces at the ends.
    const pem = block.replaceAll(/^[ \t]+|(?<![ \t])[ \t]+$/gm, '');
    const isCertificate = label === 'CERTIFICATE';
    const kind = isCertificate ? 'certificate' : 'revocation list';
    try {
      return { kind, pem, facts: isCertificate ? certificateFacts(pem) : listFacts(pem) };
    } catch {
      return { kind, pem, facts: undefined };
    }
  });
