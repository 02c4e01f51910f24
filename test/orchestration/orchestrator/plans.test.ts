/** Plans on whole servers: whoever leads lets them continue, with the rights of those who have started them. */
import { afterEach, describe, expect, test } from 'vitest';
import {
  approvalKey,
  orderKey,
  orderResultKey,
  packagePartKey,
  planResultKey,
  planRunKey,
} from '../../../src/protocol/keys/index.ts';
import { cancelledResult, readRunFacts } from '../../../src/orchestration/plans/engine/index.ts';
import { writePlanResult, writePlanRun } from '../../../src/orchestration/plans/records/index.ts';
import type { ParameterValue } from '../../../src/orchestration/plans/model/index.ts';
import { rejectionCodes } from '../../../src/protocol/index.ts';
import { approvalOf, minuteMs, planOf, runOf, stepOf, work } from '../plans/engine/support/plans.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { PlanCluster, textOf } from './support/plan-cluster.ts';

let cluster: PlanCluster;

const begin = async (servers = 3): Promise<void> => {
  cluster = await PlanCluster.begin({ servers });
};

const hasOrder = (order: string) => (): boolean => cluster.nodes.orders.includes(order);

describe('a run of a plan', () => {
  afterEach(() => expect(cluster.servers.fatal).toEqual([]));

  test('goes from step to step to its result', async () => {
    await begin();
    await cluster.start(
      runOf(planOf(stepOf('db', { targets: ['db1'] }), stepOf('web', { require: ['db'], concurrency: 1 }))),
    );
    await cluster.end();
    expect(cluster.nodes.orders).toEqual(['db1/db.1', 'web1/web.1', 'web2/web.1', 'web3/web.1']);
    expect(cluster.resultOf()).toMatchObject({
      outcome: 'ok',
      steps: [{ done: ['db1'] }, { outcome: 'changed' }],
    });
  });

  test('continues under each new leader, and nothing is ordered twice', async () => {
    await begin();
    cluster.nodes.behave = () => undefined;
    await cluster.start(
      runOf(planOf(stepOf('db', { targets: ['db1'] }), stepOf('web', { require: ['db'] }))),
    );
    await cluster.until('the first step is ordered', hasOrder('db1/db.1'));
    await cluster.loseLeader();
    cluster.nodes.behave = (_, order) => (order === 'db.1' ? { outcome: 'unchanged', runs: [] } : undefined);
    await cluster.until('the second step is ordered', hasOrder('web3/web.1'));
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await cluster.end();
    expect(cluster.nodes.orders.toSorted()).toEqual(['db1/db.1', 'web1/web.1', 'web2/web.1', 'web3/web.1']);
  });

  test('has the same result when the leader dies at each of its steps', async () => {
    await begin();
    const steps = ['a', 'b', 'c'].map((name, at, all) =>
      stepOf(name, {
        require: all.slice(Math.max(0, at - 1), at),
        check: { work: work('ok'), tries: 1, trySleepMs: 0 },
      }),
    );
    let last = '';
    cluster.nodes.behave = (_, order) => (order <= last ? { outcome: 'changed', runs: [] } : undefined);
    await cluster.start(runOf(planOf(...steps)));
    for (const order of ['a.1', 'a.check.1', 'b.1', 'b.check.1', 'c.1', 'c.check.1']) {
      await cluster.until(`${order} is given`, hasOrder(`web3/${order}`));
      await cluster.loseLeader();
      last = order;
    }
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject({ outcome: 'ok' });
    expect(cluster.nodes.orders).toHaveLength(18);
  });

  test('does not repeat what nodes have done while all servers were down', async () => {
    await begin();
    cluster.nodes.behave = () => 'works';
    await cluster.start(runOf(planOf(stepOf('web', { timeoutMs: 15_000, tries: 2 }))));
    await cluster.until('all nodes work', hasOrder('web3/web.1'));
    await cluster.servers.time.run(100);
    cluster.nodes.work();
    await cluster.lose(90_000);
    // The relays need a while until they are connected again.
    await cluster.servers.time.run(5000);
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject({ outcome: 'ok' });
    expect(cluster.nodes.orders.toSorted()).toEqual(['web1/web.1', 'web2/web.1', 'web3/web.1']);
  });

  test('ends within a second when a user cancels it, with all its orders', async () => {
    await begin();
    cluster.nodes.behave = (node) => (node === 'web1' ? 'works' : undefined);
    await cluster.start(runOf(planOf(stepOf('web'), stepOf('smoke', { require: ['web'] }))));
    await cluster.until('everything is ordered', hasOrder('web3/web.1'));
    const facts = readRunFacts(cluster.nodes.futures);
    if (facts === undefined) throw new Error('there is no run');
    const result = textOf(writePlanResult(cancelledResult(facts, 'by ann')));
    await cluster.write([resolveOperation(planResultKey('release', 'r1'), result)]);
    const isOver = (node: string): boolean =>
      cluster.nodes.futures.get(orderResultKey(orderKey(node, 'r1', 'web.1')))?.state === 'resolved';
    await cluster.until('its orders are over', () => ['web1', 'web2', 'web3'].every(isOver), 1000);
    await cluster.servers.time.run(2000);
    cluster.nodes.work();
    expect(cluster.nodes.orders).toHaveLength(3);
  });

  test('ends the work of nodes that count as lost, too', async () => {
    await begin();
    const key = orderResultKey(orderKey('web1', 'r1', 'web.1'));
    cluster.nodes.behave = () => undefined;
    await cluster.start(runOf(planOf(stepOf('web', { targets: ['web1', 'web2'] }))));
    await cluster.until('everything is ordered', hasOrder('web2/web.1'));
    const rejection = { code: rejectionCodes.producerLost, message: 'gone' };
    await cluster.write([{ kind: 'reject', key, preconditions: {}, rejection, supersede: false }]);
    const cancelled = textOf(writePlanResult({ outcome: 'cancelled', cause: 'by ann', steps: [] }));
    await cluster.write([resolveOperation(planResultKey('release', 'r1'), cancelled)]);
    const isTold = (): boolean => cluster.nodes.futures.get(key)?.state === 'resolved';
    await cluster.until('the lost node is told', isTold, 1000);
  });

  test('issues no order after its end, whenever it is ended', async () => {
    await begin();
    cluster.nodes.behave = () => undefined;
    const run = runOf(planOf(stepOf('web')));
    await cluster.start(run, 'first');
    await cluster.until('everything is ordered', hasOrder('web3/web.1'));
    const facts = readRunFacts(cluster.nodes.futures);
    if (facts === undefined) throw new Error('there is no run');
    const result = textOf(writePlanResult(cancelledResult(facts, 'by ann')));
    const { agent, nodes, servers } = cluster;
    const ids = Array.from({ length: 40 }, (_, number) => `r${number}`);
    for (const [number, id] of ids.entries()) {
      agent.write([
        resolveOperation(planRunKey('release', id), textOf(writePlanRun({ ...run, beside: true }))),
      ]);
      await servers.time.run(number / 4);
      agent.write([resolveOperation(planResultKey('release', id), result)]);
      await servers.time.run(100);
    }
    nodes.work();
    let withOrders = 0;
    for (const id of ids) {
      const order = nodes.futures.get(orderKey('web1', id, 'web.1'));
      const end = nodes.futures.get(planResultKey('release', id));
      expect(end?.state).toBe('resolved');
      if (order === undefined) continue;
      withOrders += 1;
      expect(order.revision).toBeLessThan(end?.revision ?? 0);
    }
    // Some were ended before the leader could give their orders, and some after.
    expect(withOrders).toBeGreaterThan(0);
    expect(withOrders).toBeLessThan(ids.length);
  });

  test('waits for an approval', async () => {
    await begin();
    await cluster.start(runOf(planOf(approvalOf('sure'), stepOf('web', { require: ['sure'] }))));
    await cluster.servers.time.run(2000);
    cluster.nodes.work();
    expect(cluster.nodes.orders).toEqual([]);
    await cluster.write([resolveOperation(approvalKey('release', 'r1', 'sure'), 'ann')]);
    await cluster.end();
    expect(cluster.resultOf()?.outcome).toBe('ok');
  });

  test('does not wait longer for a node than it may', async () => {
    await begin();
    cluster.nodes.behave = () => undefined;
    await cluster.start(runOf(planOf(stepOf('web', { targets: ['web1'], beginWithinMs: 5000 }))));
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject({
      outcome: 'failed',
      cause: 'step web timed out on web1: the node did not start within 5s',
    });
  });

  test('ends with the problem if nobody can read it', async () => {
    await begin();
    await cluster.write([resolveOperation(planRunKey('release', 'r1'), '{"plan": []}')]);
    await cluster.write([resolveOperation(planRunKey('release', 'r2'), 'hello')]);
    await cluster.end('r2');
    await cluster.end('r1');
    expect(cluster.resultOf('r1')).toMatchObject({ outcome: 'failed', cause: /^the plan cannot run: / });
  });

  test('ends, whatever numbers and lists a user has written into it', async () => {
    await begin();
    const runs = Array.from({ length: 250_000 }, () => 'a');
    cluster.nodes.behave = () => ({ outcome: 'changed', runs });
    await cluster.start(
      runOf(planOf(stepOf('web', { targets: ['web1'], beginWithinMs: Number.MAX_SAFE_INTEGER }))),
    );
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject({ outcome: 'ok' });
  });

  test('fails alone if a user has written an order that is too large', async () => {
    await begin();
    // Each of these numbers is longer in an order than here.
    const numbers = Array.from({ length: 70_000 }, () => '1e14').join();
    const text = textOf(writePlanRun(runOf(planOf(stepOf('web'))))).replace(
      '"parameters":{}',
      `"parameters":{"a":[${numbers}]}`,
    );
    await cluster.write([resolveOperation(planRunKey('release', 'r1'), text)]);
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject({
      outcome: 'failed',
      cause: /^the plan cannot run: The order is refused/,
    });
    expect(cluster.nodes.orders).toEqual([]);
  });

  test('continues though a user copies its id for another plan, also under the next leader', async () => {
    await begin();
    cluster.nodes.behave = () => undefined;
    const own = runOf(planOf(stepOf('web', { targets: ['web1'] }), stepOf('smoke', { require: ['web'] })));
    await cluster.start(own);
    await cluster.until('it has begun', hasOrder('web1/web.1'));
    // This plan comes first in the order of keys, and says about itself that it has ended.
    const ended = textOf(writePlanResult({ outcome: 'cancelled', steps: [] }));
    await cluster.write([
      resolveOperation(planRunKey('a', 'r1'), textOf(writePlanRun(own))),
      resolveOperation(planResultKey('a', 'r1'), ended),
      resolveOperation(planRunKey('b', 'r1'), textOf(writePlanRun(own))),
    ]);
    const key = planResultKey('b', 'r1');
    await cluster.until('the copy has failed', () => cluster.nodes.futures.get(key)?.state === 'resolved');
    expect(textOf(cluster.nodes.futures.get(key)?.value ?? new Uint8Array(0))).toContain('the same id');
    await cluster.loseLeader();
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject({ outcome: 'ok' });
  });
});

test('many nodes continue within 200 ms each, with few writes', async () => {
  await begin();
  const targets = Array.from({ length: 1000 }, (_, index) => `web${index}`);
  // The nodes come to the end of each step one after the other, within about a second.
  cluster.nodes.behave = (node) =>
    cluster.servers.time.nowMs % 1000 >= 0.9 * Number(node.slice(3))
      ? { outcome: 'changed', runs: [] }
      : 'works';
  await cluster.start(runOf(planOf(stepOf('db', { targets }), stepOf('web', { targets, require: ['db'] }))));
  await cluster.end();
  const changeOf = (key: string): number => cluster.nodes.futures.get(key)?.changedAtMs ?? Number.NaN;
  const waits = targets.map(
    (node) =>
      changeOf(orderKey(node, 'r1', 'web.1')) - changeOf(orderResultKey(orderKey(node, 'r1', 'db.1'))),
  );
  expect(Math.max(...waits)).toBeLessThanOrEqual(200);
  const writes = new Set(
    targets.map((node) => cluster.nodes.futures.get(orderKey(node, 'r1', 'web.1'))?.revision),
  );
  expect(writes.size).toBeLessThanOrEqual(100);
});

describe('afterwards', () => {
  test.each(['has ended', 'was cancelled'])('encrypted catalogs are deleted when the run %s', async (how) => {
    await begin(1);
    const digest = 'a'.repeat(64);
    const keys = [0, 1].map((part) => packagePartKey(digest, part));
    const other = packagePartKey('b'.repeat(64), 0);
    await cluster.write([...keys, other].map((key) => resolveOperation(key, 'encrypted')));
    const left = async (): Promise<readonly string[]> => {
      const { agent, servers } = cluster;
      const body = await servers.answer(
        agent,
        agent.send({
          kind: 'list',
          pattern: 'shared/**',
          after: '',
          limit: 10,
          values: false,
          stale: false,
        }),
      );
      return body.kind === 'listed' ? body.futures.map(({ key }) => key) : [];
    };
    const content = JSON.stringify({ digest, parts: 2 });
    const text = JSON.stringify({
      kind: 'encrypted_catalog',
      nodes: ['web1'],
      untilMs: 1,
      id: 'c',
      content,
    });
    const signed = { text, key: 'ops', signature: '' };
    const step = stepOf('web', { work: { kind: 'apply', sections: [{ kind: 'catalog', signed }] } });
    cluster.nodes.behave = () => undefined;
    await cluster.start(runOf(planOf(step)));
    await cluster.until('all nodes have their orders', hasOrder('web3/web.1'));
    expect(await left()).toEqual([...keys, other]);
    if (how === 'has ended') cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    else
      await cluster.write([
        resolveOperation(
          planResultKey('release', 'r1'),
          textOf(writePlanResult({ outcome: 'cancelled', steps: [] })),
        ),
      ]);
    await cluster.end();
    await cluster.servers.time.run(100);
    expect(await left()).toEqual([other]);
  });

  test('what was written about runs that never existed is deleted, too', async () => {
    await begin(1);
    await cluster.start(runOf(planOf(stepOf('web'))));
    await cluster.end();
    const order = orderKey('web1', 'never', 'web.1');
    await cluster.write(
      [orderResultKey(order), planResultKey('release', 'never'), approvalKey('release', 'never', 'sure')].map(
        (key) => resolveOperation(key, '{}'),
      ),
    );
    const left = async (minutes: number): Promise<readonly string[]> => {
      await cluster.servers.time.run(minutes * minuteMs);
      cluster.nodes.work();
      return [...cluster.nodes.futures.keys()].filter((key) => key.includes('never'));
    };
    expect(await left(50)).toHaveLength(3);
    expect(await left(15)).toEqual([]);
  });

  test('the orders are deleted, and only the newest runs are kept', async () => {
    await begin(1);
    for (let number = 0; number < 52; number += 1)
      await cluster.start(runOf(planOf(stepOf('web', { targets: ['web1'] }))), `r${number}`);
    await cluster.end('r51');
    const orders = (): number =>
      [...cluster.nodes.futures.keys()].filter((key) => key.startsWith('nodes/')).length;
    expect(orders()).toBe(104);
    await cluster.servers.time.run(50 * minuteMs);
    cluster.nodes.work();
    expect(orders()).toBe(104);
    await cluster.servers.time.run(15 * minuteMs);
    cluster.nodes.work();
    expect(orders()).toBe(0);
    expect(cluster.resultOf('r0')).toBeUndefined();
    expect(cluster.resultOf('r51')?.outcome).toBe('ok');
    expect(cluster.nodes.futures.size).toBe(100);
  });
});

test.each([
  ['deep', JSON.parse(`${'['.repeat(61)}${']'.repeat(61)}`) as ParameterValue],
  ['long', 'a'.repeat(40_000)],
])('a node whose output is too %s for a parameter fails alone', async (_, value) => {
  const site = await PlanCluster.begin();
  site.nodes.behave = (node) => ({ outcome: 'changed', runs: [], data: { v: node === 'web2' ? value : 1 } });
  const values = [{ parameter: 'x', step: 'ask', path: ['v'] }];
  await site.start(runOf(planOf(stepOf('ask'), stepOf('use', { require: ['ask'], maxFailures: 1, values }))));
  await site.end();
  expect(site.resultOf()?.steps[1]).toMatchObject({
    done: ['web1', 'web3'],
    leftOut: { web2: { cause: expect.stringContaining('too large or too deeply nested') as string } },
  });
});
