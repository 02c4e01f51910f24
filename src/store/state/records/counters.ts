/** The numbers that belong to the state as a whole. */
import { encodeMessage, receivedNumber, messages, numberToSend } from '../../../protocol/index.ts';
import {
  checkRecord,
  damaged,
  decodeOrThrowDamaged,
  type StateTable,
  type WriteRecord,
} from './state-table.ts';

export interface Counters {
  revision: number;
  /** Cluster time. It never goes back. */
  timeMs: number;
  /** Increases each time a snapshot is restored into a new cluster. */
  epoch: number;
  /** The tombstones of keys deleted up to this revision have been dropped. */
  forgottenUpTo: number;
  /** The highest generation of a dropped tombstone. New keys start above it, so that no generation is reused. */
  generationFloor: number;
  /** The highest member id that the log has assigned or mentioned. 0 if there is none. */
  lastMember: number;
  /**
   * The members in the last applied configuration entry, ascending. Empty before the first such entry: then the store
   * does not know who is a member.
   */
  members: readonly number[];
  /** The lowest peer protocol version of the members, as a server last saw them. 0 until it is recorded. */
  clusterVersion: number;
}

export const countersKey = 'state';

export class CounterTable implements StateTable {
  readonly prefix = countersKey;
  /** The same object always, so other tables may keep it. Whoever changes it also sets `hasChanged`. */
  readonly values: Counters = {
    revision: 0,
    timeMs: 0,
    epoch: 1,
    forgottenUpTo: 0,
    generationFloor: 0,
    lastMember: 0,
    members: [],
    clusterVersion: 0,
  };
  hasChanged = false;
  #isLoaded = false;

  /** False for a state that was never written. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  load(key: string, value: Uint8Array): void {
    checkRecord(key, key === countersKey, 'is of no kind that this version knows');
    checkRecord(key, !this.#isLoaded, 'is there twice');
    Object.assign(this.values, decodeOrThrowDamaged(key, value, decodeCounters));
    this.#isLoaded = true;
  }

  writeChanged(write: WriteRecord): void {
    if (this.hasChanged) this.writeAll(write);
    this.hasChanged = false;
  }

  writeAll(write: WriteRecord): void {
    write(countersKey, encodeCounters(this.values));
  }
}

/** The error for a record with a higher revision than the last one of the state. */
export const revisionTooHighError = (key: string, revision: number, last: number): Error =>
  damaged(key, `has revision ${revision}, but the state ends at ${last}`);

const encodeCounters = (counters: Counters): Uint8Array =>
  encodeMessage(messages.log.StateRecord, {
    revision: numberToSend(counters.revision),
    timeMs: numberToSend(counters.timeMs),
    epoch: numberToSend(counters.epoch),
    tombstonesFloor: numberToSend(counters.forgottenUpTo),
    generationFloor: numberToSend(counters.generationFloor),
    lastMember: numberToSend(counters.lastMember),
    members: counters.members.map(numberToSend),
    ...(counters.clusterVersion > 0 && { clusterVersion: numberToSend(counters.clusterVersion) }),
  });

const decodeCounters = (value: Buffer): Counters => {
  const message = messages.log.StateRecord.decode(value);
  const counters: Counters = {
    revision: receivedNumber(message.revision, 'revision'),
    timeMs: receivedNumber(message.timeMs, 'time_ms'),
    epoch: receivedNumber(message.epoch, 'epoch'),
    forgottenUpTo: receivedNumber(message.tombstonesFloor, 'tombstones_floor'),
    generationFloor: receivedNumber(message.generationFloor, 'generation_floor'),
    lastMember: receivedNumber(message.lastMember, 'last_member'),
    members: message.members.map((member) => receivedNumber(member, 'members')),
    clusterVersion: receivedNumber(message.clusterVersion, 'cluster_version'),
  };
  checkRecord(countersKey, counters.epoch > 0, 'has no epoch');
  checkRecord(
    countersKey,
    counters.forgottenUpTo <= counters.revision,
    'has forgotten deletions of later revisions',
  );
  let memberMin = 1;
  for (const member of counters.members) {
    checkRecord(
      countersKey,
      member >= memberMin && member <= counters.lastMember,
      'has members out of order',
    );
    memberMin = member + 1;
  }
  return counters;
};
