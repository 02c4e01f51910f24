/** `futurestore bench` against real servers. The machine may be busy, so no test expects the cluster to be fast. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Verdict } from '../../src/cli/bench/verdict.ts';
import type { Client } from '../../src/client/index.ts';
import { command, ProcessCluster, run, sleep } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let admin: Client;
beforeAll(async () => {
  cluster = await ProcessCluster.start();
  admin = await cluster.connect();
});
afterAll(() => cluster.close());

const line = (options: string, profile = cluster.path('admin.yaml')): string[] => [
  'bench',
  '--profile',
  profile,
  '--timeout',
  '1m',
  ...options.split(' '),
];

/** Resolves while the command measures. */
const started = async (prefix: string) => {
  const changes = admin.subscribe(`${prefix}/*`);
  const child = spawn(process.execPath, [
    command,
    ...line(`--json --rate 20 --duration 45s --prefix ${prefix}`),
  ]);
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = Promise.all([once(child, 'exit'), text(child.stdout)]);
  let seen = 0;
  for await (const { kind } of changes) if (kind !== 'caught_up' && (seen += 1) > 10) break;
  return { child, ended };
};

test('it measures every write and read through all servers, and exits with the code of its verdict', async () => {
  const { code, stdout, stderr } = await run(line('--json --rate 50 --duration 2s'));
  const result = JSON.parse(stdout) as Verdict & { readonly servers: readonly string[] };
  const all = { count: 100 };
  expect(result).toMatchObject({ writes: all, reads: all, writeToWaiter: all });
  expect(new Set(result.servers).size).toBe(3);
  expect({ code, stderr }).toEqual({ code: { ok: 0, failed: 3, unknown: 4 }[result.status], stderr: '' });
});

test('it leaves no key after SIGKILL, not even an expired one, and keeps the other keys of its prefix', async () => {
  await admin.resolve('killed/mine', 'value');
  const { child, ended } = await started('killed');
  child.kill('SIGKILL');
  await ended;
  expect((await admin.list('killed/**')).futures.map(({ key }) => key)).toEqual(['killed/mine']);
});

test('it reports that it was itself the bottleneck if it gets no CPU time', async () => {
  const { child, ended } = await started('starved');
  child.kill('SIGSTOP');
  await sleep(3_000);
  child.kill('SIGCONT');
  const [, stdout] = await ended;
  expect(JSON.parse(stdout)).toMatchObject({ status: 'unknown', clientWasBottleneck: true });
  expect(child.exitCode).toBe(4);
});

test("outside a node's scope, it names a prefix that works", async () => {
  expect((await run(['cert', 'web1', '--dir', cluster.path()])).code).toBe(0);
  const profile = cluster.path('agents', 'web1.yaml');
  const denied = await run(line('--duration 100ms', profile));
  expect(denied).toMatchObject({ code: 5, stdout: '' });
  expect(denied.stderr).toContain('nodes/web1/out/bench');
  const { stdout } = await run(line('--duration 100ms --prefix nodes/web1/out/bench', profile));
  expect(stdout).toMatch(/^write to waiter +10 /m);
});

test('a missing token file is a usage error', async () => {
  const { code, stderr } = await run(line('--token-file missing'));
  expect(code).toBe(2);
  expect(stderr).toContain('cannot read the token file');
});

test('it does not pass while a server is down, and exits with 6 when all are', async () => {
  await admin.close();
  await cluster.kill(3);
  const { code, stdout } = await run(line('--duration 1s'));
  expect([3, 4]).toContain(code);
  expect(stdout).toContain(`:${cluster.port + 2} was not measured`);
  await cluster.stop();
  expect(await run(line('--duration 1s'))).toMatchObject({ code: 6, stdout: '' });
});
