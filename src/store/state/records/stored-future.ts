/**
 * Decodes futures from the protobuf records in which the store keeps them in memory. A record is laid out like this:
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
import { PlainReader } from './plain-reader.ts';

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

const absent = -1;

/** The fields of a plain record. */
export interface PlainRecordFields {
  /** The key's offsets in the buffer. */
  keyFrom: number;
  keyTo: number;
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

// `scanPlainFields` reuses these two objects, to avoid allocations.
const reusedReader = new PlainReader();
const reusedFields: PlainRecordFields = {
  keyFrom: 0,
  keyTo: 0,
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

/**
 * The fast path. It accepts untrusted bytes, and returns undefined unless they are a plain record. The result is valid until the next
 * call.
 */
export const scanPlainFields = (range: RecordByteRange): Readonly<PlainRecordFields> | undefined => {
  reusedReader.start(range);
  reusedReader.expectTag(futureTag);
  scanFutureInto(reusedFields, reusedReader);
  reusedReader.expectTag(createdRevisionTag);
  reusedFields.createdRevision = reusedReader.readNumber();
  if (reusedReader.position !== range.to) reusedReader.markNotPlain();
  return reusedReader.isPlain ? reusedFields : undefined;
};

/** Reads the future's fields in the order in which `encodeKeyRecord` writes them. An omitted field gets its default. */
const scanFutureInto = (fields: PlainRecordFields, reader: PlainReader): void => {
  const futureLength = reader.readNumber();
  const futureEnd = reader.position + futureLength;

  reader.expectTag(keyTag);
  const keyLength = reader.readNumber();
  fields.keyFrom = reader.position;
  reader.skip(keyLength);
  fields.keyTo = reader.position;

  fields.generation = reader.takeTag(generationTag) ? reader.readNumber() : 0;
  reader.expectTag(stateTag);
  const state = states[reader.readNumber()];
  if (state === undefined) reader.markNotPlain();
  else fields.state = state;
  fields.revision = reader.takeTag(revisionTag) ? reader.readNumber() : 0;

  if (reader.takeTag(valueTag)) {
    const valueLength = reader.readNumber();
    fields.valueFrom = reader.position;
    reader.skip(valueLength);
    fields.valueTo = reader.position;
  } else {
    fields.valueFrom = absent;
    fields.valueTo = absent;
  }
  fields.contentType = reader.takeTag(contentTypeTag) ? reader.readText(defaultContentType) : '';

  // `encodeKeyRecord` writes this field only if it is true.
  fields.sensitive = reader.takeTag(sensitiveTag);
  if (fields.sensitive && reader.readNumber() !== 1) reader.markNotPlain();

  // Consecutive futures often have the same producer, and can then share one string.
  const lastPlainProducer = fields.producer;
  const producer = reader.takeTag(producerTag) ? reader.readText(lastPlainProducer) : '';

  const hasChangedAt = reader.takeTag(changedAtTag);
  fields.changedAtMs = hasChangedAt ? reader.readNumber() : 0;
  // `encodeKeyRecord` would have omitted a 0.
  if (hasChangedAt && fields.changedAtMs === 0) reader.markNotPlain();
  fields.expiresAtMs = reader.takeTag(expiresAtTag) ? reader.readNumber() : absent;
  fields.deadlineAtMs = reader.takeTag(deadlineTag) ? reader.readNumber() : absent;

  // A rejection, or a field that is repeated or out of order, has not been read, so the reader has stopped before the end.
  if (reader.position !== futureEnd) reader.markNotPlain();
  fields.producer = reader.isPlain ? producer : lastPlainProducer;
};

/** Decodes a plain record. `knownKey` is the record's key, if the caller has it. The future's value is a view of the record. */
export const decodePlainFuture = (range: RecordByteRange, knownKey?: string): StoredFuture | undefined => {
  const fields = scanPlainFields(range);
  if (fields === undefined) return undefined;
  const key = knownKey ?? range.bytes.toString('latin1', fields.keyFrom, fields.keyTo);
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
export const decodeStoredFuture = (range: RecordByteRange, knownKey?: string): StoredFuture =>
  decodePlainFuture(range, knownKey) ?? decodeAnyFuture(range);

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
