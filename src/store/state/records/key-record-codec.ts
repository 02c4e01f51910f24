/**
 * Encodes and decodes the disk record of a key: its future, or the tombstone of its deletion. Besides the future, a record can have:
 * - a tied session, whose expiry rejects the pending future;
 * - an author: the writer's identity, if the servers later act for it;
 * - a payer: a principal other than the producer whose quota is charged.
 *
 * Most records are plain: they have none of these, and no rejection. A fast path reads them in 2.5 instead of 4.7 µs, which shortens
 * startup. Futures are also written by hand (`fork` and `ldelim` enclose a nested message), with the same bytes as the generated code.
 */
import {
  encodeShortLived,
  encodeMessage,
  futureFromMessage,
  receivedNumber,
  messages,
  numberToSend,
  writeFuture,
  type Future,
  type PlainWriter,
} from '../../../protocol/index.ts';
import { keyProblem } from '../../../protocol/scopes/index.ts';
import { assert } from '../assert.ts';
import { asBuffer, sessionFromBytes, sessionToBytes } from '../bytes.ts';
import type { RecordByteRange } from '../indexes/record-memory.ts';
import type { SessionId } from '../types.ts';
import type { KeyRecord } from './key-record.ts';
import { checkRecord, decodeOrThrowDamaged } from './state-table.ts';
import { decodePlainFuture, scanPlainFields, type PlainRecordFields } from './stored-future.ts';
import { hasStoredKey } from './stored-key.ts';

export const keyRecordPrefix = 'f/';

/** Tags of FutureRecord: the number of the field, and its wire type (2: length-delimited, 0: a varint). */
const futureTag = (1 << 3) | 2;
const createdRevisionTag = 2 << 3;
const tiedSessionTag = (3 << 3) | 2;
const payerTag = (5 << 3) | 2;
const authorTag = (6 << 3) | 2;

export interface LoadedKey {
  readonly key: string;
  /** `undefined` for a deletion. */
  readonly future: Future | undefined;
  readonly generation: number;
  readonly revision: number;
  /** The revision at which this generation began. */
  readonly createdRevision: number;
  readonly changedAtMs: number;
  readonly tiedSession: SessionId | undefined;
  readonly payer: string | undefined;
  /** The fast path read the record, so its bytes are exactly those that `encodeKeyRecord` would write. */
  readonly isCanonical: boolean;
}

export const encodeKeyRecord = (record: KeyRecord): Uint8Array => {
  const { future, tombstone } = record;
  if (future !== undefined) return encodeShortLived(writeFutureRecord, record);
  assert(tombstone !== undefined, 'a key has neither a future nor a deletion');
  // A tombstone is stored in the `future` field too, and marked by `deleted`.
  return encodeMessage(messages.log.FutureRecord, {
    future: {
      key: record.key,
      generation: numberToSend(record.lastGeneration),
      revision: numberToSend(tombstone.revision),
      changedAtMs: numberToSend(tombstone.atMs),
    },
    deleted: true,
  });
};

const writeFutureRecord = (
  writer: PlainWriter,
  { future, createdRevision, tied, payer }: KeyRecord,
): void => {
  assert(future !== undefined, 'a deletion is written as a future');
  writer.uint32(futureTag).fork();
  writeFuture(writer, future);
  writer.ldelim();
  if (createdRevision !== 0) writer.uint32(createdRevisionTag).uint64(numberToSend(createdRevision));
  if (tied !== undefined) writer.uint32(tiedSessionTag).bytes(sessionToBytes(tied.id));
  if (payer !== undefined) writer.uint32(payerTag).string(payer);
  if (future.author !== undefined) writer.uint32(authorTag).string(future.author);
};

/** `recordKey` is the key on disk: `f/` and the future's key. Throws DATA_DAMAGED unless `value` is a valid record of that key. */
export const decodeKeyRecord = (recordKey: string, value: Uint8Array): LoadedKey =>
  readPlainRecord(recordKey, value) ?? decodeAnyRecord(recordKey, value);

/** Reads a future without a tied session, a payer or an author, which is the usual case. Returns `undefined` for others. */
const readPlainRecord = (recordKey: string, value: Uint8Array): LoadedKey | undefined => {
  const stored = decodePlainFuture({ bytes: asBuffer(value), from: 0, to: value.length });
  if (stored === undefined) return undefined;
  const { future, createdRevision } = stored;
  const { key, generation, revision, changedAtMs } = future;
  checkKey(recordKey, key, generation, revision);
  checkFuture(recordKey, future, createdRevision);
  return {
    key,
    future,
    generation,
    revision,
    createdRevision,
    changedAtMs,
    tiedSession: undefined,
    payer: undefined,
    isCanonical: true,
  };
};

/**
 * Validates a plain record of this key without building a future. The returned object is reused by the next call. Returns `undefined` for
 * any other record, which `decodeKeyRecord` then decodes or reports as damaged.
 */
export const scanPlainRecord = (
  key: string,
  place: RecordByteRange,
): Readonly<PlainRecordFields> | undefined => {
  const fields = scanPlainFields(place);
  if (fields === undefined) return undefined;
  const isValid = isValidPlainFuture(fields) && keyProblem(key) === undefined && hasStoredKey(place, key);
  return isValid ? fields : undefined;
};

/** Applies the same rules as decoding does, but to scanned fields, in which -1 stands for an absent value, TTL or deadline. */
const isValidPlainFuture = (fields: Readonly<PlainRecordFields>): boolean => {
  const { state, generation, revision, createdRevision, producer } = fields;
  const hasValidCounters = generation > 0 && createdRevision > 0 && createdRevision <= revision;
  if (!hasValidCounters || producer === '') return false;
  const hasValue = fields.valueFrom >= 0;
  const hasTtl = fields.expiresAtMs >= 0;
  const hasDeadline = fields.deadlineAtMs >= 0;
  // A rejected future needs a rejection, which a plain record never has.
  if (state === 'rejected') return false;
  if (state === 'pending') return !hasValue && !hasTtl;
  if (state === 'resolved') return hasValue && !hasDeadline;
  // The future has expired.
  return !hasValue && !hasDeadline;
};

/** The general path, through the generated decoder. */
const decodeAnyRecord = (recordKey: string, value: Uint8Array): LoadedKey =>
  decodeOrThrowDamaged(recordKey, value, (buffer) => {
    const message = messages.log.FutureRecord.decode(buffer);
    const futureMessage: messages.agent.Future.$Properties = message.future ?? {};
    const { key = '' } = futureMessage;
    const future = message.deleted ? undefined : futureFromMessage(futureMessage);
    const generation = receivedNumber(futureMessage.generation, 'generation');
    const revision = receivedNumber(futureMessage.revision, 'revision');
    const createdRevision = receivedNumber(message.createdRevision, 'created_revision');
    checkKey(recordKey, key, generation, revision);
    if (future !== undefined) checkFuture(recordKey, future, createdRevision);

    // The decoder returns empty bytes or '' for an absent field.
    const { tiedSession: tied } = message;
    const tiedSession = tied.length === 0 ? undefined : sessionFromBytes(tied, 'tied_session');
    const isPending = future?.state === 'pending';
    checkRecord(recordKey, tiedSession === undefined || isPending, 'is tied to a session but not pending');

    const payer = message.payer === undefined || message.payer === '' ? undefined : message.payer;
    const isSettled = future?.state === 'resolved' || future?.state === 'rejected';
    checkRecord(recordKey, payer === undefined || isSettled, 'has a payer but is not settled');

    const changedAtMs = receivedNumber(futureMessage.changedAtMs, 'changed_at_ms');
    const { author } = message;
    const hasAuthor = author !== '';
    checkRecord(recordKey, !hasAuthor || future?.state === 'resolved', 'has an author but no value');
    return {
      key,
      future: future !== undefined && hasAuthor ? { ...future, author } : future,
      generation,
      revision,
      createdRevision,
      changedAtMs,
      tiedSession,
      payer,
      isCanonical: false,
    };
  });

const checkKey = (recordKey: string, key: string, generation: number, revision: number): void => {
  // The same as `recordKey === keyRecordPrefix + key`, but builds no string: this can run a million times at startup.
  const isOfKey =
    recordKey.length === keyRecordPrefix.length + key.length &&
    recordKey.startsWith(keyRecordPrefix) &&
    recordKey.endsWith(key);
  checkRecord(recordKey, isOfKey, 'holds another key');
  checkRecord(recordKey, keyProblem(key) === undefined, 'has an invalid key');
  checkRecord(recordKey, generation > 0 && revision > 0, 'has no generation or no revision');
};

const checkFuture = (recordKey: string, future: Future, createdRevision: number): void => {
  const { state, value, rejection } = future;
  checkRecord(
    recordKey,
    createdRevision > 0 && createdRevision <= future.revision,
    'has a generation that began after its last change',
  );
  checkRecord(recordKey, (state === 'resolved') === (value !== undefined), `is ${state} with a wrong value`);
  checkRecord(
    recordKey,
    (state === 'rejected') === (rejection !== undefined),
    `is ${state} with a wrong rejection`,
  );
  checkRecord(
    recordKey,
    state === 'pending' || future.deadlineAtMs === undefined,
    `is ${state} with a deadline`,
  );
  checkRecord(recordKey, state !== 'pending' || future.expiresAtMs === undefined, 'is pending with a TTL');
  checkRecord(recordKey, future.producer !== '', 'has no producer');
};
