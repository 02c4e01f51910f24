#!/usr/bin/env node
/** The entry point of the process: connects the command line to Node.js. */
import { existsSync, readFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as pause } from 'node:timers/promises';
import { keepCompiledCode } from './command/compile-cache.ts';
import type { OutlinedCommand } from './command/completion/outline.ts';
import type { CommandEnvironment } from './command/environment.ts';
import { packageVersion } from './package-version.ts';

/**
 * Ctrl-C reaches all processes of a group, and npm passes the signal on as well. So a second signal within this time is
 * the same key press. A later one ends the process at once.
 */
const samePressMs = 500;

let hangupListener: (() => void) | undefined;
let areOutputErrorsHandled = false;

let noteInterruption: () => void;
const interrupted = new Promise<void>((resolve) => {
  noteInterruption = resolve;
});

const interruption = (): AbortSignal => {
  const controller = new AbortController();
  controller.signal.addEventListener('abort', noteInterruption);
  let firstAtMs: number | undefined;
  const onSignal = (): void => {
    if (firstAtMs === undefined) {
      firstAtMs = performance.now();
      controller.abort();
    } else if (performance.now() - firstAtMs > samePressMs) {
      process.exit(1);
    }
  };
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, onSignal);
  process.on('SIGHUP', () => {
    if (hangupListener === undefined) onSignal();
    else hangupListener();
  });
  // `futurestore dev` started this process. When it is gone, nobody else would stop this one.
  process.on('disconnect', () => controller.abort());
  return controller.signal;
};

const workingDirectory = (): string => {
  try {
    return process.cwd();
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    process.stderr.write(
      `futurestore: the working directory no longer exists (${code}): change to another one\n`,
    );
    return process.exit(2);
  }
};

/** Undefined until a command uses it. */
let standardError: NodeJS.WriteStream | undefined;

/** The client library takes longer to load than all of a plain `get`. */
const connections = () => import('./command/connections.ts');

const environment: CommandEnvironment = {
  // Each is opened when it is first used.
  get stdout() {
    return process.stdout;
  },
  get stderr() {
    // If a failure can't be told, its exit code still tells of it.
    return (standardError ??= process.stderr.on('error', () => undefined));
  },
  get stdin() {
    return process.stdin;
  },
  variables: process.env,
  workingDirectory: workingDirectory(),
  now: () => Date.now(),
  pause: (ms) => pause(ms),
  connect: async (profileFile, tokenFile) => (await connections()).connect(profileFile, tokenFile),
  relayOf: async (profileFile) => (await connections()).relayOfProfile(profileFile),
  connectToRelay: async (socket) => (await connections()).connectToRelay(socket),
  onHangup: (listener) => {
    hangupListener = listener;
  },
  handleOutputErrors: () => {
    areOutputErrorsHandled = true;
  },
  interruption,
};

/** After the command is done and its output is taken, the process ends within this time, even if something is still open. */
const lingerMs = 1000;

const endSoon = (): void => void setTimeout(() => process.exit(), lingerMs).unref();

process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (areOutputErrorsHandled) return;
  // A reader such as `head` may close the pipe early. The command still does its work, so that its exit code is true. A watch has no other end.
  if (error.code === 'EPIPE') return process.argv[2] === 'watch' ? endSoon() : undefined;
  environment.stderr.write(`futurestore: cannot write to standard output: ${error.message}\n`);
  process.exit(1);
});

/** A pipe holds only 64 KiB. The rest waits in this process until the reader takes it, and would be lost at the exit. */
const taken = (stream: NodeJS.WriteStream | undefined): Promise<void> =>
  new Promise((resolve) => {
    if (stream === undefined || stream.writableLength === 0) resolve();
    else stream.write('', () => resolve());
  });

/** The build writes all commands to it. */
const outline = new URL('./outline.json', import.meta.url);

const commandLine = process.argv.slice(2);
const [first, second] = commandLine;

/** Loads this only for the commands that it knows. */
const isReadQuickly = async (): Promise<boolean> =>
  (first === 'get' || first === 'await') &&
  (await import('./futures/quick-read.ts')).quickRead(commandLine, environment);

// What scripts ask first, and shells at each TAB, is answered without the commands.
if (first === '--version' && second === undefined) {
  process.stdout.write(`${packageVersion()}\n`);
} else if (first === 'complete-words' && second === '--' && existsSync(outline)) {
  const { completion } = await import('./command/completion/words.ts');
  const program = JSON.parse(readFileSync(outline, 'utf8')) as OutlinedCommand;
  process.stdout.write(completion(program, commandLine.slice(2)));
} else if (!(await isReadQuickly())) {
  keepCompiledCode(first, process.env);
  const { run } = await import('./program.ts');
  process.exitCode = await run(commandLine, environment);
}
if (process.connected) process.disconnect();
// A reader that is stuck must not keep a process that was asked to end.
await Promise.race([Promise.all([taken(process.stdout), taken(standardError)]), interrupted]);
endSoon();
