/**
 * Futures that expire in one command are written to disk together: one record names them all, and their own records are rewritten later,
 * a few at a time. If a hundred thousand futures expired at once, rewriting their records would otherwise take two thirds of the time
 * and of the disk writes.
 *
 * The shared record is an expiry group. It is deleted once all its keys have been rewritten. At startup, a group expires only those keys
 * whose own record is older than the group, so an outdated group does no harm.
 */
import { encodeMessage, receivedNumber, messages, numberToSend } from '../../../protocol/index.ts';
import type { KeyRecord, ExpiryGroup } from './key-record.ts';
import {
  checkRecord,
  damaged,
  decodeOrThrowDamaged,
  type StateTable,
  type WriteRecord,
} from './state-table.ts';

export const expiryPrefix = 'e/';

export class ExpiryGroups implements StateTable {
  readonly prefix = expiryPrefix;
  /** Records to be rewritten, oldest first. Some have left their group since and are skipped. */
  #rewriteQueue: KeyRecord[] = [];
  /** The place in `#rewriteQueue` of the next record to look at. */
  #queueHead = 0;
  /** The groups whose records `writeChanged` must write. */
  #created: ExpiryGroup[] = [];
  /** The groups whose keys have all been rewritten, so that `writeChanged` deletes their records. */
  #finished: ExpiryGroup[] = [];
  /** The groups that were read from disk at startup, until `takeLoaded`. */
  #loaded: ExpiryGroup[] = [];
  #recordsToRewrite = 0;

  /** Starts the group for one expiry command. The caller fills in `keys` and `generations`, and calls `add` for each key. */
  begin(revision: number, atMs: number): ExpiryGroup {
    const group: ExpiryGroup = {
      revision,
      atMs,
      keys: [],
      generations: [],
      keysToRewrite: 0,
      isWritten: false,
    };
    this.#created.push(group);
    return group;
  }

  /** Adds a key whose expiry is recorded only in the group so far. */
  add(group: ExpiryGroup, record: KeyRecord): void {
    record.expiryGroup = group;
    group.keysToRewrite += 1;
    this.#recordsToRewrite += 1;
    this.#rewriteQueue.push(record);
  }

  /** Removes a key from its group, because its own record is being written or the key is gone. */
  leave(record: KeyRecord): void {
    const group = record.expiryGroup;
    if (group === undefined) return;
    record.expiryGroup = undefined;
    group.keysToRewrite -= 1;
    this.#recordsToRewrite -= 1;
    if (group.keysToRewrite === 0) this.#finished.push(group);
  }

  get hasRecordsToRewrite(): boolean {
    return this.#recordsToRewrite > 0;
  }

  /** Calls `rewrite` for at most `max` of the waiting records. `rewrite` must take the record out of its group. */
  rewriteWaiting(max: number, rewrite: (record: KeyRecord) => void): void {
    let left = max;
    while (left > 0 && this.#queueHead < this.#rewriteQueue.length) {
      const record = this.#rewriteQueue[this.#queueHead];
      this.#queueHead += 1;
      if (record?.expiryGroup === undefined) continue;
      rewrite(record);
      left -= 1;
    }
    // Drop the processed part of the queue once it is more than half.
    if (this.#queueHead * 2 > this.#rewriteQueue.length) {
      this.#rewriteQueue = this.#rewriteQueue.slice(this.#queueHead);
      this.#queueHead = 0;
    }
  }

  // ---- records ----

  load(recordKey: string, value: Uint8Array): void {
    const group = decodeOrThrowDamaged(recordKey, value, (buffer) => decodeGroup(recordKey, buffer));
    checkRecord(recordKey, recordKey === this.#keyOf(group), 'holds another revision');
    this.#loaded.push(group);
  }

  /** The loaded groups, oldest first. For each group, the caller must `add` the keys that it still applies to, and call `finishLoaded`. */
  takeLoaded(stateRevision: number): readonly ExpiryGroup[] {
    const groups = this.#loaded.sort((a, b) => a.revision - b.revision);
    this.#loaded = [];
    for (const group of groups) {
      if (group.revision > stateRevision)
        throw damaged(this.#keyOf(group), `is newer than the state, which ends at ${stateRevision}`);
    }
    return groups;
  }

  /** Schedules the deletion of a loaded group that no key needs any more. */
  finishLoaded(group: ExpiryGroup): void {
    if (group.keysToRewrite === 0) this.#finished.push(group);
  }

  /** Writes the new groups that are still needed, and deletes the finished ones by writing `undefined`. */
  writeChanged(write: WriteRecord): void {
    for (const group of this.#created) {
      if (group.keysToRewrite === 0) continue;
      group.isWritten = true;
      write(this.#keyOf(group), encodeGroup(group));
    }
    this.#created = [];
    for (const group of this.#finished) if (group.isWritten) write(this.#keyOf(group), undefined);
    this.#finished = [];
  }

  /** Writes nothing: when the whole state is written, each key's own record includes its expiry. */
  writeAll(): void {}

  #keyOf({ revision }: ExpiryGroup): string {
    // 16 digits hold every safe integer.
    return `${this.prefix}${String(revision).padStart(16, '0')}`;
  }
}

const encodeGroup = ({ revision, atMs, keys, generations }: ExpiryGroup): Uint8Array =>
  encodeMessage(messages.log.ExpiryRecord, {
    revision: numberToSend(revision),
    atMs: numberToSend(atMs),
    keys,
    generations,
  });

const decodeGroup = (recordKey: string, value: Buffer): ExpiryGroup => {
  const message = messages.log.ExpiryRecord.decode(value);
  const { keys } = message;
  const generations = message.generations.map((generation) => receivedNumber(generation, 'generations'));
  checkRecord(recordKey, keys.length === generations.length, 'has not one generation for each key');
  const revision = receivedNumber(message.revision, 'revision');
  return {
    revision,
    atMs: receivedNumber(message.atMs, 'at_ms'),
    keys,
    generations,
    keysToRewrite: 0,
    isWritten: true,
  };
};
