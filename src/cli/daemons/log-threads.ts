/** Passes the log lines of a server's threads to its main thread. With one writer, a partly written line cannot be mixed with another. */
import process from 'node:process';
import { MessageChannel, receiveMessageOnPort, type MessagePort } from 'node:worker_threads';
import type { DestinationStream } from 'pino';
import { bufferedBytesMax, type LogOutput } from './log-output.ts';
import type { LogOptions } from './logger.ts';

/** Part of a thread's `workerData`. Its port must be in the `transferList`. */
export interface ThreadLog extends LogOptions {
  readonly port: MessagePort;
  /** Shared with the main thread. */
  readonly counters: Int32Array;
}

/** The indexes of the counters. */
const bytesInTransit = 0;
const droppedLines = 1;

export class ThreadLogs {
  readonly #options: LogOptions;
  readonly #output: LogOutput;
  readonly #ports = new Set<MessagePort>();
  readonly #counters = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));

  constructor(options: LogOptions, output: LogOutput) {
    this.#options = options;
    this.#output = output;
    // Before the output's own listener, which writes these lines.
    process.prependOnceListener('exit', () => {
      for (const port of this.#ports)
        for (let next = receiveMessageOnPort(port); next !== undefined; next = receiveMessageOnPort(port))
          this.#receive(String(next.message));
    });
  }

  /** The log for a new thread. */
  open(): ThreadLog {
    const { port1: own, port2: port } = new MessageChannel();
    this.#ports.add(own);
    own.on('message', (line: string) => this.#receive(line));
    own.on('close', () => this.#ports.delete(own));
    own.unref();
    return { ...this.#options, port, counters: this.#counters };
  }

  #receive(line: string): void {
    Atomics.sub(this.#counters, bytesInTransit, Buffer.byteLength(line));
    this.#output.countDropped(Atomics.exchange(this.#counters, droppedLines, 0));
    this.#output.write(line);
  }
}

/** The thread's end. A port's queue has no limit, so lines are dropped while the main thread is far behind. */
export const threadOutput = ({ port, counters }: ThreadLog): DestinationStream => ({
  write: (line) => {
    if (Atomics.load(counters, bytesInTransit) >= bufferedBytesMax) {
      Atomics.add(counters, droppedLines, 1);
      return;
    }
    Atomics.add(counters, bytesInTransit, Buffer.byteLength(line));
    port.postMessage(line, []);
  },
});
