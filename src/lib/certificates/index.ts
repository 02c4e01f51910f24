/**
 * Reads and validates X.509 certificates, revocation lists (CRLs) and their PEM files, for servers, clients and the command.
 *
 * The OpenSSL inside Node.js parses certificates, matches them with their issuers and verifies every signature. Node.js exposes neither
 * extensions, nor CRLs, nor path validation outside of a handshake, so `der.ts` locates those fields. No code outside this module reads DER.
 *
 * Guarantees:
 * - It loads no npm package. Issuing, which needs one, is in `lib/issuing`.
 * - Verdicts equal those of `openssl verify`, except where `test/lib/certificates/openssl.test.ts` gives a reason.
 */
export {
  certificateParts,
  extensionText,
  type CertificateExtension,
  type CertificateParts,
} from './certificate-parts.ts';
export {
  certificateBlocks,
  certificatesIn,
  commonNamesOf,
  hasKeyOf,
  isIssuedBy,
  issuersOf,
  serialOf,
  trusting,
} from './certificates.ts';
export { clientCertificateProblem, clientPemProblem, dnsNamesIn } from './client-certificates.ts';
export { certificateFacts, credentialsIn, type CredentialFacts, type PemCredential } from './credentials.ts';
export { listAddressesIn, listScopeOf, type ListScope } from './list-scope.ts';
export { hasNameConstraints, permitsName } from './name-constraints.ts';
export {
  authorityOf,
  pathProblems,
  pathsFrom,
  type Authority,
  type Path,
  type PathProblem,
  type RevokedSerials,
} from './paths.ts';
export { isDer, readPem, readPemText, type PemKind } from './pem-files.ts';
export { RevocationList, revocationListsIn } from './revocation-list.ts';
export { leadsToRoot, tlsRoleProblem } from './tls-roles.ts';
export { allowedClockSkewMs, validityOf, validityState, type ValidityState } from './validity.ts';
