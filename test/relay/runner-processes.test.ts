/** The built process that executes an order. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { processRunners } from '../../src/relay/index.ts';
import type { Runners } from '../../src/relay/index.ts';
import type { RunnerInput } from '../../src/relay/orders/task.ts';

const script = resolve('dist/relay/orders/runner.js');
let state: string;
let runners: Runners;

beforeEach(() => {
  state = mkdtempSync(join(tmpdir(), 'runners-'));
  runners = processRunners(state, script);
});
afterEach(() => rmSync(state, { recursive: true, force: true }));

/** Its program prints the id of the order's process, and the variable that marks it. */
const orderDirectory = (name: string, more: Partial<RunnerInput> = {}): string => {
  const directory = join(state, 'orders', name);
  const args = ['-c', 'printf "%s %s" $PPID "$FUTURESTORE_ORDER"'];
  const command = { title: name, program: 'sh', arguments: args, environment: {}, tells: 'output' } as const;
  const task: RunnerInput = { commands: [command], timeoutMs: 60_000, ...more };
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'task.json'), JSON.stringify(task));
  return directory;
};

const outputIn = (directory: string): string =>
  (JSON.parse(readFileSync(join(directory, 'ended'), 'utf8')) as { output: { text: string } }).output.text;

const run = async (directory: string): Promise<string> => {
  await new Promise<void>((exited) => runners.start(directory, exited));
  return outputIn(directory);
};

const children = (): readonly string[] =>
  readFileSync(`/proc/self/task/${process.pid}/children`, 'utf8').split(' ').filter(Boolean);

const prepare = (): { readonly pid: string; readonly discard: () => void } => {
  const before = children();
  const discard = runners.prepare?.() ?? (() => undefined);
  const added = children().filter((pid) => !before.includes(pid));
  expect(added).toHaveLength(1);
  return { pid: added[0] ?? '', discard };
};

test('a prepared process executes the next order, and a further order gets its own', async () => {
  const { pid, discard } = prepare();
  const [first, second] = [orderDirectory('first'), orderDirectory('second')];
  const outputs = Promise.all([run(first), run(second)]);
  discard();
  expect(await outputs).toEqual([`${pid} ${first}`, expect.stringContaining(` ${second}`)]);
  expect(readdirSync(join(state, 'orders')).toSorted()).toEqual(['first', 'second']);
});

test('a prepared process exits if its order does not start, and leaves nothing', async () => {
  const { pid, discard } = prepare();
  discard();
  await expect.poll(children).not.toContain(pid);
  expect(readdirSync(join(state, 'orders'))).toEqual([]);
});

test('an order runs although its prepared process has died', async () => {
  const { pid } = prepare();
  process.kill(Number(pid), 'SIGKILL');
  await expect.poll(children).not.toContain(pid);
  const directory = orderDirectory('order');
  expect(await run(directory)).toContain(directory);
});

test("the error of a prepared process is in its order's log", async () => {
  prepare();
  const directory = orderDirectory('order');
  rmSync(join(directory, 'task.json'));
  await new Promise<void>((exited) => runners.start(directory, exited));
  expect(readFileSync(join(directory, 'log'), 'utf8')).toContain('ENOENT');
});

test("it outlives Puppet's lock, because a waiting Puppet run still looks it up", async () => {
  const directory = orderDirectory('order', { lock: join(state, 'lock') });
  const startMs = performance.now();
  await run(directory);
  expect(existsSync(join(state, 'lock'))).toBe(false);
  expect(performance.now() - startMs).toBeGreaterThan(3000);
});
