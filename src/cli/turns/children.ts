/**
 * The child processes of `futurestore turn`: the command that runs while this node holds a turn (a permit that few nodes can hold at once),
 * and the check that must succeed before the turn is released.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { accessSync, constants as modes, statSync } from 'node:fs';
import { constants } from 'node:os';
import { delimiter, join, normalize } from 'node:path';
import process from 'node:process';
import { Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { processId, systemProcesses, trackDescendants } from '../../orchestration/processes/index.ts';
import type { Descendant } from '../../orchestration/processes/index.ts';

export interface ProcessExit {
  readonly exit: number;
  /** How the process finished, such as 'exited with code 1'. */
  readonly text: string;
}

/** Exit codes as in a shell: 127 for a missing program, and 128 plus the number of a fatal signal. */
export const notFoundExitCode = 127;
const signalExitCodeBase = 128;

/** Whether the process, or the last command of a shell, got one of the signals that a shutdown sends. */
export const wasTerminated = ({ exit }: ProcessExit): boolean =>
  (['SIGTERM', 'SIGHUP', 'SIGKILL'] as const).some(
    (signal) => exit === signalExitCodeBase + constants.signals[signal],
  );

const trackEveryMs = 500;

const waitForExit = (child: ChildProcess): Promise<ProcessExit> =>
  new Promise((resolve) => {
    child.once('error', (error: NodeJS.ErrnoException) =>
      resolve({ exit: notFoundExitCode, text: `could not be started (${error.code ?? error.message})` }),
    );
    child.once('exit', (code, signal) => {
      if (signal === null) resolve({ exit: code ?? 0, text: `exited with code ${code ?? 0}` });
      else
        resolve({
          exit: signalExitCodeBase + constants.signals[signal],
          text: `was terminated by ${signal}`,
        });
    });
  });

/** Resolves like `ended`. Until then, an interruption sends SIGTERM to the child. */
const terminateOnInterrupt = (
  child: ChildProcess,
  ended: Promise<ProcessExit>,
  interrupted: AbortSignal,
): Promise<ProcessExit> => {
  const stop = (): unknown => child.kill('SIGTERM');
  if (interrupted.aborted) stop();
  interrupted.addEventListener('abort', stop);
  return ended.finally(() => interrupted.removeEventListener('abort', stop));
};

/** Where a child's standard output goes. With --json, standard output is kept for the result. */
export type Output = 'stdout' | 'stderr';

const stderrDescriptor = 2;

const stdioFor = (output: Output) =>
  ['inherit', output === 'stdout' ? 'inherit' : stderrDescriptor, 'inherit'] as const;

export const runCheck = (
  check: string,
  output: Output,
  interrupted: AbortSignal,
  timedOut: AbortSignal,
): Promise<ProcessExit> => {
  const child = spawn('/bin/sh', ['-c', check], { stdio: [...stdioFor(output)] });
  timedOut.addEventListener('abort', () => child.kill('SIGKILL'));
  return terminateOnInterrupt(child, waitForExit(child), interrupted);
};

/** The files that `exec` would try for a program. */
const candidateFiles = (program: string): readonly string[] => {
  if (program.includes('/')) return [normalize(program)];
  const directories = (process.env['PATH'] ?? '/usr/bin:/bin').split(delimiter);
  return directories.map((directory) => join(directory, program));
};

/** The error code with which `exec` would fail, or undefined if it would find an executable file. */
const execProblem = (program: string): string | undefined => {
  let problem = 'ENOENT';
  for (const file of candidateFiles(program)) {
    try {
      accessSync(file, modes.X_OK);
      if (statSync(file).isFile()) return undefined;
      problem = 'EACCES';
    } catch (error) {
      if (error instanceof Error && 'code' in error && error.code === 'EACCES') problem = 'EACCES';
    }
  }
  return problem;
};

/** /bin/sh drops environment variables whose names are not identifiers, such as bash's exported functions. `env` sets them again. */
const withRestoredVariables = (command: readonly string[]): readonly string[] => {
  const assignments = Object.entries(process.env)
    .filter(([name]) => !/^[A-Za-z_]\w*$/.test(name))
    .map(([name, value = '']) => `${name}=${value}`);
  return assignments.length === 0 ? command : ['/usr/bin/env', '--', ...assignments, ...command];
};

/** The child's file descriptor for the pipe that tells it to start. */
const startDescriptor = 3;
/** A shell script that waits for a line on that pipe, closes the pipe, and replaces itself with the command in its arguments. */
const waitThenExec = `read -r _ <&${startDescriptor} && exec "$@" ${startDescriptor}<&-`;

/**
 * A command whose process is created before the turn is requested, and waits until `run` is called. The request can therefore include the
 * process ID, so the command is tracked even if `futurestore turn` is killed right after starting it.
 */
export class PreforkedCommand {
  /** The user has pressed Ctrl-C while the command was running. */
  wasCancelled = false;
  readonly #program: string;
  readonly #child: ChildProcess;
  readonly #ended: Promise<ProcessExit>;

  constructor(command: readonly string[], output: Output) {
    this.#program = command[0] ?? '';
    // 'futurestore' becomes the script's $0.
    this.#child = spawn('/bin/sh', ['-c', waitThenExec, 'futurestore', ...withRestoredVariables(command)], {
      stdio: [...stdioFor(output), 'pipe'],
    });
    this.#ended = waitForExit(this.#child);
    // Ignore pipe errors: `startProblem` and the exit code report a process that is gone.
    this.#child.stdio[startDescriptor]?.on('error', () => undefined);
  }

  /** The IDs of this process and of the command's process. */
  get pids(): readonly number[] {
    return this.#child.pid === undefined ? [process.pid] : [process.pid, this.#child.pid];
  }

  /** Why the command cannot be started now. */
  get startProblem(): string | undefined {
    const { pid, exitCode, signalCode } = this.#child;
    if (pid === undefined || exitCode !== null || signalCode !== null) return 'its process was killed';
    return execProblem(this.#program);
  }

  /**
   * Starts the command, and waits for its exit. If it was interrupted or killed, its descendants may still be doing the work, so this
   * reports them to `onOrphans` and waits for them too.
   */
  async run(interrupted: AbortSignal, onOrphans: (pids: readonly number[]) => void): Promise<ProcessExit> {
    const root = processId(this.#child.pid ?? 0);
    let descendants: readonly Descendant[] = [];
    // After the command has exited, this keeps the descendants that were seen earlier and are still alive.
    const refreshDescendants = (): void => {
      descendants = trackDescendants(root === undefined ? [] : [root], descendants, systemProcesses);
    };
    const timer = setInterval(refreshDescendants, trackEveryMs);
    // Added before the listener that forwards the signal, so that descendants are recorded while their parent is alive.
    interrupted.addEventListener('abort', refreshDescendants);
    const noteCancellation = (): void => void (this.wasCancelled = true);
    process.once('SIGINT', noteCancellation);

    const startPipe = this.#child.stdio[startDescriptor];
    if (startPipe instanceof Writable) startPipe.end('\n');
    const ended = await terminateOnInterrupt(this.#child, this.#ended, interrupted);
    clearInterval(timer);
    process.off('SIGINT', noteCancellation);
    interrupted.removeEventListener('abort', refreshDescendants);

    const wasCutShort = interrupted.aborted || this.#child.signalCode !== null;
    if (!wasCutShort) return ended;
    const findOrphans = (): readonly number[] => {
      refreshDescendants();
      return descendants.map(({ pid }) => pid);
    };
    const orphans = findOrphans();
    if (orphans.length > 0) onOrphans(orphans);
    while (findOrphans().length > 0) await sleep(trackEveryMs);
    return ended;
  }

  /** The process exits without running the command, unless `run` was called. */
  dismiss(): void {
    this.#child.stdio[startDescriptor]?.destroy();
  }
}
