/**
 * A LevelDB database that notices damage, and stays usable after it: that of a relay or a console. A server refuses its damaged data instead,
 * because the others have a copy.
 *
 * Opening repairs damaged tables, and finds out whether LevelDB's log has lost synced batches. Each such batch writes the record
 * `batch/NUMBER`, and deletes that of the one before. Two of them remain if a batch is lost from the middle, and the synced mark is ahead if
 * the last ones are. 0.5 has no such checks, and leaves both as they are.
 *
 * The owner verifies its records, and deals with the findings in `damage`.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { Level, type ChainedBatch } from 'level';
import { verifyText, withTextChecksum } from '../checksums/index.ts';
import { discardHalfCreatedDatabase, isInUse } from './before-opening.ts';
import { DamageFolder, readIfThere, replaceFile } from './damage-folder.ts';
import { LevelFlusher } from './level-flush.ts';
import { manifestNamedIn, tableName, tablesIn, type LiveTable } from './level-format.ts';
import { SyncedMark } from './synced-mark.ts';
import { repairTable, type RepairedTable } from './table-repair.ts';

export const batchRecordPrefix = 'batch/';
const batchRecordName = (number: number): string => batchRecordPrefix + String(number).padStart(16, '0');

interface Options {
  readonly tuning: ConstructorParameters<typeof Level<string, string>>[1];
  /** Whether to check a table with keys from `first` to `last`. Default: all. */
  readonly checks?: (first: string, last: string) => boolean;
}

/** Has the same codes as LevelDB's errors. */
const levelError = (code: 'LEVEL_CORRUPTION' | 'LEVEL_LOCKED', message: string): Error =>
  Object.assign(new Error(message), { code });

const parseFile = async <Result>(
  directory: string,
  name: string,
  parse: (content: Buffer, refuse: (what: string) => Error) => Result,
): Promise<Result> => {
  const refuse = (what: string): Error => levelError('LEVEL_CORRUPTION', `the file ${name} ${what}`);
  const content = await readIfThere(join(directory, name));
  if (content === undefined) throw refuse('is missing');
  try {
    return parse(content, refuse);
  } catch (error) {
    throw error instanceof RangeError ? refuse(`is malformed (${error.message})`) : error;
  }
};

/** Throws LEVEL_CORRUPTION if the list of tables is damaged. */
async function* damagedTables(
  directory: string,
  { checks = () => true }: Options,
): AsyncGenerator<RepairedTable & { readonly name: string; readonly original: Buffer | undefined }> {
  const names = new Set(await readdir(directory));
  // Without CURRENT, LevelDB would start a new database, and delete the tables.
  if (!names.has('CURRENT') && ![...names].some((name) => /^\d+\.(ldb|sst)$/.test(name))) return;
  const manifest = await parseFile(directory, 'CURRENT', manifestNamedIn);
  const tables: readonly LiveTable[] = await parseFile(directory, manifest, tablesIn);
  for (const table of tables) {
    if (!checks(table.first.toString(), table.last.toString())) continue;
    const name = tableName(table.number, names);
    const original = await readIfThere(join(directory, name));
    const repaired = repairTable(original, table);
    if (repaired !== undefined) yield { ...repaired, name, original };
  }
}

const repairTables = async (directory: string, options: Options, damage: DamageFolder): Promise<void> => {
  const isSound = await damagedTables(directory, options)
    .next()
    .then(
      ({ done }) => done === true,
      () => false,
    );
  if (isSound) return;
  // A running process replaces files, which looks like damage. It may have just stopped, so the files are read again.
  if (await isInUse(directory)) throw levelError('LEVEL_LOCKED', 'another process is using it');
  for await (const { name, what, original, content } of damagedTables(directory, {
    tuning: options.tuning,
  })) {
    await damage.addFinding(`the file ${name} ${what}`);
    if (original !== undefined) await damage.write(name, original);
    await replaceFile(join(directory, name), content);
  }
};

export class CheckedLevel {
  /** For reads, and for making batches. */
  readonly level: Level;
  readonly damage: DamageFolder;
  readonly #flusher: LevelFlusher;
  readonly #mark: SyncedMark;
  #batchNumber = 0;
  /** The batch records that were found at the start, which the first batch deletes. As bytes, because a damaged key may be no valid text. */
  #foundRecords: readonly Buffer[] = [];
  #noteAtStartup: string | undefined;

  private constructor(level: Level, damage: DamageFolder) {
    this.level = level;
    this.damage = damage;
    this.#flusher = new LevelFlusher(level);
    this.#mark = new SyncedMark(level.location);
  }

  /** The directory must exist. Throws an error of the system or of LevelDB: LEVEL_CORRUPTION if the damage cannot be repaired. */
  static async open(directory: string, options: Options): Promise<CheckedLevel> {
    const damage = new DamageFolder(directory);
    await discardHalfCreatedDatabase(directory);
    await repairTables(directory, options, damage);
    const level = new Level(directory, options.tuning);
    try {
      await level.open();
      const database = new CheckedLevel(level, damage);
      await database.#findLostBatches();
      return database;
    } catch (error) {
      await level.close();
      throw error;
    }
  }

  /** The note of the last batch. Undefined if there is none, or if it may not be the last one that was synced. */
  get noteAtStartup(): string | undefined {
    return this.#noteAtStartup;
  }

  async #findLostBatches(): Promise<void> {
    const range = { gt: Buffer.from(batchRecordPrefix), lt: Buffer.from('batch0'), keyEncoding: 'buffer' };
    const records = await this.level.iterator<Buffer, string>(range).all();
    this.#foundRecords = records.map(([key]) => key);
    const [name = '', record = ''] = records.at(-1)?.map(String) ?? [];
    const note = /^batch\/\d{16}$/.test(name) ? verifyText(name, record) : undefined;
    const lastNumber = note === undefined ? 0 : Number(name.slice(batchRecordPrefix.length));
    const { numberAtStartup: syncedNumber = 0, damage: markDamage } = this.#mark;
    this.#batchNumber = Math.max(lastNumber, syncedNumber);
    if (markDamage !== undefined) await this.damage.addFinding(markDamage);
    if (lastNumber < syncedNumber || records.length > 1)
      await this.damage.addFinding(
        `${lastNumber < syncedNumber ? 'the latest' : 'some'} changes are missing, as happens if a *.log file is damaged or deleted`,
      );
    if (lastNumber >= syncedNumber) this.#noteAtStartup = note;
  }

  /** One at a time. `note` is a line of text to store with the batch. After a failure, the database must be opened again. */
  async write(
    batch: ChainedBatch<Level, string, string>,
    { sync, note = '' }: { readonly sync: boolean; readonly note?: string },
  ): Promise<void> {
    // An unsynced batch keeps the number, because a power failure may lose it.
    const number = this.#batchNumber + Number(sync);
    const name = batchRecordName(number);
    for (const key of this.#foundRecords) batch.del<Buffer>(key, { keyEncoding: 'buffer' });
    if (sync) batch.del(batchRecordName(this.#batchNumber));
    batch.put(name, withTextChecksum(name, note));
    await this.#flusher.write(() => batch.write({ sync }));
    this.#batchNumber = number;
    this.#foundRecords = [];
    if (sync) this.#mark.write(number);
  }

  /** Moves all writes into tables, so that the next start needs no log. */
  async close(): Promise<void> {
    if (this.level.status === 'open') await this.#flusher.flushAndClose();
    await this.#mark.close();
  }
}
