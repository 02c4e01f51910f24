/**
 * Measures what reruns would save while the mode is report: how long each node that would have been rerun waited for its regular Puppet run.
 * The servers keep only the present status, so dashboards record this in the store. Pure.
 */
import * as v from 'valibot';
import type { RerunReport } from '../../../orchestration/operations/index.ts';
import { consolePrefix } from '../../../protocol/scopes/index.ts';
import { parseJson, timestamp } from './records.ts';

export const missedRerunsKey = `${consolePrefix}/missed-reruns`;

/** The record is rewritten whenever a node catches up, so it keeps only the latest. */
const missedMax = 2000;

const record = v.array(
  v.object({ reason: v.string(), sinceMs: timestamp, waits: v.array(v.tuple([v.string(), timestamp])) }),
);

export interface MissedChange {
  readonly reason: string;
  readonly sinceMs: number;
  /** The time from the change to the end of the node's next Puppet run. */
  readonly waits: readonly (readonly [node: string, ms: number])[];
}

/** An invalid record counts as empty. */
export const readMissedChanges = (value: Uint8Array | undefined): readonly MissedChange[] =>
  (value && parseJson(record, value)) ?? [];

/** The newest change first. Adding a wait twice changes nothing, because several dashboards observe the same ones. */
export const withMissedChanges = (
  stored: readonly MissedChange[],
  added: readonly MissedChange[],
): readonly MissedChange[] => {
  const changes = new Map<string, { reason: string; sinceMs: number; waits: Map<string, number> }>();
  for (const { reason, sinceMs, waits } of [...stored, ...added]) {
    const change = changes.get(`${sinceMs} ${reason}`) ?? {
      reason,
      sinceMs,
      waits: new Map<string, number>(),
    };
    changes.set(`${sinceMs} ${reason}`, change);
    for (const [node, ms] of waits) if (!change.waits.has(node)) change.waits.set(node, ms);
  }
  const kept: MissedChange[] = [];
  let room = missedMax;
  for (const change of [...changes.values()].toSorted((one, other) => other.sinceMs - one.sinceMs)) {
    if (room <= 0) break;
    kept.push({ ...change, waits: [...change.waits].slice(0, room) });
    room -= change.waits.size;
  }
  return kept;
};

export class MissedRerunTracker {
  /** The nodes that would have been rerun, and have not caught up yet. */
  readonly #outdated = new Map<string, Omit<MissedChange, 'waits'>>();

  /** Returns the nodes that have caught up since the last report. `lastRunAtMs`: when a node's last Puppet run finished. */
  next({ mode, nodes }: RerunReport, lastRunAtMs: (node: string) => number): readonly MissedChange[] {
    if (mode !== 'report') this.#outdated.clear();
    const caughtUp: MissedChange[] = [];
    for (const { node, status, code, reason = '', outdatedSinceMs } of nodes) {
      const change = this.#outdated.get(node);
      if (change !== undefined && (status === 'current' || (outdatedSinceMs ?? 0) > change.sinceMs)) {
        // Without a Puppet run, the change was undone or replaced.
        const waitMs = Math.round(lastRunAtMs(node) - change.sinceMs);
        if (waitMs > 0) caughtUp.push({ ...change, waits: [[node, waitMs]] });
        if (waitMs > 0 || status === 'current') this.#outdated.delete(node);
      }
      if (code === 'report' && outdatedSinceMs !== undefined && !this.#outdated.has(node))
        this.#outdated.set(node, { reason, sinceMs: Math.round(outdatedSinceMs) });
    }
    return caughtUp;
  }
}
