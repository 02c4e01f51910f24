/** Agents that lose their server resume their TLS session on another one, but only under the address that they have verified. */
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { connectWithProfile } from '../../src/client/index.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { TlsBalancer } from '../support/tls-balancer.ts';

let cluster: ProcessCluster;
let balancer: TlsBalancer;

beforeEach(async () => {
  cluster = await ProcessCluster.start({ settings: { gateway: { workers: 1 } } });
  balancer = await TlsBalancer.start();
  balancer.ports = [cluster.port];
});
afterEach(async () => {
  balancer?.close();
  await cluster?.close();
});

const profileWith = (...endpoints: string[]): string => {
  const file = cluster.path('balanced.yaml');
  const lines = endpoints.map((endpoint) => `  - ${endpoint}\n`).join('');
  writeFileSync(file, readFileSync(cluster.path('admin.yaml'), 'utf8').replace(/(?: {2}- wss:.*\n)+/, lines));
  return file;
};

test('the library and the relay resume on another server behind the same address', async () => {
  const profile = profileWith(balancer.endpoint);
  // Until the leader has distributed the ticket keys, each server has its own. They are in the log before this write.
  await (await cluster.connect({ server: 1 })).resolve('first', 'yes');
  const client = connectWithProfile(profile);
  const socket = cluster.path('relay.sock');
  const places = ['--socket', socket, '--state', cluster.path('relay')];
  const relay = spawn(process.execPath, [command, 'relay', '--profile', profile, ...places], {
    stdio: 'ignore',
  });
  onTestFinished(async () => {
    relay.kill();
    await client.close();
  });
  const bothWrite = async (key: string): Promise<void> => {
    await client.resolve(`library/${key}`, 'yes');
    const env = { FUTURESTORE_SOCKET: socket };
    await eventually(
      'the relay writes',
      async () => (await run(['resolve', key, 'yes'], { env })).code === 0,
    );
  };
  await bothWrite('before');
  expect(balancer.takeHandshakes().full).toBeGreaterThanOrEqual(2);

  balancer.ports = [cluster.port + 1];
  await cluster.kill(1);
  await bothWrite('after');
  const { full, resumed } = balancer.takeHandshakes();
  expect(full).toBe(0);
  expect(resumed).toBeGreaterThanOrEqual(2);
});

// A resumed handshake has no certificate, so the client could not check that the server may use this address.
test('the library offers no ticket to another address', async () => {
  const other = await TlsBalancer.start();
  await (await cluster.connect({ server: 1 })).resolve('first', 'yes');
  const client = connectWithProfile(profileWith(balancer.endpoint, other.endpoint));
  onTestFinished(async () => {
    await client.close();
    other.close();
  });
  await client.resolve('before', 'yes');
  other.ports = [cluster.port + 1];
  await cluster.kill(1);
  await client.resolve('after', 'yes');
  expect(other.takeHandshakes().full).toBeGreaterThanOrEqual(1);
});
