/**
 * The parts of a certificate that Node.js does not show. Only for certificates that it has parsed. The library for certificates
 * takes 2 ms for each, nearly as long as a TLS handshake.
 */
import { derElementAt, derElementsIn, derTags, objectIdentifierIn } from './der.ts';
import type { DerElement } from './der.ts';

export interface CertificateExtension {
  readonly oid: string;
  readonly critical: boolean;
  /** As DER. */
  readonly value: Buffer;
}

export interface CertificateParts {
  /** As DER, as they also stand in revocation lists. */
  readonly serial: Buffer;
  readonly issuer: Buffer;
  /** Without its algorithm. */
  readonly publicKey: Buffer;
  /** The OID of the signature's algorithm. */
  readonly signature: string;
  /** The OID of the hash, if the algorithm's parameters name one, as those of RSA-PSS do. */
  readonly signatureHash: string | undefined;
  readonly extensions: readonly CertificateExtension[];
}

/** RFC 5280, 4.1, and RFC 4055, 3.1. */
const optionalParts = { version: 0xa0, extensions: 0xa3, hash: 0xa0 } as const;

const extensionIn = (raw: Buffer, extension: DerElement): CertificateExtension => {
  const parts = [...derElementsIn(raw, extension)];
  const [id, flag] = parts;
  const value = parts.at(-1);
  if (id === undefined || value?.tag !== derTags.octets) throw new TypeError('an extension has no value');
  return {
    oid: objectIdentifierIn(raw, id),
    critical: flag?.tag === derTags.boolean && raw[flag.content] !== 0,
    value: raw.subarray(value.content, value.end),
  };
};

const firstIn = (raw: Buffer, { content }: DerElement): DerElement => derElementAt(raw, content);

const hashIn = (raw: Buffer, parameters: DerElement | undefined): string | undefined => {
  if (parameters?.tag !== derTags.sequence) return undefined;
  const [hash] = derElementsIn(raw, parameters);
  if (hash?.tag !== optionalParts.hash) return undefined;
  return objectIdentifierIn(raw, firstIn(raw, firstIn(raw, hash)));
};

/** Throws for the loose forms that OpenSSL also takes, in which a part could be overlooked. */
export const certificateParts = (raw: Buffer): CertificateParts => {
  const parts = [...derElementsIn(raw, firstIn(raw, derElementAt(raw, 0)))];
  const [serial, algorithm, issuer, _dates, _subject, keyInfo] = parts.filter(
    ({ tag }) => tag !== optionalParts.version,
  );
  const [signature, parameters] = algorithm === undefined ? [] : derElementsIn(raw, algorithm);
  const [, key] = keyInfo === undefined ? [] : derElementsIn(raw, keyInfo);
  if (serial === undefined || signature === undefined || issuer === undefined || key === undefined)
    throw new TypeError('this is no certificate');
  const extensions = parts.find(({ tag }) => tag === optionalParts.extensions);
  return {
    serial: raw.subarray(serial.begin, serial.end),
    issuer: raw.subarray(issuer.begin, issuer.end),
    // The first byte counts unused bits.
    publicKey: raw.subarray(key.content + 1, key.end),
    signature: objectIdentifierIn(raw, signature),
    signatureHash: hashIn(raw, parameters),
    extensions:
      extensions === undefined
        ? []
        : Array.from(derElementsIn(raw, firstIn(raw, extensions)), (one) => extensionIn(raw, one)),
  };
};

/** UTF8String, PrintableString and IA5String: Puppet and OpenSSL write texts with these types. */
const textTags: ReadonlySet<number> = new Set([0x0c, 0x13, 0x16]);
const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * The text in an extension, or undefined if its value is anything but a single string. Puppet has written extensions in this way
 * since version 4.
 */
export const extensionText = ({ value }: CertificateExtension): string | undefined => {
  if (!textTags.has(value[0] ?? 0)) return undefined;
  try {
    const { content, end } = derElementAt(value, 0);
    return end === value.length ? strictUtf8.decode(value.subarray(content)) : undefined;
  } catch {
    return undefined;
  }
};
