/**
 * Writes log lines without ever waiting for their destination. Lines that it does not take yet are buffered, and the oldest are dropped
 * first, so that the reason for an exit is kept. A full disk or a reader that has exited also only drops lines.
 */
import { constants, fstatSync, openSync, write, writeSync } from 'node:fs';
import process from 'node:process';
import { isatty } from 'node:tty';
import { Queue } from '../../lib/collections/index.ts';
import { backoffMs } from '../../lib/waiting/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';

/** Enough for the audit lines of 10,000 agents that reconnect. */
export const bufferedBytesMax = 4 * 1024 * 1024;
/** A pipe keeps a write of this size whole, even if other processes share it. */
const atomicBytes = 4096;
const retryBackoff = { baseMs: 5, capMs: 250 };
const exitWaitMs = 1000;
/** An exiting process cannot see a write in the thread pool finish. This pause keeps the last lines in order. */
const poolWriteMs = 50;

const newline = 0x0a;
const nothing = Buffer.alloc(0);

const sleepSync = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

export interface LogDestination {
  readonly descriptor: number;
  /** Files have no non-blocking mode, so they are written in the thread pool, with one write at a time. */
  readonly mayBlock: boolean;
}

export class LogOutput {
  readonly #destination: LogDestination;
  readonly #server: string | undefined;
  readonly #lines = new Queue<string>();
  #queuedBytes = 0;
  /** The unwritten rest of the lines that have left the queue. */
  #chunk: Buffer = nothing;
  /** The number of log lines in the chunk, and of dropped lines that its first line reports. */
  #chunkHas = { lines: 0, reported: 0 };
  /** The destination ends within a line. */
  #isLineIncomplete = false;
  #state: 'idle' | 'writing' | 'waiting' = 'idle';
  #retries = 0;
  #dropped = 0;
  #unreported = 0;
  #onDropped: ((lines: number) => void) | undefined;
  #onIdle: (() => void) | undefined;

  /** `server` is the name in the line that reports dropped lines. */
  constructor(destination: LogDestination, server?: string) {
    this.#destination = destination;
    this.#server = server;
  }

  get droppedLines(): number {
    return this.#dropped;
  }

  /** Also reports the lines that were dropped so far. */
  onDropped(listener: (lines: number) => void): void {
    this.#onDropped = listener;
    listener(this.#dropped);
  }

  write(line: string): void {
    this.#lines.push(line);
    this.#queuedBytes += Buffer.byteLength(line);
    while (this.#queuedBytes > bufferedBytesMax) {
      this.#takeLine();
      this.countDropped(1);
    }
    if (this.#state === 'idle') this.#drain();
  }

  countDropped(lines: number): void {
    this.#dropped += lines;
    this.#unreported += lines;
    if (lines > 0) this.#onDropped?.(lines);
  }

  /** Calls `done` once the descriptor is no longer in use. */
  end(done: () => void): void {
    if (this.#state === 'idle') done();
    else this.#onIdle = done;
  }

  /** Writes what is left, and gives a stalled reader a second to take it. */
  flushBeforeExit(): void {
    const endMs = performance.now() + exitWaitMs;
    if (this.#state === 'writing') {
      sleepSync(poolWriteMs);
      this.#advance(null, this.#chunk.length);
    }
    while (this.#fillChunk() && performance.now() < endMs)
      if (!this.#writeNow()) sleepSync(retryBackoff.baseMs);
  }

  #takeLine(): string {
    const line = this.#lines.shift() ?? '';
    this.#queuedBytes -= Buffer.byteLength(line);
    return line;
  }

  /** Returns whether there is anything to write. */
  #fillChunk(): boolean {
    if (this.#chunk.length > 0) return true;
    if (this.#lines.length === 0) return false;
    let text = this.#isLineIncomplete ? '\n' : '';
    if (this.#unreported > 0) text += this.#lossReport();
    this.#chunkHas = { lines: 0, reported: this.#unreported };
    this.#unreported = 0;
    const lengthMax = this.#destination.mayBlock ? bufferedBytesMax / 16 : atomicBytes;
    do {
      text += this.#takeLine();
      this.#chunkHas.lines += 1;
    } while (text.length + (this.#lines.peek()?.length ?? Infinity) <= lengthMax);
    this.#chunk = Buffer.from(text);
    return true;
  }

  #lossReport(): string {
    const time = new Date().toISOString();
    const msg = "log lines were dropped: check the log's reader or disk";
    return `${JSON.stringify({ level: 'warn', time, server: this.#server, lines: this.#unreported, msg })}\n`;
  }

  #drain(): void {
    while (this.#fillChunk()) {
      if (this.#destination.mayBlock) return this.#writeInPool();
      if (!this.#writeNow()) return this.#retryLater();
    }
    this.#state = 'idle';
    this.#onIdle?.();
    this.#onIdle = undefined;
  }

  #writeInPool(): void {
    this.#state = 'writing';
    write(this.#destination.descriptor, this.#chunk, (error, bytes) => {
      if (this.#advance(error, bytes)) this.#drain();
      else this.#retryLater();
    });
  }

  #writeNow(): boolean {
    try {
      return this.#advance(null, writeSync(this.#destination.descriptor, this.#chunk));
    } catch (error) {
      return this.#advance(error, 0);
    }
  }

  #retryLater(): void {
    this.#state = 'waiting';
    setTimeout(() => this.#drain(), backoffMs(retryBackoff, this.#retries)).unref();
    this.#retries += 1;
  }

  /** Applies the result of a write. Returns false if the destination is busy. */
  #advance(error: unknown, bytes: number): boolean {
    if (hasErrorCode(error, 'EAGAIN') || hasErrorCode(error, 'EBUSY')) return false;
    this.#retries = 0;
    if (error === null) {
      if (bytes > 0) this.#isLineIncomplete = this.#chunk[bytes - 1] !== newline;
      this.#chunk = this.#chunk.subarray(bytes);
      return true;
    }
    const { lines, reported } = this.#chunkHas;
    const unwritten = this.#chunk.toString('latin1').split('\n').length - 1;
    this.countDropped(Math.min(unwritten, lines));
    if (unwritten > lines) this.#unreported += reported;
    this.#chunk = nothing;
    return true;
  }
}

const standardDestination = (): LogDestination => {
  // Node.js makes a pipe or socket non-blocking when it creates `process.stdout`.
  const descriptor = process.stdout.fd;
  const status = fstatSync(descriptor);
  try {
    // A terminal is left blocking, and another process can reset the mode of a shared pipe. A reopened one has its own mode.
    if (status.isFIFO() || isatty(descriptor)) {
      const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
      return { descriptor: openSync(`/proc/self/fd/${descriptor}`, flags), mayBlock: false };
    }
  } catch {
    // It belongs to another user, or the system has no /proc.
  }
  return { descriptor, mayBlock: !status.isFIFO() && !status.isSocket() };
};

/** Call it once, in the main thread. Other threads log through `log-threads.ts`. */
export const openStandardOutput = (server?: string): LogOutput => {
  const output = new LogOutput(standardDestination(), server);
  process.once('exit', () => output.flushBeforeExit());
  return output;
};
