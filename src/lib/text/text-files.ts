/** Decodes text files in the encodings that common editors and spreadsheets use. */

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

const encodingOf = (bytes: Uint8Array): Encoding => {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  if (first === 0xfe && second === 0xff) return 'utf-16be';
  // There is no byte-order mark. Assume that the first character is ASCII: in UTF-16, one of its two bytes is then zero.
  if (first !== 0 && second === 0) return 'utf-16le';
  if (first === 0 && second !== 0) return 'utf-16be';
  return 'utf-8';
};

const decoded = (bytes: Uint8Array, encoding: Encoding): string | undefined => {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
};

/** The text without a byte-order mark. Undefined if it is neither UTF-8 nor UTF-16. */
export const decodeText = (bytes: Uint8Array): string | undefined => decoded(bytes, encodingOf(bytes));

/** Like `decodeText`, with \n after each line. */
export const decodeTextFile = (bytes: Uint8Array): string | undefined =>
  decodeText(bytes)?.replaceAll(/\r\n?/g, '\n');

/** Certificates and keys in binary form begin with the ASN.1 tag SEQUENCE (0x30), and a length in long form (above 0x80). */
export const isDer = (bytes: Uint8Array): boolean => bytes[0] === 0x30 && (bytes[1] ?? 0) > 0x80;

/** For a file that is not UTF-8: the number of its first invalid line. */
const firstNonUtf8Line = (bytes: Uint8Array): number => {
  const newline = 0x0a;
  let start = 0;
  for (let line = 1; ; line += 1) {
    const end = bytes.indexOf(newline, start);
    const isLastLine = end < 0;
    if (isLastLine || decoded(bytes.subarray(start, end), 'utf-8') === undefined) return line;
    start = end + 1;
  }
};

/** Why `decodeTextFile` failed. The message is meant to follow the file's name. */
export const encodingProblem = (bytes: Uint8Array): string => {
  if (isDer(bytes))
    return 'is binary (DER or PKCS #12), but text is required: convert it to PEM with openssl';
  if (bytes[0] === 0x1f && bytes[1] === 0x8b) return 'is compressed: unpack it with gunzip';
  // Text has no zero bytes in any encoding but UTF-16, which was tried.
  if (bytes.includes(0)) return 'is a binary file, but text is required';
  return `is not UTF-8 text (see line ${firstNonUtf8Line(bytes)}): save it as UTF-8`;
};

/** The message is meant to follow the file's name. */
export class EncodingError extends Error {
  readonly isBinary: boolean;

  constructor(message: string, isBinary = false) {
    super(message);
    this.name = 'EncodingError';
    this.isBinary = isBinary;
  }
}

/** Text has no control character below this one. */
const tab = 0x09;

const countLineFeeds = (text: string): number => {
  let count = 0;
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) count += 1;
  return count;
};

/** Why a later piece of a file could not be decoded. It may start with the rest of the previous piece's last character. */
const pieceProblem = (piece: Uint8Array, linesBefore: number): string => {
  const firstWhole = piece.findIndex((byte, at) => at === 3 || (byte & 0xc0) !== 0x80);
  const line = linesBefore + firstNonUtf8Line(piece.subarray(Math.max(0, firstWhole)));
  return `is not UTF-8 text (see line ${line}): save it as UTF-8`;
};

/** Like `decodeTextFile` for a file of any size, but it keeps the line endings. Throws EncodingError. */
export async function* decodeTextStream(
  pieces: AsyncIterable<Uint8Array>,
): AsyncGenerator<string, void, undefined> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  let lines = 0;
  const decode = (bytes: Uint8Array, stream: boolean): string => {
    const isFirst = decoder === undefined;
    decoder ??= new TextDecoder(encodingOf(bytes), { fatal: true });
    try {
      const text = decoder.decode(bytes, { stream });
      lines += countLineFeeds(text);
      return text;
    } catch {
      if (decoder.encoding !== 'utf-8')
        throw new EncodingError('is neither UTF-8 nor UTF-16 text: save it as UTF-8');
      if (isFirst)
        throw new EncodingError(
          encodingProblem(bytes),
          bytes.some((byte) => byte < tab),
        );
      throw new EncodingError(pieceProblem(bytes, lines));
    }
  };
  let start = new Uint8Array();
  for await (const piece of pieces) {
    // The encoding shows in the first two bytes.
    if (decoder === undefined) start = Buffer.concat([start, piece]);
    if (start.length >= 2) yield decode(decoder === undefined ? start : piece, true);
  }
  yield decode(decoder === undefined ? start : new Uint8Array(), false);
}

const inQuotes = /^(?<quote>["'])(?<content>.*)\k<quote>$/s;
const jwtPattern = /^[\w-]+\.[\w-]+\.[\w-]+$/;

/**
 * Reads a JWT, without any quotes, "Bearer" prefix or line breaks. An error's message is meant to follow the file's name, and never
 * quotes its content.
 */
export const readTokenText = (bytes: Uint8Array): string => {
  const text = decodeTextFile(bytes);
  if (text === undefined) throw new Error(encodingProblem(bytes));
  const bare = text
    .trim()
    .replace(inQuotes, '$<content>')
    .replace(/^Bearer\s+/i, '')
    .replaceAll(/\s/g, '');
  if (jwtPattern.test(bare)) return bare;
  if (bare === '') throw new Error('is empty: it must contain a token (JWT)');
  if (bare.startsWith('{')) throw new Error('contains JSON: it must contain only the token (JWT)');
  throw new Error('has no token (JWT): expected three parts separated by dots');
};

/** Formats the path of a setting, as in `cluster.members[1].name`. */
export const placeOfPath = (path: readonly (string | number)[]): string =>
  path.reduce<string>((place, step) => {
    if (typeof step === 'number') return `${place}[${step}]`;
    return place === '' ? step : `${place}.${step}`;
  }, '');
