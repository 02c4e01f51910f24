/**
 * The working directories of running orders, inside the relay's state directory. Only the relay's user can read them.
 *
 * The relay writes an order's commands there. The order's process creates the `begun` file exclusively before it starts, and writes its
 * result to the `ended` file.
 */
import { dirname, join } from 'node:path';
import process from 'node:process';
import { readOrderResult } from '../../orchestration/plans/records/index.ts';
import type { OrderResult } from '../../orchestration/plans/model/index.ts';
import { processId } from '../../orchestration/processes/index.ts';
import type { Files } from '../files.ts';
import type { Host } from '../host.ts';
import type { PreparedRunnerInput } from './order-tasks.ts';
import { runnerFiles } from './task.ts';
import type { RunnerInput } from './task.ts';

export const ordersDirectoryIn = (stateDirectory: string): string => join(stateDirectory, 'orders');

/** The temporary directory of an upload, such as `/srv/app/.futurestore-0123456789abcdef`. */
const stagingPathPattern = /^\/.*\.futurestore-[0-9a-f]{16}$/s;

export class OrderDirectories {
  readonly #parent: string;
  readonly #host: Host;
  readonly #files: Files;

  constructor(stateDirectory: string, host: Host) {
    this.#host = host;
    this.#files = host.files;
    this.#parent = ordersDirectoryIn(stateDirectory);
  }

  /** Creates one directory for the orders with these keys, and returns its path. `prepare` gets that path, and returns the contents. */
  make(orders: readonly string[], prepare: (directory: string) => PreparedRunnerInput): string {
    const directory = join(this.#parent, this.#host.randomId());
    const { task, files } = prepare(directory);
    this.#files.makeDirectory(directory);
    const runnerInput: RunnerInput = { ...task, label: { orders, directory } };
    const contentByName = { ...files, [runnerFiles.task]: JSON.stringify(runnerInput) };
    for (const [name, content] of Object.entries(contentByName)) {
      const file = join(directory, name);
      this.#files.makeDirectory(dirname(file));
      // Executable, because some of the files are programs.
      this.#files.write(file, content, { mode: 0o700 });
    }
    return directory;
  }

  isBegun(directory: string): boolean {
    return this.#files.read(join(directory, runnerFiles.begun)) !== undefined;
  }

  /** Creates the `begun` file, so that no process starts the order, not even one that is being launched. False if it is too late. */
  preventStart(directory: string): boolean {
    try {
      this.#files.write(join(directory, runnerFiles.begun), JSON.stringify(processId(process.pid)), {
        exclusive: true,
      });
      return true;
    } catch {
      // If the write failed for another reason than an existing file, such as a missing directory, the order has not started either.
      return !this.isBegun(directory);
    }
  }

  /** Undefined while the order is being carried out. */
  result(directory: string): OrderResult | undefined {
    const text = this.#files.read(join(directory, runnerFiles.ended));
    if (text === undefined) return undefined;
    const read = readOrderResult(Buffer.from(text));
    // After a power failure the file can be empty.
    return read.ok ? read.value : undefined;
  }

  /** The output of the order's process itself, which explains a crash. */
  log(directory: string): string {
    return this.#files.read(join(directory, runnerFiles.log))?.trim() ?? '';
  }

  /** Also removes the temporary files of an upload whose process has died. */
  remove(directory: string): void {
    const stagingPath = this.#files.read(join(directory, runnerFiles.staging)) ?? '';
    try {
      // The path comes from a file, so it is removed only if it has the name of an upload's temporary directory.
      if (stagingPathPattern.test(stagingPath)) this.#files.remove(stagingPath);
    } catch {
      // Its file system may be read-only or gone, which must not hold up later orders.
    }
    this.#files.remove(directory);
  }

  /** Removes directories that are in no order's record, because the relay was killed before it recorded them. */
  removeUnrecorded(recordedDirectories: ReadonlySet<string>): void {
    this.#files.makeDirectory(this.#parent);
    for (const name of this.#files.list(this.#parent)) {
      const directory = join(this.#parent, name);
      if (!recordedDirectories.has(directory)) this.remove(directory);
    }
  }
}
