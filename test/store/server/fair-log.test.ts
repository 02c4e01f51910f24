import { describe, expect, test } from 'vitest';
import { put } from './support/members.ts';
import { resolveOperation, ServerCluster, type Agent } from './support/server-cluster.ts';

const narrowCluster = async (bytesPerSecond: number, delayMs = 1) => {
  const cluster = await ServerCluster.start({ servers: 3, logRetainBytes: 8 * 2 ** 20 });
  Object.assign(cluster.network, { bytesPerSecond, delayMs });
  const [follower, other] = cluster.followers as [number, number];
  return { cluster, at: { leader: cluster.leader ?? 0, follower, other } };
};

const overwrite = (agent: Agent, bytes: number): number => {
  const value = Buffer.alloc(bytes, agent.log.length);
  return agent.write([resolveOperation(`flood/${agent.connection}`, '', { value, supersede: true })]);
};

/** Keeps writes in flight, and counts the bytes that were written. */
const flood = (cluster: ServerCluster, agent: Agent, bytes: number, inFlight: number): { bytes: number } => {
  const written = { bytes: 0 };
  agent.onAnswer = ({ kind }) => {
    if (kind === 'written') written.bytes += bytes;
    cluster.time.after(0, () => void overwrite(agent, bytes));
  };
  for (let count = 0; count < inFlight; count += 1) overwrite(agent, bytes);
  return written;
};

const slowestWriteMs = async (cluster: ServerCluster, agent: Agent): Promise<number> => {
  let slowestMs = 0;
  for (let count = 0; count < 6; count += 1) {
    await cluster.time.run(10 + 70 * count);
    const startedMs = cluster.time.nowMs;
    expect((await cluster.answer(agent, agent.write(put(`quiet/${count}`, 'x')), 60_000)).kind).toBe(
      'written',
    );
    slowestMs = Math.max(slowestMs, cluster.time.nowMs - startedMs);
  }
  return slowestMs;
};

// Promise: fair-writes
describe.each([
  { bytes: 2000, inFlight: 1000, bytesPerSecond: 500_000 },
  { bytes: 250_000, inFlight: 64, bytesPerSecond: 2e6 },
  // One value takes longer than an election, and than the wait before commands are sent again.
  { bytes: 300_000, inFlight: 8, bytesPerSecond: 50_000 },
])(
  'beside a flood of $bytes-byte values at $bytesPerSecond bytes/s',
  ({ bytes, inFlight, bytesPerSecond }) => {
    test.each([
      ['leader', 'leader'],
      ['leader', 'follower'],
      ['follower', 'leader'],
      ['follower', 'follower'],
      ['follower', 'other'],
    ] as const)('at the %s, a write at the %s is served, and the link stays busy', async (busy, quiet) => {
      const { cluster, at } = await narrowCluster(bytesPerSecond);
      const { term } = cluster.status(at.leader);
      const db = await cluster.node(at[quiet], 'db1');
      const written = flood(cluster, await cluster.node(at[busy], 'web1'), bytes, inFlight);
      await cluster.time.until('the flood is under way', () => written.bytes > 0, 60_000);
      const complaints = new Set<string>();
      const watch = (): void => {
        for (const id of cluster.ids)
          for (const reason of cluster.server(id).readiness().reasons) complaints.add(reason);
        cluster.time.after(200, watch);
      };
      watch();
      const startedMs = cluster.time.nowMs;
      const transferMs = (1000 * bytes) / bytesPerSecond;
      expect(await slowestWriteMs(cluster, db)).toBeLessThan(Math.max(1000, 3 * transferMs));
      // Keys and sessions take about 5 % of the link when values are small.
      expect(written.bytes / ((cluster.time.nowMs - startedMs) / 1000)).toBeGreaterThan(
        0.85 * bytesPerSecond,
      );
      for (const id of cluster.ids) expect(cluster.status(id).term).toBe(term);
      expect([...complaints]).toEqual([]);
    });
  },
);

test.each(['leader', 'follower'] as const)('a lone writer at the %s fills a long link', async (where) => {
  const { cluster, at } = await narrowCluster(2e6, 100);
  const written = flood(cluster, await cluster.node(at[where], 'web1'), 50_000, 80);
  await cluster.time.run(4000);
  written.bytes = 0;
  await cluster.time.run(4000);
  expect(written.bytes / 4).toBeGreaterThan(0.9 * 2e6);
});

test('two principals get equal shares, whatever their connections and the size of their values', async () => {
  const { cluster, at } = await narrowCluster(2e6);
  const many = [];
  for (let count = 0; count < 4; count += 1)
    many.push(flood(cluster, await cluster.node(at.leader, 'web1'), 200_000, 8));
  const one = flood(cluster, await cluster.node(at.leader, 'db1'), 20_000, 50);
  for (const written of many) written.bytes = 0;
  await cluster.time.run(8000);
  expect(one.bytes / many.reduce((sum, { bytes }) => sum + bytes, one.bytes)).toBeCloseTo(0.5, 1);
});

test('cancelling its writes does not let a flood past the window', async () => {
  const { cluster, at } = await narrowCluster(2e6);
  const [web, db] = [await cluster.node(at.follower, 'web1'), await cluster.node(at.follower, 'db1')];
  for (let count = 0; count < 40; count += 1) {
    const request = overwrite(web, 250_000);
    await cluster.time.run(2);
    web.port.notify([{ kind: 'cancel', connection: web.connection, request }]);
  }
  expect(await slowestWriteMs(cluster, db)).toBeLessThan(1000);
});

// Promise: total-order
test('a backlog keeps its order when the leader is lost', async () => {
  const { cluster, at } = await narrowCluster(1e6);
  const web = await cluster.node(at.follower, 'web1');
  const requests = Array.from({ length: 30 }, (_, index) => overwrite(web, index % 2 === 0 ? 100_000 : 1));
  await cluster.time.run(500);
  cluster.crash(at.leader);
  for (const [index, request] of requests.entries())
    expect(await cluster.answer(web, request)).toMatchObject({ result: { revision: index + 1 } });
  await cluster.converged();
});
