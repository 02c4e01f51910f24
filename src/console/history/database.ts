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
 *
 * `output/store.ts` has the other keys. Two appear here: `q/ID` queues a run for the copying of its output, and `z/ID` has the outcome.
 */
import { mkdir, readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { findUnusableFile } from '../../lib/leveldb/index.ts';
import { Level, type ChainedBatch } from 'level';
import { amountOfBytes } from '../../lib/text/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { principalDisplayName } from '../../orchestration/waits/index.ts';
import { FuturestoreError, hasErrorCode } from '../../protocol/index.ts';
import type { HistoryGap } from './entries.ts';
import {
  worstOutcomeByNode,
  timePrefix,
  type EntryDetails,
  type StoredEntry,
  type EntrySummary,
} from './records.ts';
import { Spellings, type NameKind } from './spellings.ts';

export interface Progress {
  readonly clusterId: string;
  /** The id of the last archived event, or 'start'. */
  readonly after: string;
  /** Everything that happened before this time has been handled. Absent until the first catch-up is complete. */
  readonly currentAsOfMs?: number;
}

export type Gap = Omit<HistoryGap, 'text'>;

interface Update {
  readonly entries?: Iterable<StoredEntry>;
  /** The ids of finished runs, whose output is to be copied. */
  readonly finished?: readonly string[];
  readonly gaps?: readonly Gap[];
  readonly progress?: Progress;
}

export type Batch = ChainedBatch<Level, string, string>;

/** A key prefix from the table above, without the final `/ID`. `NameKind` is `n`, `p` or `u`. */
export type Index = 's' | 'o' | `${NameKind | 'r' | 'b' | 'c'}/${string}`;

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

/** In Node.js, a `Level` also has `compactRange`. Its type omits the method, because browsers lack it. */
type NativeLevel = Level & { compactRange(from: string, to: string): Promise<void> };

const format = '1';
/** The least that LevelDB allows. It maps each open table file into memory, so more would raise the console's memory use. */
const filesOpenMax = 74;
/** `find` starts with a small batch, for a quick first page, and then reads larger ones. */
const firstReadEntries = 64;
const readEntriesMax = 1000;
/** By default, an iterator returns to the event loop after every 16 KiB. */
const readBytesMax = 1024 * 1024;
const prunedAtOnce = 20;
const reopenReserveBytes = 256 * 1024;

const openError = (directory: string, error: unknown): FuturestoreError => {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  const problem = hasErrorCode(cause, 'LEVEL_LOCKED')
    ? 'another console is using it: give each console its own directory'
    : `${errorMessage(cause)}. Fix its permissions, restore it from a copy, or move it away to start a new history`;
  return new FuturestoreError(
    'CONFIGURATION_INVALID',
    `cannot open the history in ${directory}: ${problem}`,
    {
      cause,
    },
  );
};

const indexesOf = ({
  plan,
  run,
  startedBy,
  triggeredBy,
  actions,
  bolt,
  rerun,
}: EntrySummary): readonly Index[] => {
  const people = [startedBy, triggeredBy, ...actions.map(({ by }) => by)].filter((by) => by !== undefined);
  const indexes: Index[] = [`p/${plan}`];
  if (bolt !== undefined) indexes.push(`b/${bolt.process}`);
  if (rerun?.change !== undefined) indexes.push(`c/${rerun.change}`);
  if (run !== undefined) indexes.push(`r/${run}`);
  // A person can be found both as `realm:name` and by the name alone.
  const names = new Set(people.flatMap((principal) => [principal, principalDisplayName(principal)]));
  for (const name of names) indexes.push(`u/${name}`);
  return indexes;
};

/** Every key that an entry may have. */
const keysOfEntry = (summary: EntrySummary, details: EntryDetails | undefined): readonly string[] => {
  const prefixes: string[] = ['s', 'd', 'o', 'q', 'z', ...indexesOf(summary)];
  if (details !== undefined)
    for (const node of worstOutcomeByNode(details).keys()) prefixes.push(`n/${node}`);
  return prefixes.map((prefix) => `${prefix}/${summary.id}`);
};

const gapKey = ({ reason, fromMs = 0 }: Gap): string => `g/${timePrefix(fromMs)}${reason}`;

/** Throws unless LevelDB has room to turn its logs into a table, as it does on opening. A failed reopening would stop searches too. */
const checkSpaceToReopen = async (directory: string): Promise<void> => {
  let neededBytes = reopenReserveBytes;
  for (const name of await readdir(directory))
    if (name.endsWith('.log')) neededBytes += (await stat(join(directory, name))).size;
  const { bavail, bsize } = await statfs(directory);
  if (bavail * bsize < neededBytes)
    throw new Error(`the disk of ${directory} is full: free at least ${amountOfBytes(neededBytes)}`);
};

export class HistoryDatabase {
  readonly #level: Level;
  /** Set after a failed write. Unless it is reopened, LevelDB appends after the torn record, and loses those writes at its next start. */
  #mustReopen = false;
  #isClosed = false;
  /** The latest attempt to reopen. It never rejects. */
  #lastReopen: Promise<unknown> = Promise.resolve();
  /** The latest write. It never rejects. */
  #lastWrite: Promise<unknown> = Promise.resolve();
  /**
   * Each read holds a LevelDB snapshot, which must be gone before a later write reaches a table (see `lib/leveldb`). Only the next write or
   * `compact` can move a write there, so these wait for the reads that started before them.
   */
  readonly #reads = new Set<Promise<unknown>>();
  /** The names in the indexes of nodes, plans and people, for searches that ignore case. */
  readonly #spellings = new Spellings();

  private constructor(level: Level) {
    this.#level = level;
  }

  static async open(directory: string): Promise<HistoryDatabase> {
    const problem = await findUnusableFile(directory);
    if (problem !== undefined) throw new FuturestoreError('CONFIGURATION_INVALID', problem.message);
    let level: Level;
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      level = new Level(directory, {
        maxOpenFiles: filesOpenMax,
        blockSize: 16 * 1024,
        writeBufferSize: 16 << 20,
      });
      await level.open();
    } catch (error) {
      throw openError(directory, error);
    }
    const stored: string | undefined = await level.get('format');
    if (stored === undefined) await level.put('format', format);
    else if (stored !== format) {
      await level.close();
      throw new FuturestoreError(
        'VERSION_NOT_SUPPORTED',
        `the history in ${directory} was written by a newer version of futurestore: upgrade this console`,
      );
    }
    const database = new HistoryDatabase(level);
    await database.#spellings.load(level).catch(async (error: unknown) => {
      await level.close();
      throw openError(directory, error);
    });
    return database;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#lastReopen;
    await this.#level.close();
  }

  /** Makes the database writable again after a failed write. */
  async recover(): Promise<void> {
    if (!this.#mustReopen) return;
    await checkSpaceToReopen(this.#level.location);
    if (this.#isClosed) return;
    const reopening = this.#level.close().then(() => this.#level.open());
    this.#lastReopen = reopening.catch(() => undefined);
    await reopening.catch((error: unknown) => Promise.reject(openError(this.#level.location, error)));
    this.#mustReopen = false;
  }

  /** Runs a short read, and repeats it if `recover` has interrupted it. */
  async reading<Result>(read: (level: Level) => Promise<Result>): Promise<Result> {
    const reopenBeforeRead = this.#lastReopen;
    await reopenBeforeRead;
    try {
      const reading = read(this.#level);
      this.#reads.add(reading);
      return await reading.finally(() => this.#reads.delete(reading));
    } catch (error) {
      const wasReopenedMeanwhile = this.#lastReopen !== reopenBeforeRead;
      if (!wasReopenedMeanwhile) throw error;
      return this.reading(read);
    }
  }

  /**
   * Writes the batch that `fill` builds. Commits run one at a time, so that no write starts after a failed one, and so that the data that
   * `fill` reads cannot change before its batch is written.
   */
  commit(options: { readonly sync: boolean }, fill: (batch: Batch) => Promise<void> | void): Promise<void> {
    const writing = this.#lastWrite.then(async () => {
      if (this.#mustReopen) throw new Error('the history must be reopened after a failed write');
      const batch = this.#level.batch();
      try {
        await fill(batch);
        await Promise.allSettled(this.#reads);
        await batch.write(options);
      } catch (error) {
        this.#mustReopen = true;
        throw error;
      }
    });
    this.#lastWrite = writing.catch(() => undefined);
    return writing;
  }

  /** Frees the space of the deleted keys in this range. It runs between commits, because a concurrent one can make LevelDB skip a flush. */
  compact(from: string, before: string): Promise<void> {
    const compacting = this.#lastWrite.then(async () => {
      await Promise.allSettled(this.#reads);
      await this.reading((level) => (level as NativeLevel).compactRange(from, before));
    });
    this.#lastWrite = compacting.catch(() => undefined);
    return compacting;
  }

  async #read<Value>(key: string): Promise<Value | undefined> {
    const json: string | undefined = await this.reading((level) => level.get(key));
    return json === undefined ? undefined : (JSON.parse(json) as Value);
  }

  progress(): Promise<Progress | undefined> {
    return this.#read('progress');
  }

  summary(id: string): Promise<EntrySummary | undefined> {
    return this.#read(`s/${id}`);
  }

  details(id: string): Promise<EntryDetails | undefined> {
    return this.#read(`d/${id}`);
  }

  /** The oldest first. */
  async gaps(): Promise<readonly Gap[]> {
    return (await this.reading((level) => level.values({ gt: 'g/', lt: 'g/~' }).all())).map(
      (json) => JSON.parse(json) as Gap,
    );
  }

  /** The indexes of all spellings of a node's, plan's or person's name. */
  indexesNamed(kind: NameKind, name: string): readonly Index[] {
    return this.#spellings.of(kind, name) as readonly Index[];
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
      const rows = await this.#newestRows(indexes, { from, before: end, limit });
      // The values of `s` are the summaries themselves. Other indexes need a second read.
      const summaries: readonly (string | undefined)[] =
        indexes[0] === 's'
          ? rows.map(({ indexValue }) => indexValue)
          : await this.reading((level) => level.getMany(rows.map(({ id }) => `s/${id}`)));
      yield rows.flatMap(({ indexValue }, position) => {
        const json = summaries[position];
        return json === undefined ? [] : [{ summary: JSON.parse(json) as EntrySummary, indexValue }];
      });
      const oldest = rows.at(-1);
      if (oldest === undefined || rows.length < limit) return;
      end = oldest.id;
      limit = Math.min(4 * limit, readEntriesMax);
    }
  }

  /** Merges the indexes, and returns their newest `limit` rows in the range, with each id once. */
  async #newestRows(
    indexes: readonly Index[],
    { from, before, limit }: { readonly from: string; readonly before: string; readonly limit: number },
  ): Promise<readonly IndexRow[]> {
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
      const records = await this.reading((level) => level.iterator(range).all());
      for (const [key, indexValue] of records) {
        const id = key.slice(prefix.length);
        rowsById.set(id, { id, indexValue });
      }
    }
    const newestFirst = [...rowsById.values()].sort((one, other) => (one.id < other.id ? 1 : -1));
    return newestFirst.slice(0, limit);
  }

  /** Writes the update atomically and durably. */
  write({ entries = [], finished = [], gaps = [], progress }: Update): Promise<void> {
    return this.commit({ sync: true }, (batch) => {
      for (const entry of entries) this.#putEntry(batch, entry);
      for (const id of finished) batch.put(`q/${id}`, '');
      for (const gap of gaps) batch.put(gapKey(gap), JSON.stringify(gap));
      if (progress !== undefined) batch.put('progress', JSON.stringify(progress));
    });
  }

  /** Adds or updates an entry. An update never removes a node or a person, so their old index keys stay valid. */
  #putEntry(batch: Batch, { summary, details }: StoredEntry): void {
    const { id, status } = summary;
    batch.put(`s/${id}`, JSON.stringify(summary));
    for (const index of indexesOf(summary)) {
      batch.put(`${index}/${id}`, '');
      const isPlanOrPerson = index.startsWith('p/') || index.startsWith('u/');
      if (isPlanOrPerson) this.#spellings.add(index);
    }
    if (status === 'running') batch.put(`o/${id}`, '');
    else batch.del(`o/${id}`);
    if (details === undefined) return;
    batch.put(`d/${id}`, JSON.stringify(details));
    for (const [node, worst] of worstOutcomeByNode(details)) {
      batch.put(`n/${node}/${id}`, worst.status ?? '');
      this.#spellings.add(`n/${node}`);
    }
  }

  /** Deletes some of the entries that started before this time, and records that period as a gap. Returns whether more may be left. */
  async prune(beforeMs: number): Promise<boolean> {
    const range = { gt: 's/', lt: `s/${timePrefix(beforeMs)}`, limit: prunedAtOnce };
    const summaries = (await this.reading((level) => level.values(range).all())).map(
      (json) => JSON.parse(json) as EntrySummary,
    );
    const gaps = await this.gaps();
    const obsoleteKeys = gaps.filter(({ untilMs }) => untilMs < beforeMs).map(gapKey);
    for (const summary of summaries) {
      const details = await this.details(summary.id);
      for (const key of keysOfEntry(summary, details)) obsoleteKeys.push(key);
    }
    // A gap without `fromMs` covers all times before its end. If the retention was raised, such a gap may already reach past `beforeMs`.
    const isGapRecorded = gaps.some(({ fromMs, untilMs }) => fromMs === undefined && untilMs >= beforeMs);
    await this.commit({ sync: false }, (batch) => {
      for (const key of obsoleteKeys) batch.del(key);
      if (!isGapRecorded) {
        const gap: Gap = { reason: 'retention', untilMs: beforeMs };
        batch.put(gapKey(gap), JSON.stringify(gap));
      }
    });
    return summaries.length === prunedAtOnce;
  }
}
