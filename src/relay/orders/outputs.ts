/**
 * Keeps the output and results of orders on this node's disk, and serves them as streams, while the orders run and for some days
 * afterwards.
 *
 * An order has up to three kinds of data: its output, a task's result, and that result's sensitive value. The last is only for the client
 * that sent the order, which the order's caller key identifies.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { IncomingStream, StreamHandler } from '../../client/index.ts';
import { outputIsGone, type OrderDataKind } from '../../orchestration/plans/model/index.ts';
import { Notifier, until } from '../notifier.ts';
import type { Files } from '../files.ts';
import type { Host } from '../host.ts';
import { outputName, readOutput, resultName, sensitiveName } from './kept-output.ts';

const pollMs = 200;
const partBytesMax = 64 * 1024;

const retention = { days: 3, bytesMax: 256 * 1024 * 1024, ordersMax: 1_000 } as const;

/** The final value of a stream that has delivered all its data. */
const normalEnd = '';

export class Outputs {
  readonly #outputsDirectory: string;
  readonly #host: Host;
  readonly #files: Files;
  /** The directories of the orders that are being carried out, by the keys of the orders. */
  readonly #runningDirectories = new Map<string, string>();
  readonly #callerKeyOf: (order: string) => string | undefined;
  readonly #orderEnded = new Notifier();

  constructor(stateDirectory: string, host: Host, callerKeyOf: (order: string) => string | undefined) {
    this.#callerKeyOf = callerKeyOf;
    this.#host = host;
    this.#files = host.files;
    this.#outputsDirectory = join(stateDirectory, 'outputs');
  }

  handlerOf(kind: OrderDataKind): StreamHandler {
    return { isPrivate: kind === sensitiveName, serve: (stream) => this.#serve(kind, stream) };
  }

  /** Registers orders that have started. Several can be carried out together, and then share a directory. */
  begin(orders: Iterable<string>, directory: string): void {
    for (const order of orders) this.#runningDirectories.set(order, directory);
  }

  /** Keeps what the orders have printed. Their directory can be removed then. */
  end(orders: Iterable<string>, directory: string): void {
    for (const order of orders) {
      const callerKey = this.#callerKeyOf(order);
      this.#keep(order, outputName, directory);
      this.#keep(order, resultName, directory);
      if (callerKey !== undefined) this.#keep(order, sensitiveName, directory, callerKey);
      this.#runningDirectories.delete(order);
    }
    this.removeOld();
    this.#orderEnded.notify();
  }

  /** Hard-links one kind of data from the directory in which the order ran into the one in which it is kept. */
  #keep(order: string, kind: OrderDataKind, runningDirectory: string, callerKey?: string): void {
    const source = join(runningDirectory, kind);
    const names = this.#files.list(source);
    const isOptional = kind !== outputName;
    if (isOptional && names.length === 0) return;
    const target = this.#keptDirectory(order, kind, callerKey);
    // The directory already exists if an earlier relay process was killed at this point.
    this.#files.remove(target);
    this.#files.makeDirectory(target);
    for (const name of names) this.#files.link(join(source, name), join(target, name));
  }

  /** Streams the data until the order has finished. Returns the stream's final value: `normalEnd` or `outputIsGone`. */
  async #serve(kind: OrderDataKind, stream: IncomingStream): Promise<string> {
    const { order, callerKey, signal } = stream;
    stream.accept();
    let from = stream.offset;
    for (;;) {
      const runningDirectory = this.#runningDirectories.get(order);
      const hasFinished = runningDirectory === undefined;
      const directory = this.#dataDirectory(order, kind, callerKey);
      // Output is streamed as it grows, but a result only when it is complete.
      const isReadable = hasFinished || kind === outputName;
      const part = isReadable ? readOutput(directory, from, partBytesMax, this.#files) : undefined;
      if (part === undefined) {
        if (hasFinished) return outputIsGone;
        await this.#pause(order, runningDirectory, signal);
        continue;
      }
      // The part starts later than requested if the bytes in between were discarded.
      stream.skipTo(part.at);
      await stream.write(part.bytes);
      from = part.at + part.bytes.length;
      if (part.isLast && hasFinished) return normalEnd;
      if (part.bytes.length === 0) await this.#pause(order, runningDirectory, signal);
    }
  }

  /** Sleeps for `pollMs`. Wakes early if the order ends, which removes the `runningDirectory` that the caller saw. */
  async #pause(order: string, runningDirectory: string | undefined, signal: AbortSignal): Promise<void> {
    const timerFired = new Notifier();
    let isPollDue = false;
    const cancelTimer = this.#host.after(pollMs, () => {
      isPollDue = true;
      timerFired.notify();
    });
    // `until` calls this after each notification, and keeps waiting while it returns undefined.
    const shouldWake = (): true | undefined => {
      const hasEnded = this.#runningDirectories.get(order) !== runningDirectory;
      return isPollDue || hasEnded ? true : undefined;
    };
    await until([timerFired, this.#orderEnded], shouldWake, signal).finally(cancelTimer);
  }

  /** Where one kind of an order's data is now, whether the order is running or has finished. */
  #dataDirectory(order: string, kind: OrderDataKind, callerKey?: string): string {
    const runningDirectory = this.#runningDirectories.get(order);
    if (runningDirectory === undefined) return this.#keptDirectory(order, kind, callerKey);
    return join(runningDirectory, kind);
  }

  /**
   * The directory for one kind of a finished order's data. Its name is a hash, because an order's key can be too long for a file name. For
   * a sensitive value the hash includes the caller key, so no other client can find it.
   */
  #keptDirectory(order: string, kind: string, callerKey = ''): string {
    const identity = kind === sensitiveName ? `${order} ${callerKey}` : order;
    const name = createHash('sha256').update(identity).digest('hex').slice(0, 32);
    return join(this.#outputsDirectory, kind === outputName ? name : `${name}.${kind}`);
  }

  /** Keeps the newest data that fits within `retention`, and removes the rest. */
  removeOld(): void {
    const { days, bytesMax, ordersMax } = retention;
    const newestFirst = this.#files
      .list(this.#outputsDirectory)
      .map((name) => {
        const directory = join(this.#outputsDirectory, name);
        const sizes = this.#files.list(directory).map((file) => this.#files.stat(join(directory, file)).size);
        return {
          directory,
          bytes: sizes.reduce((sum, size) => sum + size, 0),
          atMs: this.#files.stat(directory).mtimeMs,
        };
      })
      .toSorted((a, b) => b.atMs - a.atMs);
    let bytes = 0;
    for (const [index, entry] of newestFirst.entries()) {
      bytes += entry.bytes;
      const isOld = entry.atMs < this.#host.wallMs() - days * 24 * 3_600_000;
      if (isOld || bytes > bytesMax || index >= ordersMax) this.#files.remove(entry.directory);
    }
  }
}
