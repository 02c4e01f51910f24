/** Opens the history's LevelDB, orders its reads and writes, and keeps it usable after a failed write or damage. */
import { mkdir, readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { ChainedBatch, Level } from 'level';
import {
  CheckedLevel,
  findUnusableFile,
  syncedMarkName,
  type NativeDatabase,
} from '../../lib/leveldb/index.ts';
import { amountOfBytes } from '../../lib/text/index.ts';
import { codeOf, errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Logger } from '../part.ts';
import { isOutputKey } from './output/keys.ts';
import { repairRecords } from './repair.ts';
import { DamagedRecordError } from './rows.ts';
import { Spellings } from './spellings.ts';

export type Batch = ChainedBatch<Level, string, string>;
export type DamageLogger = Pick<Logger, 'error'>;

const format = '1';
const tuning = {
  // The least that LevelDB allows. It maps each open table file into memory, so more would raise the console's memory use.
  maxOpenFiles: 74,
  blockSize: 16 * 1024,
  writeBufferSize: 16 << 20,
};
const reopenReserveBytes = 256 * 1024;

const startAgainAdvice = 'restore it from a copy, or move it away to start a new history';

const openError = (directory: string, error: unknown): FuturestoreError => {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  const code = codeOf(cause);
  let problem = `${errorMessage(cause)}. Fix its permissions, ${startAgainAdvice}`;
  if (code === 'LEVEL_LOCKED') problem = 'another console is using it: give each console its own directory';
  if (code === 'LEVEL_CORRUPTION')
    problem = `it is damaged (${errorMessage(cause)}). Check the disk, then ${startAgainAdvice}`;
  return new FuturestoreError(
    'CONFIGURATION_INVALID',
    `cannot open the history in ${directory}: ${problem}`,
    { cause },
  );
};

const isDamage = (error: unknown): boolean =>
  error instanceof DamagedRecordError || codeOf(error) === 'LEVEL_CORRUPTION';

/** Throws unless LevelDB has room to turn its logs into a table, as it does on opening. A failed reopening would stop searches too. */
const checkSpaceToReopen = async (directory: string): Promise<void> => {
  let neededBytes = reopenReserveBytes;
  for (const name of await readdir(directory))
    if (name.endsWith('.log')) neededBytes += (await stat(join(directory, name))).size;
  const { bavail, bsize } = await statfs(directory);
  if (bavail * bsize < neededBytes)
    throw new Error(`the disk of ${directory} is full: free at least ${amountOfBytes(neededBytes)}`);
};

export class CheckedHistory {
  readonly #directory: string;
  readonly #logger: DamageLogger | undefined;
  #database: CheckedLevel;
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
  /** The latest batch that was given to LevelDB. It never rejects. */
  #writing: Promise<unknown> = Promise.resolve();
  #reopening: Promise<void> | undefined;
  /** The sign of damage that has not been dealt with yet. */
  #suspicion: string | undefined;
  /** The last repair found no cause for its sign of damage, and no repeated read has shown that it is gone. */
  #wasRepairFruitless = false;
  /** Damage that no repair removes. It ends the attempts, because each reads the whole history. */
  #lastingDamage: FuturestoreError | undefined;
  #reopenings = 0;
  /** The names in the indexes of nodes, plans and people, for searches that ignore case. */
  readonly spellings = new Spellings();

  private constructor(database: CheckedLevel, logger: DamageLogger | undefined) {
    this.#directory = database.level.location;
    this.#database = database;
    this.#logger = logger;
  }

  /** Does not wait for a repair of the records, which can take minutes. Reads and writes do. */
  static async open(directory: string, logger?: DamageLogger): Promise<CheckedHistory> {
    const problem = await findUnusableFile(directory, [syncedMarkName]);
    if (problem !== undefined) throw new FuturestoreError('CONFIGURATION_INVALID', problem.message);
    let database: CheckedLevel;
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      // Output can be gigabytes, and has gzip's checksums.
      const checks = (first: string, last: string): boolean => !isOutputKey(first) || !isOutputKey(last);
      database = await CheckedLevel.open(directory, { tuning, checks });
    } catch (error) {
      throw openError(directory, error);
    }
    const history = new CheckedHistory(database, logger);
    try {
      await history.#start();
    } catch (error) {
      await database.close();
      throw error instanceof FuturestoreError ? error : openError(directory, error);
    }
    return history;
  }

  async #start(): Promise<void> {
    const { level, damage } = this.#database;
    const stored: string | undefined = await level.get('format');
    if (stored !== undefined && stored !== format)
      throw new FuturestoreError(
        'VERSION_NOT_SUPPORTED',
        `the history in ${this.#directory} was written by a newer version of futurestore: upgrade this console`,
      );
    if (stored === undefined) await this.commit({ sync: false }, (batch) => void batch.put('format', format));
    [this.#suspicion] = await damage.findings();
    await this.reading((open) => this.spellings.load(open));
    // If it fails, the next `recover` tries again.
    this.recover().catch(() => undefined);
  }

  /** True while damage is being repaired, and if it cannot be. */
  get isDamaged(): boolean {
    return this.#suspicion !== undefined || this.#lastingDamage !== undefined;
  }

  /** What was read before this has grown may be gone. */
  get reopenings(): number {
    return this.#reopenings;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#lastReopen;
    await this.#database.close();
  }

  /** Makes the database writable again after a failed write, and repairs it after a sign of damage. */
  async recover(): Promise<void> {
    if (!this.#mustReopen && this.#suspicion === undefined) return;
    if (this.#reopening === undefined) {
      this.#reopenings += 1;
      this.#reopening = this.#reopen().finally(() => (this.#reopening = undefined));
      this.#lastReopen = this.#reopening.catch(() => undefined);
    }
    await this.#reopening;
  }

  async #reopen(): Promise<void> {
    if (this.#isClosed) return;
    await checkSpaceToReopen(this.#directory);
    await this.#writing;
    await this.#database.close();
    try {
      this.#database = await CheckedLevel.open(this.#directory, { tuning });
    } catch (error) {
      const failure = openError(this.#directory, error);
      if (isDamage(failure.cause)) this.#suspicion ??= failure.message;
      throw failure;
    }
    this.#suspicion ??= (await this.#database.damage.findings())[0];
    if (this.#suspicion !== undefined) await this.#repair();
    this.#mustReopen = false;
  }

  async #repair(): Promise<void> {
    const { damage, level } = this.#database;
    try {
      const findings = await repairRecords(this.#database, () => this.#isClosed);
      await this.spellings.load(level);
      this.#wasRepairFruitless = findings.length === 0;
      if (findings.length > 0) {
        this.#logger?.error(
          { directory: this.#directory },
          `the history in ${this.#directory} was damaged: ${findings.join('; ')}. ` +
            'The damaged records are skipped, and searches report a gap. Check the disk.',
        );
        await damage.clearFindings();
      }
    } catch (error) {
      if (!isDamage(error)) {
        this.#mustReopen = true;
        throw error;
      }
      this.#giveUp(error);
    }
    this.#suspicion = undefined;
  }

  #giveUp(error: unknown): FuturestoreError {
    if (this.#lastingDamage !== undefined) return this.#lastingDamage;
    const text =
      `the history in ${this.#directory} is damaged, and cannot be repaired (${errorMessage(error)}). ` +
      `Check the disk, and restart the console. If that does not help, ${startAgainAdvice}.`;
    this.#logger?.error({ directory: this.#directory }, text);
    this.#lastingDamage = new FuturestoreError('DATA_DAMAGED', text, { cause: error });
    return this.#lastingDamage;
  }

  /** Requests a repair, or throws if that has been tried. */
  #suspect(error: unknown): void {
    if (this.#wasRepairFruitless || this.#lastingDamage !== undefined) throw this.#giveUp(error);
    this.#suspicion ??= errorMessage(error);
  }

  /** Runs a short read. Repeats it if `recover` has interrupted it, or after repairing the damage that it has found. */
  async reading<Result>(read: (level: Level) => Promise<Result>, isAfterRepair = false): Promise<Result> {
    const reopenBeforeRead = this.#lastReopen;
    await reopenBeforeRead;
    try {
      const reading = read(this.#database.level);
      this.#reads.add(reading);
      const result = await reading.finally(() => this.#reads.delete(reading));
      if (isAfterRepair) this.#wasRepairFruitless = false;
      return result;
    } catch (error) {
      const wasReopenedMeanwhile = this.#lastReopen !== reopenBeforeRead;
      if (wasReopenedMeanwhile) return this.reading(read, isAfterRepair);
      // LevelDB reports a table that has disappeared as an I/O error.
      if (!isDamage(error) && codeOf(error) !== 'LEVEL_IO_ERROR') throw error;
      this.#suspect(error);
      await this.recover();
      return this.reading(read, true);
    }
  }

  /**
   * Writes the batch that `fill` builds. Commits run one at a time, so that no write starts after a failed one, and so that the data that
   * `fill` reads cannot change before its batch is written.
   */
  commit(options: { readonly sync: boolean }, fill: (batch: Batch) => Promise<void> | void): Promise<void> {
    const committing = this.#lastWrite.then(async () => {
      await this.#lastReopen;
      if (this.#mustReopen) throw new Error('the history must be reopened after a failed write');
      const reopenBeforeFill = this.#lastReopen;
      const database = this.#database;
      const batch = database.level.batch();
      try {
        await fill(batch);
        await Promise.allSettled(this.#reads);
        if (this.#lastReopen !== reopenBeforeFill) throw new Error('the history was reopened during a write');
      } catch (error) {
        await batch.close();
        throw error;
      }
      const writing = database.write(batch, options).catch((error: unknown) => {
        this.#mustReopen = true;
        if (isDamage(error)) this.#suspect(error);
        throw error;
      });
      this.#writing = writing.catch(() => undefined);
      await writing;
    });
    this.#lastWrite = committing.catch(() => undefined);
    return committing;
  }

  /** Frees the space of the deleted keys in this range. It runs between commits, because a concurrent one can make LevelDB skip a flush. */
  compact(from: string, before: string): Promise<void> {
    const compacting = this.#lastWrite.then(async () => {
      await Promise.allSettled(this.#reads);
      await this.reading((level) => (level as unknown as NativeDatabase).compactRange(from, before));
    });
    this.#lastWrite = compacting.catch(() => undefined);
    return compacting;
  }
}
