/**
 * The relay's LevelDB. Each record has a checksum, and each batch stores the totals of all records. Opening verifies both, and removes what
 * cannot be trusted.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hasTextChecksum, verifyText, withTextChecksum } from '../lib/checksums/index.ts';
import {
  CheckedLevel,
  findUnusableFile,
  readIfThere,
  syncedMarkName,
  withoutSnapshot,
} from '../lib/leveldb/index.ts';
import { codeOf, errorMessage } from '../lib/values/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import { readDamageReport, type DamageReport } from './damage-report.ts';
import { checkRecords } from './state-check.ts';
import { RecordTotals } from './record-totals.ts';

/** Records by name. */
export interface Database {
  get(name: string): Promise<string | undefined>;
  /** The records with this prefix, sorted by name. */
  entries(prefix: string): AsyncIterable<readonly [name: string, text: string]>;
  /** Atomic. An undefined value deletes the record. */
  write(changes: ReadonlyMap<string, string | undefined>, options: { readonly sync: boolean }): Promise<void>;
  /** Absent if the records cannot be damaged, as in memory. */
  damageReport?(): Promise<DamageReport | undefined>;
  close(): Promise<void>;
}

/**
 * LevelDB's defaults are 4 MB and 8 MB. A relay writes little, and reads mostly at startup. With compression, one flipped bit would damage
 * many records.
 */
const tuning = { writeBufferSize: 128 * 1024, cacheSize: 128 * 1024, compression: false };

/**
 * Releases without totals change records, so the totals are valid only if none has run since. LevelDB names a new manifest in CURRENT each
 * time it opens, and this file is a copy of CURRENT as this release left it. A crash before the copy is made only skips one check.
 */
const lastOpenedName = 'last-opened';

const isLastOpenedByUs = async (directory: string): Promise<boolean> => {
  const [current, copy] = await Promise.all(
    ['CURRENT', lastOpenedName].map((name) => readIfThere(join(directory, name))),
  );
  return current !== undefined && copy?.equals(current) === true;
};

const noteLastOpened = async (directory: string): Promise<void> =>
  writeFile(join(directory, lastOpenedName), (await readIfThere(join(directory, 'CURRENT'))) ?? '', {
    mode: 0o600,
  });

const openError = (directory: string, error: unknown): FuturestoreError => {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  const code = codeOf(cause);
  const why = errorMessage(cause);
  if (code === 'LEVEL_LOCKED') {
    const text = `The relay's directory ${directory} is in use by another process. Stop that process, or choose another directory with --state.`;
    return new FuturestoreError('DATA_IN_USE', text, { cause: error });
  }
  const isSystemError = cause instanceof Error && 'syscall' in cause;
  if (code === 'LEVEL_IO_ERROR' || isSystemError) {
    const text = `The relay's directory ${directory} cannot be opened: ${why}. Check the disk and the directory's owner, then start the relay again.`;
    return new FuturestoreError('UNAVAILABLE', text, { cause: error });
  }
  return damagedState(directory, why, error);
};

export const damagedState = (directory: string, what: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError(
    'DATA_DAMAGED',
    `The relay's directory ${directory} is damaged: ${what}. Move it away and start the relay again: queued writes in it are lost, cached values are fetched again.`,
    { cause },
  );

class LevelDatabase implements Database {
  readonly #directory: string;
  readonly #database: CheckedLevel;
  readonly #totals = new RecordTotals();
  #hasUnsyncedWrites = false;
  #hasFailed = false;

  private constructor(directory: string, database: CheckedLevel) {
    this.#directory = directory;
    this.#database = database;
  }

  static async open(directory: string): Promise<LevelDatabase> {
    const areTotalsValid = await isLastOpenedByUs(directory);
    const database = await CheckedLevel.open(directory, { tuning });
    try {
      const opened = new LevelDatabase(directory, database);
      await opened.#check(areTotalsValid ? database.noteAtStartup : undefined);
      return opened;
    } catch (error) {
      await database.close();
      throw error;
    }
  }

  /** Afterwards, every record has the right checksum, and the stored totals are theirs. */
  async #check(storedTotals: string | undefined): Promise<void> {
    const { changes, damagedKeys } = await checkRecords(this.#database, this.#totals, storedTotals);
    await this.#write(changes, true, damagedKeys);
    await noteLastOpened(this.#directory);
    await this.#database.damage.clearFindings();
  }

  #verified(name: string, record: string): string {
    const text = hasTextChecksum(record) ? verifyText(name, record) : undefined;
    if (text !== undefined) return text;
    throw new FuturestoreError(
      'DATA_DAMAGED',
      `The relay's directory ${this.#directory} is damaged: a record has a wrong checksum. Check the disk, and restart the relay, which removes the record.`,
    );
  }

  async get(name: string): Promise<string | undefined> {
    const { level } = this.#database;
    const [record] = await withoutSnapshot(level, (snapshot) =>
      level.values({ gte: name, lte: name, limit: 1, snapshot }),
    ).all();
    return record === undefined ? undefined : this.#verified(name, record);
  }

  async *entries(prefix: string): AsyncGenerator<readonly [string, string]> {
    const { level } = this.#database;
    const records = withoutSnapshot(level, (snapshot) =>
      level.iterator({ gte: prefix, lt: `${prefix}\uffff`, snapshot }),
    );
    for await (const [name, record] of records) yield [name, this.#verified(name, record)];
  }

  async write(
    changes: ReadonlyMap<string, string | undefined>,
    { sync }: { readonly sync: boolean },
  ): Promise<void> {
    if (changes.size > 0 || this.#hasUnsyncedWrites) await this.#write(changes, sync);
  }

  async #write(
    changes: ReadonlyMap<string, string | undefined>,
    sync: boolean,
    keysToDelete: readonly Buffer[] = [],
  ): Promise<void> {
    // The totals already include the failed batch.
    if (this.#hasFailed) throw new Error(`an earlier write to ${this.#directory} has failed`);
    const batch = this.#database.level.batch();
    for (const key of keysToDelete) batch.del<Buffer>(key, { keyEncoding: 'buffer' });
    for (const [name, text] of changes) {
      this.#totals.set(name, text);
      if (text === undefined) batch.del(name);
      else batch.put(name, withTextChecksum(name, text));
    }
    try {
      await this.#database.write(batch, { sync, note: this.#totals.toText() });
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    }
    this.#hasUnsyncedWrites = !sync;
  }

  damageReport(): Promise<DamageReport | undefined> {
    return readDamageReport(this.#directory, this.#database.damage);
  }

  async close(): Promise<void> {
    await this.#database.close();
    // Closing opens LevelDB once more.
    await noteLastOpened(this.#directory).catch(() => undefined);
  }
}

/** Creates a missing directory with mode 0700. Throws DATA_IN_USE, DATA_DAMAGED, UNAVAILABLE or CONFIGURATION_INVALID. */
export const openLevel = async (directory: string): Promise<Database> => {
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
  } catch (error) {
    const why = errorMessage(error);
    const text = `The relay's directory ${directory} cannot be created (${why}). Choose another with --state.`;
    throw new FuturestoreError('CONFIGURATION_INVALID', text, { cause: error });
  }
  const problem = await findUnusableFile(directory, [syncedMarkName, lastOpenedName]);
  if (problem !== undefined) throw new FuturestoreError('UNAVAILABLE', problem.message);
  try {
    return await LevelDatabase.open(directory);
  } catch (error) {
    throw openError(directory, error);
  }
};
