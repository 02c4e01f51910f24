/**
 * Decides what to record about incidents. Pure: the recorder passes in the current state and writes the result.
 *
 * An incident's record lists its occurrences (`times`), newest first. An occurrence is one period in which the incident was active.
 * It is open until it gets an `untilMs`. `isLate` marks an end that no dashboard observed, so the real end may have been earlier.
 *
 * Several dashboards may record at once, or none. When an occurrence is closed, people's notes on it are copied into `said`.
 */
import type { IncidentSummary } from '../../models/index.ts';
import { notesFromMs } from './continuity.ts';
import { weekMs, type IncidentRecord, type Occurrence, type Note } from './records.ts';

/** Shorter incidents are not recorded, and a shorter gap does not end an incident. */
export const debounceMs = 10_000;
const occurrencesMax = 20;
const incidentsMax = 200;
const effectLengthMax = 500;

export interface ActiveIncident extends IncidentSummary {
  /** How many nodes are affected. */
  readonly nodes: number;
  /** The latest time at which the incident is known to have been inactive. */
  readonly wasOverAtMs?: number | undefined;
}

export interface HistoryWrite {
  readonly id: string;
  /** The occurrences to store. Absent: delete the record. */
  readonly times?: readonly Occurrence[];
  /** The stored record that this write replaces. Undefined if there is none yet. */
  readonly before: IncidentRecord | undefined;
}

/** What this dashboard has observed of an incident's current occurrence. */
interface TrackedIncident {
  readonly firstSeenMs: number;
  lastSeenMs: number;
  /** Since when complete observations have lacked the incident, without a break. */
  absentSinceMs?: number | undefined;
  /** Earlier occurrences had ended by this time. -Infinity if unknown. */
  readonly earlierEndedByMs: number;
  /** The incident when it affected the most nodes. */
  worst: ActiveIncident;
}

/** What a dashboard knows at one moment. */
export interface Observation {
  /** The active incidents. */
  readonly present: readonly ActiveIncident[];
  /** False if some data could not be read. An incident that is missing from `present` may then still be active. */
  readonly isWhole: boolean;
  readonly records: ReadonlyMap<string, IncidentRecord>;
  readonly notesOf: (id: string) => readonly Note[];
  readonly nowMs: number;
}

export class IncidentTracker {
  /** The incidents that this dashboard has observed, by id. */
  readonly #tracked = new Map<string, TrackedIncident>();
  #startedAtMs: number | undefined;

  /** Takes the latest observation, and returns the writes that bring the records up to date. */
  next({ present, isWhole, records, notesOf, nowMs }: Observation): readonly HistoryWrite[] {
    this.#startedAtMs ??= nowMs;
    this.#track(present, nowMs);
    const writes: HistoryWrite[] = [];
    for (const [id, tracked] of this.#tracked) {
      const before = records.get(id);
      const stored = storedOccurrences(tracked, before, notesOf(id));
      const isActive = tracked.lastSeenMs === nowMs;
      // Time without data does not count: waiters return only some time after the servers.
      tracked.absentSinceMs = isWhole && !isActive ? (tracked.absentSinceMs ?? nowMs) : undefined;
      const hasEnded = nowMs - (tracked.absentSinceMs ?? nowMs) >= debounceMs;
      let updated: readonly Occurrence[] | undefined;
      if (isActive) {
        updated = withOccurrenceOpened(tracked, stored);
      } else if (hasEnded) {
        this.#tracked.delete(id);
        updated = withOccurrenceClosed(tracked, stored, notesOf(id));
      }
      if (updated !== undefined) writes.push({ id, before, times: withinRetention(updated, nowMs) });
    }
    if (isWhole) writes.push(...this.#cleanUpWrites({ records, notesOf, nowMs }));
    return withinLimit(writes, records);
  }

  #track(present: readonly ActiveIncident[], nowMs: number): void {
    for (const incident of present) {
      const tracked = this.#tracked.get(incident.id);
      const earlierEndedByMs = lastKnownInactiveMs(incident, nowMs);
      const hasRecurred = tracked !== undefined && earlierEndedByMs > tracked.lastSeenMs + debounceMs;
      if (tracked === undefined || hasRecurred)
        this.#tracked.set(incident.id, {
          firstSeenMs: nowMs,
          lastSeenMs: nowMs,
          earlierEndedByMs,
          worst: incident,
        });
      else {
        tracked.lastSeenMs = nowMs;
        if (incident.nodes >= tracked.worst.nodes) tracked.worst = incident;
      }
    }
  }

  /** Closes occurrences that ended while no dashboard was running, and deletes records older than a week. */
  #cleanUpWrites({
    records,
    notesOf,
    nowMs,
  }: Omit<Observation, 'present' | 'isWhole'>): readonly HistoryWrite[] {
    // A tracker that has just started may not have observed all active incidents yet.
    if (nowMs - (this.#startedAtMs ?? nowMs) < debounceMs) return [];
    const writes: HistoryWrite[] = [];
    for (const [id, record] of records) {
      if (this.#tracked.has(id)) continue;
      if (hasOpenOccurrence(record)) {
        // Leave a recently written occurrence open: another dashboard may have noticed the incident before this one.
        if (nowMs - record.changedAtMs < 2 * debounceMs) continue;
        const times = closedLate(record, nowMs, notesOf(id));
        writes.push({ id, before: record, times: withinRetention(times, nowMs) });
      } else if (record.times.length === 0 || endedAtMs(record) < nowMs - weekMs) {
        writes.push(deletionOf(id, record));
      }
    }
    return writes;
  }
}

/** The latest time before now at which the incident is known to have been inactive. -Infinity if there is none. */
const lastKnownInactiveMs = ({ wasOverAtMs = -Infinity }: ActiveIncident, nowMs: number): number =>
  Math.floor(Math.min(wasOverAtMs, nowMs - 1));

const hasOpenOccurrence = ({ times: [latest] }: IncidentRecord): boolean =>
  latest !== undefined && latest.untilMs === undefined;

/** Infinity if the incident has not ended. */
const endedAtMs = ({ times: [latest] }: IncidentRecord): number => latest?.untilMs ?? Infinity;

/** The record's occurrences, with an end for the latest one that no dashboard has observed. */
const closedLate = (
  { times: [latest, ...earlier] }: IncidentRecord,
  untilMs: number,
  notes: readonly Note[],
): readonly Occurrence[] => {
  // Later notes are about the next occurrence.
  const notesUntilEnd = notes.filter(({ atMs }) => atMs <= untilMs);
  return latest === undefined ? [] : withNotes({ ...latest, untilMs, isLate: true }, earlier, notesUntilEnd);
};

/** Copies an occurrence's notes into it, and puts it before the earlier ones. */
const withNotes = (
  occurrence: Occurrence,
  earlier: readonly Occurrence[],
  notes: readonly Note[],
): readonly Occurrence[] => {
  const fromMs = notesFromMs(occurrence, earlier);
  return [{ ...occurrence, said: notes.filter(({ atMs }) => atMs >= fromMs).map(noteText) }, ...earlier];
};

const deletionOf = (id: string, record: IncidentRecord): HistoryWrite => ({ id, before: record });

/** Enforces `incidentsMax`. A new record evicts the one that ended longest ago, or is skipped if all others are active. */
const withinLimit = (
  writes: readonly HistoryWrite[],
  records: Observation['records'],
): readonly HistoryWrite[] => {
  const additions = writes.filter(({ before }) => before === undefined);
  const freeSlots = Math.max(0, incidentsMax - records.size);
  if (additions.length <= freeSlots) return writes;
  const writtenIds = new Set(writes.map(({ id }) => id));
  const evictions = [...records]
    .filter(([id, record]) => !writtenIds.has(id) && endedAtMs(record) < Infinity)
    .sort(([, a], [, b]) => endedAtMs(a) - endedAtMs(b))
    .slice(0, additions.length - freeSlots)
    .map(([id, record]) => deletionOf(id, record));
  const additionsWithoutSlot = new Set(additions.slice(freeSlots + evictions.length));
  return [...evictions, ...writes.filter((write) => !additionsWithoutSlot.has(write))];
};

/** The record's occurrences. Closes the latest if the incident ended and recurred while no dashboard was running. */
const storedOccurrences = (
  { earlierEndedByMs }: TrackedIncident,
  record: IncidentRecord | undefined,
  notes: readonly Note[],
): readonly Occurrence[] => {
  if (record === undefined) return [];
  const hasMissedEnd = hasOpenOccurrence(record) && record.changedAtMs < earlierEndedByMs;
  return hasMissedEnd ? closedLate(record, earlierEndedByMs, notes) : record.times;
};

/** The tracked occurrence as some dashboard has already recorded it: the latest stored one, if the two overlap. */
const findRecorded = (
  { firstSeenMs }: TrackedIncident,
  [latest]: readonly Occurrence[],
): Occurrence | undefined => {
  if (latest === undefined) return undefined;
  return latest.untilMs === undefined || latest.untilMs >= firstSeenMs ? latest : undefined;
};

const isTooShortToRecord = ({ firstSeenMs, lastSeenMs }: TrackedIncident): boolean =>
  lastSeenMs - firstSeenMs < debounceMs;

/** The occurrences to store for an active incident. Undefined if nothing needs to be written. */
const withOccurrenceOpened = (
  tracked: TrackedIncident,
  stored: readonly Occurrence[],
): readonly Occurrence[] | undefined => {
  if (findRecorded(tracked, stored) !== undefined || isTooShortToRecord(tracked)) return undefined;
  return [occurrenceOf(tracked.worst, tracked.firstSeenMs), ...stored];
};

/** The occurrences to store for an incident that has ended. Undefined if nothing needs to be written. */
const withOccurrenceClosed = (
  tracked: TrackedIncident,
  stored: readonly Occurrence[],
  notes: readonly Note[],
): readonly Occurrence[] | undefined => {
  const { lastSeenMs, absentSinceMs = lastSeenMs } = tracked;
  // If data was missing in between, the incident may have lasted until it was first found to be absent.
  const isLate = absentSinceMs - lastSeenMs > debounceMs;
  const close = (occurrence: Occurrence, earlier: readonly Occurrence[]): readonly Occurrence[] => {
    const untilMs = Math.max(occurrence.sinceMs, isLate ? absentSinceMs : lastSeenMs);
    return withNotes({ ...occurrence, untilMs, ...(isLate && { isLate }) }, earlier, notes);
  };
  const observed = occurrenceOf(tracked.worst, tracked.firstSeenMs);
  const recorded = findRecorded(tracked, stored);
  if (recorded === undefined) return isTooShortToRecord(tracked) ? undefined : close(observed, stored);
  // Another dashboard has already closed it.
  if (recorded.untilMs !== undefined) return undefined;
  const worst = observed.nodes > recorded.nodes ? observed : recorded;
  return close({ ...worst, sinceMs: recorded.sinceMs }, stored.slice(1));
};

const withinRetention = (times: readonly Occurrence[], nowMs: number): readonly Occurrence[] =>
  times.filter(({ untilMs = nowMs }) => untilMs >= nowMs - weekMs).slice(0, occurrencesMax);

const occurrenceOf = (
  { what, moment, effect, nodes, sinceMs, wasOverAtMs }: ActiveIncident,
  firstSeenMs: number,
): Occurrence => ({
  sinceMs: Math.round(sinceMs ?? firstSeenMs),
  ...(wasOverAtMs !== undefined && { wasOverAtMs: Math.floor(wasOverAtMs) }),
  what,
  moment,
  effect: effect.length <= effectLengthMax ? effect : `${effect.slice(0, effectLengthMax - 1)}…`,
  nodes,
  said: [],
});

const noteText = ({ who, text, isOnIt }: Note): string =>
  text === '' ? `${who} ${isOnIt ? 'was on it' : 'snoozed it'}` : `${who}: ${text}`;
