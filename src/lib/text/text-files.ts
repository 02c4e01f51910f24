/** Decodes text files: UTF-8, or UTF-16 with a byte order mark, as Windows tools save it. */
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';

const decoderFor = (start: Uint8Array): InstanceType<typeof TextDecoder> =>
  new TextDecoder(getBOMEncoding(start) ?? 'utf-8', { fatal: true });

/** UTF-16 that lacks its mark is often valid UTF-8, but then has a NUL beside its first character. */
export const startsWithNul = (text: string): boolean => text.slice(0, 2).includes('\0');

const textFrom = (decode: () => string, isStart = true): string | undefined => {
  try {
    const text = decode();
    return isStart && startsWithNul(text) ? undefined : text;
  } catch {
    return undefined;
  }
};

/** The text without a byte order mark. Undefined if it is not text in one of the two encodings. */
export const decodeText = (bytes: Uint8Array): string | undefined =>
  textFrom(() => decoderFor(bytes).decode(bytes));

/** Like `decodeText`, with \n after each line. */
export const decodeTextFile = (bytes: Uint8Array): string | undefined =>
  decodeText(bytes)?.replaceAll(/\r\n?/g, '\n');

/** Why decoding failed. The message is meant to follow the file's name. */
export const encodingProblem = (bytes: Uint8Array): string =>
  bytes.includes(0)
    ? 'is not UTF-8 text (it may be binary, compressed, or UTF-16 without a byte order mark): save it as UTF-8'
    : 'is not UTF-8 text: save it as UTF-8';

/** Its message continues a sentence that begins with the file's name. */
export class UnusableFileError extends Error {}

/** The message is meant to follow the file's name. */
export class EncodingError extends UnusableFileError {
  readonly isBinary: boolean;

  constructor(bytes: Uint8Array) {
    super(encodingProblem(bytes));
    this.name = 'EncodingError';
    this.isBinary = bytes.includes(0);
  }
}

/** Like `decodeText` for a file of any size. Throws EncodingError. */
export async function* decodeTextStream(
  pieces: AsyncIterable<Uint8Array>,
): AsyncGenerator<string, void, undefined> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  const decode = (bytes: Uint8Array, stream: boolean): string => {
    const isStart = decoder === undefined;
    const text = textFrom(() => (decoder ??= decoderFor(bytes)).decode(bytes, { stream }), isStart);
    if (text === undefined) throw new EncodingError(bytes);
    return text;
  };
  let start = new Uint8Array();
  for await (const piece of pieces) {
    // UTF-16's mark has two bytes.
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
