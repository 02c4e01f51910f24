/** Finds out which reruns belong to one change. They have the same reason, but so have those of the next change of the same value. */
import type { EntrySummary } from './records.ts';

/** After a pause of this length, a rerun with the same reason starts a new group. */
const pauseMsMax = 3600 * 1000;

interface Change {
  /** The id of its first rerun's entry. */
  readonly id: string;
  readonly entryByNode: Map<string, string>;
  lastAtMs: number;
}

/** It remembers nothing across a restart, which at worst lists one change as two. */
export class RerunChanges {
  /** The latest change for each reason, the least recently used first. */
  readonly #byReason = new Map<string, Change>();

  /** Adds the change to a rerun's summary. Call it in the order in which the reruns started. */
  assign(summary: EntrySummary, isRetry = false): EntrySummary {
    const { id, rerun, startedAtMs } = summary;
    if (rerun === undefined || rerun.change !== undefined) return summary;
    for (const [reason, { lastAtMs }] of this.#byReason) {
      if (startedAtMs - lastAtMs <= pauseMsMax) break;
      this.#byReason.delete(reason);
    }
    const latest = this.#byReason.get(rerun.reason);
    // One change reruns each node once, unless that rerun is lost.
    const isSameChange =
      latest !== undefined && (isRetry || (latest.entryByNode.get(rerun.node) ?? id) === id);
    const change: Change = isSameChange ? latest : { id, entryByNode: new Map(), lastAtMs: startedAtMs };
    change.entryByNode.set(rerun.node, id);
    change.lastAtMs = startedAtMs;
    this.#byReason.delete(rerun.reason);
    this.#byReason.set(rerun.reason, change);
    return { ...summary, rerun: { ...rerun, change: change.id } };
  }
}
