/** Decides when to compact the log, based on its size. */
import type { Entry, LogIndex, Term } from '../../raft/index.ts';

/** The memory that an entry takes beside its payload. */
const entryOverheadBytes = 128;
/** The distance between two places where the log can be cut, unless the retained size is so small that they must be closer. */
const cutPointSpacingBytes = 256 * 1024;
/** How far the log may exceed its retained size, and so about how much is cut at once. That takes a few milliseconds. */
const excessBytesMax = 4 * 1024 * 1024;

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

  /** Returns where to cut the log now, or undefined if it is short enough. The caller must then cut it there. */
  takeCutPoint(): { readonly index: LogIndex; readonly term: Term } | undefined {
    const logBytes = this.#appliedBytes - this.#compactedBytes;
    const allowedExcessBytes = Math.min(excessBytesMax, this.#retainBytes);
    if (logBytes <= this.#retainBytes + allowedExcessBytes) return undefined;
    // Cut at the newest point that leaves at least `retainBytes`.
    const point = this.#cutPoints.findLast(({ bytes }) => this.#appliedBytes - bytes >= this.#retainBytes);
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
