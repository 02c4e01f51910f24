/**
 * Finds elements in DER, the binary form of certificates and revocation lists, without reading the rest of them.
 *
 * An element is a tag byte, a length and the content. A length below 0x80 is one byte. Otherwise the first byte is 0x80 plus the number of
 * length bytes that follow.
 */

export interface DerElement {
  readonly tag: number;
  /** Byte offsets of the element's tag, its content and its end. */
  readonly begin: number;
  readonly content: number;
  readonly end: number;
}

export const derTags = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  objectIdentifier: 0x06,
  teletexString: 0x14,
  utcTime: 0x17,
  generalizedTime: 0x18,
  bmpString: 0x1e,
  sequence: 0x30,
  /** A choice of GeneralName. */
  dnsName: 0x82,
  /** The fields that ASN.1 marks with [0] and [3]. */
  explicit0: 0xa0,
  explicit3: 0xa3,
} as const;

/** The bit in the first length byte which says that more length bytes follow. On its own, it means an indefinite length. */
const longLengthFlag = 0x80;
/** If all these bits of the tag byte are set, the tag continues in further bytes. */
const multiByteTagBits = 0x1f;

/** Throws if the element is truncated, or has an indefinite length or a multi-byte tag. */
export const derElementAt = (bytes: Buffer, begin: number): DerElement => {
  const tag = bytes.readUInt8(begin);
  const lengthByte = bytes.readUInt8(begin + 1);
  if (lengthByte === longLengthFlag || (tag & multiByteTagBits) === multiByteTagBits)
    throw new TypeError('an element has an unsupported encoding');
  const isLong = lengthByte > longLengthFlag;
  const extraLengthBytes = isLong ? lengthByte - longLengthFlag : 0;
  const length = isLong ? bytes.readUIntBE(begin + 2, extraLengthBytes) : lengthByte;
  const content = begin + 2 + extraLengthBytes;
  const end = content + length;
  if (end > bytes.length) throw new RangeError('the last element is truncated');
  return { tag, begin, content, end };
};

/** For example, 5 is [0x05], and 0x1234 is [0x82, 0x12, 0x34]. */
const encodeLength = (length: number): readonly number[] => {
  if (length < longLengthFlag) return [length];
  const bigEndian: number[] = [];
  for (let rest = length; rest > 0; rest >>= 8) bigEndian.unshift(rest & 0xff);
  return [longLengthFlag + bigEndian.length, ...bigEndian];
};

/** Encodes an element whose content is these parts. */
export const encodeDerElement = (tag: number, parts: readonly Buffer[]): Buffer => {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.of(tag, ...encodeLength(content.length)), content]);
};

/** The elements inside this one, in order. */
export function* derElementsIn(bytes: Buffer, { content, end }: DerElement): Generator<DerElement, void> {
  for (let at = content; at < end;) {
    const element = derElementAt(bytes, at);
    if (element.end > end) throw new RangeError('an element is longer than its parent');
    yield element;
    at = element.end;
  }
}

/** Throws if the element is empty. */
export const firstChildOf = (bytes: Buffer, { content, end }: DerElement): DerElement => {
  const first = derElementAt(bytes, content);
  if (first.end > end) throw new RangeError('an element is longer than its parent');
  return first;
};

/** UTCTime starts with a two-digit year, which stands for 1950 to 2049. */
const withCentury = (utcTime: string): string => (utcTime < '50' ? `20${utcTime}` : `19${utcTime}`);

/** YYYYMMDDhhmmssZ, such as 20261231235959Z. A fraction of a second is ignored. */
const generalizedTimePattern = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(?:\.\d+)?Z$/;

/** In milliseconds since 1970. Throws unless the element is a time in UTC. */
export const timeIn = (bytes: Buffer, { tag, content, end }: DerElement): number => {
  const text = bytes.toString('latin1', content, end);
  const match = generalizedTimePattern.exec(tag === derTags.generalizedTime ? text : withCentury(text));
  if (match === null) throw new TypeError('a time cannot be read');
  const date = match.slice(1, 4).join('-');
  const timeOfDay = match.slice(4).join(':');
  const ms = Date.parse(`${date}T${timeOfDay}Z`);
  if (Number.isNaN(ms)) throw new TypeError('a time cannot be read');
  return ms;
};

/** Parsing time is quadratic in the length. Real identifiers have at most a few dozen bytes. */
const objectIdentifierBytesMax = 256;

/** Returns the dotted form. Throws if the element has another type, or is too long. */
export const objectIdentifierIn = (bytes: Buffer, { tag, content, end }: DerElement): string => {
  if (tag !== derTags.objectIdentifier) throw new TypeError('an object identifier is missing');
  if (end - content > objectIdentifierBytesMax)
    throw new RangeError(`an object identifier has ${end - content} bytes`);
  const numbers: bigint[] = [];
  let number = 0n;
  // Each byte has seven bits of a number. The eighth says that more follow.
  for (const byte of bytes.subarray(content, end)) {
    number = (number << 7n) | BigInt(byte & 0x7f);
    if (byte >= 0x80) continue;
    numbers.push(number);
    number = 0n;
  }
  // The first two numbers are encoded as 40 * first + second, and the first is at most 2.
  const [both = 0n, ...rest] = numbers;
  const first = both < 80n ? both / 40n : 2n;
  return [first, both - 40n * first, ...rest].join('.');
};
