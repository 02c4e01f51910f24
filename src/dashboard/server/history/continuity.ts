/**
 * Decides what belongs to an incident's present occurrence. The start that a symptom reports cannot decide this, because it moves: a
 * waiter's await starts again on another server, a grace period starts again with the servers, and a server's outage with the dashboard.
 * So an occurrence continues until the store or the history shows that the problem was over.
 */
import type { IncidentRecord, Occurrence } from './records.ts';

/** An incident that returns within this time keeps its notes. After a restart, waiters need a while to reconnect. */
const interruptionMsMax = 5 * 60_000;

type Start = Pick<Occurrence, 'sinceMs' | 'wasOverAtMs'>;

/** Moves the start back to the one that the history has recorded, if the same occurrence is still open there. */
export const earliestStartMs = (
  { sinceMs, wasOverAtMs }: Start,
  record: IncidentRecord | undefined,
): number => {
  const latest = record?.times[0];
  if (record === undefined || latest === undefined || latest.untilMs !== undefined) return sinceMs;
  const hasRecurred = wasOverAtMs !== undefined && record.changedAtMs < wasOverAtMs;
  return hasRecurred ? sinceMs : Math.min(sinceMs, latest.sinceMs);
};

/** Notes from before this time are about an earlier occurrence. `recorded` lists the occurrences up to this one, newest first. */
export const notesFromMs = ({ sinceMs, wasOverAtMs }: Start, recorded: readonly Occurrence[]): number => {
  if (wasOverAtMs !== undefined) return wasOverAtMs;
  let startMs = sinceMs;
  for (const { sinceMs: recordedStartMs, untilMs = Infinity } of recorded) {
    if (startMs > untilMs + interruptionMsMax) return untilMs + interruptionMsMax;
    startMs = Math.min(startMs, recordedStartMs);
  }
  return -Infinity;
};
