/** Runs the command of `futurestore sync`. It gets exactly the user's words, with no shell, and no key or value. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import process from 'node:process';
import { codeOf } from '../../lib/values/index.ts';
import { timerMsMax } from '../../protocol/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { exitCodes } from '../command/exit-codes.ts';

export interface CommandOutcome {
  /** As in a shell. */
  readonly exit: number;
  /** Completes "the command …". */
  readonly text: string;
}

const interrupted: CommandOutcome = { exit: exitCodes.other, text: 'was interrupted' };
const notFoundExitCode = 127;
const signalExitCodeBase = 128;
/** The time between SIGTERM and SIGKILL. */
const stopMs = 5_000;

/** A command that had to be stopped has failed, even if it then exits with 0. */
export const runChangeCommand = async (
  [program = '', ...words]: readonly string[],
  { variables, workingDirectory }: Pick<CommandEnvironment, 'variables' | 'workingDirectory'>,
  timeoutMs: number,
  interruption: AbortSignal,
): Promise<CommandOutcome> => {
  if (interruption.aborted) return interrupted;
  // In its own process group, so that stopping a script also stops what the script is waiting for.
  const child = spawn(program, words, {
    cwd: workingDirectory,
    env: variables,
    detached: true,
    stdio: ['ignore', 'inherit', 'inherit'],
  });
  const signalGroup = (signal: NodeJS.Signals): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, signal);
    } catch {
      // No process is left, or it belongs to another user.
    }
  };
  const kill = (): void => signalGroup('SIGKILL');
  let stopped: CommandOutcome | undefined;
  const stop = (outcome: CommandOutcome): void => {
    if (stopped !== undefined) return;
    stopped = outcome;
    signalGroup('SIGTERM');
    clearTimeout(timer);
    timer = setTimeout(kill, stopMs);
  };
  const timedOut = { exit: exitCodes.timedOut, text: `exceeded --command-timeout (${timeoutMs / 1000} s)` };
  let timer = setTimeout(() => stop(timedOut), Math.min(timeoutMs, timerMsMax));
  const onInterruption = (): void => stop(interrupted);
  interruption.addEventListener('abort', onInterruption);
  // A second Ctrl-C ends this process at once.
  process.once('exit', kill);
  try {
    const [code, signal] = (await once(child, 'exit')) as [number, NodeJS.Signals | null];
    if (stopped !== undefined) return stopped;
    if (signal === null) return { exit: code, text: `exited with code ${code}` };
    return { exit: signalExitCodeBase + constants.signals[signal], text: `was terminated by ${signal}` };
  } catch (error) {
    return { exit: notFoundExitCode, text: `could not be started (${String(codeOf(error))})` };
  } finally {
    // The rest of a stopped command must not run beside the next one. A command that has finished may leave a daemon.
    if (stopped !== undefined) kill();
    clearTimeout(timer);
    interruption.removeEventListener('abort', onInterruption);
    process.off('exit', kill);
  }
};
