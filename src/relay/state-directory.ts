/**
 * The relay's data on disk: one LevelDB database, written in batches. A synced change survives a crash of the process or the
 * machine. Records are JSON, and the prefix of a record's name identifies its kind.
 */
import { mkdir } from 'node:fs/promises';
import { Level } from 'level';
import { findUnusableFile, withoutSnapshot } from '../lib/leveldb/index.ts';
import { codeOf, errorMessage } from '../lib/values/index.ts';
import { FuturestoreError } from '../protocol/index.ts';

/** Records by name. */
export interface Database {
  get(name: string): Promise<string | undefined>;
  /** The records with this prefix, sorted by name. */
  entries(prefix: string): AsyncIterable<readonly [name: string, text: string]>;
  /** Atomic. An undefined value deletes the record. */
  write(changes: ReadonlyMap<string, string | undefined>, options: { readonly sync: boolean }): Promise<void>;
  close(): Promise<void>;
}

/** LevelDB's defaults are 4 MB and 8 MB. A relay writes little, and reads mostly at startup. */
const databaseMemory = { writeBufferSize: 128 * 1024, cacheSize: 128 * 1024 };

const unusedName = '\0';

const openError = (directory: string, error: unknown): FuturestoreError => {
  const cause = error instanceof Error ? error.cause : undefined;
  const code = codeOf(cause) ?? codeOf(error);
  const why = cause instanceof Error ? cause.message : String(error);
  if (code === 'LEVEL_LOCKED') {
    const text = `The relay's directory ${directory} is in use by another process. Stop that process, or choose another directory with --state.`;
    return new FuturestoreError('DATA_IN_USE', text, { cause: error });
  }
  if (code === 'LEVEL_IO_ERROR') {
    const text = `The relay's directory ${directory} cannot be opened: ${why}. Check the disk and the directory's owner, then start the relay again.`;
    return new FuturestoreError('UNAVAILABLE', text, { cause: error });
  }
  return damagedState(directory, why, error);
};

const damagedState = (directory: string, what: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError(
    'DATA_DAMAGED',
    `The relay's directory ${directory} is damaged: ${what}. Move it away and start the relay again: queued writes in it are lost, cached values are fetched again.`,
    { cause },
  );

/** Creates a missing directory with mode 0700. Throws DATA_IN_USE, DATA_DAMAGED, UNAVAILABLE or CONFIGURATION_INVALID. */
export const openLevel = async (directory: string): Promise<Database> => {
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
  } catch (error) {
    const why = errorMessage(error);
    const text = `The relay's directory ${directory} cannot be created (${why}). Choose another with --state.`;
    throw new FuturestoreError('CONFIGURATION_INVALID', text, { cause: error });
  }
  const problem = await findUnusableFile(directory);
  if (problem !== undefined) throw new FuturestoreError('UNAVAILABLE', problem.message);
  const database = new Level(directory, databaseMemory);
  try {
    await database.open();
  } catch (error) {
    await database.close();
    throw openError(directory, error);
  }
  let hasUnsyncedWrites = false;
  return {
    get: async (name) => {
      const [text] = await withoutSnapshot(database, (snapshot) =>
        database.values({ gte: name, lte: name, limit: 1, snapshot }),
      ).all();
      return text;
    },
    entries: (prefix) =>
      withoutSnapshot(database, (snapshot) =>
        database.iterator({ gte: prefix, lt: `${prefix}\uffff`, snapshot }),
      ),
    write: async (changes, options) => {
      const batch = database.batch();
      for (const [name, text] of changes) {
        if (text === undefined) batch.del(name);
        else batch.put(name, text);
      }
      // Level would skip an empty batch, and with it the sync of earlier writes. A dummy deletion forces the sync.
      if (changes.size === 0 && hasUnsyncedWrites) batch.del(unusedName);
      await batch.write(options);
      hasUnsyncedWrites = !options.sync;
    },
    close: () => database.close(),
  };
};

interface Waiter {
  resolve(): void;
  reject(error: unknown): void;
}

export class StateDirectory {
  readonly directory: string;
  readonly #database: Database;
  /** Called when a write fails, after which the state on disk is unknown. */
  readonly #onFatal: (error: unknown) => void;
  /** The next batch, by record name. Undefined deletes the record. */
  #changes = new Map<string, string | undefined>();
  /** The callers of `synced`. A batch is synced only if there are any. */
  #waiters: Waiter[] = [];
  #writing: Promise<void> | undefined;
  #isClosed = false;

  private constructor(directory: string, database: Database, onFatal: (error: unknown) => void) {
    this.directory = directory;
    this.#database = database;
    this.#onFatal = onFatal;
  }

  static async open(
    directory: string,
    onFatal: (error: unknown) => void,
    openDatabase: (directory: string) => Promise<Database> = openLevel,
  ): Promise<StateDirectory> {
    return new StateDirectory(directory, await openDatabase(directory), onFatal);
  }

  /** One record; undefined if there is none. */
  async read(name: string): Promise<unknown> {
    const text = await this.#database.get(name);
    return text === undefined ? undefined : this.#parsed(name, text);
  }

  /** All records with this prefix, sorted by name. The prefix is stripped from the names. */
  async *readAll(prefix: string): AsyncGenerator<readonly [name: string, value: unknown], void, undefined> {
    for await (const [name, text] of this.#database.entries(prefix)) {
      yield [name.slice(prefix.length), this.#parsed(name, text)];
    }
  }

  /** Written with the next batch, after the current tick. Ignored after `close`. */
  put(name: string, value: unknown): void {
    this.#changes.set(name, JSON.stringify(value));
    this.#scheduleWrite();
  }

  remove(name: string): void {
    this.#changes.set(name, undefined);
    this.#scheduleWrite();
  }

  /** Resolves when all changes so far are synced. If it rejects, the process is about to exit. */
  synced(): Promise<void> {
    if (this.#isClosed)
      return Promise.reject(new FuturestoreError('UNAVAILABLE', 'the relay is stopping: try again later'));
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      this.#scheduleWrite();
    });
  }

  damaged(what: string, cause?: unknown): FuturestoreError {
    return damagedState(this.directory, what, cause);
  }

  /** Writes the remaining changes first. */
  async close(): Promise<void> {
    if (this.#changes.size > 0) this.#scheduleWrite();
    while (this.#writing !== undefined) await this.#writing;
    this.#isClosed = true;
    await this.#database.close();
  }

  #parsed(name: string, text: string): unknown {
    try {
      return JSON.parse(text) as unknown;
    } catch (error) {
      throw this.damaged(`the record ${name.slice(0, 2)}… is not JSON`, error);
    }
  }

  #scheduleWrite(): void {
    // A late response from a server can cause a change after the relay has stopped.
    if (!this.#isClosed) this.#writing ??= this.#write();
  }

  async #write(): Promise<void> {
    // All changes of one tick share a batch.
    await Promise.resolve();
    while (this.#changes.size > 0 || this.#waiters.length > 0) {
      const changes = this.#changes;
      const waiters = this.#waiters;
      this.#changes = new Map();
      this.#waiters = [];
      try {
        await this.#database.write(changes, { sync: waiters.length > 0 });
      } catch (error) {
        for (const waiter of waiters) waiter.reject(error);
        this.#onFatal(error);
        break;
      }
      for (const waiter of waiters) waiter.resolve();
    }
    this.#writing = undefined;
  }
}
