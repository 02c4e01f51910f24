/**
 * A pipe for a program's output. Node.js gives programs a socket, which a script cannot open as /dev/stderr, and a file would
 * grow without limit.
 */
import { execFileSync, spawn } from 'node:child_process';
import { closeSync, constants, openSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from './task.ts';

/** After the program has exited, a silence of this length means that all of its output has been read. */
const quietMs = 100;
/** The limit for that wait, because a background process of the program may never stop printing. */
const drainMsMax = 2_000;

/** A supervisor may give the relay a `PATH` without the system's own programs. */
const systemPath = (): string => `${process.env['PATH'] ?? ''}:/usr/bin:/bin`;

/** The names of the FIFOs in the order's directory. */
export const fifos = { stdin: 'input', stdout: 'said', stderr: 'errors' } as const;

/** Creates the FIFOs that a command needs. Starting `mkfifo` is most of the cost, so one call makes them all. */
export const makeFifos = (directory: string, command: Command, hasStreamedInput = false): void => {
  // Only a command whose result includes its output has a separate stdout. Others write both streams to one pipe.
  const hasSeparateStdout = command.tells !== undefined;
  const names: string[] = [fifos.stderr];
  if (hasSeparateStdout) names.push(fifos.stdout);
  if (hasStreamedInput) names.push(fifos.stdin);
  execFileSync('mkfifo', ['-m', '600', ...names.map((name) => join(directory, name))], {
    env: { PATH: systemPath() },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
};

export class Pipe {
  /** The descriptor of the write end, for the program. */
  readonly writeDescriptor: number;
  readonly #path: string;
  readonly #readEnd: Socket;
  /** Aborted when the last writer has closed the pipe, or reading has failed. */
  readonly #ended = new AbortController();
  /** Resolves when `onData` has processed the last chunk, and reading has resumed. */
  #pendingDelivery: Promise<unknown> | undefined;
  #isQuiet = false;

  /** `path`: from `makeFifos`. If `onData` returns a promise, nothing more is read until that resolves. */
  constructor(path: string, onData: (bytes: Uint8Array) => Promise<void> | void) {
    this.#path = path;
    // The read end comes first, because opening a FIFO for writing blocks until it has a reader.
    const readDescriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    this.writeDescriptor = openSync(path, constants.O_WRONLY);
    this.#readEnd = new Socket({ fd: readDescriptor, readable: true, writable: false });
    this.#readEnd.on('data', (bytes: Buffer) => {
      this.#isQuiet = false;
      this.#pendingDelivery = onData(bytes)?.then(() => this.#readEnd.resume());
      if (this.#pendingDelivery !== undefined) this.#readEnd.pause();
    });
    this.#readEnd.once('end', () => this.#ended.abort());
    this.#readEnd.on('error', () => this.#ended.abort());
  }

  /** Closes this process's copy of the write end, once the program has inherited it. */
  closeWriteEnd(): void {
    closeSync(this.writeDescriptor);
  }

  /** Reads the remaining output after the program has exited. Later output of its background processes is discarded. */
  async close(): Promise<void> {
    const { signal } = this.#ended;
    for (let waitedMs = 0; waitedMs < drainMsMax; waitedMs += quietMs) {
      if (signal.aborted || this.#isQuiet) break;
      // Any data that arrives during the sleep resets this.
      this.#isQuiet = true;
      await this.#pendingDelivery;
      await sleep(quietMs, undefined, { signal }).catch(() => undefined);
    }
    const hasWritersLeft = !signal.aborted;
    if (hasWritersLeft) this.#discardFurtherOutput();
    this.#readEnd.destroy();
    // A state directory that was restored from a copy may lack the FIFO.
    rmSync(this.#path, { force: true });
  }

  /** Hands the read end to a detached `cat`. Otherwise a daemon that the program started would get SIGPIPE when it prints. */
  #discardFurtherOutput(): void {
    // A temporary read-write descriptor keeps the next open from blocking. `cat` exits when the last writer closes the pipe.
    const readWrite = openSync(this.#path, constants.O_RDWR);
    const readDescriptor = openSync(this.#path, constants.O_RDONLY);
    closeSync(readWrite);
    spawn('cat', { detached: true, stdio: [readDescriptor, 'ignore', 'ignore'] })
      .on('error', () => undefined)
      .unref();
    closeSync(readDescriptor);
  }
}
