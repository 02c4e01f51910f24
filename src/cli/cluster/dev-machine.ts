/** The processes, ports and timers that `dev` uses. Tests replace them. */
import { spawn } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { extname } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { pause } from '../../lib/waiting/index.ts';
import { openDashboard } from '../../console/index.ts';
import { hasProc } from '../../orchestration/processes/index.ts';
import type { HostAndPort } from '../configuration/scalars.ts';

export interface DaemonProcess {
  readonly pid: number;
  /** Resolves when the process has ended, with 'code 1' or 'signal SIGKILL'. */
  readonly ended: Promise<string>;
  signal(name: 'SIGTERM' | 'SIGKILL'): void;
}

export interface OpenedDashboard {
  newLink(): string;
  close(): Promise<void>;
}

export interface Machine {
  canRunRelays(): boolean;
  /** Runs `futurestore` with these arguments and environment variables, and appends its output to the log file. */
  launch(args: readonly string[], variables: NodeJS.ProcessEnv, logFile: string): DaemonProcess;
  /** Whether no process listens on this address. */
  isFree(address: HostAndPort): Promise<boolean>;
  /** Resolves after this time, or when the signal is aborted. */
  pause(ms: number, signal: AbortSignal): Promise<void>;
  /** Serves the dashboard as the owner of this profile. `advice` is a sentence that tells a visitor how to get a new link. */
  openDashboard(profile: string, advice: string, port: number | undefined): Promise<OpenedDashboard>;
  /** The last non-empty line of a file; undefined if there is none. */
  lastLine(file: string): string | undefined;
}

/** The command line that runs this program: either the built file or its source. */
export const ownCommand = (
  nodeOptions: readonly string[] = process.execArgv,
): readonly [string, ...string[]] => [
  process.execPath,
  ...nodeOptions,
  fileURLToPath(new URL(`../futurestore${extname(import.meta.url)}`, import.meta.url)),
];

export const launchWithNodeOptions =
  (nodeOptions: readonly string[]): Machine['launch'] =>
  (args, variables, logFile) => {
    const [program, ...options] = ownCommand(nodeOptions);
    const log = openSync(logFile, 'a', 0o600);
    const child = spawn(program, [...options, ...args], {
      // The child exits when this channel closes, which happens when this process dies.
      stdio: ['ignore', log, log, 'ipc'],
      env: variables,
      // A separate process group, so that Ctrl-C reaches only this process, which then stops the servers gracefully.
      detached: true,
    });
    closeSync(log);
    const ended = new Promise<string>((resolve) => {
      child.once('error', (error) => resolve(error.message));
      child.once('exit', (code, signal) =>
        resolve(signal === null ? `code ${code ?? 'unknown'}` : `signal ${signal}`),
      );
    });
    return { pid: child.pid ?? 0, ended, signal: (name) => void child.kill(name) };
  };

const isFree = ({ host, port }: HostAndPort): Promise<boolean> =>
  new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', () => resolve(false));
    probe.listen({ host, port, exclusive: true }, () => probe.close(() => resolve(true)));
  });

const lastLine = (file: string): string | undefined =>
  readFileSync(file, 'utf8')
    .split('\n')
    .findLast((line) => line.trim() !== '');

export const thisMachine: Machine = {
  canRunRelays: hasProc,
  launch: launchWithNodeOptions(process.execArgv),
  isFree,
  pause,
  openDashboard: (profile, advice, port) =>
    openDashboard({ profile, advice, ...(port !== undefined && { port }) }),
  lastLine,
};
