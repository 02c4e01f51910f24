/** This release's library, command and relay beside a real server or relay of 0.3. */
import { existsSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { ask } from '../relay/support/site.ts';
import { buildOf, lastOfSeries03, type OtherBuild } from '../support/other-build.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { RelayProcess } from '../support/relay-process.ts';

let build: OtherBuild | string;
let old: string;
let cluster: ProcessCluster;
let relay: RelayProcess;

beforeAll(async () => {
  build = await buildOf(lastOfSeries03);
}, 600_000);
afterAll(() => typeof build === 'object' && build.close());
beforeEach(async ({ skip }) => {
  if (typeof build === 'string') {
    skip(build);
    return;
  }
  old = build.command;
  cluster = await ProcessCluster.start({ servers: 1, command: old, serverCommand: old });
  relay = new RelayProcess(cluster);
  expect(await run(['cert', 'web1', '--dir', cluster.path()], { command: old })).toMatchObject({ code: 0 });
});
afterEach(async () => {
  await relay?.stop();
  await cluster?.close();
});

const asAdmin = (program: string, ...args: string[]) =>
  run([...args, '--profile', cluster.path('admin.yaml')], { command: program });
const serverTooOld =
  /^\S+ runs a release before 0\.5, which this client cannot use: upgrade the servers.*of their release$/m;
const key = 'nodes/web1/out/a';

// Promise: mixed-versions
test('the library and the command refuse an old server, and nothing takes effect there', async () => {
  const client = await cluster.connect();
  const outcomes = await Promise.allSettled([
    client.get(key),
    client.resolve(key, 'x'),
    client.addMember({ name: 'server-2', peersAddress: '127.0.0.1:1', agentsUrl: 'wss://127.0.0.1:2' }),
  ]);
  for (const outcome of outcomes)
    expect(outcome).toMatchObject({
      reason: {
        code: 'VERSION_NOT_SUPPORTED',
        message: expect.stringMatching(serverTooOld) as string,
      },
    });
  const { code, stderr } = await asAdmin(command, 'acl', 'revoke', 'agents:web1');
  expect([code, stderr.replace('futurestore: ', '')]).toEqual([1, expect.stringMatching(serverTooOld)]);

  expect((await asAdmin(old, 'acl', 'revocations')).stdout).not.toContain('web1');
  expect((await asAdmin(old, 'member', 'list')).stdout).not.toContain('server-2');
  expect(await cluster.metric(1, 'futurestore_sessions')).toBe(0);
});

// Promise: mixed-versions
test('a relay keeps its queue beside an old server, and sends it once that is upgraded', async () => {
  await relay.start();
  const queued = await ask(relay.socket, '/v1/resolve', { body: { key, value: 'x', wait: 'queued' } });
  expect(queued.status).toBe(202);
  await eventually('it has tried twice', async () => relay.log().split('refused this relay').length > 2);
  expect(await relay.status()).toMatchObject({
    connected: false,
    queue: { entries: 1 },
    last_error: { code: 'VERSION_NOT_SUPPORTED', message: expect.stringMatching(serverTooOld) as string },
  });

  await cluster.signal(1, 'SIGTERM');
  cluster.startServer(1, { command });
  await cluster.ready();
  expect(await asAdmin(command, 'await', key)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^x/) as string,
  });
});

// Promise: mixed-versions
test('the command takes no turn, makes no claim and syncs nothing through an old relay', async () => {
  await relay.start(old);
  await eventually('it is connected', async () => (await relay.status()).connected);
  for (const args of [
    ['turn', 'restart', '--', 'touch', cluster.path('made')],
    ['claim', key, '--as', 'web1', '--ttl', '1h'],
    ['sync', key, '--once', '--file', cluster.path('made')],
  ]) {
    const { code, stderr } = await run(args, { env: { FUTURESTORE_SOCKET: relay.socket } });
    expect([code, stderr], args[0]).toEqual([
      1,
      `futurestore: the relay at ${relay.socket} is too old for this command: upgrade it, or use --profile to connect without it\n`,
    ]);
  }
  expect(existsSync(cluster.path('made'))).toBe(false);
  expect((await asAdmin(old, 'list', 'nodes/web1/**')).stdout).not.toMatch(/out\/|turns\//);
});
