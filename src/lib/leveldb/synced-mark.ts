/** The synced mark, with which recovery detects that LevelDB has lost batches that it had reported as synced. */
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, write, writeSync } from 'node:fs';
import { join } from 'node:path';
import {
  readSafeInteger,
  writeChecksum,
  recordChecksumBytes,
  verifyChecksum,
  writeSafeInteger,
} from '../checksums/index.ts';

export const syncedMarkName = 'synced';
/** A checksum and a number. That is so short that no disk writes only a part of it. */
const recordBytes = recordChecksumBytes + 8;

/**
 * How long a write of the mark is delayed, so that one write covers many batches. At 10 ms, the writes used a seventh of the main thread's
 * time. The drawback: if the process is killed, recovery cannot detect the loss of batches that were synced within this last interval.
 */
const intervalMs = 100;

/**
 * The number of the last synced batch, in a small file beside LevelDB's. It is written within `intervalMs` after the
 * sync, and not synced itself. After a crash it may be behind, which only makes the check weaker. It is never ahead.
 */
export class SyncedMark {
  readonly #directory: string;
  readonly #record = Buffer.alloc(recordBytes);
  readonly #whenIdle: (() => void)[] = [];
  #file: number | undefined;
  #latestNumber = 0;
  /** The number in the most recent write, which may still be in progress. */
  #lastStartedNumber = 0;
  #isWriting = false;
  #timer: NodeJS.Timeout | undefined;
  #failure: Error | undefined;
  /** The number that the file held at startup. `undefined` if it was missing, empty or damaged. */
  readonly numberAtStartup: number | undefined;
  /** Says what is damaged, if the file is. */
  readonly damage: string | undefined;

  constructor(directory: string) {
    this.#directory = directory;
    const path = join(directory, syncedMarkName);
    if (!existsSync(path)) return;
    const record = readFileSync(path);
    // The file was being created when the process crashed. Some file systems leave zeros after a loss of power. It counts as missing.
    if (record.every((byte) => byte === 0)) return;
    const content = record.length === recordBytes ? verifyChecksum(syncedMarkName, record) : undefined;
    if (content === undefined) this.damage = `the file ${syncedMarkName} has a wrong checksum`;
    else this.numberAtStartup = readSafeInteger(content, 0);
  }

  /**
   * Schedules a write of the number, which replaces any number that is still waiting. The write is asynchronous, because the kernel blocks
   * it while flushing the same page to disk: 0.4 ms on average under load.
   */
  write(batchNumber: number): void {
    if (this.#failure !== undefined) throw this.#failure;
    this.#latestNumber = batchNumber;
    if (this.#file === undefined) this.#writeFirst();
    else this.#timer ??= setTimeout(this.#onTimer, intervalMs).unref();
  }

  readonly #onTimer = (): void => {
    this.#timer = undefined;
    if (this.#file !== undefined) this.#startWriteIfBehind(this.#file);
  };

  /** The first write is synced, because lost writes go unnoticed if the file is missing. */
  #writeFirst(): void {
    this.#file = openSync(
      join(this.#directory, syncedMarkName),
      this.numberAtStartup === undefined ? 'w' : 'r+',
    );
    this.#lastStartedNumber = this.#latestNumber;
    writeSync(this.#file, this.#encodeLatest(), 0, recordBytes, 0);
    this.#syncFile(this.#file);
  }

  #startWriteIfBehind(file: number): void {
    if (this.#isWriting || this.#latestNumber === this.#lastStartedNumber) return;
    this.#isWriting = true;
    this.#lastStartedNumber = this.#latestNumber;
    write(file, this.#encodeLatest(), 0, recordBytes, 0, (error) => {
      this.#isWriting = false;
      // If a newer number has arrived meanwhile, this starts another write and sets `#isWriting` again.
      if (error === null) this.#startWriteIfBehind(file);
      else this.#failure = error;
      if (!this.#isWriting) for (const resolve of this.#whenIdle.splice(0)) resolve();
    });
  }

  #encodeLatest(): Buffer {
    writeSafeInteger(this.#record, this.#latestNumber, recordChecksumBytes);
    writeChecksum(syncedMarkName, this.#record);
    return this.#record;
  }

  #syncFile(file: number): void {
    fsyncSync(file);
    const directory = openSync(this.#directory, 'r');
    fsyncSync(directory);
    closeSync(directory);
  }

  async close(): Promise<void> {
    const file = this.#file;
    if (file === undefined) return;
    this.#startWriteIfBehind(file);
    if (this.#isWriting) await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
    clearTimeout(this.#timer);
    this.#file = undefined;
    closeSync(file);
  }
}
