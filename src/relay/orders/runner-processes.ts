/** Starts and stops the processes that execute orders, and finds them again after a relay restart. */
import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { isAlive } from '../../orchestration/processes/index.ts';
import type { ProcessId } from '../../orchestration/processes/index.ts';
import { killSession } from './processes.ts';
import { readFileIfThere, taskFiles } from './task.ts';

export interface Runners {
  /** Carries out what the directory says, if nobody has begun it yet. `onExit` may be called to save the wait for the next check. */
  start(directory: string, onExit: () => void): void;
  isRunning(directory: string): boolean;
  /** Asks it to end. It then leaves a result as always. */
  end(directory: string): void;
  /** It has died without a result. Ends what it has left behind. */
  cleanUp(directory: string): void;
}

/** Tells the processes of an order from all others. */
const markName = 'FUTURESTORE_ORDER';

const begunBy = (directory: string): ProcessId | undefined => {
  const text = readFileIfThere(directory, taskFiles.begun);
  return text === undefined ? undefined : (JSON.parse(text) as ProcessId);
};

export const processRunners = (): Runners => {
  /** The directories of this process's own children. */
  const started = new Set<string>();
  const isRunning = (directory: string): boolean => {
    if (started.has(directory)) return true;
    const begun = begunBy(directory);
    return begun !== undefined && isAlive(begun);
  };
  return {
    start: (directory, onExit) => {
      const log = openSync(join(directory, taskFiles.log), 'a', 0o600);
      // In a session of its own, so that it goes on without the relay.
      const child = spawn(
        process.execPath,
        [fileURLToPath(new URL('./runner.js', import.meta.url)), directory],
        {
          cwd: '/',
          detached: true,
          stdio: ['ignore', log, log],
          env: { ...process.env, [markName]: directory, NOTIFY_SOCKET: '' },
        },
      );
      closeSync(log);
      // Without a process, `isRunning` is false, and the order is reported as lost.
      child.on('error', () => undefined);
      child.unref();
      if (child.pid !== undefined) started.add(directory);
      child.once('exit', () => {
        started.delete(directory);
        onExit();
      });
    },
    isRunning,
    end: (directory) => {
      const begun = begunBy(directory);
      if (begun !== undefined && isAlive(begun)) process.kill(begun.pid, 'SIGTERM');
    },
    cleanUp: (directory) => {
      const begun = begunBy(directory);
      if (begun !== undefined)
        killSession(begun.pid, (environment) => environment.split('\0').includes(`${markName}=${directory}`));
    },
  };
};
