/** Orders to drain a server, and to end a drain, that arrive at the same time. The last order counts. */
import { describe, expect, test } from 'vitest';
import { started } from './support/members.ts';
import type { ServerCluster } from './support/server-cluster.ts';

const draining = async (cluster: ServerCluster, at: number): Promise<number[]> => {
  const agent = cluster.agent(at);
  const body = await cluster.answer(agent, agent.send({ kind: 'status' }));
  if (body.kind !== 'status') throw new Error('there is no status');
  return body.status.members.filter((one) => one.draining === true).map(({ id }) => id);
};

const order = (
  cluster: ServerCluster,
  at: number,
  member: number,
  end: boolean,
): (() => Promise<unknown>) => {
  const agent = cluster.agent(at);
  const request = agent.send({ kind: 'drain_server', member, end, ...(!end && { graceMs: 3000 }) });
  return () => cluster.answer(agent, request, 6000);
};

describe('overlapping orders', () => {
  test('a new drain takes effect even if an earlier one is just ending', async () => {
    const cluster = await started(3);
    await cluster.time.run(1500);
    await order(cluster, 1, 2, false)();
    const listens = cluster.admission(2).hold();
    const ended = order(cluster, 1, 2, true);
    await cluster.time.run(50);
    const again = order(cluster, 3, 2, false);
    await cluster.time.run(50);
    listens();
    expect(await again()).toMatchObject({ kind: 'drained', standing: { draining: true } });
    await ended();
    await cluster.time.run(500);
    expect(cluster.admission(2).calls).toEqual(['drain 3000', 'admit', 'drain 3000']);
    expect(await draining(cluster, 1)).toEqual([2]);
    expect(cluster.server(2).readiness().ready).toBe(false);
  });

  test('a stop takes effect even if a drain is just ending', async () => {
    const cluster = await started(3);
    await cluster.time.run(1500);
    await order(cluster, 1, 2, false)();
    const listens = cluster.admission(2).hold();
    order(cluster, 1, 2, true);
    await cluster.time.run(50);
    void cluster.server(2).drain(2000);
    await cluster.time.run(50);
    listens();
    await cluster.time.run(500);
    expect(cluster.admission(2).calls.at(-1)).toBe('drain 2000');
    expect(await draining(cluster, 1)).toEqual([2]);
  });

  test('an earlier order that is repeated after a later one is not carried out again', async () => {
    const cluster = await started(3);
    await cluster.time.run(1500);
    // The outcomes of both orders are lost for a while, so both are repeated.
    cluster.network.lose(2, 1, ({ agentsOutcome }) => agentsOutcome !== undefined);
    const drain = order(cluster, 1, 2, false);
    await cluster.time.run(300);
    const end = order(cluster, 1, 2, true);
    await cluster.time.run(2500);
    cluster.network.lose(2, 1, () => false);
    expect(await end()).toMatchObject({ standing: { draining: false } });
    expect(await drain()).toMatchObject({ kind: 'drained' });
    await cluster.time.run(5000);
    expect(cluster.admission(2).calls).toEqual(['drain 3000', 'admit']);
    expect(await draining(cluster, 1)).toEqual([]);
  });

  test('a lost order is not carried out after a later one has overtaken it', async () => {
    const cluster = await started(3);
    await cluster.time.run(1500);
    await order(cluster, 1, 2, false)();
    cluster.network.lose(1, 2, ({ agentsOrder }) => agentsOrder?.order.kind === 'admit');
    const overtakenEnd = order(cluster, 1, 2, true);
    await cluster.time.run(100);
    await order(cluster, 1, 2, false)();
    cluster.network.lose(1, 2, () => false);
    expect(await overtakenEnd()).toMatchObject({ kind: 'failed', failure: { code: 'UNAVAILABLE' } });
    expect(await draining(cluster, 1)).toEqual([2]);
  });
});

describe('the last servers that accept agents', () => {
  test('are never all drained, even if the orders arrive at the same instant', async () => {
    for (const [seed, last] of [
      [1, [1, 2]],
      [2, [1, 3]],
      [3, [2, 3]],
      [4, [1, 2, 3]],
    ] as const) {
      const cluster = await started(3, { seed });
      await cluster.time.run(1500);
      for (const id of cluster.ids.filter((one) => !last.some((other) => other === one)))
        await order(cluster, 1, id, false)();
      await cluster.time.run(500);
      const answers = last.map((id) => order(cluster, id, id, false));
      const bodies = await Promise.all(answers.map((answer) => answer()));
      const refused = bodies.filter((body) => (body as { kind: string }).kind === 'failed');
      expect(refused.length).toBeGreaterThanOrEqual(1);
      for (const body of refused) {
        const message = expect.stringContaining('nowhere to go') as string;
        expect(body).toEqual({ kind: 'failed', failure: { code: 'DRAIN_REFUSED', message } });
      }
      await cluster.time.run(3000);
      const drained = await draining(cluster, 1);
      // The answers agree with the actual state of the servers.
      expect(drained).toHaveLength(3 - refused.length);
      if (last.length === 2) expect(refused).toHaveLength(1);
      for (const left of cluster.ids.filter((id) => !drained.includes(id))) {
        expect(cluster.server(left).readiness().ready).toBe(true);
        expect(cluster.admission(left).calls).toEqual(['drain 3000', 'admit']);
      }
      await cluster.time.run(5000);
      expect(await draining(cluster, 1)).toEqual(drained);
    }
  });

  test('are replaced by a drained server if they are lost for half a minute', async () => {
    const cluster = await started(3);
    await cluster.time.run(1500);
    await order(cluster, 3, 1, false)();
    await order(cluster, 3, 2, false)();
    await cluster.time.run(5000);
    cluster.crash(3);
    await cluster.time.run(20_000);
    // Wait at first, because the lost server may come back.
    expect(await draining(cluster, 1)).toEqual([1, 2]);
    await cluster.time.run(20_000);
    expect(await draining(cluster, 1)).toEqual([2]);
    expect(cluster.admission(1).calls).toEqual(['drain 3000', 'admit']);
  });

  test('are not replaced by a drained server that is cut off itself, since it could not serve agents', async () => {
    const cluster = await started(3);
    await cluster.time.run(1500);
    await order(cluster, 3, 1, false)();
    cluster.network.isolate(1, cluster.ids);
    await cluster.time.run(40_000);
    expect(cluster.admission(1).calls).toEqual(['drain 3000']);
  });
});
