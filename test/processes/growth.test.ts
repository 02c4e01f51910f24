/** Real servers whose list grows from one name to three. site-growth.test.ts does the same through Puppet. */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { shortOrLong } from '../support/length.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { SteadyWriter } from '../support/steady-writer.ts';

interface Settings {
  readonly cluster: { readonly members: readonly object[] };
  readonly peers: { readonly ca: string };
  readonly policy: string;
}

let cluster: ProcessCluster;
let members: readonly object[];

const settingsOf = (id: number): Settings =>
  parse(readFileSync(cluster.configuration(id), 'utf8')) as Settings;
const list = (id: number, count: number): void => {
  const settings = settingsOf(id);
  const listed = { ...settings, cluster: { ...settings.cluster, members: members.slice(0, count) } };
  writeFileSync(cluster.configuration(id), stringify(listed));
};
const logs = (id: number, text: RegExp): Promise<void> =>
  eventually(`server ${id} logs ${text}`, async () => text.test(cluster.log(id)));

/** As on a Puppet site, where a server accepts only the peers that it knows. */
const shareCaWithClients = (id: number): void => {
  const { peers, policy } = settingsOf(id);
  const pathOf = (file: string): string => resolve(dirname(cluster.configuration(id)), file);
  const document = parse(readFileSync(pathOf(policy), 'utf8')) as { readonly realms: object };
  const realms = { ...document.realms, puppet: { tls: { issuer: pathOf(peers.ca), identity: 'cn' } } };
  writeFileSync(pathOf(policy), stringify({ ...document, realms }));
};

beforeEach(async () => {
  cluster = await ProcessCluster.create({ settings: { gateway: { workers: 0 } } });
  ({ members } = settingsOf(1).cluster);
  for (const id of cluster.ids) shareCaWithClients(id);
  list(1, 1);
  cluster.startServer(1);
  await cluster.ready([1]);
});
afterEach(() => cluster.close());

/** A digit gives that server the longer list, and starts it. `x` kills the first server. */
const orders = shortOrLong(
  ['213', 'x321'],
  ['123', '132', '213', '231', '312', '321', 'x231', 'x321', '12x31'],
);

// Promise: one-cluster
test.each(orders)('one server grows to three in the order %s, and loses no write', async (order) => {
  const client = await cluster.connect();
  const writer = new SteadyWriter(client);
  const firstProcess = cluster.processId(1);
  for (const step of order) {
    if (cluster.isRunning(1)) await writer.progress();
    if (step === 'x') {
      await cluster.kill(1);
      continue;
    }
    const id = Number(step);
    list(id, 3);
    if (cluster.isRunning(id)) {
      await logs(id, /cluster.members was reloaded/);
      continue;
    }
    cluster.startServer(id);
    await logs(
      id,
      cluster.isRunning(1) ? /connected to a peer|server-1 already belongs/ : /waiting for server-1/,
    );
  }
  await eventually('all three vote', async () => {
    const { members: now, changePending } = await client
      .members()
      .catch(() => ({ members: [], changePending: true }));
    return !changePending && now.filter(({ standing }) => standing === 'voter').length === 3;
  });
  if (!order.includes('x')) expect(cluster.processId(1)).toBe(firstProcess);
  await writer.progress();
  await cluster.signal(1, 'SIGTERM');
  await writer.progress();
  await writer.stop();
  await writer.expectAllIn(await cluster.connect({ server: 3 }));
});

// Promise: one-cluster
test('a second cluster that servers with found_with: majority found is noticed by a client, status and doctor', async () => {
  await (await cluster.connect({ server: 1 })).resolve('owner', 'first');
  await eventually('the cluster has its founding id', async () => {
    const probe = await cluster.connect({ server: 1 });
    await probe.get('owner');
    return probe.state.kind === 'connected' && probe.state.server.foundingId !== undefined;
  });
  const client = await cluster.connect();
  await client.get('owner');
  await cluster.signal(1, 'SIGTERM');
  for (const id of [2, 3]) {
    writeFileSync(cluster.configuration(id), stringify({ ...settingsOf(id), found_with: 'majority' }));
    cluster.startServer(id);
  }
  await cluster.ready([2, 3]);
  await (await cluster.connect({ server: 2 })).resolve('owner', 'second');
  await eventually('the client reports it', async () => {
    const { state } = client;
    return state.kind === 'waiting' && state.lastError.message.includes('a second cluster');
  });
  cluster.startServer(1);
  expect(Buffer.from((await client.get('owner', { timeoutMs: 200_000 }))?.value ?? []).toString()).toBe(
    'first',
  );
  const profile = ['--profile', cluster.path('admin.yaml')];
  await eventually('status warns', async () =>
    (await run(['status', ...profile])).stdout.includes('a second cluster was founded with the same id'),
  );
  const doctor = await run(['doctor', '--config', cluster.configuration(1), ...profile]);
  expect(doctor.stdout).toContain('server-1 and server-2 belong to two clusters');
  expect(doctor.code).not.toBe(0);
});
