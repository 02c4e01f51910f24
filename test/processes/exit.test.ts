/** Processes and threads end although V8 is still optimising code. Node.js can deadlock if it is left to itself. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, openSync, closeSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { afterAll, expect, test } from 'vitest';
import { command } from '../support/process-cluster.ts';

const busyCompiler = resolve('test/support/busy-compiler.cjs');
/** The delay stands for a busy machine, on which the compiler's thread runs late. */
const v8Options = [
  '--allow-natives-syntax',
  '--concurrent-recompilation-delay=500',
  '--initial-old-space-size=8',
];
const withBusyCompiler = ['--require', busyCompiler];

const directory = mkdtempSync(join(tmpdir(), 'futurestore-exit-'));
afterAll(() => rmSync(directory, { recursive: true }));

/** The exit code or signal. A deadlocked process ignores SIGTERM. */
const endOf = (args: readonly string[], stdout: 'ignore' | number = 'ignore') => {
  const { status, signal } = spawnSync(process.execPath, [...v8Options, ...args], {
    stdio: ['ignore', stdout, 'ignore'],
    killSignal: 'SIGKILL',
    timeout: 30_000,
  });
  return status ?? signal;
};

test('a command exits when it is done', () => {
  expect(endOf([...withBusyCompiler, command, '--version'])).toBe(0);
});

test('a command exits after a fatal error', () => {
  const stdout = openSync('/dev/full', 'w');
  expect(endOf([...withBusyCompiler, command, '--version'], stdout)).toBe(1);
  closeSync(stdout);
});

test("an order's process exits", () => {
  expect(endOf([...withBusyCompiler, resolve('dist/relay/orders/runner.js')])).toBe(0);
});

test('a server survives the end of one of its threads', () => {
  const script = join(directory, 'thread.mjs');
  writeFileSync(
    script,
    `import { once } from 'node:events';
    import { isMainThread, parentPort } from 'node:worker_threads';
    import { exitOnRequest, ServerThread } from ${JSON.stringify(resolve('build/cli/daemons/server-thread.js'))};
    if (isMainThread) {
      const thread = new ServerThread(new URL(import.meta.url), { workerData: {} });
      await once(thread, 'message');
      await thread.terminate();
    } else {
      exitOnRequest();
      await (await import(${JSON.stringify(busyCompiler)})).filled;
      setInterval(() => undefined, 1000);
      parentPort.postMessage('busy');
    }`,
  );
  expect(endOf([script])).toBe(0);
});
