/** Runs one command of an order as a child process, and derives its outcome from Puppet's report, a task's error, or the exit code. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { closeSync, fchownSync, openSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { whenAborted } from '../../lib/waiting/index.ts';
import { CommandCapture } from './command-capture.ts';
import type { ProgramReport } from './command-capture.ts';
import { causeIn, lastLineOf } from './failure-cause.ts';
import type { OutputWriter } from './kept-output.ts';
import { prepareLaunch } from './other-user.ts';
import { betweenTransactions } from './package-transactions.ts';
import { stopProcessTree, pidsOfTree } from './processes.ts';
import type { CommandOutcome } from './puppet-outcome.ts';
import { fileFingerprint } from './puppet-settings.ts';
import { notNeededExitCode, readFileIfThere, runnerFiles } from './task.ts';
import type { Command, ProgramStreams } from './task.ts';

/** The time between SIGTERM and SIGKILL, in which Puppet writes its report and saves pending service restarts. */
const killAfterMs = 5_000;

const causeLengthMax = 600;

/** `null` stands for any signal. A shell reports SIGHUP, SIGKILL and SIGTERM by these codes. */
const exitCodesOfKilled: ReadonlySet<number | null> = new Set([null, 129, 137, 143]);

export interface Stopping {
  /** Ends the program. */
  readonly stop: AbortSignal;
  /** Called if a signal that `stop` did not send has ended the program. */
  readonly onKilled: () => void;
}

/** Loaded on demand: the module needs the YAML parser, which would be much of the start-up time of any other order. */
export const importPuppetOutcome = () => import('./puppet-outcome.ts');

/**
 * `directory` is the order's, and `makeFifos` must have created the command's named pipes there. `callerStreams` connect the program to the
 * client that sent the order.
 */
export const runCommand = async (
  directory: string,
  command: Command,
  output: OutputWriter,
  { stop, onKilled }: Stopping,
  callerStreams: ProgramStreams = {},
): Promise<CommandOutcome & ProgramReport> => {
  const { would: noopMessage, tells: outputKind, input: inputFile, reboots, puppet } = command;
  const launch = prepareLaunch(command, directory);
  const oldReportFingerprint = puppet && fileFingerprint(puppet.report);
  const capture = new CommandCapture(directory, command, output, callerStreams.raw);
  const stdin = inputFile === undefined ? callerStreams.input : openSync(join(directory, inputFile), 'r');
  let exitCode: number | null;
  try {
    const child = spawnProgram(launch, stdin, capture);
    exitCode = await waitForExit(child, stop, directory);
    if (exitCodesOfKilled.has(exitCode) && !stop.aborted) onKilled();
  } finally {
    launch.cleanUp();
    if (stdin !== undefined) closeSync(stdin);
    await Promise.all(capture.pipes.map((pipe) => pipe.close()));
  }
  // Only a Puppet task sets these fields.
  const { error: taskError, isUnchanged, ...taskData } = capture.finish(exitCode);

  if (puppet !== undefined) {
    const isFromEarlierRun = fileFingerprint(puppet.report) === oldReportFingerprint;
    const report = isFromEarlierRun ? undefined : readFileIfThere(puppet.report);
    const { puppetOutcome } = await importPuppetOutcome();
    return puppetOutcome({ ordered: puppet, exitCode, report, output: capture.readCombinedOutput() });
  }

  const programReport = { ...capture.report(exitCode), ...taskData };
  if (taskError !== undefined)
    return { outcome: 'failed', cause: taskError.slice(0, causeLengthMax), ...programReport };

  const lastLine = lastLineOf(capture.readCombinedOutput()).slice(0, causeLengthMax);
  const isNoop = noopMessage !== undefined;
  if (reboots === true && exitCode === notNeededExitCode) return { outcome: 'unchanged', cause: lastLine };
  if (reboots === true && exitCode === 0 && !isNoop) {
    // The shutdown normally kills this process during the wait. The relay then reports the outcome after the reboot.
    await whenAborted(stop);
    return { outcome: 'skipped', cause: 'the machine did not shut down' };
  }

  if (exitCode === 0) {
    const outcome = isUnchanged === true ? 'unchanged' : 'changed';
    return isNoop ? { outcome, cause: noopMessage, ...programReport } : { outcome, ...programReport };
  }

  const how = exitCode === null ? 'killed by a signal' : `exited with code ${exitCode}`;
  // The output can repeat the caller's input, and a cause is copied to logs, incidents and the history.
  if (callerStreams.input !== undefined) return { outcome: 'failed', cause: how, ...programReport };
  // As in Bolt, a task explains its failure on stdout. For other programs, the last line of either stream is used.
  const text = outputKind === 'task' ? capture.endOfStdout : lastLine;
  const why = causeIn({ text, stderr: capture.endOfStderr, directory: launch.files }, causeLengthMax);
  return { outcome: 'failed', cause: why === '' ? how : `${how}: ${why}`, ...programReport };
};

const spawnProgram = (
  { program, arguments: args, environment, account }: ReturnType<typeof prepareLaunch>,
  stdin: number | undefined,
  capture: CommandCapture,
): ChildProcess => {
  const stdout = capture.stdoutPipe.writeDescriptor;
  const stderr = capture.stderrPipe.writeDescriptor;
  // A program that runs as another user can open /dev/stdout and the like only if that user owns them.
  if (account !== undefined)
    for (const descriptor of [stdout, stderr, stdin])
      if (descriptor !== undefined) fchownSync(descriptor, account.uid, account.gid);
  const child = spawn(program, args, {
    cwd: '/',
    env: environment,
    stdio: [stdin ?? 'ignore', stdout, stderr],
  });
  for (const pipe of capture.pipes) pipe.closeWriteEnd();
  return child;
};

const spawnError = (program: string, error: Error): Error => {
  const code = 'code' in error ? error.code : undefined;
  if (code === 'ENOENT') return new Error(`program not found: ${program}`);
  if (code !== 'EACCES') return error;
  return new Error(
    `${program} is not executable: check its mode, and whether its file system is mounted noexec. ` +
      'A binary script or task needs a relay whose state directory (--state) allows execution',
  );
};

/** Waits for the exit code, which is null after a signal. `stop` kills the process tree, but not during a package transaction. */
const waitForExit = async (
  child: ChildProcess,
  stop: AbortSignal,
  directory: string,
): Promise<number | null> => {
  let killing: Promise<void> | undefined;
  const kill = (): void => {
    const { pid } = child;
    if (pid === undefined) return;
    killing ??= betweenTransactions(() => pidsOfTree(pid), {
      stop: () => stopProcessTree(pid, killAfterMs),
      // This marker file makes the order's result mention the wait. Writing it may fail, if the packages have filled the disk.
      onWait: () => writeFile(join(directory, runnerFiles.waited), '').catch(() => undefined),
    });
  };
  stop.addEventListener('abort', kill);
  try {
    return await new Promise((resolve, reject) => {
      child.once('error', (error) => reject(spawnError(child.spawnfile, error)));
      child.once('exit', resolve);
      if (stop.aborted) kill();
    });
  } finally {
    stop.removeEventListener('abort', kill);
    await killing;
  }
};
