/**
 * Reads and compares the key of a future's protobuf record in place, without decoding the record. Keys are ASCII. Every record starts with:
 *
 *     the future's tag, the future's length, the key's tag, the key's length, the key
 *
 * Each length is a varint: seven bits in each byte, lowest first. A byte above 127 means that another follows.
 */
import type { RecordByteRange } from '../indexes/record-memory.ts';
import { equalsAscii } from './plain-reader.ts';

const tagBytes = 1;

const varintAt = (bytes: Buffer, from: number): number => {
  let value = 0;
  for (let position = from, scale = 1; ; position += 1, scale *= 128) {
    const byte = bytes[position] ?? 0;
    value += (byte & 127) * scale;
    if (byte < 128) return value;
  }
};

const positionAfterVarint = (bytes: Buffer, from: number): number => {
  let position = from;
  while ((bytes[position] ?? 0) > 127) position += 1;
  return position + 1;
};

const positionOfKeyLength = ({ bytes, from }: RecordByteRange): number =>
  positionAfterVarint(bytes, from + tagBytes) + tagBytes;

const keyLengthOf = (range: RecordByteRange): number => varintAt(range.bytes, positionOfKeyLength(range));

const keyStartOf = (range: RecordByteRange): number =>
  positionAfterVarint(range.bytes, positionOfKeyLength(range));

export const hasStoredKey = (range: RecordByteRange, key: string): boolean =>
  equalsAscii(range.bytes, keyStartOf(range), keyLengthOf(range), key);

export const storedKeyOf = (range: RecordByteRange): string => {
  const start = keyStartOf(range);
  const length = keyLengthOf(range);
  return range.bytes.toString('latin1', start, start + length);
};

/** Negative if the record's key sorts before `key`, positive if after it. The first `from` characters are known to be equal. */
export const compareStoredKey = (range: RecordByteRange, key: string, from: number): number => {
  const start = keyStartOf(range);
  const length = keyLengthOf(range);
  for (let offset = from; offset < length && offset < key.length; offset += 1) {
    const difference = (range.bytes[start + offset] ?? 0) - key.charCodeAt(offset);
    if (difference !== 0) return difference;
  }
  return length - key.length;
};

/** Packs four characters of the key, starting at `from`, into a number that sorts like them. */
export const storedCharactersAt = (range: RecordByteRange, from: number): number => {
  const start = keyStartOf(range);
  const length = keyLengthOf(range);
  let characters = 0;
  for (let offset = from; offset < from + 4; offset += 1)
    characters = (characters << 8) | (offset < length ? (range.bytes[start + offset] ?? 0) : 0);
  return characters >>> 0;
};
