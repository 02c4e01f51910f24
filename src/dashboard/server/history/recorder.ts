/**
 * Writes the history of incidents to the store, for as long as this dashboard runs, even with no browser open.
 *
 * An incident is one cause of trouble, such as an offline node. Its record lists when it occurred. Users add notes, to claim or snooze it.
 * Every two seconds, the tracker compares the active incidents with the records, and returns the writes that are needed. These use the
 * permissions of the viewer, the principal as whom the dashboard is connected.
 */
import { pause } from '../../../lib/waiting/index.ts';
import { deleteOperation, FuturestoreError, resolveOperation, type Client } from '../../../client/index.ts';
import { withoutQuotedOutput } from '../../../orchestration/plans/model/index.ts';
import { IncidentTracker, type HistoryWrite, type Observation } from './tracker.ts';
import { noteKey, recordKey, weekMs, type IncidentRecord, type Note } from './records.ts';

const intervalMs = 2000;
const timeoutMs = 10_000;

export interface HistoryFacts {
  /** By the id of the incident. */
  readonly records: ReadonlyMap<string, IncidentRecord>;
  /** By incident id, and then by author. */
  readonly notes: ReadonlyMap<string, ReadonlyMap<string, Note>>;
  /** Whether the history has been loaded. False if the viewer may not read it. */
  readonly isLoaded: boolean;
  /** Since when this process has been recording. Before that, an incident may have ended and returned without a trace. */
  readonly recordedSinceMs?: number;
}

/** `present` lists the active incidents to record. `isWhole` is false if some data could not be read. */
export interface ObservedIncidents extends Pick<Observation, 'present' | 'isWhole'> {
  /** The ids of all active incidents, including warnings, which are not recorded. */
  readonly ids: ReadonlySet<string>;
  /** The ids of the incidents with notes about an offline node that is connected again. */
  readonly reconnectedIds: ReadonlySet<string>;
  /** The ids that incidents of runs with private output have, or had. */
  readonly privateIds: readonly string[];
}

export interface RecorderOptions {
  readonly client: Pick<Client, 'batch' | 'delete'>;
  readonly history: () => HistoryFacts;
  /** Undefined if the viewer may not see everything, or may not write. */
  readonly observe: () => ObservedIncidents | undefined;
  /** Cluster time. */
  readonly nowMs: () => number;
  readonly signal: AbortSignal;
}

export const recordIncidents = async (options: RecorderOptions): Promise<void> => {
  const tracker = new IncidentTracker();
  while (!options.signal.aborted) {
    await recordOnce(tracker, options);
    await pause(intervalMs, options.signal);
  }
};

export const recordOnce = async (
  tracker: IncidentTracker,
  { client, history, observe, nowMs }: Omit<RecorderOptions, 'signal'>,
): Promise<void> => {
  const observed = observe();
  if (observed === undefined) return;
  const { records, notes } = history();
  const notesOf = (id: string): readonly Note[] => [...(notes.get(id)?.values() ?? [])];
  const writes = tracker.next({ ...observed, records, notesOf, nowMs: nowMs() });
  for (const write of [...writes, ...privateOutputRemovals(records, observed.privateIds)])
    // An incident that continues as a warning keeps its notes, even if its record is deleted.
    await writeRecord(client, write, observed.ids.has(write.id) ? [] : notesOf(write.id));
  // Delete notes only if all data could be read. Otherwise an active incident may be missing from `ids`.
  if (observed.isWhole)
    for (const key of expiredNoteKeys({ records, notes }, observed, nowMs()))
      await ignoreStoreErrors(client.delete(key, { timeoutMs }));
};

/** Stored records can quote private output. */
const privateOutputRemovals = (
  records: HistoryFacts['records'],
  privateIds: readonly string[],
): readonly HistoryWrite[] =>
  privateIds.flatMap((id) => {
    const before = records.get(id);
    if (before?.times.some(({ effect }) => effect !== withoutQuotedOutput(effect)) !== true) return [];
    const times = before.times.map((time) => ({ ...time, effect: withoutQuotedOutput(time.effect) }));
    return [{ id, before, times }];
  });

/**
 * The notes whose incident is inactive and that are older than a week, the longest snooze. Notes are normally deleted with their
 * incident's record, but warnings and short incidents have no record.
 *
 * Notes on an offline node expire once it has reconnected and the history has copied them. A reconnection can leave no trace in the store,
 * so they would otherwise apply to the node's next outage.
 */
const expiredNoteKeys = (
  { records, notes }: Pick<HistoryFacts, 'records' | 'notes'>,
  { ids: activeIds, reconnectedIds }: ObservedIncidents,
  nowMs: number,
): readonly string[] => {
  const keys: string[] = [];
  for (const [id, byAuthor] of notes) {
    if (activeIds.has(id)) continue;
    const isStillOpen = records.get(id)?.times.some(({ untilMs }) => untilMs === undefined) === true;
    if (isStillOpen) continue;
    for (const { who, atMs } of byAuthor.values())
      if (reconnectedIds.has(id) || atMs < nowMs - weekMs) keys.push(noteKey(id, who));
  }
  return keys;
};

/**
 * Stores an incident's occurrences (`times`), or deletes its record and notes if there are none. The write requires that the record is
 * still as it was `before`, because several dashboards observe the same incident. The first one wins.
 */
const writeRecord = async (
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
  await ignoreStoreErrors(client.batch(operations, { timeoutMs }));
};

const ignoreStoreErrors = async (write: Promise<unknown>): Promise<void> => {
  try {
    await write;
  } catch (error) {
    // The next iteration retries.
    if (!(error instanceof FuturestoreError)) throw error;
  }
};
