/** The DNS names for which an authority may issue certificates (RFC 5280, 4.2.1.10). */
import type { X509Certificate } from 'node:crypto';
import { certificateParts } from './certificate-parts.ts';
import { derElementAt, derElementsIn, derTags, firstChildOf } from './der.ts';

const nameConstraintsOid = '2.5.29.30';
const permittedSubtreesTag = derTags.explicit0;

const constraintsOf = (authority: X509Certificate): Buffer | undefined =>
  certificateParts(authority.raw).extensions.find(({ oid }) => oid === nameConstraintsOid)?.value;

/** Throws if the certificate is not in DER. */
export const hasNameConstraints = (authority: X509Certificate): boolean =>
  constraintsOf(authority) !== undefined;

/** "example.com" covers itself and its subdomains, and ".example.com" only the subdomains. An empty domain covers all names. */
const isWithin = (name: string, domain: string): boolean =>
  domain === '' || name === domain || name.endsWith(domain.startsWith('.') ? domain : `.${domain}`);

/**
 * Whether the authority may issue a certificate for this name. As in OpenSSL, a name without a dot is not a DNS name, and always passes.
 * Throws if the certificate is not in DER.
 */
export const permitsName = (authority: X509Certificate, name: string): boolean => {
  const bytes = constraintsOf(authority);
  if (bytes === undefined || !name.includes('.')) return true;
  // The extension has up to two lists of "subtrees": the permitted names and the excluded ones. The name must pass both.
  return [...derElementsIn(bytes, derElementAt(bytes, 0))].every((subtrees) => {
    const domains = [...derElementsIn(bytes, subtrees)]
      .map((subtree) => firstChildOf(bytes, subtree))
      .filter(({ tag }) => tag === derTags.dnsName)
      .map(({ content, end }) => bytes.toString('latin1', content, end).toLowerCase());
    const matches = domains.some((domain) => isWithin(name.toLowerCase(), domain));
    const isPermittedList = subtrees.tag === permittedSubtreesTag;
    // A permitted list without DNS names does not restrict them.
    if (isPermittedList) return matches || domains.length === 0;
    return !matches;
  });
};
