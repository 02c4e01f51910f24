/** Loads a CA for signing certificates and revocation lists: one that `init` created, or an external one with a common key type. */
import 'reflect-metadata';
import { createPrivateKey, webcrypto, X509Certificate as NodeCertificate } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import * as x509 from '@peculiar/x509';
import { isoTime } from '../values/index.ts';

/** The authority's files cannot be used to sign. */
class AuthorityError extends Error {
  override readonly name = 'AuthorityError';
  readonly code = 'CONFIGURATION_INVALID';
}

/** PEM texts. */
export interface Credentials {
  readonly certificate: string;
  readonly privateKey: string;
}

interface SigningAlgorithm {
  readonly name: string;
  readonly namedCurve?: string;
  readonly hash?: string;
}

export interface Signer {
  /** The exact bytes of the CA's subject. A re-encoded name might not match. */
  readonly name: x509.Name;
  readonly keyIdentifier: x509.Extension;
  readonly algorithm: SigningAlgorithm;
  readonly key: webcrypto.CryptoKey;
  /** Milliseconds since 1970. */
  readonly expiresAtMs: number;
}

/** By the curve's name in OpenSSL. */
const curves: ReadonlyMap<string, SigningAlgorithm> = new Map([
  ['prime256v1', { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }],
  ['secp384r1', { name: 'ECDSA', namedCurve: 'P-384', hash: 'SHA-384' }],
  ['secp521r1', { name: 'ECDSA', namedCurve: 'P-521', hash: 'SHA-512' }],
]);

const algorithmOf = ({ asymmetricKeyType, asymmetricKeyDetails }: KeyObject): SigningAlgorithm => {
  if (asymmetricKeyType === 'rsa') return { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' };
  if (asymmetricKeyType === 'ed25519') return { name: 'Ed25519' };
  const curve = asymmetricKeyDetails?.namedCurve ?? '';
  const algorithm = curves.get(curve);
  if (algorithm !== undefined) return algorithm;
  throw new AuthorityError(
    `the CA's key type, ${asymmetricKeyType ?? 'unknown'} ${curve}, is not supported for signing: ` +
      'use a CA with an RSA, P-256, P-384, P-521 or Ed25519 key',
  );
};

/** The authority key identifier for what this CA signs. It repeats the CA's subject key identifier, if any: OpenSSL compares the two. */
const keyIdentifierOf = (authority: x509.X509Certificate): Promise<x509.Extension> | x509.Extension => {
  const subjectKeyId = authority.getExtension(x509.SubjectKeyIdentifierExtension);
  return subjectKeyId === null
    ? x509.AuthorityKeyIdentifierExtension.create(authority.publicKey)
    : new x509.AuthorityKeyIdentifierExtension(subjectKeyId.keyId);
};

/**
 * Throws TypeError if the key is not the certificate's: the two come from files that people can mix up, and what is
 * signed would fail much later. Throws CONFIGURATION_INVALID if keys of this kind cannot sign here.
 */
export const signerOf = async (authority: Credentials): Promise<Signer> => {
  x509.cryptoProvider.set(webcrypto);
  const privateKey = createPrivateKey(authority.privateKey);
  const nativeCertificate = new NodeCertificate(authority.certificate);
  if (!nativeCertificate.checkPrivateKey(privateKey))
    throw new TypeError("the CA's private key does not match its certificate");
  const certificate = new x509.X509Certificate(nativeCertificate.raw);
  const algorithm = algorithmOf(privateKey);
  const pkcs8 = privateKey.export({ type: 'pkcs8', format: 'der' });
  return {
    name: certificate.subjectName,
    keyIdentifier: await keyIdentifierOf(certificate),
    algorithm,
    key: await webcrypto.subtle.importKey('pkcs8', pkcs8, algorithm, false, ['sign']),
    expiresAtMs: certificate.notAfter.getTime(),
  };
};

/** Also throws CONFIGURATION_INVALID if the authority has expired. `nowMs`: milliseconds since 1970. */
export const validSignerOf = async (authority: Credentials, nowMs: number): Promise<Signer> => {
  const signer = await signerOf(authority);
  if (signer.expiresAtMs > nowMs) return signer;
  throw new AuthorityError(
    `the CA ${JSON.stringify(signer.name.toString())} expired at ${isoTime(signer.expiresAtMs)}, and this machine's ` +
      `clock reads ${isoTime(nowMs)}: if the clock is correct, renew the CA first (futurestore cert renew FILE)`,
  );
};
