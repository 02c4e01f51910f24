/** The `Engine` on LevelDB: its tuning, the checks before it is opened, and its errors. */
import { access, constants, mkdir, readdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { Level } from 'level';
import {
  discardHalfCreatedDatabase,
  isInUse,
  isLocked,
  findUnusableFile,
  withoutSnapshot,
  LevelFlusher,
  type NativeDatabase,
  SyncedMark,
  syncedMarkName,
} from '../../lib/leveldb/index.ts';
import { codeOf, errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { damaged, levelReadError, unusableFile } from './damage.ts';
import type { Engine, EngineBatch, View } from './engine.ts';
import type { KeyRange } from './keyspaces.ts';
import { LevelCompactor } from './level-compaction.ts';
import { checkLevelFiles, checkOpenLevelFiles } from './level-files.ts';
import { openLevelView } from './level-view.ts';

type Database = Level<string, Buffer>;

/**
 * The size of LevelDB's memory buffer, of which there can be two in memory. With larger buffers there are fewer
 * compactions. A write takes 130 µs of the servers' processor time with 16 MiB, 114 with 32, and 112 with 64 (medians
 * up to a million futures, 100 connections with 10 outstanding requests each).
 */
const writeBufferBytes = 32 * 1024 * 1024;
/**
 * Varies the buffer size by member. LevelDB writes a full buffer to a table, which takes its thread and the disk 0.1 to 0.2 s. All
 * servers get the same data, so with equal buffers they would do it at the same time, and agents would notice.
 * Members 1, 2 and 3 get 8/8, 7/8 and 6/8 of the size, and so on.
 */
const writeBufferBytesOf = (member: number): number => {
  // 0, 1, 2, 0, … for members 1, 2, 3, 4, …
  const eighthsLess = (member + 2) % 3;
  return (writeBufferBytes * (8 - eighthsLess)) / 8;
};
/** LevelDB's block cache. It is small, because rows are read once and in order. */
const cacheBytes = 2 * 1024 * 1024;
/**
 * The size of the blocks of LevelDB's tables. They are written one by one: with blocks of 4 KiB, a write takes three times as
 * many system calls, and 12 % more of the storage's processor time. Rows are read in order, so large blocks cost no reader.
 */
const blockBytes = 64 * 1024;
/**
 * The lowest limit on open files that LevelDB allows: 64 tables of 2 MiB and some other files. LevelDB maps open tables into memory, and
 * all pages that were ever read count as the process's memory. That would be half a gigabyte with a million futures, although each row
 * is read once.
 */
const filesOpenMax = 74;
/** How many buffers of tables one requested compaction covers. A stop may have to wait for that. */
const buffersPerSlice = 8;

class LevelBatch implements EngineBatch {
  readonly #batch: ReturnType<Database['batch']>;
  readonly #flusher: LevelFlusher;
  readonly #compactor: LevelCompactor;

  constructor(database: Database, flusher: LevelFlusher, compactor: LevelCompactor) {
    this.#flusher = flusher;
    this.#compactor = compactor;
    this.#batch = database.batch();
  }

  put(key: string, value: Buffer): void {
    this.#batch.put(key, value);
  }

  remove(key: string): void {
    this.#batch.del(key);
  }

  get isEmpty(): boolean {
    return this.#batch.length === 0;
  }

  write(sync: boolean): Promise<void> {
    const fence = this.#compactor.nextFence();
    if (fence !== undefined) this.#batch.del(fence);
    return this.#flusher.write(() => this.#batch.write({ sync }));
  }
}

const inUse = (directory: string, cause: unknown): FuturestoreError =>
  new FuturestoreError(
    'DATA_IN_USE',
    `The data directory ${directory} is in use by another process. Stop that process, or give this server its own directory.`,
    { cause },
  );

/**
 * LevelDB reports damage (LEVEL_CORRUPTION) and a full or failing disk in different ways. The files have just been
 * checked, so a failing disk must not be called damaged data: an operator would throw away good data.
 */
const openError = (directory: string, error: unknown): FuturestoreError => {
  const cause = error instanceof Error ? error.cause : undefined;
  if (!(cause instanceof Error) || codeOf(cause) !== 'LEVEL_IO_ERROR')
    return damaged(directory, 'LevelDB cannot open it', error);
  return new FuturestoreError(
    'UNAVAILABLE',
    `The data in ${directory} cannot be opened: ${cause.message}. ` +
      'There is no sign of corruption: check the disk (free space, health), then restart this server.',
    { cause: error },
  );
};

/** Creates the directory and its parents. Node's `recursive` option is avoided, because it hangs for a path such as /proc/data. */
const makeDirectory = async (directory: string, { createParents = true } = {}): Promise<void> => {
  try {
    await mkdir(directory, { mode: 0o700 });
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return;
    const parent = dirname(directory);
    const isParentMissing = codeOf(error) === 'ENOENT' && parent !== directory;
    if (!isParentMissing || !createParents) throw error;
    await makeDirectory(parent);
    await makeDirectory(directory, { createParents: false });
  }
};

const prepareDirectory = async (directory: string): Promise<void> => {
  try {
    await makeDirectory(directory);
    await access(directory, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (error) {
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `The data directory ${directory} cannot be created or written to (${errorMessage(error)}). ` +
        "Choose another directory, or change its owner to this server's user.",
      { cause: error },
    );
  }
};

export class LevelEngine implements Engine {
  readonly where: string;
  readonly bufferBytes: number;
  readonly #database: NativeDatabase;
  readonly #compactor: LevelCompactor;
  readonly #flusher: LevelFlusher;
  /** A file beside the database with the number of the last synced batch, to detect lost writes. A new directory has none. */
  readonly #mark: SyncedMark;

  private constructor(directory: string, database: Database, mark: SyncedMark, bufferBytes: number) {
    this.where = directory;
    this.#database = database as NativeDatabase;
    this.bufferBytes = bufferBytes;
    this.#compactor = new LevelCompactor(this.#database, buffersPerSlice * bufferBytes);
    this.#flusher = new LevelFlusher(database);
    this.#mark = mark;
  }

  /**
   * Throws DATA_IN_USE, DATA_DAMAGED, CONFIGURATION_INVALID if the directory or a file may not be used, and
   * UNAVAILABLE if the disk is full or fails.
   */
  static async open(
    directory: string,
    member = 1,
    bufferBytes = writeBufferBytesOf(member),
  ): Promise<LevelEngine> {
    await prepareDirectory(directory);
    let mark: SyncedMark;
    try {
      const problem = await findUnusableFile(directory, [syncedMarkName]);
      if (problem !== undefined) throw unusableFile(problem);
      mark = new SyncedMark(directory);
      if (mark.damage !== undefined) throw damaged(directory, mark.damage);
      const hasSyncedBefore = mark.numberAtStartup !== undefined;
      // A power failure during the very first start can leave an empty database that LevelDB cannot open. Start again in that case.
      if (!hasSyncedBefore) await discardHalfCreatedDatabase(directory);
      await checkLevelFiles(directory, hasSyncedBefore);
    } catch (error) {
      // The check can also fail because another server is running and changing the files. Report that instead of damage.
      throw (await isInUse(directory)) ? inUse(directory, error) : error;
    }
    // Without compression: values are small or already encrypted, and processor time is scarcer than disk space.
    const database: Database = new Level<string, Buffer>(directory, {
      keyEncoding: 'utf8',
      valueEncoding: 'buffer',
      compression: false,
      writeBufferSize: bufferBytes,
      blockSize: blockBytes,
      cacheSize: cacheBytes,
      maxOpenFiles: filesOpenMax,
    });
    try {
      await database.open();
    } catch (error) {
      if (isLocked(error)) throw inUse(directory, error);
      throw openError(directory, error);
    }
    return new LevelEngine(directory, database, mark, bufferBytes);
  }

  get syncedMark(): number | undefined {
    return this.#mark.numberAtStartup;
  }

  batch(): EngineBatch {
    return new LevelBatch(this.#database, this.#flusher, this.#compactor);
  }

  async lastKey({ from, below }: KeyRange): Promise<string | undefined> {
    const [key] = await this.#checked(
      withoutSnapshot(this.#database, (snapshot) =>
        this.#database.keys({ gte: from, lt: below, reverse: true, limit: 1, snapshot }),
      ).all(),
    );
    return key;
  }

  /** An iterator can reach rows that no view has read, so it may be the first to find damage. */
  #checked<Result>(iteration: Promise<Result>): Promise<Result> {
    return iteration.catch((error: unknown) => {
      throw levelReadError(this.where, error);
    });
  }

  view(): Promise<View> {
    return openLevelView(this.#database, this.#flusher);
  }

  async *checkFiles(): AsyncGenerator<number, void, undefined> {
    if (!(await readdir(this.where)).includes(syncedMarkName))
      throw damaged(this.where, `the file ${syncedMarkName} is missing`);
    yield* checkOpenLevelFiles(this.where);
  }

  async flush(): Promise<void> {
    if (!(await this.#flusher.flush()))
      throw new Error(`LevelDB cannot write its log to a table in ${this.where}`);
  }

  clear({ from, below }: KeyRange): Promise<void> {
    return this.#checked(
      withoutSnapshot(this.#database, (snapshot) => this.#database.clear({ gte: from, lt: below, snapshot })),
    );
  }

  usedBytes({ from, below }: KeyRange): Promise<number> {
    return this.#database.approximateSize(from, below);
  }

  compact(range: KeyRange, signal: AbortSignal): Promise<void> {
    return this.#compactor.compact(range, signal);
  }

  markSynced(batchNumber: number): void {
    this.#mark.write(batchNumber);
  }

  async close(): Promise<void> {
    await this.#flusher.flushAndClose();
    await this.#mark.close();
  }
}
