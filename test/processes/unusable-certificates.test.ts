import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
afterEach(() => cluster.close());

const futurestore = (...args: string[]): ReturnType<typeof run> =>
  run([...args, '--profile', cluster.path('admin.yaml')]);

const copyPair = (from: string, to: string): void => {
  for (const ending of ['pem', 'key']) copyFileSync(`${from}.${ending}`, `${to}.${ending}`);
};

const exitCodeOfStart = async (id: number): Promise<unknown> =>
  (await once(cluster.startServer(id), 'exit'))[0];

test('a peer certificate that is only for servers is never used, and stops only a server with peers from starting', async () => {
  cluster = await ProcessCluster.start({ servers: 2, settings: { stop_grace: '1s' } });
  const peerFiles = ['peer.pem', 'peer.key'].map((name) => cluster.serverPath(1, name));
  const originals = peerFiles.map((file) => [file, readFileSync(file)] as const);
  const spoil = (): void => copyPair(cluster.serverPath(1, 'server'), cluster.serverPath(1, 'peer'));
  const problem = 'peer.pem does not allow client authentication';

  spoil();
  await eventually('the status warns', async () => (await futurestore('status')).stdout.includes(problem));
  // All links are opened again.
  await cluster.kill(2);
  cluster.startServer(2);
  await cluster.ready();
  expect(await futurestore('resolve', 'shared/a', '1')).toMatchObject({ code: 0 });

  await cluster.kill(1);
  expect(await exitCodeOfStart(1)).toBe(2);
  expect(cluster.log(1).trimEnd().split('\n').at(-1)).toContain(problem);

  for (const [file, content] of originals) writeFileSync(file, content);
  cluster.startServer(1);
  await cluster.ready();
  expect(await futurestore('member', 'remove', 'server-2')).toMatchObject({ code: 0 });
  await cluster.signal(1, 'SIGTERM');
  // Its settings still list the removed server.
  spoil();
  cluster.startServer(1);
  await cluster.ready([1]);
  expect(await futurestore('resolve', 'shared/b', '1')).toMatchObject({ code: 0 });
});

test('a server does not start with a certificate for agents that is only for clients', async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  copyPair(cluster.path('admin'), cluster.serverPath(1, 'server'));
  expect(await exitCodeOfStart(1)).toBe(2);
  expect(cluster.log(1)).toContain('server.pem does not allow server authentication');
});

test('a relay starts with a certificate that is only for servers, and logs that before any server refuses it', async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  copyPair(cluster.serverPath(1, 'server'), cluster.path('admin'));
  const places = ['--socket', cluster.path('relay.sock'), '--state', cluster.path('state')];
  const relay = spawn(process.execPath, [
    command,
    'relay',
    '--profile',
    cluster.path('admin.yaml'),
    ...places,
  ]);
  onTestFinished(() => void relay.kill('SIGKILL'));
  let log = '';
  relay.stdout.setEncoding('utf8').on('data', (text: string) => (log += text));
  await eventually('the relay listens', () => Promise.resolve(log.includes('"listening"')));
  expect(log).toContain('cert is not for clients');
  relay.kill('SIGKILL');
  await once(relay, 'exit');
});
