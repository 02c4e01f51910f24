import { describe, expect, test } from 'vitest';
import type { OpenAwait, WaitsPage } from '../../../src/protocol/index.ts';
import { ServerCluster, type Agent } from './support/server-cluster.ts';

const pageOf = async (
  cluster: ServerCluster,
  asker: Agent,
  { pattern = '**', after = '', limit = 100 } = {},
): Promise<WaitsPage> => {
  const body = await cluster.answer(asker, asker.send({ kind: 'waits', pattern, after, limit }));
  if (body.kind !== 'waits') throw new Error(`the question who waits was answered ${JSON.stringify(body)}`);
  return body.page;
};

const keysOf = ({ alternatives }: OpenAwait): string => alternatives.flatMap(({ keys }) => keys).join(' ');

const awaits = (agent: Agent, ...alternatives: readonly (readonly string[])[]): number =>
  agent.send({ kind: 'await', alternatives });

describe('the question who waits', () => {
  test('is answered with the awaits of all servers, and who made them when', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const waiting = [1, 2, 3].map((server) => cluster.agent(server));
    const [first, second, third] = waiting as [Agent, Agent, Agent];
    awaits(first, ['nodes/db1/out/port']);
    awaits(second, ['nodes/db1/out/port', 'nodes/db2/out/port'], ['nodes/db3/out/port']);
    third.send({ kind: 'await', alternatives: [['other/key']], leastGeneration: 4 });
    await cluster.time.run(5000);
    const page = await pageOf(cluster, cluster.agent(2));
    expect(page.awaits.map((open) => [open.member, open.server, open.clientName, keysOf(open)])).toEqual([
      [1, 'server-1', `test-${first.connection}`, 'nodes/db1/out/port'],
      [
        2,
        'server-2',
        `test-${second.connection}`,
        'nodes/db1/out/port nodes/db2/out/port nodes/db3/out/port',
      ],
      [3, 'server-3', `test-${third.connection}`, 'other/key'],
    ]);
    expect(page.awaits[2]).toMatchObject({ principal: 'agents:test', leastGeneration: 4 });
    const since = page.awaits[0]?.sinceMs ?? 0;
    const agoMs = cluster.server(1).inspect().clusterMs() - since;
    expect(agoMs).toBeGreaterThanOrEqual(5000);
    expect(agoMs).toBeLessThan(7000);
    expect([page.next, page.silent]).toEqual([undefined, []]);
  });

  test('is answered only with awaits that name a key of the pattern and have no answer yet', async () => {
    const cluster = await ServerCluster.start({ servers: 1 });
    const agent = cluster.agent(1);
    await cluster.answer(agent, agent.open());
    awaits(agent, ['nodes/db1/out/port'], ['nodes/db2/out/port']);
    const cancelled = awaits(agent, ['nodes/db2/out/other']);
    awaits(agent, ['nodes/db2/in/port']);
    const resolved = awaits(agent, ['nodes/db2/out/there']);
    const write = { value: Buffer.from('x'), contentType: 'text/plain', sensitive: false, supersede: false };
    agent.write([{ kind: 'resolve', key: 'nodes/db2/out/there', preconditions: {}, ...write }]);
    await cluster.answer(agent, resolved);
    agent.port.notify([{ kind: 'cancel', connection: agent.connection, request: cancelled }]);
    const page = await pageOf(cluster, agent, { pattern: 'nodes/db2/out/*' });
    expect(page.awaits.map(keysOf)).toEqual(['nodes/db1/out/port nodes/db2/out/port']);
  });

  test('is answered in pages that together have each await once, in the order of servers', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const expected: string[] = [];
    for (const server of [1, 2, 3]) {
      for (let number = 0; number < 3; number += 1) {
        const agent = cluster.agent(server);
        for (const key of ['a', 'b', 'c']) {
          awaits(agent, [`s${server}/${number}/${key}`]);
          expected.push(`s${server}/${number}/${key}`);
        }
      }
    }
    await cluster.time.run(100);
    const asker = cluster.agent(1);
    for (const limit of [1, 2, 4, 9, 27]) {
      const found: string[] = [];
      let after: string | undefined = '';
      while (after !== undefined) {
        const page: WaitsPage = await pageOf(cluster, asker, { after, limit });
        expect(page.awaits.length).toBeLessThanOrEqual(limit);
        found.push(...page.awaits.map(keysOf));
        after = page.next;
      }
      expect(found).toEqual(expected);
    }
  });

  test('names the servers that cannot say, with the reason', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const [gone] = cluster.ids.filter((id) => id !== cluster.leader) as [number, number];
    const asker = cluster.agent(cluster.leader ?? 0);
    awaits(asker, ['nodes/db1/out/port']);
    await cluster.time.run(1000);
    cluster.crash(gone);
    await cluster.time.run(100);
    const page = await pageOf(cluster, asker);
    expect(page.awaits.map(keysOf)).toEqual(['nodes/db1/out/port']);
    const reasons = new Map(page.silent.map(({ name, reason }) => [name, reason]));
    expect(reasons.get(`server-${gone}`)).toMatch(/unreachable/);
    expect(reasons.size).toBe(1);
  });

  test('does not wait for a server that is silent', async () => {
    const cluster = await ServerCluster.start({ servers: 3 });
    const silent = cluster.ids.find((id) => id !== cluster.leader) ?? 0;
    const asker = cluster.agent(cluster.leader ?? 0);
    const clock = cluster.clocks.get(silent);
    if (clock === undefined) throw new Error('the server has no clock');
    clock.stoppedUntilMs = cluster.time.nowMs + 60_000;
    const page = await pageOf(cluster, asker);
    expect(page.silent.map(({ member, reason }) => [member, reason])).toEqual([
      [silent, 'it did not answer within 3 s'],
    ]);
  });
});
