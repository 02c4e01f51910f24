/**
 * Creates certificate authorities, and issues and renews certificates and revocation lists. PEM in, PEM out; no files. May call `lib/certificates`.
 *
 * This is the only module that uses `@peculiar/x509`, which is large. Servers, relays and client commands must not load it.
 */
export {
  alternativeNamesOf,
  authorityDays,
  commonNameLengthMax,
  createAuthority,
  issueLeaf,
  leafDays,
  leafDaysMax,
  leafDaysMin,
  renewAuthority,
  renewLeaf,
  type LeafOptions,
  type Renewal,
} from './certificates.ts';
export { renewRevocationList } from './revocation-lists.ts';
export type { Credentials } from './signer.ts';
