#!/usr/bin/env node
/** The entry point of the process: connects the command line to Node.js. */
import { existsSync, readFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as pause } from 'node:timers/promises';
import { stopCompiler } from '../lib/garbage/index.ts';
import { useCompileCache } from './command/compile-cache.ts';
import type { OutlinedCommand } from './command/completion/outline.ts';
import type { CommandEnvironment } from './command/environment.ts';
import type { RunScript } from './command/script-runner.ts';
import { cacheDirectory } from './command/servers-directory.ts';
import { quickRoute } from './futures/quick-route.ts';
import { packageVersion } from './package-version.ts';

/**
 * Ctrl-C reaches all processes of a group, and npm passes the signal on as well. So a second signal within this time is
 * the same key press. A later one ends the process at once.
 */
const samePressMs = 500;

/** As in the `engines` of package.json. */
const nodeMajorMin = 26;

// npm only warns of an older Node.js. Because even `--version` fails, a relay refuses an update that it could not run.
if (Number.parseInt(process.versions.node, 10) < nodeMajorMin) {
  process.stderr.write(
    `futurestore: Node.js ${process.versions.node} is too old: install Node.js ${nodeMajorMin} or later, or use the packages that bundle it\n`,
  );
  process.exit(2);
}

process.once('exit', stopCompiler);

const commandLine = process.argv.slice(2);
const [first, second] = commandLine;

/** Set by a command that handles SIGHUP itself. Without a listener, SIGHUP stops the command. */
let hangupListener: (() => void) | undefined;
let commandHandlesOutputErrors = false;

let resolveInterrupted: () => void;
/** Resolves when the command is asked to stop. */
const interrupted = new Promise<void>((resolve) => {
  resolveInterrupted = resolve;
});

/** Installs the signal handlers, and returns a signal that aborts when the command is asked to stop. */
const interruption = (): AbortSignal => {
  const controller = new AbortController();
  controller.signal.addEventListener('abort', resolveInterrupted);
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
  // If `futurestore dev` has started this process and then dies, nothing else would stop this process.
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

/** Imported on demand, because loading the client library takes longer than a whole fast path. */
const connections = () => import('./command/connections.ts');

const environment: CommandEnvironment = {
  // Each is opened when it is first used.
  get stdout() {
    return process.stdout;
  },
  get stderr() {
    // Ignore write errors: the exit code still reports a failure.
    standardError ??= process.stderr.on('error', () => undefined);
    return standardError;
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
    commandHandlesOutputErrors = true;
  },
  interruption,
};

/** Once the command is done and its output is flushed, the process exits within this time, even with open handles. */
const lingerMs = 1000;

const exitSoon = (): void => void setTimeout(() => process.exit(), lingerMs).unref();

process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (commandHandlesOutputErrors) return;
  if (error.code === 'EPIPE') {
    // A reader such as `head` has closed the pipe. Let the command finish, so that its exit code is correct. A watch would never finish, so it exits.
    if (first === 'watch') exitSoon();
    return;
  }
  environment.stderr.write(`futurestore: cannot write to standard output: ${error.message}\n`);
  process.exit(1);
});

/** Waits for buffered output, which would be lost on exit. A pipe holds only 64 KiB. */
const flushed = (stream: NodeJS.WriteStream | undefined): Promise<void> =>
  new Promise((resolve) => {
    if (stream === undefined || stream.writableLength === 0) resolve();
    else stream.write('', () => resolve());
  });

/** The description of all commands, generated by the build. */
const outline = new URL('./outline.json', import.meta.url);

/** The bundles of `futures/script.ts` and `cluster/snapshot-script.ts`. The unbundled files in build/ have none. */
const futuresScript = new URL('./futures.cjs', import.meta.url);
const snapshotScript = new URL('./snapshot.cjs', import.meta.url);

const isRead = first === 'get' || first === 'await';
const isWrite = ['declare', 'resolve', 'reject', 'delete', 'touch'].includes(first ?? '');

/** Sends a simple read or write to a relay without loading the commands. Returns the exit code if it has done so. */
const tryFastPath = async (socket: string): Promise<number | undefined> => {
  if (isWrite) return (await import('./futures/quick-write.ts')).quickWrite(commandLine, socket, environment);
  const { quickRead } = await import('./futures/quick-read.ts');
  return (await quickRead(commandLine, socket, environment)) ? 0 : undefined;
};

/** Each kind of call runs other functions, so it has its own cache. */
const runScript = async (script: URL, kind: string): Promise<number> => {
  const directory = process.env['NODE_DISABLE_COMPILE_CACHE'] ? undefined : cacheDirectory();
  const { runCached } = await import('./command/cached-script.ts');
  return runCached(script, directory && `${directory}/${kind}-${process.version}.code`, (exports) =>
    (exports as { readonly run: RunScript }).run(commandLine, environment),
  );
};

/** Scripts call these commands repeatedly, so their start matters most. */
const runReadOrWrite = async (): Promise<number> => {
  const socket = quickRoute(commandLine, environment);
  const exitCode = socket === undefined ? undefined : await tryFastPath(socket);
  const kind = `${isRead ? 'read' : 'write'}-${socket === undefined ? 'servers' : 'relay'}`;
  return exitCode ?? runScript(futuresScript, kind);
};

const runProgram = async (): Promise<number> => {
  useCompileCache(first, process.env);
  const { run } = await import('./program.ts');
  return run(commandLine, environment);
};

const runCommand = (): Promise<number> => {
  const wantsHelp = commandLine.some((word) => ['-h', '--help', '--version'].includes(word));
  if (wantsHelp || !existsSync(futuresScript)) return runProgram();
  if (first === 'list') return runScript(futuresScript, 'list');
  if (first === 'snapshot' && second === 'save') return runScript(snapshotScript, 'snapshot');
  if (first === 'delete' && commandLine.includes('--pattern')) return runScript(futuresScript, 'delete');
  return isRead || isWrite ? runReadOrWrite() : runProgram();
};

// The version and shell completions are answered without loading the commands.
if (first === '--version' && second === undefined) {
  process.stdout.write(`${packageVersion()}\n`);
} else if (first === 'complete-words' && second === '--' && existsSync(outline)) {
  const { completion } = await import('./command/completion/words.ts');
  const program = JSON.parse(readFileSync(outline, 'utf8')) as OutlinedCommand;
  process.stdout.write(completion(program, commandLine.slice(2)));
} else {
  process.exitCode = await runCommand();
}
if (process.connected) process.disconnect?.();
const outputFlushed = Promise.all([flushed(process.stdout), flushed(standardError)]);
// A stalled reader must not keep an interrupted process alive.
await Promise.race([outputFlushed, interrupted]);
// If the event loop runs empty, Node.js waits for the compiler before it emits `exit`.
stopCompiler();
exitSoon();
