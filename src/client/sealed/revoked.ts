/** The certificates in a producer's own revocation lists. These are trusted, so their signatures are not checked. */
import { derElementAt, derElementsIn, derTags, objectIdentifierIn } from '../../protocol/index.ts';
import type { CertificateParts, DerElement } from '../../protocol/index.ts';

const listPattern = /-----BEGIN X509 CRL-----([^-]+)-----END X509 CRL-----/g;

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

export class Revoked {
  /** By the names of authorities. */
  readonly #serials = new Map<string, Set<string>>();

  /** `texts` are PEM. Throws if a list cannot be read. */
  constructor(texts: readonly string[]) {
    for (const [, base64 = ''] of texts.flatMap((pem) => [...pem.matchAll(listPattern)]))
      this.#add(Buffer.from(base64, 'base64'));
  }

  has({ issuer, serial }: CertificateParts): boolean {
    return this.#serials.get(nameIn(issuer, derElementAt(issuer, 0)))?.has(serialAt(serial, 0)) === true;
  }

  #add(list: Buffer): void {
    const parts = [...derElementsIn(list, derElementAt(list, derElementAt(list, 0).content))];
    // A version may come first. Behind the algorithm and the authority are one or two dates, and then the entries, if there are any.
    const [, issuer, ...rest] = parts.slice(parts.findIndex(({ tag }) => tag === derTags.sequence));
    if (issuer === undefined) throw new TypeError('a revocation list names no authority');
    const name = nameIn(list, issuer);
    const serials = this.#serials.get(name) ?? new Set<string>();
    this.#serials.set(name, serials);
    const entries = rest.find(({ tag }) => tag === derTags.sequence);
    if (entries === undefined) return;
    for (const entry of derElementsIn(list, entries)) serials.add(serialAt(list, entry.content));
  }
}
