/**
 * The log since the last compaction, in memory, and how far it is committed, applied and on this member's disk.
 *
 * Raft's caller does the writing and the applying, each in two steps:
 * - `takeUnsaved` hands out entries for a numbered write, and advances `submittedToDisk`. `persisted` then advances `durable`.
 * - `takeToApply` hands out committed entries, and advances `applying`. `appliedTo` then advances `applied`.
 *
 * The base is the last compacted entry.
 *
 * Invariants: base <= applied <= applying <= min(commit, durable); commit <= last; durable <= submittedToDisk <= last; the entries follow
 * base without a gap and their terms never fall.
 */

import { violated } from './assert.ts';
import { asLogIndex, asTerm } from './types.ts';
import type { Entry, LogIndex, SnapshotPoint, Term } from './types.ts';

/** A write under way, and the last index that its completion makes durable. */
interface OutstandingWrite {
  readonly sequence: number;
  lastIndex: LogIndex;
}

interface LogStart {
  readonly snapshot: SnapshotPoint;
  readonly entries: readonly Entry[];
  readonly commit: LogIndex;
  readonly applied: LogIndex;
}

export interface Unsaved {
  readonly truncateFrom: LogIndex | undefined;
  readonly entries: readonly Entry[];
}

const payloadBytes = (entries: readonly Entry[]): number => {
  let sum = 0;
  for (const entry of entries) sum += entry.payload.byteLength;
  return sum;
};

export class Log {
  /** The last compacted entry. Its term is still known. */
  #baseIndex: LogIndex;
  #baseTerm: Term;
  #entries: Entry[];
  /** The indexes of the configuration entries, ascending. There are few, and every iteration needs them. */
  #configurationIndexes: LogIndex[] = [];
  #commit: LogIndex;
  /** The last entry handed out to be applied. */
  #applying: LogIndex;
  #applied: LogIndex;
  #durable: LogIndex;
  /** The last entry handed out to be written. */
  #submittedToDisk: LogIndex;
  /** The next write must first delete the disk's entries from this index on, because they were cut off this log. */
  #pendingTruncation: LogIndex | undefined;
  #outstanding: OutstandingWrite[] = [];
  #bytes: number;
  #uncommittedBytes: number;
  #truncations = 0;

  constructor({ snapshot, entries, commit, applied }: LogStart) {
    this.#baseIndex = snapshot.index;
    this.#baseTerm = snapshot.term;
    this.#entries = [];
    this.#bytes = 0;
    this.#uncommittedBytes = 0;
    this.#commit = snapshot.index;
    this.#applying = applied;
    this.#applied = applied;
    this.#durable = asLogIndex(snapshot.index + entries.length);
    this.#submittedToDisk = this.#durable;
    for (const entry of entries) this.append(entry);
    const last = this.last;
    if (applied < snapshot.index || applied > last) {
      violated(
        `applied index ${applied} is outside the log (${snapshot.index}..${last}): ` +
          'the state and the log on this disk do not belong together; replace this member',
      );
    }
    if (commit > last) {
      violated(
        `commit index ${commit} is beyond the last entry ${last}: ` +
          'the disk lost entries that were durable; replace this member',
      );
    }
    this.commitTo(asLogIndex(Math.max(commit, applied)));
  }

  get baseIndex(): LogIndex {
    return this.#baseIndex;
  }
  get first(): LogIndex {
    return asLogIndex(this.#baseIndex + 1);
  }
  get last(): LogIndex {
    return asLogIndex(this.#baseIndex + this.#entries.length);
  }
  get lastTerm(): Term {
    return this.#entries.at(-1)?.term ?? this.#baseTerm;
  }
  get commit(): LogIndex {
    return this.#commit;
  }
  get applying(): LogIndex {
    return this.#applying;
  }
  get applied(): LogIndex {
    return this.#applied;
  }
  get durable(): LogIndex {
    return this.#durable;
  }
  get submittedToDisk(): LogIndex {
    return this.#submittedToDisk;
  }
  /** Payload bytes in memory. */
  get bytes(): number {
    return this.#bytes;
  }
  /** Payload bytes after the commit index. */
  get uncommittedBytes(): number {
    return this.#uncommittedBytes;
  }
  /** How often entries were cut off the end, for the invariant checks. */
  get truncations(): number {
    return this.#truncations;
  }

  /** Where the entry with this index is in `#entries`. */
  #positionOf(index: LogIndex): number {
    return index - this.#baseIndex - 1;
  }

  /** undefined if the index is compacted, or beyond the last entry. */
  termAt(index: LogIndex): Term | undefined {
    if (index === this.#baseIndex) return this.#baseTerm;
    return this.entryAt(index)?.term;
  }

  entryAt(index: LogIndex): Entry | undefined {
    return this.#entries[this.#positionOf(index)];
  }

  matches(index: LogIndex, term: Term): boolean {
    return this.termAt(index) === term;
  }

  /** Whether a log that ends with this entry has everything that this log may have committed (Raft paper §5.4.1). */
  isUpToDate(lastIndex: LogIndex, lastTerm: Term): boolean {
    if (lastTerm !== this.lastTerm) return lastTerm > this.lastTerm;
    return lastIndex >= this.last;
  }

  /**
   * The last index at or below `index` whose term is at most `term`. After a rejected append, this is the last place where this log can
   * agree with a peer's log that has `term` at `index`.
   *
   * Example: if the entries 1 to 5 have the terms 1 1 2 4 4, then index 5 and term 3 give 3.
   *
   * The terms of compacted entries are unknown. If the answer is among those entries, the highest candidate is returned.
   */
  lastIndexOfTerm(index: LogIndex, term: Term): LogIndex {
    if (index < this.#baseIndex) return index;
    // A binary search, since terms never fall. `low` stays just below the base if all known terms are too high.
    let low = this.#baseIndex - 1;
    let high = Math.min(index, this.last);
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      const middleTerm = this.termAt(asLogIndex(middle));
      if (middleTerm === undefined)
        violated(`no term for index ${middle} within ${this.#baseIndex}..${this.last}`);
      if (middleTerm <= term) low = middle;
      else high = middle - 1;
    }
    return asLogIndex(Math.max(low, 0));
  }

  append(entry: Entry): void {
    if (entry.index !== this.last + 1) {
      violated(
        `entry ${entry.index} was appended after ${this.last}: the log would have a gap or an overlap`,
      );
    }
    if (entry.term < this.lastTerm) {
      violated(
        `entry ${entry.index} has term ${entry.term}, below the ${this.lastTerm} of the entry before it`,
      );
    }
    this.#entries.push(entry);
    if (entry.kind === 'configuration') this.#configurationIndexes.push(entry.index);
    this.#bytes += entry.payload.byteLength;
    this.#uncommittedBytes += entry.payload.byteLength;
  }

  /** Cuts off all entries from `index` on. */
  truncateFrom(index: LogIndex): void {
    if (index <= this.#commit) {
      violated(
        `entries from ${index} on conflict with the leader's, but are committed up to ${this.#commit}: two histories`,
      );
    }
    if (index > this.last) violated(`truncation from ${index} on, beyond the last entry ${this.last}`);
    const removed = this.#entries.splice(this.#positionOf(index));
    this.#configurationIndexes = this.#configurationIndexes.filter((at) => at < index);
    const bytes = payloadBytes(removed);
    this.#bytes -= bytes;
    this.#uncommittedBytes -= bytes;
    this.#truncations += 1;
    if (index <= this.#submittedToDisk) this.#scheduleDiskTruncation(index);
  }

  /** The entries from `index` on were cut off after they had been handed out to be written. */
  #scheduleDiskTruncation(index: LogIndex): void {
    const kept = asLogIndex(index - 1);
    this.#submittedToDisk = kept;
    if (this.#durable > kept) this.#durable = kept;
    // When a write of the old entries completes, it must not mark new entries at the same indexes as durable.
    for (const write of this.#outstanding) if (write.lastIndex > kept) write.lastIndex = kept;
    if (this.#pendingTruncation === undefined || index < this.#pendingTruncation)
      this.#pendingTruncation = index;
  }

  /** Returns whether the commit index has advanced. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.#commit) return false;
    if (index > this.last) {
      violated(
        `commit ${index} is beyond the last entry ${this.last}: was this member's disk wiped or replaced?`,
      );
    }
    for (let i = this.#commit + 1; i <= index; i += 1) {
      this.#uncommittedBytes -= this.entryAt(asLogIndex(i))?.payload.byteLength ?? 0;
    }
    this.#commit = index;
    return true;
  }

  /** The entries `from` to `to`, as many as fit into `bytesMax` of payload. The first one is included whatever its size. */
  slice(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    const start = this.#positionOf(from);
    const limit = this.#positionOf(to) + 1;
    if (start < 0) violated(`entries from ${from} on are needed, but the first one here is ${this.first}`);
    let end = start;
    let bytes = 0;
    while (end < limit) {
      bytes += this.#entries[end]?.payload.byteLength ?? 0;
      if (end > start && bytes > bytesMax) break;
      end += 1;
    }
    return this.#entries.slice(start, end);
  }

  /** Hands out the next entries that are both committed and durable. The caller reports back with `appliedTo`. */
  takeToApply(bytesMax: number): readonly Entry[] {
    const to = asLogIndex(Math.min(this.#commit, this.#durable));
    if (to <= this.#applying) return [];
    const entries = this.slice(asLogIndex(this.#applying + 1), to, bytesMax);
    this.#applying = asLogIndex(this.#applying + entries.length);
    return entries;
  }

  appliedTo(index: LogIndex): void {
    // A late report, about entries that a snapshot has replaced since.
    if (index <= this.#applied) return;
    if (index > this.#applying) {
      violated(
        `entry ${index} was reported as applied, but entries were only handed out up to ${this.#applying}`,
      );
    }
    this.#applied = index;
  }

  get hasUnsaved(): boolean {
    return this.#submittedToDisk < this.last || this.#pendingTruncation !== undefined;
  }

  /** Hands out all unsaved changes, for the disk write with this sequence number. The caller reports back with `persisted`. */
  takeUnsaved(sequence: number): Unsaved {
    const entries = this.#entries.slice(this.#positionOf(this.#submittedToDisk) + 1);
    const truncateFrom = this.#pendingTruncation;
    this.#submittedToDisk = this.last;
    this.#pendingTruncation = undefined;
    if (entries.length > 0) this.#outstanding.push({ sequence, lastIndex: this.last });
    return { truncateFrom, entries };
  }

  /** Records that this disk write replaces the log with a snapshot at `index`, so the unsaved changes no longer need to be written. */
  submitSnapshot(sequence: number, index: LogIndex): void {
    this.#submittedToDisk = this.last;
    this.#pendingTruncation = undefined;
    this.#outstanding.push({ sequence, lastIndex: index });
  }

  /** The sequence number of the disk write to wait for until `index` is durable, or 0 if there is no need to wait. */
  writeSequenceOf(index: LogIndex, nextWriteSequence: number): number {
    if (index <= this.#durable) return 0;
    if (index > this.#submittedToDisk) return nextWriteSequence;
    for (const write of this.#outstanding) if (write.lastIndex >= index) return write.sequence;
    return violated(`entry ${index} was handed out to be written, but no write under way contains it`);
  }

  /** All writes up to this sequence are on disk. */
  persisted(sequence: number): void {
    let done = 0;
    for (const write of this.#outstanding) {
      if (write.sequence > sequence) break;
      done += 1;
      // A snapshot's index can be beyond the last entry until `restore` is called.
      const reached = asLogIndex(Math.min(write.lastIndex, this.last));
      if (reached > this.#durable) this.#durable = reached;
    }
    this.#outstanding.splice(0, done);
  }

  /** The snapshot is on disk and has replaced the whole log. */
  restore(snapshot: SnapshotPoint): void {
    if (snapshot.index <= this.#commit) {
      violated(`a snapshot at ${snapshot.index} would undo entries that are committed up to ${this.#commit}`);
    }
    this.#entries = [];
    this.#configurationIndexes = [];
    this.#bytes = 0;
    this.#uncommittedBytes = 0;
    this.#baseIndex = snapshot.index;
    this.#baseTerm = snapshot.term;
    this.#commit = snapshot.index;
    this.#applying = snapshot.index;
    this.#applied = snapshot.index;
    this.#durable = snapshot.index;
    this.#submittedToDisk = snapshot.index;
    this.#pendingTruncation = undefined;
  }

  /** Forgets everything up to `index`. */
  compact(index: LogIndex): void {
    if (index <= this.#baseIndex) return;
    if (index > this.#applied) {
      violated(`compaction up to ${index}, but only ${this.#applied} is applied: entries would be lost`);
    }
    const term = this.termAt(index) ?? violated(`no term for index ${index}, the last one is ${this.last}`);
    const removed = this.#entries.splice(0, index - this.#baseIndex);
    this.#configurationIndexes = this.#configurationIndexes.filter((at) => at > index);
    this.#bytes -= payloadBytes(removed);
    this.#baseIndex = index;
    this.#baseTerm = term;
  }

  /** Whether a configuration is committed but not applied yet. Meanwhile this member must not campaign (election.ts). */
  hasUnappliedConfiguration(): boolean {
    return this.#configurationIndexes.some((at) => at > this.#applied && at <= this.#commit);
  }

  /** The configuration entries after `from`, up to and including `to`. */
  configurationsBetween(from: LogIndex, to: LogIndex): readonly Entry[] {
    const entries: Entry[] = [];
    for (const at of this.#configurationIndexes) {
      if (at <= from || at > to) continue;
      entries.push(this.entryAt(at) ?? violated(`the configuration entry at ${at} is not in the log`));
    }
    return entries;
  }

  /** Throws unless the invariants at the top of this file hold. Checks the newest `entriesMax` entries. */
  check(entriesMax: number): void {
    this.#checkIndexes();
    const newest = this.#entries.slice(-entriesMax);
    this.#checkConfigurationIndexes(newest, this.last - entriesMax);
    this.#checkEntryOrder(newest);
    if (this.#entries.length <= entriesMax) this.#checkByteCounts();
  }

  #checkIndexes(): void {
    const { last } = this;
    const applicable = Math.min(this.#commit, this.#durable);
    const isOrdered =
      this.#baseIndex <= this.#applied && this.#applied <= this.#applying && this.#applying <= applicable;
    if (!isOrdered) {
      violated(
        `base ${this.#baseIndex} <= applied ${this.#applied} <= applying ${this.#applying} <= ` +
          `min(commit ${this.#commit}, durable ${this.#durable}) does not hold`,
      );
    }
    if (this.#commit > last) violated(`commit ${this.#commit} is beyond the last entry ${last}`);
    if (!(this.#durable <= this.#submittedToDisk && this.#submittedToDisk <= last)) {
      violated(`durable ${this.#durable} <= handed ${this.#submittedToDisk} <= last ${last} does not hold`);
    }
  }

  /** `newest` are the entries after the index `from`. */
  #checkConfigurationIndexes(newest: readonly Entry[], from: number): void {
    const listed = this.#configurationIndexes.filter((at) => at > from);
    const actual = newest.filter(({ kind }) => kind === 'configuration').map(({ index }) => index);
    if (actual.join() !== listed.join()) {
      violated(`configuration entries after ${from} are listed at [${listed.join()}], but are elsewhere`);
    }
  }

  #checkEntryOrder(newest: readonly Entry[]): void {
    const firstIndex = this.last - newest.length + 1;
    let term = asTerm(0);
    for (const [offset, entry] of newest.entries()) {
      const index = firstIndex + offset;
      if (entry.index !== index) violated(`the entry at ${index} has index ${entry.index}`);
      if (entry.term < term) violated(`the term falls from ${term} to ${entry.term} at entry ${index}`);
      term = entry.term;
    }
  }

  #checkByteCounts(): void {
    const uncommitted = payloadBytes(this.#entries.slice(this.#positionOf(this.#commit) + 1));
    if (uncommitted !== this.#uncommittedBytes) {
      violated(`the count of uncommitted bytes is ${this.#uncommittedBytes}, but should be ${uncommitted}`);
    }
    const bytes = payloadBytes(this.#entries);
    if (bytes !== this.#bytes) violated(`the count of log bytes is ${this.#bytes}, but should be ${bytes}`);
  }
}
