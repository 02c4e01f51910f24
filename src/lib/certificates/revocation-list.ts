/**
 * The parser for certificate revocation lists (RFC 5280, 5.1). It reads fields in place. The X.509 libraries build an object for each
 * element, which takes seconds and hundreds of megabytes for a long list.
 *
 *     list         signed part, algorithm, signature
 *     signed part  version?, algorithm, issuer, thisUpdate, nextUpdate?, entries?, extensions?
 *
 * A `DerElement` has three offsets into the list's bytes: `begin` (of its header), `content` and `end`.
 */
import { sign } from 'node:crypto';
import type { KeyObject, X509Certificate } from 'node:crypto';
import { certificateParts, extensionsIn } from './certificate-parts.ts';
import type { CertificateExtension } from './certificate-parts.ts';
import {
  encodeDerElement,
  derElementAt,
  derElementsIn,
  derTags,
  firstChildOf,
  objectIdentifierIn,
  timeIn,
} from './der.ts';
import type { DerElement } from './der.ts';
import { pemBlock } from './pem-files.ts';
import { isValidSignature, signatureAlgorithmIn } from './signatures.ts';
import type { SignatureAlgorithm } from './signatures.ts';

/** The usual attributes of a name, by OID. */
const attributeNames: Readonly<Record<string, string>> = {
  '2.5.4.3': 'CN',
  '2.5.4.4': 'SN',
  '2.5.4.6': 'C',
  '2.5.4.7': 'L',
  '2.5.4.8': 'ST',
  '2.5.4.10': 'O',
  '2.5.4.11': 'OU',
  '2.5.4.12': 'T',
  '2.5.4.42': 'G',
  '2.5.4.43': 'I',
  '0.9.2342.19200300.100.1.25': 'DC',
  '1.2.840.113549.1.9.1': 'E',
};

const encodings: Readonly<Record<number, string>> = {
  [derTags.teletexString]: 'latin1',
  [derTags.bmpString]: 'utf-16be',
};

type Name = readonly { readonly type: string; readonly text: string }[];

/** An encoded name is a sequence of sets of attributes. Each attribute is an OID followed by a string. */
const nameIn = (bytes: Buffer, name: DerElement): Name =>
  [...derElementsIn(bytes, name)]
    .flatMap((set) => [...derElementsIn(bytes, set)])
    .map((attribute) => {
      const type = firstChildOf(bytes, attribute);
      const { tag, content, end } = derElementAt(bytes, type.end);
      const oid = objectIdentifierIn(bytes, type);
      const text = new TextDecoder(encodings[tag]).decode(bytes.subarray(content, end));
      return { type: attributeNames[oid] ?? oid, text };
    });

/** Names are equal in X.509 even if they differ in string types, case and spaces. */
const comparable = (name: Name): string =>
  name.map(({ type, text }) => `${type}=${text.trim().replaceAll(/\s+/g, ' ').toLowerCase()}`).join('\n');

/** The encoded elements of the sequence in `bytes`. The first byte of each is its tag. */
const partsOf = (bytes: Buffer): Buffer[] =>
  Array.from(derElementsIn(bytes, derElementAt(bytes, 0)), ({ begin, end }) => bytes.subarray(begin, end));

export class RevocationList {
  /** Milliseconds since 1970. */
  readonly fromMs: number;
  /** Undefined if the list has no date for its next update. */
  readonly untilMs: number | undefined;
  readonly extensions: readonly CertificateExtension[];
  readonly #bytes: Buffer;
  readonly #issuer: Name;
  readonly #entries: DerElement | undefined;
  readonly #signedBytes: Buffer;
  readonly #algorithm: SignatureAlgorithm;
  readonly #signature: Buffer;

  /** `pem`: one list. Throws if it is damaged. The entries are not read yet. */
  constructor(pem: string) {
    const bytes = Buffer.from(pem.replaceAll(/-----[^-]+-----/g, ''), 'base64');
    const [signed, algorithm, signature] = derElementsIn(bytes, derElementAt(bytes, 0));
    if (signed?.tag !== derTags.sequence || algorithm === undefined || signature?.tag !== derTags.bits)
      throw new TypeError('not a revocation list');
    const fields = [...derElementsIn(bytes, signed)];
    // Removes and returns the next field if it has one of these tags. Several fields are optional.
    const takeField = (...tags: number[]): DerElement | undefined =>
      tags.includes(fields[0]?.tag ?? 0) ? fields.shift() : undefined;
    // Skip the version, and a copy of the algorithm.
    takeField(derTags.integer);
    takeField(derTags.sequence);
    const issuer = takeField(derTags.sequence);
    const thisUpdate = takeField(derTags.utcTime, derTags.generalizedTime);
    const nextUpdate = takeField(derTags.utcTime, derTags.generalizedTime);
    this.#entries = takeField(derTags.sequence);
    const extensions = takeField(derTags.explicit0);
    if (issuer === undefined || thisUpdate === undefined || fields.length > 0)
      throw new TypeError('not a revocation list');
    this.fromMs = timeIn(bytes, thisUpdate);
    this.untilMs = nextUpdate && timeIn(bytes, nextUpdate);
    this.extensions = extensionsIn(bytes, extensions);
    this.#bytes = bytes;
    this.#issuer = nameIn(bytes, issuer);
    this.#signedBytes = bytes.subarray(signed.begin, signed.end);
    this.#algorithm = signatureAlgorithmIn(bytes, algorithm);
    // Skip the first byte of the bit string, which counts its unused bits.
    this.#signature = bytes.subarray(signature.content + 1, signature.end);
  }

  /** Such as "O=Shop, CN=Shop CA". */
  get issuer(): string {
    return this.#issuer.map(({ type, text }) => `${type}=${text}`).join(', ');
  }

  get issuerCommonName(): string | undefined {
    return this.#issuer.find(({ type }) => type === 'CN')?.text;
  }

  /** Whether the list claims to be from this authority. */
  namesIssuer(authority: X509Certificate): boolean {
    const { subject } = certificateParts(authority.raw);
    return comparable(nameIn(subject, derElementAt(subject, 0))) === comparable(this.#issuer);
  }

  /** Undefined if the signature cannot be verified here. */
  isSignedBy({ publicKey }: X509Certificate): boolean | undefined {
    return isValidSignature(this.#algorithm, this.#signedBytes, this.#signature, publicKey);
  }

  /** The revoked serial numbers, in lower-case hex without leading zeros. Throws at a damaged entry. */
  *serials(): Generator<string, void> {
    const bytes = this.#bytes;
    if (this.#entries === undefined) return;
    for (const entry of derElementsIn(bytes, this.#entries)) {
      const { tag, content, end } = firstChildOf(bytes, entry);
      if (tag !== derTags.integer) throw new TypeError('an entry has no serial number');
      const hex = bytes.toString('hex', content, end);
      yield hex.replace(/^0+(?=.)/, '');
      // With the sign bit set, the number is negative, or the CA forgot the zero byte before a positive one. Both readings are revoked:
      // the byte 0xff yields "ff" and "-1".
      const hasSignBit = (bytes[content] ?? 0) >= 0x80;
      if (hasSignBit) yield BigInt.asIntN(4 * hex.length, BigInt(`0x${hex}`)).toString(16);
    }
  }

  /** Copies the entries of `other` byte for byte into this list, which must have none. Returns the result, signed again, as PEM. */
  withEntriesOf(other: RevocationList, privateKey: KeyObject): string {
    const fields = partsOf(this.#signedBytes);
    if (other.#entries !== undefined) {
      const entries = other.#bytes.subarray(other.#entries.begin, other.#entries.end);
      const hasExtensions = fields.at(-1)?.[0] === derTags.explicit0;
      const entriesIndex = hasExtensions ? fields.length - 1 : fields.length;
      fields.splice(entriesIndex, 0, entries);
    }
    const signed = encodeDerElement(derTags.sequence, fields);
    const noUnusedBits = Buffer.of(0);
    const signature = encodeDerElement(derTags.bits, [
      noUnusedBits,
      sign(this.#algorithm.hash, signed, privateKey),
    ]);
    // A list is [signed part, algorithm, signature]. Only the algorithm stays the same.
    const list = encodeDerElement(derTags.sequence, partsOf(this.#bytes).with(0, signed).with(2, signature));
    return pemBlock('X509 CRL', list.toString('base64'));
  }
}

/** The pattern omits the END line, so that a truncated list is found and then fails to parse. */
const listPattern = /-----BEGIN X509 CRL-----[^-]*/g;

/** Throws if one of them is damaged. */
export const revocationListsIn = (pem: string): readonly RevocationList[] =>
  (pem.match(listPattern) ?? []).map((block) => new RevocationList(block));
