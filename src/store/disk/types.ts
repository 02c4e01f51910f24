/**
 * The content of a server's data directory, and how it is written.
 *
 * The hard state is Raft's term, vote and commit index. A `SnapshotPoint` is a position in the log, with the members at that position.
 */
import type { Total } from '../../lib/checksums/index.ts';
import type { FuturestoreError, PackedRecords } from '../../protocol/index.ts';
import type { Configuration, Entry, HardState, LogIndex, SnapshotPoint, Term } from '../raft/index.ts';

/** A change of one record of the state. Keys are ASCII. An undefined value deletes the record. */
export interface StateWrite {
  readonly key: string;
  readonly value: Uint8Array | undefined;
}

/** A change of a record about a peer. Keys are printable ASCII. */
export interface PeerWrite {
  readonly key: string;
  readonly value: Uint8Array | undefined;
}

/** All changes of one iteration of the server's loop. They are written together or not at all. */
export interface WriteBatch {
  readonly hardState?: HardState | undefined;
  /** Deletes the entries from this index on, before the new ones are added. */
  readonly truncateFrom?: LogIndex | undefined;
  readonly entries: readonly Entry[];
  /**
   * Replaces the state by the staged snapshot of this point, and empties the log, before new entries are added. The
   * snapshot must be staged completely.
   */
  readonly activate?: SnapshotPoint | undefined;
  readonly stateWrites: readonly StateWrite[];
  /** The total of all state records after this batch. After `stateWrites` without it, missing records go unnoticed until one is given. */
  readonly stateTotal?: Total | undefined;
  /** The last entry whose changes are in `stateWrites` or were written earlier. */
  readonly applied?: { readonly index: LogIndex; readonly term: Term } | undefined;
  /** Deletes the log up to this index, inclusive. The log then begins after this point. */
  readonly compactTo?: SnapshotPoint | undefined;
  /** With `compactTo`: about how large the state is, which shows how much of its space on disk can be freed. */
  readonly stateBytes?: number | undefined;
  /**
   * The incarnations (process lifetimes) that have used this directory, including the present one. Replaces the earlier list. Peers use it
   * to recognise an outdated copy of the disk.
   */
  readonly lineage?: readonly number[];
  /** Records about peers belong to this directory alone. No snapshot has or replaces them. */
  readonly peerWrites?: readonly PeerWrite[];
  /** Marks the directory as outdated, with the reason. Every later `open` throws DATA_OUTDATED. */
  readonly outdated?: string;
  /** Whether the changes must be on disk before the write resolves. A batch with more than hard state and peer records is always synced. */
  readonly sync: boolean;
}

export interface Recovered {
  /** `undefined` if the directory is new. Then the caller has to bootstrap. */
  readonly hardState: HardState | undefined;
  /** The point after which the log begins. Index 0 if nothing was compacted. */
  readonly snapshot: SnapshotPoint | undefined;
  /** The entries after `snapshot.index`, without a gap. */
  readonly entries: readonly Entry[];
  readonly applied: { readonly index: LogIndex; readonly term: Term };
  /** How often this directory has been opened, including this time. */
  readonly starts: number;
  /** The remembered incarnations, oldest first, without the present one. The caller adds that one. */
  readonly lineage: readonly number[];
  /** By key. See `WriteBatch.peerWrites`. */
  readonly peerRecords: ReadonlyMap<string, Uint8Array>;
  /** 16 random bytes that were made with the directory. */
  readonly diskId: Uint8Array;
}

/** A part of a snapshot on its way to another server. Its records are as on disk, with a checksum over all of them. */
export interface SnapshotPart {
  /** 0, 1, 2, … */
  readonly number: number;
  readonly records: Uint8Array;
  /** CRC-32 of `records`. */
  readonly checksum: number;
  readonly last: boolean;
  /** Only in the last part: the number of all records. */
  readonly recordsTotal: number;
}

/** The state at one applied index, read part by part. It must be closed. */
export interface SnapshotReader {
  readonly point: SnapshotPoint;
  /** A part has up to about 256 KiB. `undefined` after the last one. If the state is damaged, it rejects before the last part. */
  next(): Promise<SnapshotPart | undefined>;
  close(): Promise<void>;
}

/** Receives a snapshot beside the present state, which stays until `WriteBatch.activate`. */
export interface SnapshotStaging {
  readonly point: SnapshotPoint;
  /**
   * Parts must come in order. Rejects with DATA_DAMAGED if a checksum, number or total is wrong.
   *
   * `take` gets the records when they are checked, so that a store can load them. They are views of the part and must be copied if
   * they are kept. An error of `take` is passed on.
   */
  add(part: SnapshotPart, take?: (records: PackedRecords) => void): Promise<void>;
  /** True when the last part has been added. */
  readonly complete: boolean;
  /** Removes the staged records. */
  discard(): Promise<void>;
}

export interface Storage {
  readonly recovered: Recovered;
  /** Lets go of the entries in `recovered`. Otherwise they would stay in memory after the log has been cut. */
  forgetEntries(): void;
  /** All records of the state as of `recovered.applied`, in the order of their keys. Only before the first write. Each
   * part is valid until the next one is asked for. Throws DATA_DAMAGED, at the latest instead of ending.
   */
  readState(): AsyncIterable<PackedRecords>;
  /**
   * Only one write may be under way. If the promise is rejected, the state of the disk is unknown, and the process must
   * end.
   */
  write(batch: WriteBatch): Promise<void>;
  /**
   * A snapshot of the state as some write has left it: the last one that was completed, or one that is completed meanwhile.
   * `configuration` is the configuration at that index, or a function that returns it. The disk keeps the old data until the
   * snapshot is closed.
   */
  openSnapshot(
    configuration: Configuration | ((applied: LogIndex) => Configuration),
  ): Promise<SnapshotReader>;
  /**
   * Reads everything while writes continue, and throws DATA_DAMAGED if it is not as it was written. Yields the number of bytes read in
   * each step, so that the caller can set the pace.
   */
  check(): AsyncIterable<number>;
  /** Discards an older staging that was not activated. */
  stageSnapshot(point: SnapshotPoint): Promise<SnapshotStaging>;
  /**
   * Set after any failed write, also one of a staged snapshot or of a removal, which no `write` may report. The process
   * must end.
   */
  readonly failure: FuturestoreError | undefined;
  close(): Promise<void>;
}

export interface StorageIdentity {
  readonly clusterId: string;
  readonly member: number;
}
