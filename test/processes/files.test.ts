/** Files and input with real servers, relays and order processes, some of which are killed. */
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { downloadFrom, planTexts } from '../../src/orchestration/operations/index.ts';
import { OrderNodes } from '../support/order-nodes.ts';
import { ProcessCluster, run, sleep } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let nodes: OrderNodes;

const large = randomBytes(40_000_000);
const sumOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

beforeAll(async () => {
  cluster = await ProcessCluster.start();
  nodes = new OrderNodes(cluster);
  const client = await cluster.connect();
  // Server 1 is in the path of every stream, until it is killed.
  const endpoints = [`wss://127.0.0.1:${cluster.port}`];
  for (const node of ['web1', 'web2'])
    await nodes.add(node, client, { endpoints, orders: { take: ['file', 'command', 'script'] } });
  writeFileSync(cluster.path('large'), large);
});

afterAll(async () => {
  await nodes?.close();
  await cluster?.close();
});

const futurestore = (line: readonly string[], input = '') =>
  run([...line, '--profile', cluster.path('admin.yaml')], { cwd: cluster.path(), input });

/** Starts an upload, and stops the order's process when it has written a part. */
const halfUploaded = async (name: string) => {
  const directory = cluster.path(name);
  mkdirSync(directory);
  const ended = futurestore(['file', 'upload', 'large', directory, '--nodes', 'web1']);
  const staged = (): number => {
    const [staging = 'none'] = readdirSync(directory);
    return statSync(join(directory, staging, 'new'), { throwIfNoEntry: false })?.size ?? 0;
  };
  while (staged() === 0) await sleep(1);
  const orders = cluster.path('web1.state', 'orders');
  const begun = readFileSync(join(orders, readdirSync(orders)[0] ?? '', 'begun'), 'utf8');
  const { pid } = JSON.parse(begun) as { pid: number };
  process.kill(pid, 'SIGSTOP');
  expect(staged()).toBeLessThan(large.length);
  return { directory, ended, pid };
};

test('each of several nodes gets all of the input, and has its own directory in a download', async () => {
  const { stdout } = await futurestore(
    ['command', 'run', 'wc -c', '--stdin', '--nodes', 'web*'],
    'x'.repeat(300_000),
  );
  expect(stdout).toMatch(/^web1, web2: 300000\n/);
  expect((await futurestore(['file', 'download', '/proc/version', 'got', '--nodes', 'web*'])).code).toBe(0);
  expect(readdirSync(cluster.path('got'), { recursive: true, encoding: 'utf8' }).toSorted()).toEqual([
    'web1',
    'web1/version',
    'web2',
    'web2/version',
  ]);
  await nodes.kill('web2');
});

test('a download as another user reads only what that user may', async ({ skip }) => {
  skip(process.getuid?.() !== 0, 'only root can act as another user');
  const client = await cluster.connect();
  const context = {
    client,
    timeoutMs: 60_000,
    source: planTexts({}),
    now: Date.now,
    notify: () => undefined,
  };
  const request = { node: 'web1', label: 'download', directory: cluster.path('as-nobody'), runAs: 'nobody' };
  expect((await downloadFrom(context, { ...request, source: '/etc/passwd' })).outcome).toBe('changed');
  expect(readFileSync(cluster.path('as-nobody', 'passwd'))).toEqual(readFileSync('/etc/passwd'));
  expect((await downloadFrom(context, { ...request, source: cluster.path('large') })).cause).toMatch(
    /EACCES/,
  );
});

test("an upload leaves no partial file when the order's process is killed", async () => {
  const { directory, ended, pid } = await halfUploaded('lost');
  process.kill(pid, 'SIGKILL');
  expect(await ended).toMatchObject({ code: 3, stdout: expect.stringContaining('died') });
  await expect.poll(() => readdirSync(directory)).toEqual([]);
});

// Promise: transfers-resume
test('an upload continues after its server and then its relay are killed', async () => {
  const { directory, ended, pid } = await halfUploaded('resumed');
  await cluster.kill(1);
  await nodes.kill('web1');
  nodes.start('web1');
  process.kill(pid, 'SIGCONT');
  expect(await ended).toMatchObject({ code: 0, stderr: '' });
  expect(readdirSync(directory)).toEqual(['large']);
  expect(sumOf(readFileSync(join(directory, 'large')))).toBe(sumOf(large));
});
