/** The directories of orders that are being carried out, below the relay's own directory. Only this user can read them. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { readOrderResult } from '../../orchestration/plans/index.ts';
import type { OrderResult } from '../../orchestration/plans/index.ts';
import type { PreparedTask } from './order-tasks.ts';
import { processId } from './processes.ts';
import { readFileIfThere, taskFiles } from './task.ts';

export class OrderDirectories {
  readonly #parent: string;

  constructor(stateDirectory: string) {
    this.#parent = join(stateDirectory, 'orders');
  }

  /** `prepare` gets the path of the new directory. */
  make(prepare: (directory: string) => PreparedTask): string {
    const directory = join(this.#parent, randomBytes(8).toString('hex'));
    const { task, files } = prepare(directory);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const [name, content] of Object.entries({ ...files, [taskFiles.task]: JSON.stringify(task) })) {
      const file = join(directory, name);
      mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
      // Some of them are programs.
      writeFileSync(file, content, { mode: 0o700 });
    }
    return directory;
  }

  isBegun(directory: string): boolean {
    return readFileIfThere(directory, taskFiles.begun) !== undefined;
  }

  /** Sees to it that no process begins the order, not even one that is starting just now. False if one has begun it. */
  prevent(directory: string): boolean {
    try {
      writeFileSync(join(directory, taskFiles.begun), JSON.stringify(processId(process.pid)), { flag: 'wx' });
      return true;
    } catch {
      return !this.isBegun(directory);
    }
  }

  /** Undefined while the order is being carried out. */
  result(directory: string): OrderResult | undefined {
    const text = readFileIfThere(directory, taskFiles.ended);
    if (text === undefined) return undefined;
    const read = readOrderResult(Buffer.from(text));
    // After a power failure the file can be empty.
    return read.ok ? read.value : undefined;
  }

  /** What the process itself has said, if it could not even begin. */
  log(directory: string): string {
    return readFileIfThere(directory, taskFiles.log)?.trim() ?? '';
  }

  remove(directory: string): void {
    rmSync(directory, { recursive: true, force: true });
  }

  /** Removes what a process has left that was killed before it had noted the directory. */
  removeOthers(known: ReadonlySet<string>): void {
    mkdirSync(this.#parent, { recursive: true, mode: 0o700 });
    for (const name of readdirSync(this.#parent)) {
      const directory = join(this.#parent, name);
      if (!known.has(directory)) this.remove(directory);
    }
  }
}
