/**
 * Sets back the records of a snapshot whose cluster time was ahead of the clocks. TTLs, deadlines and grace periods are durations, so
 * their ends move with cluster time. The end of a revocation is a date, and stays. Only `commands/time-doubt.ts` moves ends forward.
 */
import { encodeMessage, messages, receivedNumber } from '../../../protocol/index.ts';
import { countersKey } from './counters.ts';
import { expiryPrefix } from './expiry-groups.ts';
import { keyRecordPrefix } from './key-record-codec.ts';
import { sessionPrefix } from './session-codec.ts';
import { decodeOrThrowDamaged } from './state-table.ts';

export interface TimeCorrection {
  /** Above 0. */
  readonly timeAheadMs: number;
  /** The real time of the snapshot. */
  readonly savedAtMs: number;
}

type StoredTime = Parameters<typeof receivedNumber>[0];

const corrected = (
  key: string,
  value: Buffer,
  { timeAheadMs, savedAtMs }: TimeCorrection,
): Uint8Array | undefined => {
  const { FutureRecord, ExpiryRecord, SessionRecord, StateRecord } = messages.log;
  const msOf = (time: StoredTime): number => receivedNumber(time, 'time');
  // 0 would mean that there is no such time.
  const moved = (time: StoredTime): number => Math.max(1, msOf(time) - timeAheadMs);
  // Earlier changes may be from before the clocks went wrong.
  const isPostdated = (time: StoredTime): boolean => msOf(time) > savedAtMs;
  if (key.startsWith(keyRecordPrefix)) {
    const record = FutureRecord.decode(value);
    const { changedAtMs, expiresAtMs, deadlineAtMs } = record.future ?? {};
    const times = {
      ...(isPostdated(changedAtMs) && { changedAtMs: moved(changedAtMs) }),
      ...(msOf(expiresAtMs) > 0 && { expiresAtMs: moved(expiresAtMs) }),
      ...(msOf(deadlineAtMs) > 0 && { deadlineAtMs: moved(deadlineAtMs) }),
    };
    if (Object.keys(times).length === 0) return undefined;
    Object.assign(record.future ?? {}, times);
    return encodeMessage(FutureRecord, record);
  }
  if (key.startsWith(expiryPrefix)) {
    const record = ExpiryRecord.decode(value);
    if (isPostdated(record.atMs)) record.atMs = moved(record.atMs);
    return encodeMessage(ExpiryRecord, record);
  }
  if (key.startsWith(sessionPrefix)) {
    const record = SessionRecord.decode(value);
    if (msOf(record.expiresAtMs) > 0) record.expiresAtMs = moved(record.expiresAtMs);
    return encodeMessage(SessionRecord, record);
  }
  if (key !== countersKey) return undefined;
  const record = StateRecord.decode(value);
  record.timeMs = moved(record.timeMs);
  return encodeMessage(StateRecord, record);
};

/** The record's new value, or undefined if it stays. Throws DATA_DAMAGED. */
export const withCorrectedTimes = (
  key: string,
  value: Uint8Array,
  correction: TimeCorrection,
): Uint8Array | undefined => decodeOrThrowDamaged(key, value, (buffer) => corrected(key, buffer, correction));
