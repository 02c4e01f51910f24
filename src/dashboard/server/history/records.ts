/**
 * The incident history in the store, shared by all dashboards:
 *
 * - `incidents/ID`: each occurrence in the last week. Written by whichever dashboard notices it first.
 * - `incidents/ID/notes/NAME`: one user's note. It is valid only if that user wrote it, so the servers authenticate the name.
 */
import * as v from 'valibot';
import type { Future } from '../../../client/index.ts';
import { nameOf } from '../../../orchestration/waits/index.ts';

/** The name that people have given to the cluster. All agents may read it. */
export const clusterNameKey = 'shared/futurestore/cluster-name';
export const clusterNameLengthMax = 40;

export const incidentsPattern = 'incidents/**';
export const recordKey = (id: string): string => `incidents/${id}`;
export const noteKey = (id: string, name: string): string => `incidents/${id}/notes/${name}`;

/** The reverse. `name` is that of a note's author. Undefined for all other keys. */
export const historyPartOf = (key: string): { readonly id: string; readonly name?: string } | undefined => {
  const [root, id, notes, name, more] = key.split('/', 5);
  if (root !== 'incidents' || id === undefined || more !== undefined) return undefined;
  if (notes === undefined) return { id };
  return notes === 'notes' && name !== undefined ? { id, name } : undefined;
};

export const weekMs = 7 * 24 * 3600 * 1000;

/** The end of what a Date can hold. The page could not be drawn with a later one. */
const momentMaxMs = 8.64e15;
const moment = v.pipe(v.number(), v.safeInteger(), v.minValue(-momentMaxMs), v.maxValue(momentMaxMs));

/** One time that the incident has happened. */
const time = v.object({
  sinceMs: moment,
  /** Absent: it goes on. */
  untilMs: v.exactOptional(moment),
  /** Nobody looked when it ended, so it may have ended earlier. */
  isLate: v.exactOptional(v.boolean()),
  what: v.string(),
  moment: v.picklist(['since', 'at']),
  effect: v.string(),
  /** How many nodes were broken or held up, at the worst moment that was seen. */
  nodes: v.number(),
  /** What people have said, as far as they did before its end. */
  said: v.array(v.string()),
});

const record = v.object({ times: v.array(time) });

const note = v.object({
  isOnIt: v.boolean(),
  text: v.string(),
  snoozedUntilMs: v.exactOptional(moment),
});

export type IncidentTime = Readonly<v.InferOutput<typeof time>>;
export interface IncidentRecord {
  readonly revision: number;
  readonly changedAtMs: number;
  /** The newest first. */
  readonly times: readonly IncidentTime[];
}
type NoteValue = Readonly<v.InferOutput<typeof note>>;
export interface Note extends NoteValue {
  readonly who: string;
  readonly atMs: number;
}

export type HistoryFact =
  | { readonly kind: 'record'; readonly id: string; readonly record: IncidentRecord }
  | { readonly kind: 'note'; readonly id: string; readonly note: Note };

const parsed = <Schema extends v.GenericSchema>(
  schema: Schema,
  value: Uint8Array,
): v.InferOutput<Schema> | undefined => {
  try {
    const result = v.safeParse(schema, JSON.parse(new TextDecoder().decode(value)));
    return result.success ? result.output : undefined;
  } catch {
    return undefined;
  }
};

/** Anybody with the right can write anything there. What this version can't read is left out. */
export const historyFactOf = ({
  key,
  state,
  value,
  revision,
  producer,
  changedAtMs,
}: Future): HistoryFact | undefined => {
  const part = historyPartOf(key);
  if (state !== 'resolved' || value === undefined || part === undefined) return undefined;
  const { id, name } = part;
  if (name === undefined) {
    const times = parsed(record, value)?.times;
    return times === undefined ? undefined : { kind: 'record', id, record: { revision, changedAtMs, times } };
  }
  // Nobody speaks for somebody else.
  if (name !== nameOf(producer)) return undefined;
  const said = parsed(note, value);
  return said === undefined
    ? undefined
    : { kind: 'note', id, note: { ...said, who: name, atMs: changedAtMs } };
};
