/** Decides when to compact the log, based on its size and on what the receivers of snapshots need. */
import type { Entry, LogIndex, Raft, Term } from '../../raft/index.ts';

/** The memory that an entry takes beside its payload. */
const entryOverheadBytes = 128;
/** The distance between two places where the log can be cut, unless the retained size is so small that they must be closer. */
const cutPointSpacingBytes = 256 * 1024;
/** How far the log may exceed its retained size, and so about how much is cut at once. That takes a few milliseconds. */
const excessBytesMax = 4 * 1024 * 1024;

/**
 * For the receiver of a snapshot, the log may grow by this much or by the snapshot's size, whichever is more. Beyond that, another snapshot
 * is cheaper than the log.
 */
export const heldBytesMin = 64 * 1024 * 1024;

/** What the receiver of a snapshot needs of the log, until it has caught up. */
interface Hold {
  /** The entries after this one. */
  afterIndex: number;
  readonly snapshotBytes: number;
}

/** An entry at which the log can be cut. */
interface CutPoint {
  readonly index: LogIndex;
  readonly term: Term;
  /** The total size of the applied entries, up to and including this one. */
  readonly bytes: number;
}

/**
 * Tracks cut points in the applied log, so that a compaction leaves about `retainBytes`. A follower that was briefly offline then needs
 * no snapshot.
 */
export class CompactionPolicy {
  readonly #retainBytes: number;
  /** Oldest first. */
  #cutPoints: CutPoint[] = [];
  /** The bytes that were applied since the server started. */
  #appliedBytes = 0;
  /** How many of these bytes were cut off. */
  #compactedBytes = 0;
  /** By peer. */
  readonly #holds = new Map<number, Hold>();
  /** How much is retained in addition, for holds. It shrinks gradually, because a cut deletes its entries in one batch. */
  #heldBytes = 0;

  constructor(retainBytes: number) {
    this.#retainBytes = retainBytes;
  }

  applied(entry: Entry): void {
    this.#appliedBytes += entry.payload.length + entryOverheadBytes;
    const last = this.#cutPoints.at(-1);
    const spacingBytes = Math.min(cutPointSpacingBytes, this.#retainBytes / 4);
    if (last === undefined || this.#appliedBytes - last.bytes >= spacingBytes) {
      this.#cutPoints.push({ index: entry.index, term: entry.term, bytes: this.#appliedBytes });
    }
  }

  /** Keeps the entries after a snapshot, of which `snapshotBytes` have been sent so far. */
  hold(peer: number, afterIndex: number, snapshotBytes: number): void {
    this.#holds.set(peer, { afterIndex, snapshotBytes });
  }

  release(peer: number): void {
    this.#holds.delete(peer);
  }

  /** Follows the progress of the peers with a hold. */
  tick(raft: Pick<Raft, 'status'>, isReachable: (peer: number) => boolean): void {
    this.#heldBytes = Math.max(0, this.#heldBytes - cutPointSpacingBytes);
    for (const [peer, hold] of this.#holds) {
      const { progress, applied } = raft.status();
      const match = progress.find(({ id }) => id === peer)?.match;
      if (match === undefined || match >= applied || !isReachable(peer)) this.release(peer);
      else hold.afterIndex = Math.max(hold.afterIndex, match);
    }
  }

  /** How much more than the retained size a hold needs. 0 if that is too much. */
  #bytesFor({ afterIndex, snapshotBytes }: Hold): number {
    const point = this.#cutPoints.findLast(({ index }) => index <= afterIndex);
    const bytes = this.#appliedBytes - (point?.bytes ?? this.#compactedBytes) - this.#retainBytes;
    return bytes > Math.max(heldBytesMin, snapshotBytes) ? 0 : bytes;
  }

  /** Returns where to cut the log now, or undefined if it is short enough. The caller must then cut it there. */
  takeCutPoint(): { readonly index: LogIndex; readonly term: Term } | undefined {
    const logBytes = this.#appliedBytes - this.#compactedBytes;
    const allowedExcessBytes = Math.min(excessBytesMax, this.#retainBytes);
    if (logBytes <= this.#retainBytes + this.#heldBytes + allowedExcessBytes) return undefined;
    for (const hold of this.#holds.values())
      this.#heldBytes = Math.max(this.#heldBytes, this.#bytesFor(hold));
    // Cut at the newest point that leaves enough.
    const keptBytes = this.#retainBytes + this.#heldBytes;
    const point = this.#cutPoints.findLast(({ bytes }) => this.#appliedBytes - bytes >= keptBytes);
    if (point === undefined) return undefined;
    this.#cutPoints = this.#cutPoints.filter(({ bytes }) => bytes > point.bytes);
    this.#compactedBytes = point.bytes;
    return point;
  }

  /** A snapshot has replaced the log. */
  logReplaced(): void {
    this.#cutPoints = [];
    this.#compactedBytes = this.#appliedBytes;
  }
}
