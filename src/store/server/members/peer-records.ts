/**
 * What this server's disk remembers about its peers. There are two records for each peer. They serve to detect a peer that
 * returns with an old copy of its disk.
 * - `MEMBER/told`: what the peer's latest incarnation has acknowledged. It is small, and changes with nearly every message.
 * - `MEMBER/disk`: everything else. It may be long because of the lineage, but changes only when the peer restarts.
 *
 * An incarnation is one life of a server's process, and a lineage is the list of the earlier incarnations on its disk.
 */
import * as v from 'valibot';
import { FuturestoreError, lostDataAdvice } from '../../../protocol/index.ts';
import type { PeerWrite } from '../../disk/index.ts';

/** What a server has acknowledged, and what its disk must therefore still have. */
export interface Acknowledged {
  term: number;
  /** The last index that was acknowledged in that term. A leader does not take back entries of its own term. */
  indexInTerm: number;
  /** The last applied index. Applied entries are committed, and are never taken back. */
  applied: number;
}

/** What is remembered about a peer: its disk, its incarnation, and what it has acknowledged. */
export interface RememberedPeer {
  readonly incarnation: number;
  readonly diskId: Uint8Array;
  readonly lineage: readonly number[];
  /** What earlier incarnations have acknowledged. */
  readonly before: Acknowledged;
  /** What this incarnation has acknowledged. */
  readonly now: Acknowledged;
  /** True if all remembered incarnations ran on this one disk, one after another. False if some may have run on a copy of it. */
  readonly isOneLine: boolean;
}

const wholeNumber = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const acknowledgedSchema = v.strictObject({
  term: wholeNumber,
  indexInTerm: wholeNumber,
  applied: wholeNumber,
});
/** The stored format calls an incarnation `run`. */
const diskSchema = v.strictObject({
  run: wholeNumber,
  diskId: v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/)),
  lineage: v.strictObject({ since: wholeNumber, runs: v.array(wholeNumber) }),
  before: acknowledgedSchema,
  isOneLine: v.boolean(),
});

const diskKey = (member: number): string => `${member}/disk`;
const acknowledgedKey = (member: number): string => `${member}/told`;

/** 3 for `3/disk`. Undefined for any other kind of key. */
const memberOfDiskKey = (key: string): number | undefined => {
  const member = Number(/^([1-9]\d*)\/disk$/.exec(key)?.[1]);
  return Number.isSafeInteger(member) ? member : undefined;
};

const asBytes = (content: unknown): Uint8Array => Buffer.from(JSON.stringify(content));

/** The record about the peer's present incarnation. The `disk` record must exist already, or be written together with this one. */
export const acknowledgedWrite = (member: number, { now }: RememberedPeer): PeerWrite => ({
  key: acknowledgedKey(member),
  value: asBytes(now),
});

export const diskRecordWrite = (
  member: number,
  { incarnation, diskId, lineage, before, isOneLine }: RememberedPeer,
): PeerWrite => ({
  key: diskKey(member),
  value: asBytes({
    run: incarnation,
    diskId: Buffer.from(diskId).toString('hex'),
    // The stored format has `since`, the first start that the list covers.
    lineage: { since: 1, runs: lineage },
    before,
    isOneLine,
  }),
});

export const recordDeletions = (member: number): readonly PeerWrite[] => [
  { key: diskKey(member), value: undefined },
  { key: acknowledgedKey(member), value: undefined },
];

const decodeRecord = <Value>(
  key: string,
  bytes: Uint8Array,
  schema: v.GenericSchema<unknown, Value>,
): Value => {
  try {
    return v.parse(schema, JSON.parse(Buffer.from(bytes).toString()));
  } catch (cause) {
    throw new FuturestoreError('DATA_DAMAGED', `The peer record "${key}" is not valid. ${lostDataAdvice}`, {
      cause,
    });
  }
};

/** The remembered peers by member id. Throws DATA_DAMAGED for records that are not valid. Ignores unknown keys. */
export const decodePeerRecords = (
  records: ReadonlyMap<string, Uint8Array>,
): ReadonlyMap<number, RememberedPeer> => {
  const peers = new Map<number, RememberedPeer>();
  for (const [key, bytes] of records) {
    const member = memberOfDiskKey(key);
    if (member === undefined) continue;
    const { run: incarnation, diskId, lineage, before, isOneLine } = decodeRecord(key, bytes, diskSchema);
    const reportedKey = acknowledgedKey(member);
    // Both records are first written together. If this one is missing, the empty bytes fail to decode, which reports the damage.
    const now = decodeRecord(reportedKey, records.get(reportedKey) ?? new Uint8Array(), acknowledgedSchema);
    peers.set(member, {
      before,
      isOneLine,
      incarnation,
      lineage: lineage.runs,
      diskId: Buffer.from(diskId, 'hex'),
      now,
    });
  }
  return peers;
};
