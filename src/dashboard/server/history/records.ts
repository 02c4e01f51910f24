/**
 * The history of incidents (causes of trouble, such as an offline node). It is in the store, and shared by all dashboards:
 *
 * - `incidents/ID`: each occurrence in the last week. Written by whichever dashboard notices it first.
 * - `incidents/ID/notes/NAME`: one user's note. It is valid only if that user wrote it, so the servers authenticate the name.
 */
import * as v from 'valibot';
import type { Future } from '../../../client/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';

/** The cluster's display name. All agents may read it. */
export const clusterNameKey = 'shared/futurestore/cluster-name';
export const clusterNameLengthMax = 40;

export const incidentsPattern = 'incidents/**';
export const recordKey = (id: string): string => `incidents/${id}`;
export const noteKey = (id: string, name: string): string => `incidents/${id}/notes/${name}`;

/** Parses a record key or a note key. `name` is the note's author. Undefined for other keys. */
export const parseHistoryKey = (key: string): { readonly id: string; readonly name?: string } | undefined => {
  const [root, id, notes, name, more] = key.split('/', 5);
  if (root !== 'incidents' || id === undefined || more !== undefined) return undefined;
  if (notes === undefined) return { id };
  return notes === 'notes' && name !== undefined ? { id, name } : undefined;
};

export const weekMs = 7 * 24 * 3600 * 1000;

/** The largest valid Date. A larger value would crash the page. */
const timestampMaxMs = 8.64e15;
export const timestamp = v.pipe(
  v.number(),
  v.safeInteger(),
  v.minValue(-timestampMaxMs),
  v.maxValue(timestampMaxMs),
);

/** One occurrence of an incident. */
const occurrence = v.object({
  sinceMs: timestamp,
  /** The latest known time without the problem. Older notes are about an earlier occurrence. */
  wasOverAtMs: v.exactOptional(timestamp),
  /** Absent while the incident is active. */
  untilMs: v.exactOptional(timestamp),
  /** No dashboard was running when it ended, so `untilMs` may be too late. */
  isLate: v.exactOptional(v.boolean()),
  /** The headline, such as 'db9 is offline'. */
  what: v.string(),
  /** The word before the time: 'since' for a state, 'at' for an event. */
  moment: v.picklist(['since', 'at']),
  /** The impact, in whole sentences. */
  effect: v.string(),
  /** The highest observed number of broken or blocked nodes. */
  nodes: v.number(),
  /** The notes that were written before it ended. */
  said: v.array(v.string()),
});

const record = v.object({ times: v.array(occurrence) });

const note = v.object({
  /** The author is handling the incident. */
  isOnIt: v.boolean(),
  text: v.string(),
  snoozedUntilMs: v.exactOptional(timestamp),
  /** The nodes that the incident was about when the note was written. Absent in notes of release 0.5. */
  nodes: v.exactOptional(v.array(v.string())),
  /** The incident was only a warning then. */
  wasWarning: v.exactOptional(v.boolean()),
});

export type Occurrence = Readonly<v.InferOutput<typeof occurrence>>;
export interface IncidentRecord {
  readonly revision: number;
  readonly changedAtMs: number;
  /** The incident's occurrences, newest first. */
  readonly times: readonly Occurrence[];
}
export type NoteValue = Readonly<v.InferOutput<typeof note>>;
export interface Note extends NoteValue {
  readonly who: string;
  readonly atMs: number;
}

export type HistoryFact =
  | { readonly kind: 'record'; readonly id: string; readonly record: IncidentRecord }
  | { readonly kind: 'note'; readonly id: string; readonly note: Note };

export const parseJson = <Schema extends v.GenericSchema>(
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

/** Parses a record or a note. Undefined if it is invalid: clients can write anything to these keys. */
export const historyFactOf = ({
  key,
  state,
  value,
  revision,
  producer,
  changedAtMs,
}: Future): HistoryFact | undefined => {
  const parsedKey = parseHistoryKey(key);
  if (state !== 'resolved' || value === undefined || parsedKey === undefined) return undefined;
  const { id, name } = parsedKey;
  if (name === undefined) {
    const times = parseJson(record, value)?.times;
    return times === undefined ? undefined : { kind: 'record', id, record: { revision, changedAtMs, times } };
  }
  // Ignore a note that was written under another user's name.
  if (name !== principalDisplayName(producer)) return undefined;
  const content = parseJson(note, value);
  return content === undefined
    ? undefined
    : { kind: 'note', id, note: { ...content, who: name, atMs: changedAtMs } };
};
