/** The certificates in a producer's own revocation lists. These are trusted: a signature only tells whose list it is. */
import { verify } from 'node:crypto';
import type { X509Certificate } from 'node:crypto';
import { derElementAt, derElementsIn, derTags, objectIdentifierIn } from '../../protocol/index.ts';
import type { CertificateParts, DerElement } from '../../protocol/index.ts';

/** Without its end, so that a list that was cut off is found, and then cannot be read. */
const listPattern = /-----BEGIN X509 CRL-----([^-]*)/g;

const textIn = (bytes: Buffer, { tag, content, end }: DerElement): string =>
  new TextDecoder(tag === derTags.bmpString ? 'utf-16be' : 'utf-8').decode(bytes.subarray(content, end));

/** Equal for names that are equal in X.509. A list and a certificate may differ in the types of strings, in case and in spaces. */
const nameIn = (bytes: Buffer, name: DerElement): string =>
  [...derElementsIn(bytes, name)]
    .flatMap((part) => [...derElementsIn(bytes, part)])
    .map((attribute) => {
      const type = derElementAt(bytes, attribute.content);
      const text = textIn(bytes, derElementAt(bytes, type.end));
      return `${objectIdentifierIn(bytes, type)}=${text.trim().replaceAll(/\s+/g, ' ').toLowerCase()}`;
    })
    .join('\n');

const serialAt = (bytes: Buffer, begin: number): string => {
  const { content, end } = derElementAt(bytes, begin);
  return bytes.toString('latin1', content, end);
};

/** By the OIDs of signatures with RSA and ECDSA. */
const hashes: ReadonlyMap<string, string> = new Map([
  ['1.2.840.113549.1.1.11', 'sha256'],
  ['1.2.840.113549.1.1.12', 'sha384'],
  ['1.2.840.113549.1.1.13', 'sha512'],
  ['1.2.840.10045.4.3.2', 'sha256'],
  ['1.2.840.10045.4.3.3', 'sha384'],
  ['1.2.840.10045.4.3.4', 'sha512'],
]);

class List {
  readonly #name: string;
  readonly #serials = new Set<string>();
  readonly #signed: Buffer;
  readonly #hash: string | undefined;
  readonly #signature: Buffer;
  readonly #signers = new WeakMap<X509Certificate, boolean>();

  constructor(bytes: Buffer) {
    const [signed, algorithm, signature] = derElementsIn(bytes, derElementAt(bytes, 0));
    if (signed === undefined || algorithm === undefined || signature === undefined)
      throw new TypeError('a revocation list has no signature');
    this.#signed = bytes.subarray(signed.begin, signed.end);
    this.#hash = hashes.get(objectIdentifierIn(bytes, derElementAt(bytes, algorithm.content)));
    // The first byte counts unused bits.
    this.#signature = bytes.subarray(signature.content + 1, signature.end);
    const parts = [...derElementsIn(bytes, signed)];
    // A version may come first. Behind the algorithm and the authority are one or two dates, and then the entries, if there are any.
    const [, issuer, ...rest] = parts.slice(parts.findIndex(({ tag }) => tag === derTags.sequence));
    if (issuer === undefined) throw new TypeError('a revocation list names no authority');
    this.#name = nameIn(bytes, issuer);
    const entries = rest.find(({ tag }) => tag === derTags.sequence);
    if (entries === undefined) return;
    for (const entry of derElementsIn(bytes, entries)) this.#serials.add(serialAt(bytes, entry.content));
  }

  has({ issuer, serial }: CertificateParts, signer: X509Certificate): boolean {
    return (
      this.#serials.has(serialAt(serial, 0)) &&
      this.#name === nameIn(issuer, derElementAt(issuer, 0)) &&
      this.#mayBeOf(signer)
    );
  }

  /**
   * Two authorities can have the same name and the same serial numbers, as when Puppet's CA is made anew. With a signature of another
   * kind the name must do: it is better to leave out a reader than to seal for a revoked one.
   */
  #mayBeOf(authority: X509Certificate): boolean {
    if (this.#hash === undefined) return true;
    const { publicKey } = authority;
    const isOf =
      this.#signers.get(authority) ??
      (['rsa', 'ec'].includes(publicKey.asymmetricKeyType ?? '') &&
        verify(this.#hash, this.#signed, publicKey, this.#signature));
    this.#signers.set(authority, isOf);
    return isOf;
  }
}

export class Revoked {
  readonly #lists: readonly List[];

  /** `texts` are PEM. Throws if a list cannot be read. */
  constructor(texts: readonly string[]) {
    this.#lists = texts
      .flatMap((pem) => [...pem.matchAll(listPattern)])
      .map(([, base64 = '']) => new List(Buffer.from(base64, 'base64')));
  }

  /** `signer` has signed the certificate. */
  has(certificate: CertificateParts, signer: X509Certificate): boolean {
    return this.#lists.some((list) => list.has(certificate, signer));
  }
}
