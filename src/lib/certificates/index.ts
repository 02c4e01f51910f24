/** X.509 certificates and their files. */
export {
  certificateParts,
  extensionText,
  type CertificateExtension,
  type CertificateParts,
} from './certificate-parts.ts';
export { clientCertificateProblem, dnsNamesIn, skewMs } from './client-certificates.ts';
export { derElementAt, derElementsIn, derTags, objectIdentifierIn, type DerElement } from './der.ts';
export { readPem, readPemText, type PemKind } from './pem-files.ts';
export { certificateFacts, certificatesIn, type CredentialFacts } from './certificate-facts.ts';
export { credentialsIn, type PemCredential } from './credentials.ts';
export { validityState, type ValidityState } from './validity.ts';
