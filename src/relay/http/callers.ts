/**
 * Finds the shell behind a connection. A shell cannot hold a connection itself, so it starts `curl`, which survives if the
 * shell is killed.
 */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { processId, shown } from '../../orchestration/processes/index.ts';
import type { ProcessId, Shown } from '../../orchestration/processes/index.ts';

/**
 * Node.js can't ask the kernel whose process is at the other end of a Unix socket. These programs can, with the connection as their
 * descriptor 3, and each Linux distribution has one of them. As standard input, Node.js would make it blocking, also for the relay.
 */
const askers = [
  ['perl', '-MSocket', '-e', 'open S, "<&=3"; print unpack "i", getsockopt S, SOL_SOCKET, SO_PEERCRED'],
  [
    'python3',
    '-c',
    'import socket as s, struct; print(*struct.unpack("i", s.socket(fileno=3).getsockopt(s.SOL_SOCKET, s.SO_PEERCRED, 4)))',
  ],
] as const;
const answerMs = 5_000;

/** Undefined if the program is not there. */
const ask = ([program, ...options]: readonly [string, ...string[]], connection: number) =>
  new Promise<number | undefined>((resolve) => {
    const child = spawn(program, options, {
      stdio: ['ignore', 'pipe', 'ignore', connection],
      timeout: answerMs,
    });
    let said = '';
    child.stdout?.on('data', (data: Buffer) => (said += data.toString()));
    child.once('error', () => resolve(undefined));
    child.once('close', () => resolve(Number(said) || undefined));
  });

const callerOf = async ({ socket }: IncomingMessage): Promise<number | undefined> => {
  for (const asker of askers) {
    // The connection may have been closed while the last one ran.
    const { _handle: handle } = socket as { readonly _handle?: { readonly fd?: number } | null };
    if (handle?.fd === undefined) return undefined;
    const pid = await ask(asker, handle.fd);
    if (pid !== undefined) return pid;
  }
  return undefined;
};

const commandOf = (pid: number): string => {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8');
  } catch {
    return '';
  }
};

/** Whether the connection may be held for another process. */
export const isCurl = ({ headers }: IncomingMessage): boolean =>
  headers['user-agent']?.startsWith('curl/') === true;

/** The process at the other end of the connection. Undefined if nobody can tell. */
export const holderOf = async (request: IncomingMessage): Promise<ProcessId | undefined> =>
  processId((await callerOf(request)) ?? 0);

/** The shell that holds the connection through `curl`. Undefined if `curl` was detached with `setsid`, or if nobody can tell. */
export const shellBehind = async (request: IncomingMessage): Promise<ProcessId | undefined> => {
  const curl = shown((await callerOf(request)) ?? 0);
  if (curl === undefined || curl.session === curl.pid) return undefined;
  const shell = shown(curl.parent);
  return shell && originalOf(shell);
};

/** Parts of a script run in copies of the shell, which live on, too. */
const originalOf = (shell: Shown): Shown => {
  const parent = shown(shell.parent);
  const command = commandOf(shell.pid);
  const isCopy = parent !== undefined && command !== '' && command === commandOf(parent.pid);
  return isCopy ? originalOf(parent) : shell;
};
