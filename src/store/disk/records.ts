/**
 * The storage's records as bytes. Decoders throw DATA_DAMAGED with the name of the record.
 *
 * Each record starts with a checksum. `where` is the data directory, for error messages.
 */
import { asLogIndex, asTerm } from '../raft/index.ts';
import type { Entry, EntryKind, LogIndex, Term } from '../raft/index.ts';
import { damaged } from './damage.ts';
import { logKey } from './keyspaces.ts';
import {
  readSafeInteger,
  writeChecksum,
  withChecksum,
  recordChecksumBytes,
  verifyChecksum,
  writeSafeInteger,
} from '../../lib/checksums/index.ts';
import type { StorageIdentity } from './types.ts';

/** The version of the format that this code writes and reads. Others are refused. */
export const formatVersion = 1;

const entryKindNumbers = { empty: 1, commands: 2, configuration: 3 } as const satisfies Record<
  EntryKind,
  number
>;
const entryKindsByNumber: readonly (EntryKind | undefined)[] = [
  undefined,
  'empty',
  'commands',
  'configuration',
];

const numberBytes = 8;

// A log entry consists of the checksum, one byte for the kind, the term, and the payload.
const kindOffset = recordChecksumBytes;
const termOffset = kindOffset + 1;
const entryHeaderBytes = termOffset + numberBytes;

export const encodeEntry = (key: string, { term, kind, payload }: Entry): Buffer => {
  const record = Buffer.allocUnsafe(entryHeaderBytes + payload.length);
  record[kindOffset] = entryKindNumbers[kind];
  writeSafeInteger(record, term, termOffset);
  record.set(payload, entryHeaderBytes);
  writeChecksum(key, record);
  return record;
};

export const decodeEntry = (where: string, index: number, record: Buffer): Entry => {
  const content = verifyChecksum(logKey(index), record);
  const kind = record.length < entryHeaderBytes ? undefined : entryKindsByNumber[record[kindOffset] ?? 0];
  if (content === undefined || kind === undefined)
    throw damaged(where, `log entry ${index} has a wrong checksum`);
  const term = asTerm(readSafeInteger(record, termOffset));
  return { term, index: asLogIndex(index), kind, payload: record.subarray(entryHeaderBytes) };
};

/** Returns the content of a record, or throws DATA_DAMAGED. */
const verifiedContent = (where: string, key: string, record: Buffer): Buffer => {
  const content = verifyChecksum(key, record);
  if (content === undefined) throw damaged(where, `the record "${key}" has a wrong checksum`);
  return content;
};

/** Decodes the content of a record. Whatever the decoder throws becomes DATA_DAMAGED. */
export const decodeRecord = <Value>(
  where: string,
  key: string,
  record: Buffer,
  decode: (content: Buffer) => Value,
): Value => {
  const content = verifiedContent(where, key, record);
  try {
    return decode(content);
  } catch (error) {
    throw damaged(where, `the record "${key}" is malformed`, error);
  }
};

/** Encodes a record of two numbers, such as the applied index and its term. */
export const encodePair = (key: string, first: number, second: number): Buffer => {
  const record = Buffer.allocUnsafe(recordChecksumBytes + 2 * numberBytes);
  writeSafeInteger(record, first, recordChecksumBytes);
  writeSafeInteger(record, second, recordChecksumBytes + numberBytes);
  writeChecksum(key, record);
  return record;
};

export const decodePair = (content: Buffer): readonly [number, number] => {
  const pair = [readSafeInteger(content, 0), readSafeInteger(content, numberBytes)] as const;
  if (content.length !== 2 * numberBytes || !pair.every(Number.isSafeInteger)) {
    throw new RangeError(`not two safe integers: ${content.toString('hex')}`);
  }
  return pair;
};

export const encodeNumbers = (key: string, numbers: readonly number[]): Buffer => {
  const record = Buffer.allocUnsafe(recordChecksumBytes + numbers.length * numberBytes);
  for (const [at, number] of numbers.entries())
    writeSafeInteger(record, number, recordChecksumBytes + at * numberBytes);
  writeChecksum(key, record);
  return record;
};

export const decodeNumbers = (content: Buffer): readonly number[] => {
  const numbers = Array.from({ length: Math.floor(content.length / numberBytes) }, (_, at) =>
    readSafeInteger(content, at * numberBytes),
  );
  if (content.length % numberBytes !== 0 || !numbers.every(Number.isSafeInteger))
    throw new RangeError(`not a list of safe integers: ${content.toString('hex')}`);
  return numbers;
};

export const decodePosition = (content: Buffer): { readonly index: LogIndex; readonly term: Term } => {
  const [index, term] = decodePair(content);
  return { index: asLogIndex(index), term: asTerm(term) };
};

export interface DiskIdentity extends StorageIdentity {
  readonly formatVersion: number;
  readonly diskId: Uint8Array;
}

export const encodeIdentity = (key: string, identity: DiskIdentity): Buffer =>
  withChecksum(
    key,
    Buffer.from(
      JSON.stringify({
        formatVersion: identity.formatVersion,
        clusterId: identity.clusterId,
        member: identity.member,
        diskId: Buffer.from(identity.diskId).toString('hex'),
      }),
    ),
  );

export const decodeIdentity = (content: Buffer): DiskIdentity => {
  const parsed: unknown = JSON.parse(content.toString());
  if (
    typeof parsed !== 'object' ||
    parsed === null ||
    !('formatVersion' in parsed && typeof parsed.formatVersion === 'number') ||
    !('clusterId' in parsed && typeof parsed.clusterId === 'string') ||
    !('member' in parsed && typeof parsed.member === 'number') ||
    !('diskId' in parsed && typeof parsed.diskId === 'string' && /^[0-9a-f]{32}$/.test(parsed.diskId))
  ) {
    throw new TypeError('not an identity');
  }
  const { formatVersion: version, clusterId, member, diskId } = parsed;
  return { formatVersion: version, clusterId, member, diskId: new Uint8Array(Buffer.from(diskId, 'hex')) };
};

/** `key` is the state machine's key, without its prefix on this disk, so that the checksum is also valid in snapshots. */
export const encodeStateRecord = (key: string, value: Uint8Array): Buffer => withChecksum(key, value);
