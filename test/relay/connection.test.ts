import { afterEach, expect, test } from 'vitest';
import { nodeRecordKey } from '../../src/protocol/keys/index.ts';
import { readNodeRecord } from '../../src/orchestration/plans/records/index.ts';
import { connectionKey, nodeState, type Connection } from '../../src/orchestration/waits/index.ts';
import { Notifier } from '../../src/relay/notifier.ts';
import { maintainConnectionStatus } from '../../src/relay/orders/node-record.ts';
import type { Connected } from '../../src/relay/uplink.ts';
import { Node } from './support/orders.ts';
import { Site } from './support/site.ts';

let site: Site | undefined;
afterEach(() => site?.close());

test('A refusal is tried again after longer and longer pauses, and a new session declares it again', async () => {
  const changed = new Notifier();
  const uplink = { connected: { principal: 'agents:web1' } as Connected, session: 'first', changed };
  const states = ['failed', 'failed', 'committed', 'committed'];
  const times: number[] = [];
  const end = new AbortController();
  const kept = maintainConnectionStatus(
    uplink,
    ({ kind, key }) => {
      expect(`${kind} ${key}`).toBe('declare nodes/web1/relay/connection');
      times.push(performance.now());
      return Promise.resolve({ state: states[times.length - 1] ?? 'committed' });
    },
    end.signal,
    { firstRetryMs: 50 },
  );
  await expect.poll(() => times.length).toBe(3);
  const [first = 0, second = 0, third = 0] = times;
  expect(second - first).toBeGreaterThanOrEqual(49);
  expect(third - second).toBeGreaterThanOrEqual(99);
  uplink.session = 'second';
  changed.notify();
  await expect.poll(() => times.length).toBe(4);
  end.abort();
  await expect(kept).rejects.toThrow();
});

test('The store records when a node went offline, keeps that time, and records its return', async () => {
  site = await Site.start();
  const { options } = new Node(site);
  const client = site.connect();
  /** From nothing but the store. */
  const connection = async (): Promise<Connection> => {
    const one = async (key: string) => (await client.list(key, { values: true })).futures[0];
    const [told, nodeRecord] = [await one(connectionKey('web1')), await one(nodeRecordKey('web1'))];
    const read = readNodeRecord(nodeRecord?.value ?? new Uint8Array());
    const facts = {
      node: 'web1',
      runs: [],
      ...(told !== undefined && { connection: told }),
      ...(read.ok &&
        nodeRecord !== undefined && { nodeRecord: { ...read.value, writtenAtMs: nodeRecord.changedAtMs } }),
    };
    return nodeState(facts, await client.clock()).connection;
  };
  // A jump of the clock would not end the session, because the server takes it for an outage.
  const first = await site.relay({ ...options, sessionGraceMs: 2000 });
  await expect.poll(connection).toEqual({ kind: 'connected' });
  // It has the grace period, and may be written after the connection.
  await client.await(nodeRecordKey('web1'));
  const leftAtMs = await client.clock();
  await first.close();
  await expect.poll(connection).toMatchObject({ kind: 'away' });
  // Its session ends.
  await expect.poll(async () => (await client.get(connectionKey('web1')))?.state).toBe('rejected');
  site.passes(9 * 3600 * 1000);
  const away = await connection();
  expect(away.kind === 'away' && Math.abs(away.sinceMs - leftAtMs)).toBeLessThan(10_000);
  // With its old state directory, but without its session.
  await site.relay(options);
  await expect.poll(connection).toEqual({ kind: 'connected' });
});

test.each([
  ['was forgotten', 0],
  ['was suspended for eight days', 8],
  ['was suspended until just before its record expires', 6.9],
])('A node that %s registers again when it returns', async (_, days) => {
  const dayMs = 24 * 3600 * 1000;
  const own = await Site.start();
  site = own;
  const relay = await own.relay(new Node(own).with({ certificate: () => own.agent.cert }));
  const client = own.connect();
  const keys = ['nodes/web1/relay', 'nodes/web1/relay/certificate', 'nodes/web1/relay/connection'];
  const statesTomorrow = async (): Promise<unknown> => {
    const tomorrowMs = (await client.clock()) + dayMs;
    const futures = await Promise.all(keys.map((key) => client.get(key)));
    return futures.map((future) =>
      (future?.expiresAtMs ?? Infinity) > tomorrowMs ? future?.state : 'expired',
    );
  };
  await expect.poll(statesTomorrow).toEqual(['resolved', 'resolved', 'pending']);
  if (days === 0) for (const key of keys) await client.delete(key);
  await own.away();
  await relay.connected(false);
  own.passes(days * dayMs);
  await own.back();
  await expect.poll(statesTomorrow).toEqual(['resolved', 'resolved', 'pending']);
});
