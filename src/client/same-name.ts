/** Tells a renewed certificate from another agent's, which a running program must not present: it would write and read as that agent. */
import { X509Certificate } from 'node:crypto';
import { certificateParts, commonNamesOf, dnsNamesIn } from '../lib/certificates/index.ts';

const onlyOne = (names: readonly string[]): string | undefined => (names.length === 1 ? names[0] : undefined);

/** The common name and the DNS name. A realm uses one of them, and refuses a certificate that has none or several of that kind. */
const identitiesOf = (pem: string): readonly (string | undefined)[] => {
  const identities: (string | undefined)[] = [];
  try {
    const certificate = new X509Certificate(pem);
    identities.push(onlyOne(commonNamesOf(certificate)));
    identities.push(onlyOne(dnsNamesIn(certificateParts(certificate.raw).extensions)));
  } catch {
    // The servers cannot read that name either.
  }
  return identities;
};

/** Completes the sentence "cert …". Undefined if no realm would accept the two certificates under different names. */
export const otherNameProblem = (inUse: string, replacement: string): string | undefined => {
  if (inUse === replacement) return undefined;
  const newNames = identitiesOf(replacement);
  for (const [kind, name] of identitiesOf(inUse).entries()) {
    const newName = newNames[kind];
    if (name !== undefined && newName !== undefined && newName !== name)
      return `is for ${newName}, but this process runs as ${name}: put the files of ${name} back, or restart it to become ${newName}`;
  }
  return undefined;
};
