/** Decides what to record about incidents. Pure: the recorder passes in the current state and writes the result. */
import type { ToldIncident } from '../../models/index.ts';
import { weekMs, type IncidentRecord, type IncidentTime, type Note } from './records.ts';

/** What is over sooner is not written down, and what comes back sooner has not been over. */
export const patienceMs = 10_000;
const timesMax = 20;
const incidentsMax = 200;
const effectLengthMax = 500;

export interface PresentIncident extends ToldIncident {
  readonly nodes: number;
  /** True if it is known that the incident was not there just before `sinceMs`. */
  readonly wasOverBefore?: boolean;
}

export interface HistoryWrite {
  readonly id: string;
  /** Absent: the record is deleted. */
  readonly times?: readonly IncidentTime[];
  /** Undefined: there is no such record yet. */
  readonly before: IncidentRecord | undefined;
}

interface Seen {
  readonly firstMs: number;
  /** Earlier times of this incident had ended by then. -Infinity if that is not known. */
  readonly overByMs: number;
  lastMs: number;
  /** As it was when it concerned most nodes. */
  worst: PresentIncident;
}

/** What a dashboard knows at one moment. */
export interface Look {
  readonly present: readonly PresentIncident[];
  /** False: something could not be looked at, so what is not there may not be over. */
  readonly isWhole: boolean;
  readonly records: ReadonlyMap<string, IncidentRecord>;
  readonly notesOf: (id: string) => readonly Note[];
  readonly nowMs: number;
}

export class Chronicle {
  /** What this dashboard has seen itself. */
  readonly #seen = new Map<string, Seen>();
  #beganMs: number | undefined;

  next({ present, isWhole, records, notesOf, nowMs }: Look): readonly HistoryWrite[] {
    this.#beganMs ??= nowMs;
    this.#look(present, nowMs);
    const writes = [...this.#seen].flatMap(([id, seen]): readonly HistoryWrite[] => {
      const before = records.get(id);
      const isThere = seen.lastMs === nowMs;
      const isOver = isWhole && nowMs - seen.lastMs >= patienceMs;
      if (isOver) this.#seen.delete(id);
      if (!isThere && !isOver) return [];
      const times = timesAfter(seen, timesBefore(seen, before), isOver ? notesOf(id) : undefined);
      return times === undefined ? [] : [{ id, before, times: kept(times, nowMs) }];
    });
    return withinLimit(isWhole ? [...writes, ...this.#leftBehind(records, nowMs)] : writes, records);
  }

  #look(present: readonly PresentIncident[], nowMs: number): void {
    for (const incident of present) {
      const seen = this.#seen.get(incident.id);
      const { sinceMs = nowMs, wasOverBefore = false } = incident;
      const overByMs = wasOverBefore ? Math.floor(Math.min(sinceMs, nowMs - 1)) : -Infinity;
      if (seen === undefined || overByMs > seen.lastMs + patienceMs)
        this.#seen.set(incident.id, { firstMs: nowMs, overByMs, lastMs: nowMs, worst: incident });
      else {
        seen.lastMs = nowMs;
        if (incident.nodes >= seen.worst.nodes) seen.worst = incident;
      }
    }
  }

  /** What was open when this dashboard began to look, and is over: nobody knows since when. And what is older than a week. */
  #leftBehind(records: ReadonlyMap<string, IncidentRecord>, nowMs: number): readonly HistoryWrite[] {
    if (nowMs - (this.#beganMs ?? nowMs) < patienceMs) return [];
    return [...records].flatMap(([id, before]): readonly HistoryWrite[] => {
      const [latest, ...others] = before.times;
      if (this.#seen.has(id)) return [];
      if (latest !== undefined && latest.untilMs === undefined)
        // Another dashboard may have seen it a moment ago.
        return nowMs - before.changedAtMs < 2 * patienceMs
          ? []
          : [{ id, before, times: kept([{ ...latest, untilMs: nowMs, isLate: true }, ...others], nowMs) }];
      return latest === undefined || (latest.untilMs ?? nowMs) < nowMs - weekMs ? [{ id, before }] : [];
    });
  }
}

/** A new record takes the place of the one that has been over longest. It is left out if all others go on. */
const withinLimit = (writes: readonly HistoryWrite[], records: Look['records']): readonly HistoryWrite[] => {
  const added = writes.filter(({ before }) => before === undefined);
  const lacking = Math.min(added.length, records.size + added.length - incidentsMax);
  if (lacking <= 0) return writes;
  const written = new Set(writes.map(({ id }) => id));
  const endOf = ({ times: [latest] }: IncidentRecord): number => latest?.untilMs ?? Infinity;
  const deleted = [...records]
    .filter(([id, record]) => !written.has(id) && endOf(record) < Infinity)
    .sort(([, a], [, b]) => endOf(a) - endOf(b))
    .slice(0, lacking)
    .map(([id, before]) => ({ id, before }));
  const leftOut = new Set(added.slice(added.length - lacking + deleted.length));
  return [...deleted, ...writes.filter((write) => !leftOut.has(write))];
};

/** An incident can have ended and begun again while no dashboard looked. Then its record still says that the earlier time goes on. */
const timesBefore = ({ overByMs }: Seen, record: IncidentRecord | undefined): readonly IncidentTime[] => {
  if (record === undefined) return [];
  const [latest, ...others] = record.times;
  if (latest === undefined || latest.untilMs !== undefined || record.changedAtMs >= overByMs)
    return record.times;
  return [{ ...latest, untilMs: overByMs, isLate: true }, ...others];
};

/** Undefined if nothing has to be written. `notes`: what was said until its end; undefined if it goes on. */
const timesAfter = (
  { firstMs, lastMs, worst }: Seen,
  times: readonly IncidentTime[],
  notes: readonly Note[] | undefined,
): readonly IncidentTime[] | undefined => {
  const [latest] = times;
  // Somebody has written down this time already.
  const told = latest !== undefined && (latest.untilMs ?? Infinity) >= firstMs ? latest : undefined;
  const own = timeOf(worst, firstMs);
  if (told === undefined && lastMs - firstMs < patienceMs) return undefined;
  if (notes === undefined) return told === undefined ? [own, ...times] : undefined;
  if (told?.untilMs !== undefined) return undefined;
  const { sinceMs } = told ?? own;
  const ended = {
    ...(told === undefined || worst.nodes > told.nodes ? own : told),
    sinceMs,
    untilMs: Math.max(sinceMs, lastMs),
    said: notes.flatMap((note) => (note.atMs < sinceMs ? [] : [saidText(note)])),
  };
  return [ended, ...(told === undefined ? times : times.slice(1))];
};

const kept = (times: readonly IncidentTime[], nowMs: number): readonly IncidentTime[] =>
  times.filter(({ untilMs = nowMs }) => untilMs >= nowMs - weekMs).slice(0, timesMax);

const timeOf = (
  { what, moment, effect, nodes, sinceMs }: PresentIncident,
  firstMs: number,
): IncidentTime => ({
  sinceMs: Math.round(sinceMs ?? firstMs),
  what,
  moment,
  effect: effect.length <= effectLengthMax ? effect : `${effect.slice(0, effectLengthMax - 1)}…`,
  nodes,
  said: [],
});

const saidText = ({ who, text, isOnIt }: Note): string =>
  text === '' ? `${who} ${isOnIt ? 'was on it' : 'snoozed it'}` : `${who}: ${text}`;
