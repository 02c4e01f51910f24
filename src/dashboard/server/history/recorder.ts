/** Records incidents and when they end, for as long as this dashboard runs, even with no browser open. */
import { deleteOperation, FuturestoreError, resolveOperation, type Client } from '../../../client/index.ts';
import { pause } from '../facts/followed-keys.ts';
import { Chronicle, type HistoryWrite, type Look } from './chronicle.ts';
import { noteKey, recordKey, weekMs, type IncidentRecord, type Note } from './records.ts';

const lookEachMs = 2000;
const timeoutMs = 10_000;

export interface HistoryFacts {
  /** By the id of the incident. */
  readonly records: ReadonlyMap<string, IncidentRecord>;
  /** By the id of the incident, and then by who says it. */
  readonly notes: ReadonlyMap<string, ReadonlyMap<string, Note>>;
  /** Everything that was there at the beginning is known, and the viewer may see it. */
  readonly isKnown: boolean;
}

export interface Noticed extends Pick<Look, 'present' | 'isWhole'> {
  /** The ids of all incidents that go on, also of questions and warnings, which are not written down. */
  readonly ids: ReadonlySet<string>;
}

export interface RecorderOptions {
  readonly client: Pick<Client, 'batch' | 'delete'>;
  readonly history: () => HistoryFacts;
  /** Undefined if the viewer may not see everything, or may not write. */
  readonly look: () => Noticed | undefined;
  /** Cluster time. */
  readonly nowMs: () => number;
  readonly signal: AbortSignal;
}

export const recordIncidents = async (options: RecorderOptions): Promise<void> => {
  const { client, history, look, nowMs, signal } = options;
  const chronicle = new Chronicle();
  while (!signal.aborted) {
    const seen = look();
    if (seen !== undefined) {
      const { records, notes } = history();
      const notesOf = (id: string): readonly Note[] => [...(notes.get(id)?.values() ?? [])];
      for (const write of chronicle.next({ ...seen, records, notesOf, nowMs: nowMs() }))
        await record(client, write, notesOf(write.id));
      if (seen.isWhole)
        for (const key of oldNotes(notes, seen.ids, nowMs()))
          await ifPossible(client.delete(key, { timeoutMs }));
    }
    await pause(lookEachMs, signal);
  }
};

/** Their keys. Questions, warnings and short incidents have no record with which their notes would be deleted. No snooze is longer than a week. */
const oldNotes = (
  notes: HistoryFacts['notes'],
  goingOn: ReadonlySet<string>,
  nowMs: number,
): readonly string[] =>
  [...notes].flatMap(([id, said]) =>
    [...said.values()].flatMap(({ who, atMs }) =>
      goingOn.has(id) || atMs >= nowMs - weekMs ? [] : [noteKey(id, who)],
    ),
  );

/** Several dashboards notice the same. The first one writes, and the others read it. */
const record = async (
  client: Pick<Client, 'batch'>,
  { id, times, before }: HistoryWrite,
  notes: readonly Note[],
): Promise<void> => {
  const key = recordKey(id);
  const condition = before === undefined ? { ifAbsent: true } : { ifRevision: before.revision };
  const operations =
    times === undefined
      ? [deleteOperation(key, condition), ...notes.map(({ who }) => deleteOperation(noteKey(id, who)))]
      : [resolveOperation(key, { json: { times } }, { ...condition, supersede: before !== undefined })];
  await ifPossible(client.batch(operations, { timeoutMs }));
};

const ifPossible = async (write: Promise<unknown>): Promise<void> => {
  try {
    await write;
  } catch (error) {
    // A cluster that can't be reached now is looked at again in a moment.
    if (!(error instanceof FuturestoreError)) throw error;
  }
};
