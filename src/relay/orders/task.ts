/**
 * The files in an order's directory, through which the relay communicates with the runner, the process that executes the order.
 *
 * `RunnerInput` is the content of task.json: the commands that the relay has prepared. The file's name does not refer to a Puppet task.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorMessage } from '../../lib/values/index.ts';
import type { Attachment, OrderResult, Placement } from '../../orchestration/plans/model/index.ts';
import type { RunnerLabel } from '../../orchestration/processes/index.ts';

export interface RunnerInput {
  /** The orders' keys and directory, by which other processes identify the runner. Absent in the file's first format. */
  readonly label?: RunnerLabel;
  /** Run in sequence, until one fails. */
  readonly commands: readonly Command[];
  /** The time limit for all commands together. */
  readonly timeoutMs: number;
  /** Puppet's lock, which is held from the first command to the last. */
  readonly lock?: string;
  /** The file that exists while an administrator has disabled Puppet. Then nothing is done. */
  readonly disabledLock?: string;
  /**
   * The run's maintenance window. The first command waits for the Puppet agent's lock file, and must start before `endMs`, by the local
   * clock.
   */
  readonly window?: { readonly endMs: number; readonly agentLock?: string };
  /** The permission bits that the runner sets before the first command, by path in the order's directory. */
  readonly modes?: Readonly<Record<string, number>>;
  /** Set if the order exchanges data with its caller, the client that sent it. Such an order has at most one command. */
  readonly attached?: RunnerAttachment;
}

export interface RunnerAttachment extends Omit<Attachment, 'line'> {
  /** Set if the caller streams a shell line. The runner verifies it against this checksum, and appends it to the command's arguments. */
  readonly lineSum?: string;
  readonly upload?: Placement & {
    readonly replace?: true;
    readonly setsMode?: true;
    readonly owner?: string;
  };
  /** Files are transferred only within these. Absent: anywhere. */
  readonly directories?: readonly string[];
}

/** Connects a program to the caller. */
export interface ProgramStreams {
  /** The file descriptor for the program's standard input. It is closed when the program has exited. */
  readonly input?: number | undefined;
  /** If set, the output goes to these callbacks instead of the node's disk. Reading from the program pauses until each call resolves. */
  readonly raw?: Readonly<Record<'stdout' | 'stderr', (bytes: Uint8Array) => Promise<void>>> | undefined;
}

export interface Command {
  /** The command's name in messages, such as 'profile::shop'. */
  readonly title: string;
  readonly program: string;
  readonly arguments: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Set to run the command as another user. `directory` is where that user gets a copy of the script's or task's files. */
  readonly runAs?: { readonly user: string; readonly directory: string };
  /** Set for a noop command: the message to report on success, such as 'would restart nginx'. */
  readonly would?: string;
  /** The command reboots the machine, which also stops the runner. If no reboot is needed, it exits with `notNeededExitCode`. */
  readonly reboots?: true;
  /** Set for a Puppet run. For any other program, the exit code determines the outcome. */
  readonly puppet?: PuppetRun;
  /** If set, the result includes the exit code and the tail of the output. `task`: a Puppet task, which prints JSON. */
  readonly tells?: 'output' | 'task';
  /** The file in the order's directory that is the command's standard input. Absent: no input. */
  readonly input?: string;
  /** Set if Puppet only compiles the catalog, into this directory. The result then reports which values the catalog would wait for. */
  readonly compilesInto?: string;
}

/** The options of an ordered Puppet run, and where to find its outcome. */
export interface PuppetRun {
  /** The file of the report. It may hold that of an earlier run. */
  readonly report: string;
  /** Only say what would change. */
  readonly noop: boolean;
  readonly tags?: readonly string[];
  readonly environment?: string;
  /** Set if the order names a class that the Puppet server compiles. If that server does not support orders, Puppet skips all resources. */
  readonly isFromServer?: true;
  /** Whether the exit code shows the outcome. False for `puppet apply --catalog`, which always exits with 0. */
  readonly exitCodeTells: boolean;
  /** The id under which Futurestore's Puppet module records the run in the store. */
  readonly id: string;
}

/** The exit code of a command that has found nothing to do. */
export const notNeededExitCode = 99;

/** The files in an order's directory. */
export const runnerFiles = {
  task: 'task.json',
  /** Identifies the runner's process. */
  begun: 'begun',
  /** The order's result. */
  ended: 'ended',
  log: 'log',
  /** Exists if the order could not end until a package manager had finished its transaction. */
  waited: 'waited',
  /** The path of an upload's temporary directory. */
  staging: 'staging',
} as const;

/** The environment variable by which an order's processes are recognised. Its value is the order's directory. */
export const orderMarkerVariable = 'FUTURESTORE_ORDER';

/** The directory with a script, or with the files of a task. */
export const filesDirectoryName = 'files';

export const readFileIfThere = (...path: readonly string[]): string | undefined => {
  try {
    return readFileSync(join(...path), 'utf8');
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
};

export const failedResultOf = (error: unknown): OrderResult => ({
  outcome: 'failed',
  cause: errorMessage(error),
  runs: [],
});

const causeLengthMax = 16 * 1024;

/**
 * Truncates the cause, which can be long because it may quote the order. A result above the store's size limit for values could never be
 * written, and would hold up all later orders.
 */
export const withShortCause = <Result extends { readonly cause?: string }>(result: Result): Result => {
  const { cause = '' } = result;
  if (cause.length <= causeLengthMax) return result;
  const half = causeLengthMax / 2;
  return { ...result, cause: `${cause.slice(0, half)} … ${cause.slice(-half)}` };
};
