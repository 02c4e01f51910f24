/**
 * Sealed values: a producer encrypts a value on its own machine for the certificates that its readers have, and they open it on
 * theirs. Servers, their disks and snapshots have only the encrypted form.
 *
 * May call protocol. Loaded only when a value is sealed or opened, because it needs a library for JWE.
 *
 * Promises:
 * - A certificate counts only if the producer's own files say so: an authority of readers has signed it for that name, it is valid,
 *   and no revocation list names it. A choice such as role=web goes by the certificate's own extension.
 * - A sealed value can be opened only under the key and in the generation for which it was sealed.
 * - The same value for the same readers begins no new generation.
 */
export { certificatesIn, hasSigned, namesIn } from './certificates.ts';
export type { Trust } from './certificates.ts';
export { decrypt, encrypt, isFor } from './envelopes.ts';
export { certificateKey } from './readers.ts';
export { Seals } from './seals.ts';
export type { Resolve, SealCredentials, SealedResult, SealPort } from './seals.ts';
