/**
 * The history's LevelDB. It stores entries, each the record of a plan run or a publication, and gaps: periods for which entries may be
 * missing. Entry ids sort by start time, and so does each index. In key ranges, `~` sorts after any id.
 *
 * | Key | Value |
 * | --- | --- |
 * | `s/ID`, `d/ID` | an entry's summary and details |
 * | `n/NODE/ID` | the node's outcome |
 * | `p/PLAN/ID`, `u/PERSON/ID`, `r/RUN/ID`, `b/BOLT-PROCESS/ID`, `c/CHANGE/ID` | empty |
 * | `o/ID` | empty, while the run is in progress |
 * | `g/NAME`, `progress`, `format`, `upgraded-2` | gaps, the position in the events, the version of this table, see `upgrade.ts` |
 * | `batch/NUMBER` | see `lib/leveldb/checked-level.ts` |
 *
 * `output/keys.ts` has the other keys. Two appear here: `q/ID` queues a run for the copying of its output, and `z/ID` has the outcome.
 */
import type { Level } from 'level';
import { CheckedHistory, type Batch, type DamageLogger } from './checked-history.ts';
import { timePrefix, type EntryDetails, type StoredEntry, type EntrySummary } from './records.ts';
import {
  decodeRecord,
  encodeRecord,
  gapKey,
  indexRowsOf,
  keysOfEntry,
  type Gap,
  type Index,
  type Progress,
} from './rows.ts';
import type { NameKind } from './spellings.ts';

interface Update {
  readonly entries?: Iterable<StoredEntry>;
  /** The ids of finished runs, whose output is to be copied. */
  readonly finished?: readonly string[];
  readonly gaps?: readonly Gap[];
  readonly progress?: Progress;
}

/** Bounds on entry ids. Each is an id or a prefix of one. */
interface Range {
  readonly from?: string | undefined;
  readonly before?: string | undefined;
}

interface IndexRow {
  readonly id: string;
  readonly indexValue: string;
}

interface Found {
  readonly summary: EntrySummary;
  /** The value of the key under which the entry was found, such as the node's outcome in `n/`. */
  readonly indexValue: string;
}

/** `find` starts with a small batch, for a quick first page, and then reads larger ones. */
const firstReadEntries = 64;
const readEntriesMax = 1000;
/** By default, an iterator returns to the event loop after every 16 KiB. */
const readBytesMax = 1024 * 1024;
const prunedAtOnce = 20;

/** Merges the indexes, and returns their newest `limit` rows in the range, with each id once. */
const newestRows = async (
  level: Level,
  indexes: readonly Index[],
  { from, before, limit }: { readonly from: string; readonly before: string; readonly limit: number },
): Promise<readonly IndexRow[]> => {
  const rowsById = new Map<string, IndexRow>();
  for (const index of indexes) {
    const prefix = `${index}/`;
    const range = {
      gte: prefix + from,
      lt: prefix + before,
      reverse: true,
      limit,
      highWaterMarkBytes: readBytesMax,
    };
    const records = await level.iterator(range).all();
    for (const [key, indexValue] of records) {
      const id = key.slice(prefix.length);
      rowsById.set(id, { id, indexValue });
    }
  }
  const newestFirst = [...rowsById.values()].sort((one, other) => (one.id < other.id ? 1 : -1));
  return newestFirst.slice(0, limit);
};

const summariesOf = async (
  level: Level,
  indexes: readonly Index[],
  rows: readonly IndexRow[],
): Promise<readonly Found[]> => {
  // The values of `s` are the summaries themselves. Other indexes need a second read.
  const records: readonly (string | undefined)[] =
    indexes[0] === 's'
      ? rows.map(({ indexValue }) => indexValue)
      : await level.getMany(rows.map(({ id }) => `s/${id}`));
  return rows.flatMap(({ id, indexValue }, position) => {
    const record = records[position];
    return record === undefined
      ? []
      : [{ summary: decodeRecord(`s/${id}`, record) as EntrySummary, indexValue }];
  });
};

export const putRecord = (batch: Batch, key: string, value: unknown): void =>
  void batch.put(key, encodeRecord(key, value));

export class HistoryDatabase {
  readonly files: CheckedHistory;

  private constructor(files: CheckedHistory) {
    this.files = files;
  }

  static async open(directory: string, logger?: DamageLogger): Promise<HistoryDatabase> {
    return new HistoryDatabase(await CheckedHistory.open(directory, logger));
  }

  close(): Promise<void> {
    return this.files.close();
  }

  /** A record that was written with `encodeRecord`. */
  read<Value>(key: string): Promise<Value | undefined> {
    return this.files.reading(async (level) => {
      const record: string | undefined = await level.get(key);
      return record === undefined ? undefined : (decodeRecord(key, record) as Value);
    });
  }

  #readRange<Value>(range: {
    readonly gt: string;
    readonly lt: string;
    readonly limit?: number;
  }): Promise<readonly Value[]> {
    return this.files.reading(async (level) =>
      (await level.iterator(range).all()).map(([key, record]) => decodeRecord(key, record) as Value),
    );
  }

  progress(): Promise<Progress | undefined> {
    return this.read('progress');
  }

  summary(id: string): Promise<EntrySummary | undefined> {
    return this.read(`s/${id}`);
  }

  details(id: string): Promise<EntryDetails | undefined> {
    return this.read(`d/${id}`);
  }

  /** The oldest first. */
  gaps(): Promise<readonly Gap[]> {
    return this.#readRange({ gt: 'g/', lt: 'g/~' });
  }

  /** The indexes of all spellings of a node's, plan's or person's name. */
  indexesNamed(kind: NameKind, name: string): readonly Index[] {
    return this.files.spellings.of(kind, name) as readonly Index[];
  }

  /** The newest entry of this run. There can be several, because a run's id can be used again. */
  async latestRun(plan: string, run: string): Promise<EntrySummary | undefined> {
    for await (const batch of this.find([`r/${run}`])) {
      const found = batch.find(({ summary }) => summary.plan === plan && summary.run === run);
      if (found !== undefined) return found.summary;
    }
    return undefined;
  }

  /**
   * The entries in any of the indexes, the newest first, in batches. No iterator stays open between them, so a slow export does not hold
   * up compactions.
   */
  async *find(
    indexes: readonly Index[],
    { from = '', before = '~' }: Range = {},
  ): AsyncGenerator<readonly Found[]> {
    let end = before;
    let limit = firstReadEntries;
    for (;;) {
      const range = { from, before: end, limit };
      const { rows, found } = await this.files.reading(async (level) => {
        const newest = await newestRows(level, indexes, range);
        return { rows: newest, found: await summariesOf(level, indexes, newest) };
      });
      yield found;
      const oldest = rows.at(-1);
      if (oldest === undefined || rows.length < limit) return;
      end = oldest.id;
      limit = Math.min(4 * limit, readEntriesMax);
    }
  }

  /** Writes the update atomically and durably. */
  write({ entries = [], finished = [], gaps = [], progress }: Update): Promise<void> {
    return this.files.commit({ sync: true }, (batch) => {
      for (const entry of entries) this.#putEntry(batch, entry);
      for (const id of finished) batch.put(`q/${id}`, '');
      for (const gap of gaps) putRecord(batch, gapKey(gap), gap);
      if (progress !== undefined) putRecord(batch, 'progress', progress);
    });
  }

  /** Adds or updates an entry. An update never removes a node or a person, so their old index keys stay valid. */
  #putEntry(batch: Batch, { summary, details }: StoredEntry): void {
    const { id, status } = summary;
    putRecord(batch, `s/${id}`, summary);
    if (details !== undefined) putRecord(batch, `d/${id}`, details);
    if (status !== 'running') batch.del(`o/${id}`);
    for (const [key, value] of indexRowsOf(summary, details)) {
      batch.put(key, value);
      if (/^[npu]\//.test(key)) this.files.spellings.add(key.slice(0, -id.length - 1));
    }
  }

  /** Deletes some of the entries that started before this time, and records that period as a gap. Returns whether more may be left. */
  async prune(beforeMs: number): Promise<boolean> {
    const range = { gt: 's/', lt: `s/${timePrefix(beforeMs)}`, limit: prunedAtOnce };
    const summaries = await this.#readRange<EntrySummary>(range);
    const gaps = await this.gaps();
    const obsoleteKeys = gaps.filter(({ untilMs }) => untilMs < beforeMs).map(gapKey);
    for (const summary of summaries) {
      const details = await this.details(summary.id);
      for (const key of keysOfEntry(summary, details)) obsoleteKeys.push(key);
    }
    // A gap without `fromMs` covers all times before its end. If the retention was raised, such a gap may already reach past `beforeMs`.
    const isGapRecorded = gaps.some(
      ({ reason, fromMs, untilMs }) => reason !== 'damaged' && fromMs === undefined && untilMs >= beforeMs,
    );
    await this.files.commit({ sync: false }, (batch) => {
      for (const key of obsoleteKeys) batch.del(key);
      if (!isGapRecorded) {
        const gap: Gap = { reason: 'retention', untilMs: beforeMs };
        putRecord(batch, gapKey(gap), gap);
      }
    });
    return summaries.length === prunedAtOnce;
  }
}
