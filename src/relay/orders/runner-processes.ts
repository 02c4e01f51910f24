/**
 * Starts and stops the processes that execute orders, and finds them again after a relay restart.
 *
 * Such a process is called a runner.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { closeSync, mkdirSync, openSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { isAlive, runningOrders } from '../../orchestration/processes/index.ts';
import type { ProcessId, RunningOrder } from '../../orchestration/processes/index.ts';
import { ordersDirectoryIn } from './order-directories.ts';
import { killSession } from './processes.ts';
import { orderMarkerVariable, readFileIfThere, runnerFiles } from './task.ts';

export interface Runners {
  /** Spawns an idle runner in advance, so that the next `start` is faster. The returned function discards it if it is still unused. */
  prepare?(): () => void;
  /**
   * Executes the order in `directory`, unless another runner has started it. `onExit` is only a hint: the caller also polls `isRunning`.
   */
  start(directory: string, onExit: () => void): void;
  isRunning(directory: string): boolean;
  /** Asks the runner to stop. It still writes a result. */
  end(directory: string): void;
  /** Kills what a dead runner has left behind. False if that cannot be stopped yet. */
  cleanUp(directory: string): boolean;
  /** Includes runners whose directories and records are lost. */
  list(): readonly RunningOrder[];
}

/** The runner that has recorded its process id in the order's directory, if any. */
const runnerOf = (directory: string): ProcessId | undefined => {
  const text = readFileIfThere(directory, runnerFiles.begun);
  return text === undefined ? undefined : (JSON.parse(text) as ProcessId);
};

/** The process waits for its order's directory on standard input, and exits if that ends without one, as when the relay dies. */
const spawnRunner = (script: string, logDirectory: string): ChildProcess => {
  const log = openSync(join(logDirectory, runnerFiles.log), 'a', 0o600);
  try {
    // In its own session, so that it continues without the relay.
    const child = spawn(process.execPath, [script], {
      cwd: '/',
      detached: true,
      stdio: ['pipe', log, log],
      // Only the relay itself may notify systemd.
      env: { ...process.env, NOTIFY_SOCKET: '' },
    });
    // Spawn errors are ignored: `isRunning` is then false, and the order is reported as lost.
    child.on('error', () => undefined).stdin?.on('error', () => undefined);
    child.unref();
    return child;
  } finally {
    closeSync(log);
  }
};

const isUp = ({ pid, exitCode, signalCode }: ChildProcess): boolean =>
  pid !== undefined && exitCode === null && signalCode === null;

/** Holds at most one idle runner that was spawned in advance. */
class SpareRunner {
  readonly #script: string;
  /** Holds the runner's log until it has an order. */
  readonly #logDirectory: string;
  #child: ChildProcess | undefined;

  constructor(script: string, logDirectory: string) {
    this.#script = script;
    this.#logDirectory = logDirectory;
  }

  /** Spawns the runner, unless there is one. The returned function discards only a runner that this call has spawned. */
  prepare(): () => void {
    if (this.#child !== undefined) return () => undefined;
    try {
      mkdirSync(this.#logDirectory, { recursive: true, mode: 0o700 });
      this.#child = spawnRunner(this.#script, this.#logDirectory);
    } catch {
      // `start` tries again, and reports the error.
    }
    const ownChild = this.#child;
    return () => {
      if (this.#child === ownChild) this.#discard();
    };
  }

  /** Hands over the runner, and moves its log to the order's directory. Undefined if there is no usable runner. */
  take(orderDirectory: string): ChildProcess | undefined {
    const child = this.#child;
    if (child === undefined) return undefined;
    if (!isUp(child) || !this.#tryMoveLog(orderDirectory)) {
      this.#discard();
      return undefined;
    }
    this.#reset();
    return child;
  }

  #tryMoveLog(orderDirectory: string): boolean {
    try {
      renameSync(join(this.#logDirectory, runnerFiles.log), join(orderDirectory, runnerFiles.log));
      return true;
    } catch {
      return false;
    }
  }

  /** Makes the runner exit, by closing its input. */
  #discard(): void {
    this.#child?.stdin?.destroy();
    this.#reset();
  }

  #reset(): void {
    this.#child = undefined;
    try {
      rmSync(this.#logDirectory, { recursive: true, force: true });
    } catch {
      // The next start of the relay removes it.
    }
  }
}

export const processRunners = (
  stateDirectory: string,
  script = fileURLToPath(new URL('./runner.js', import.meta.url)),
): Runners => {
  const spare = new SpareRunner(script, join(ordersDirectoryIn(stateDirectory), 'next'));
  /** The order directories of this process's running children, which may not have recorded their process ids yet. */
  const childDirectories = new Set<string>();
  const isRunning = (directory: string): boolean => {
    if (childDirectories.has(directory)) return true;
    const runner = runnerOf(directory);
    return runner !== undefined && isAlive(runner);
  };
  return {
    prepare: () => spare.prepare(),
    start: (directory, onExit) => {
      const child = spare.take(directory) ?? spawnRunner(script, directory);
      child.stdin?.end(directory);
      if (child.pid !== undefined) childDirectories.add(directory);
      child.once('exit', () => {
        childDirectories.delete(directory);
        onExit();
      });
    },
    isRunning,
    list: () => runningOrders(`${ordersDirectoryIn(stateDirectory)}/`),
    end: (directory) => {
      const runner = runnerOf(directory);
      if (runner !== undefined && isAlive(runner)) process.kill(runner.pid, 'SIGTERM');
    },
    cleanUp: (directory) => {
      const runner = runnerOf(directory);
      if (runner === undefined) return true;
      // Process ids are reused, so the order's processes are recognised by a marker in their environment.
      const marker = `${orderMarkerVariable}=${directory}`;
      return killSession(runner.pid, (environment) => environment.split('\0').includes(marker));
    },
  };
};
