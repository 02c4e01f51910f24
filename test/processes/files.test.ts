/** Files and input with real servers, relays and order processes, some of which are killed. */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connectWithProfile } from '../../src/client/index.ts';
import {
  attachTransfer,
  downloadFrom,
  planTexts,
  runOnNode,
} from '../../src/orchestration/operations/index.ts';
import { interruptedStreams } from '../support/interrupted-streams.ts';
import { OrderNodes } from '../support/order-nodes.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let nodes: OrderNodes;

const large = randomBytes(10_000_000);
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

const contextOf = () => {
  const client = connectWithProfile(cluster.path('admin.yaml'));
  onTestFinished(() => client.close());
  return { client, timeoutMs: 100_000, source: planTexts({}), now: Date.now, notify: () => undefined };
};

/** Uploads into a new directory, and calls `interrupt` when the node has a part of the file. */
const upload = async (destination: string, interrupt: () => unknown) => {
  const context = contextOf();
  mkdirSync(destination);
  const { openStream, bytes } = interruptedStreams(context.client, () => {
    expect(readdirSync(destination)).toEqual([expect.stringMatching(/^\.futurestore-/)]);
    return interrupt();
  });
  context.client.openStream = openStream;
  const work = { kind: 'file', action: 'upload', source: 'large', destination } as const;
  const attached = await attachTransfer(context, work, cluster.path());
  return { ...(await runOnNode(context, attached, { node: 'web1' })), bytes: bytes() };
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

test.each([
  ['| head -1', 'EPIPE'],
  ['> /dev/full', 'ENOSPC'],
])('--raw %s stops the program', async (redirection, code) => {
  const line = `("$0" "$1" command run yes --raw --nodes web1 --profile admin.yaml; echo $? >&2) ${redirection}`;
  const options = { cwd: cluster.path() };
  const { stderr } = await promisify(execFile)('sh', ['-c', line, process.execPath, command], options);
  expect(stderr).toMatch(new RegExp(`^futurestore: web1: cannot write .*\\(${code}\\)\n255\n$`));
  // The node's queue is free again.
  const next = await futurestore(['command', 'run', 'true', '--nodes', 'web1', '--begin-within', '60s']);
  expect(next.code).toBe(0);
});

test('--stdin refuses a directory, which Node.js would read as empty input', async () => {
  const line = `"$0" "$1" command run 'tee ${cluster.path('emptied')}' --stdin --nodes web1 --profile admin.yaml < .; echo $? >&2`;
  const options = { cwd: cluster.path() };
  const { stderr } = await promisify(execFile)('sh', ['-c', line, process.execPath, command], options);
  expect(stderr).toMatch(/standard input is a directory[^]*\n2\n$/);
  expect(existsSync(cluster.path('emptied'))).toBe(false);
});

test('a download as another user reads only what that user may', async ({ skip }) => {
  skip(process.getuid?.() !== 0, 'only root can act as another user');
  const context = contextOf();
  const request = { node: 'web1', label: 'download', directory: cluster.path('as-nobody'), runAs: 'nobody' };
  expect((await downloadFrom(context, { ...request, source: '/etc/passwd' })).outcome).toBe('changed');
  expect(readFileSync(cluster.path('as-nobody', 'passwd'))).toEqual(readFileSync('/etc/passwd'));
  expect((await downloadFrom(context, { ...request, source: cluster.path('large') })).cause).toMatch(
    /EACCES/,
  );
});

test("an upload leaves no partial file when the order's process is killed", async () => {
  const { outcome } = await upload(cluster.path('lost'), () => {
    const orders = cluster.path('web1.state', 'orders');
    const own = readdirSync(orders).find((name) => existsSync(join(orders, name, 'staging'))) ?? '';
    const { pid } = JSON.parse(readFileSync(join(orders, own, 'begun'), 'utf8')) as { pid: number };
    process.kill(pid, 'SIGKILL');
  });
  expect(outcome).toBe('lost');
  await eventually('the partial file is gone', async () => readdirSync(cluster.path('lost')).length === 0);
});

// Promise: transfers-resume
test.each(['relay', 'server'])('an upload resumes at its offset after its %s is killed', async (killed) => {
  const { outcome, cause, bytes } = await upload(cluster.path(killed), async () => {
    if (killed === 'server') await cluster.kill(1);
    else {
      await nodes.kill('web1');
      nodes.start('web1');
    }
  });
  expect([outcome, cause, readdirSync(cluster.path(killed))]).toEqual(['changed', undefined, ['large']]);
  expect(sumOf(readFileSync(cluster.path(killed, 'large')))).toBe(sumOf(large));
  expect(bytes).toBeLessThan(large.length + 2000);
});
