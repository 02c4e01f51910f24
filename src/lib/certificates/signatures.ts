/** The signature algorithms of certificates and revocation lists. */
import { constants, verify } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import { derElementsIn, derTags, firstChildOf, objectIdentifierIn } from './der.ts';
import type { DerElement } from './der.ts';

export interface SignatureAlgorithm {
  readonly oid: string;
  /** The hash's name in Node.js. Null if the algorithm has a built-in hash. Undefined if the algorithm or its hash is unknown. */
  readonly hash: string | null | undefined;
}

export const rsaPss = '1.2.840.113549.1.1.10';

const hashes: ReadonlyMap<string, string | null> = new Map([
  // RSA
  ['1.2.840.113549.1.1.5', 'sha1'],
  ['1.2.840.113549.1.1.11', 'sha256'],
  ['1.2.840.113549.1.1.12', 'sha384'],
  ['1.2.840.113549.1.1.13', 'sha512'],
  // ECDSA
  ['1.2.840.10045.4.1', 'sha1'],
  ['1.2.840.10045.4.3.2', 'sha256'],
  ['1.2.840.10045.4.3.3', 'sha384'],
  ['1.2.840.10045.4.3.4', 'sha512'],
  // Ed25519 and Ed448
  ['1.3.101.112', null],
  ['1.3.101.113', null],
]);

const pssHashes: ReadonlyMap<string, string> = new Map([
  ['1.3.14.3.2.26', 'sha1'],
  ['2.16.840.1.101.3.4.2.1', 'sha256'],
  ['2.16.840.1.101.3.4.2.2', 'sha384'],
  ['2.16.840.1.101.3.4.2.3', 'sha512'],
]);

/** RFC 4055, 3.1: the hash is the optional first parameter, and SHA-1 by default. */
const pssHashIn = (bytes: Buffer, parameters: DerElement | undefined): string | undefined => {
  if (parameters?.tag !== derTags.sequence) return undefined;
  const [firstParameter] = derElementsIn(bytes, parameters);
  if (firstParameter?.tag !== derTags.explicit0) return 'sha1';
  const hashAlgorithm = firstChildOf(bytes, firstParameter);
  const hashOid = objectIdentifierIn(bytes, firstChildOf(bytes, hashAlgorithm));
  return pssHashes.get(hashOid);
};

/** Reads an AlgorithmIdentifier: a sequence of the algorithm's OID and its optional parameters. */
export const signatureAlgorithmIn = (bytes: Buffer, identifier: DerElement): SignatureAlgorithm => {
  const [, parameters] = derElementsIn(bytes, identifier);
  const oid = objectIdentifierIn(bytes, firstChildOf(bytes, identifier));
  return { oid, hash: oid === rsaPss ? pssHashIn(bytes, parameters) : hashes.get(oid) };
};

/** Undefined if it cannot be verified here. */
export const isValidSignature = (
  { oid, hash }: SignatureAlgorithm,
  signed: Buffer,
  signature: Buffer,
  key: KeyObject,
): boolean | undefined => {
  if (hash === undefined) return undefined;
  try {
    if (oid !== rsaPss) return verify(hash, signed, key, signature);
    const isVerified = verify(hash, signed, { key, padding: constants.RSA_PKCS1_PSS_PADDING }, signature);
    if (isVerified) return true;
    // The signature may still be valid: RSA-PSS allows a second, different hash for its padding, which Node.js does not support.
    return undefined;
  } catch {
    // The key is of another type than the signature.
    return false;
  }
};
