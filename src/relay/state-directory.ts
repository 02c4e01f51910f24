/**
 * The relay's data on disk: one LevelDB database, written in batches. A synced change survives a crash of the process or the
 * machine. Records are JSON, and the prefix of a record's name identifies its kind.
 */
import { FuturestoreError } from '../protocol/index.ts';
import type { DamageReport } from './damage-report.ts';
import { damagedState, openLevel, type Database } from './state-database.ts';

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

  /** The damage that was found at this or an earlier start, until an operator removes the report. */
  async damageReport(): Promise<DamageReport | undefined> {
    return this.#database.damageReport?.();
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
