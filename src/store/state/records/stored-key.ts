/**
 * Decodes futures and their keys from the protobuf records in which the store keeps them in memory. A record is laid out like this:
 *
 *     future { key, generation, state, … }, created revision, [payer], [author]
 *
 * Decoding runs on every read, and for all futures at startup. So plain records have a zero-copy fast path, which is three times as fast
 * as the general reader. A record is plain if it ends after the created revision, has no rejection, and is encoded exactly as
 * `encodeKeyRecord` would encode it, with only ASCII strings.
 */
import {
  defaultContentType,
  partsWithoutBound,
  readFuture,
  StrictReader,
  type Future,
  type FutureState,
} from '../../../protocol/index.ts';
import { assert } from '../assert.ts';
import type { RecordByteRange } from '../indexes/record-memory.ts';

/** The decoded record of a future that is not tied to a session. */
export interface StoredFuture {
  readonly future: Future;
  readonly createdRevision: number;
  /** The principal whose quota is charged, if that is not the producer. */
  readonly payer: string | undefined;
}

// A tag is the field's number, shifted by three, plus its wire type.
const varint = (field: number): number => field << 3;
const delimited = (field: number): number => (field << 3) | 2;

// The fields of `FutureRecord` in log.proto.
const futureTag = delimited(1);
const createdRevisionTag = varint(2);
const authorTag = delimited(6);

// The fields of `Future` in agent.proto that a plain record can have.
const keyTag = delimited(1);
const generationTag = varint(2);
const stateTag = varint(3);
const revisionTag = varint(4);
const valueTag = delimited(5);
const contentTypeTag = delimited(6);
const sensitiveTag = varint(7);
const producerTag = delimited(9);
const changedAtTag = varint(10);
const expiresAtTag = varint(11);
const deadlineTag = varint(12);

/** Indexed by the state's number in agent.proto. */
const states: readonly (FutureState | undefined)[] = [
  undefined,
  'pending',
  'resolved',
  'rejected',
  'expired',
];

// The functions below share the state of the current read, to avoid allocations.
let bytes: Buffer = Buffer.alloc(0);
let cursor = 0;
/** Set by `readNumber` and `readText` if they meet something that a plain record cannot have. */
let needsGeneralReader = false;

const startReading = (range: RecordByteRange): void => {
  bytes = range.bytes;
  cursor = range.from;
};

/** All tags of a plain record fit into one byte. */
const readTag = (): number => bytes[cursor++] ?? 0;

/** Reads a protobuf varint: seven bits in each byte, lowest first. A byte above 127 means that another follows. */
const readNumber = (): number => {
  let byte = bytes[cursor++] ?? 0;
  if (byte < 128) return byte;
  let value = byte & 127;
  for (let scale = 128; byte > 127; scale *= 128) {
    byte = bytes[cursor++] ?? 0;
    value += (byte & 127) * scale;
  }
  const isPaddedWithZeros = byte === 0;
  if (isPaddedWithZeros || !Number.isSafeInteger(value)) needsGeneralReader = true;
  return value;
};

const skip = (length: number): void => {
  cursor += length;
};

const ascii = /^[\0-\x7f]*$/;

/** Whether the bytes are this text. Always false for a string that is not ASCII. */
const equalsAscii = (buffer: Buffer, from: number, length: number, text: string): boolean => {
  if (length !== text.length) return false;
  // From the end, because most keys begin alike.
  for (let index = length - 1; index >= 0; index -= 1) {
    const byte = buffer[from + index];
    if (byte === undefined || byte > 127 || byte !== text.charCodeAt(index)) return false;
  }
  return true;
};

/** Reads a string, and returns `likelyText` itself if the bytes equal it. Consecutive records often share strings, so this saves allocations. */
const readText = (likelyText: string): string => {
  const length = readNumber();
  const from = cursor;
  skip(length);
  if (equalsAscii(bytes, from, length, likelyText)) return likelyText;
  const text = bytes.toString('latin1', from, cursor);
  if (length === 0 || !ascii.test(text)) needsGeneralReader = true;
  return text;
};

/** Moves the cursor to the record's key, and returns the key's length. */
const seekToKey = (range: RecordByteRange): number => {
  startReading(range);
  cursor += 1; // The future's tag.
  readNumber(); // The future's length.
  cursor += 1; // The key's tag.
  return readNumber();
};

export const hasStoredKey = (range: RecordByteRange, key: string): boolean => {
  const length = seekToKey(range);
  return equalsAscii(bytes, cursor, length, key);
};

export const storedKeyOf = (range: RecordByteRange): string => {
  const length = seekToKey(range);
  return bytes.toString('latin1', cursor, cursor + length);
};

/** Negative if the record's key sorts before `key`, positive if after it. The first `from` characters are known to be equal. */
export const compareStoredKey = (range: RecordByteRange, key: string, from: number): number => {
  const length = seekToKey(range);
  for (let offset = from; offset < length && offset < key.length; offset += 1) {
    const difference = (bytes[cursor + offset] ?? 0) - key.charCodeAt(offset);
    if (difference !== 0) return difference;
  }
  return length - key.length;
};

/** Packs four characters of the key, starting at `from`, into a number that sorts like them. */
export const storedCharactersAt = (range: RecordByteRange, from: number): number => {
  const length = seekToKey(range);
  let characters = 0;
  for (let offset = from; offset < from + 4; offset += 1)
    characters = (characters << 8) | (offset < length ? (bytes[cursor + offset] ?? 0) : 0);
  return characters >>> 0;
};

const absent = -1;

/** The fields of a plain record. `scanPlainFields` reuses one instance. */
export interface PlainRecordFields {
  generation: number;
  state: FutureState;
  revision: number;
  /** The value's offsets in the buffer, or `absent`. */
  valueFrom: number;
  valueTo: number;
  contentType: string;
  sensitive: boolean;
  producer: string;
  changedAtMs: number;
  /** These two times can be `absent`. */
  expiresAtMs: number;
  deadlineAtMs: number;
  createdRevision: number;
}

const scanned: PlainRecordFields = {
  generation: 0,
  state: 'pending',
  revision: 0,
  valueFrom: absent,
  valueTo: absent,
  contentType: '',
  sensitive: false,
  producer: '',
  changedAtMs: 0,
  expiresAtMs: absent,
  deadlineAtMs: absent,
  createdRevision: 0,
};

/** Keeps `producer`, so that `readText` can reuse the previous record's string. */
const resetScanned = (): void => {
  scanned.generation = 0;
  scanned.revision = 0;
  scanned.valueFrom = absent;
  scanned.valueTo = absent;
  scanned.contentType = '';
  scanned.sensitive = false;
  scanned.changedAtMs = 0;
  scanned.expiresAtMs = absent;
  scanned.deadlineAtMs = absent;
};

/** Reads the future's fields, from the cursor to `end`, into `scanned`. Returns whether they are those of a plain record. */
const scanFuture = (end: number): boolean => {
  resetScanned();
  if (bytes[cursor] !== keyTag) return false;
  let state: FutureState | undefined;
  let producer = '';
  let previousTag = 0;
  // oxlint-disable-next-line no-unmodified-loop-condition -- each read advances the cursor
  while (cursor < end) {
    const tag = readTag();
    // Each field appears at most once, in order.
    if (tag <= previousTag) return false;
    previousTag = tag;
    switch (tag) {
      case keyTag:
        skip(readNumber());
        break;
      case generationTag:
        scanned.generation = readNumber();
        break;
      case stateTag:
        state = states[readNumber()];
        break;
      case revisionTag:
        scanned.revision = readNumber();
        break;
      case valueTag: {
        const size = readNumber();
        if (cursor + size > end) return false;
        scanned.valueFrom = cursor;
        skip(size);
        scanned.valueTo = cursor;
        break;
      }
      case contentTypeTag:
        scanned.contentType = readText(defaultContentType);
        break;
      case sensitiveTag:
        // `encodeKeyRecord` writes this field only if it is true.
        if (readNumber() !== 1) return false;
        scanned.sensitive = true;
        break;
      case producerTag:
        producer = readText(scanned.producer);
        break;
      case changedAtTag:
        scanned.changedAtMs = readNumber();
        // `encodeKeyRecord` would have omitted a 0.
        if (scanned.changedAtMs === 0) return false;
        break;
      case expiresAtTag:
        scanned.expiresAtMs = readNumber();
        break;
      case deadlineTag:
        scanned.deadlineAtMs = readNumber();
        break;
      default:
        return false;
    }
  }
  if (state === undefined || cursor !== end || needsGeneralReader) return false;
  scanned.state = state;
  scanned.producer = producer;
  return true;
};

/**
 * The fast path. It accepts untrusted bytes, and returns undefined unless they are a plain record. The result is valid until the next
 * call.
 */
export const scanPlainFields = (range: RecordByteRange): Readonly<PlainRecordFields> | undefined => {
  startReading(range);
  needsGeneralReader = false;
  if (readTag() !== futureTag) return undefined;
  const futureLength = readNumber();
  const futureEnd = cursor + futureLength;
  if (needsGeneralReader || futureEnd > range.to) return undefined;
  if (!scanFuture(futureEnd)) return undefined;
  if (readTag() !== createdRevisionTag) return undefined;
  scanned.createdRevision = readNumber();
  if (needsGeneralReader || cursor !== range.to) return undefined;
  return scanned;
};

/** Decodes a plain record. `key` is the record's key, if the caller has it. The future's value is a view of the record. */
export const decodePlainFuture = (
  range: RecordByteRange,
  key: string = storedKeyOf(range),
): StoredFuture | undefined => {
  const fields = scanPlainFields(range);
  if (fields === undefined) return undefined;
  const { generation, state, revision, contentType, sensitive, producer, changedAtMs } = fields;
  const { valueFrom, valueTo, expiresAtMs, deadlineAtMs, createdRevision } = fields;
  const value =
    valueFrom === absent
      ? undefined
      : new Uint8Array(range.bytes.buffer, range.bytes.byteOffset + valueFrom, valueTo - valueFrom);
  const future: { -readonly [Name in keyof Future]: Future[Name] } =
    value === undefined
      ? { key, generation, state, revision, contentType, sensitive, producer, changedAtMs }
      : { key, generation, state, revision, value, contentType, sensitive, producer, changedAtMs };
  if (expiresAtMs !== absent) future.expiresAtMs = expiresAtMs;
  if (deadlineAtMs !== absent) future.deadlineAtMs = deadlineAtMs;
  return { future, createdRevision, payer: undefined };
};

/** The content of a record that `encodeKeyRecord` has written. */
export const decodeStoredFuture = (range: RecordByteRange, key?: string): StoredFuture =>
  decodePlainFuture(range, key) ?? decodeAnyFuture(range);

/** The general reader, which also handles a rejection, a payer or an author. */
const decodeAnyFuture = ({ bytes: buffer, from, to }: RecordByteRange): StoredFuture => {
  const reader = new StrictReader(buffer.subarray(from, to), partsWithoutBound);
  reader.tag(); // The future's tag.
  const length = reader.size();
  const future = readFuture(reader, reader.pos + length);
  assert(future !== undefined, 'a record in memory cannot be read');
  let createdRevision = 0;
  let payer: string | undefined;
  let author: string | undefined;
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    if (tag === createdRevisionTag) createdRevision = reader.uint64();
    else if (tag === authorTag) author = reader.stringVerify();
    else payer = reader.stringVerify();
  }
  return { future: author === undefined ? future : { ...future, author }, createdRevision, payer };
};
