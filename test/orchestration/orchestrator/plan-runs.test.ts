/** Finished runs cost bounded memory: what the orchestrator holds, what the store keeps, and what is refused. */
import { setImmediate } from 'node:timers/promises';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { collectGarbage } from '../../../src/lib/garbage/index.ts';
import { Listing } from '../../../src/orchestration/orchestrator/runs/listing.ts';
import { ActiveRun } from '../../../src/orchestration/orchestrator/runs/active-run.ts';
import type { RunLimits } from '../../../src/orchestration/orchestrator/run-limits.ts';
import {
  orderKey,
  orderResultKey,
  planResultKey,
  planRunKey,
  parsePlanOrOrderKey,
} from '../../../src/protocol/keys/index.ts';
import { writePlanResult, writePlanRun } from '../../../src/orchestration/plans/records/index.ts';
import type { OrderResult } from '../../../src/orchestration/plans/model/index.ts';
import { resolveTo } from '../../../src/protocol/index.ts';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { minuteMs, planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import { openPolicies, PlanCluster, textOf } from './support/plan-cluster.ts';

let cluster: PlanCluster;

const printing: OrderResult = {
  outcome: 'changed',
  runs: [],
  exitCode: 0,
  output: { text: 'line '.repeat(2000), bytes: 10_000 },
};
/** Its orders use between 30,000 and 35,000 bytes. */
const threeNodes = runOf(planOf(stepOf('web')));
const unqueued = { ...threeNodes, beside: true } as const;
const cancelled = textOf(writePlanResult({ outcome: 'cancelled', steps: [] }));

const begin = async (
  limits: Partial<RunLimits> = {},
  servers = 1,
  policies = openPolicies,
): Promise<void> => {
  cluster = await PlanCluster.begin({ servers, limits, policies });
  cluster.nodes.behave = () => printing;
};

const finish = async (...ids: readonly string[]): Promise<void> => {
  for (const id of ids) {
    await cluster.start(threeNodes, id);
    await cluster.end(id);
  }
};

const pass = async (ms: number): Promise<void> => {
  await cluster.servers.time.run(ms);
  cluster.nodes.work();
};

/** The ids of the runs that have this in the store. */
const runsWith = (...kinds: readonly string[]): readonly string[] => {
  const parts = [...cluster.nodes.futures.keys()].flatMap((key) => parsePlanOrOrderKey(key) ?? []);
  return [...new Set(parts.filter(({ kind }) => kinds.includes(kind)).map(({ run }) => run))].toSorted();
};
const withOrders = (): readonly string[] => runsWith('order', 'order_result');

/** The runs that any orchestrator reads from now on. Unlike a spy, this keeps none of them alive. */
const watchRuns = (): Map<string, WeakRef<ActiveRun>> => {
  const seen = new Map<string, WeakRef<ActiveRun>>();
  ActiveRun.prototype.changed = function (this: ActiveRun, part, ...rest) {
    seen.set(part.run, new WeakRef(this));
    changed.call(this, part, ...rest);
  };
  return seen;
};
const changed = Reflect.get(ActiveRun.prototype, 'changed');

afterEach(() => {
  ActiveRun.prototype.changed = changed;
  vi.restoreAllMocks();
});

// Promise: finished-runs-cost-bounded-memory
describe('the orchestrator', () => {
  test('holds only the runs in progress, without what their nodes have printed', async () => {
    await begin();
    const seen = watchRuns();
    await finish('r1');
    await cluster.write([resolveOperation(orderResultKey(orderKey('web1', 'never', 'web.1')), '{}')]);
    cluster.nodes.behave = (node) => (node === 'web1' ? printing : 'works');
    await cluster.start(threeNodes, 'r2');
    const key = orderKey('web1', 'r2', 'web.1');
    await cluster.until('one node is done', () => cluster.nodes.futures.has(orderResultKey(key)));
    await pass(2000);
    // An object that a WeakRef was made for stays until the next turn.
    await setImmediate();
    collectGarbage();
    expect([...seen].filter(([, run]) => run.deref() !== undefined).map(([id]) => id)).toEqual(['r2']);
    const { records } = seen.get('r2')?.deref() ?? {};
    expect(records?.facts?.orders.get(key)?.result).toEqual({ outcome: 'changed', runs: [], exitCode: 0 });
    // There is no second record, which could have the output.
    expect(records?.orders).toBe(records?.facts?.orders);
  });

  test('of a new leader loads no finished run, unless it has open orders', async () => {
    await begin({}, 3);
    await finish('r1', 'r2');
    cluster.nodes.behave = () => 'works';
    for (const id of ['r3', 'r4']) await cluster.start(unqueued, id);
    const open = orderResultKey(orderKey('web3', 'r4', 'web.1'));
    await cluster.until('the nodes work', () => cluster.nodes.futures.has(open));
    // The leader learns of the cancellation, and dies before it does anything about it.
    const decide = vi.spyOn(ActiveRun.prototype, 'decide').mockReturnValue({ writes: [], isLast: false });
    await cluster.write([resolveOperation(planResultKey('release', 'r4'), cancelled)]);
    await pass(100);
    decide.mockRestore();
    const seen = watchRuns();
    await cluster.loseLeader();
    await cluster.until(
      'the order is cancelled',
      () => cluster.nodes.futures.get(open)?.state === 'resolved',
    );
    await pass(2 * minuteMs);
    expect([...seen.keys()]).toEqual(['r3', 'r4']);
  });

  test('cancels an order of a finished run that has lost its result', async () => {
    await begin();
    await finish('r1');
    await pass(2000);
    cluster.nodes.behave = () => undefined;
    const key = orderResultKey(orderKey('web1', 'r1', 'web.1'));
    await cluster.write([{ kind: 'delete', key, preconditions: {} }]);
    await pass(2000);
    expect(textOf(cluster.nodes.futures.get(key)?.value)).toContain('"cancelled"');
  });

  test('carries out a run that was written as a sensitive value', async () => {
    await begin();
    const options = { contentType: 'application/json', sensitive: true };
    await cluster.write([resolveTo(planRunKey('release', 'r1'), writePlanRun(threeNodes), options)]);
    await cluster.end();
    expect(cluster.resultOf()?.outcome).toBe('ok');
  });
});

test('a listing is complete when the subscription has reached it, and the newer state of a key wins', () => {
  const listing = new Listing();
  expect(listing.recordIfNewer({ key: 'a', revision: 5 })).toBe(true);
  expect(listing.recordIfNewer({ key: 'a', revision: 4 })).toBe(false);
  expect(listing.recordIfNewer({ key: 'b', revision: 3 })).toBe(true);
  expect([4, 5].map((revision) => listing.isCoveredBy(revision))).toEqual([false, true]);
});

// Promise: finished-runs-cost-bounded-memory
describe('of finished runs', () => {
  test('the oldest lose their orders first when all together exceed the limit, and keep their results', async () => {
    await begin({ orderBytesMax: 80_000 });
    await finish('r1', 'r2');
    await pass(2 * minuteMs);
    expect(withOrders()).toEqual(['r1', 'r2']);
    await finish('r3', 'r4');
    await pass(3000);
    expect(withOrders()).toEqual(['r3', 'r4']);
    expect(cluster.resultOf('r1')?.steps[0]?.done).toEqual(['web1', 'web2', 'web3']);
    expect(cluster.nodes.orders).toHaveLength(12);
  });

  test('a cancellation is kept for an hour whatever the limits, so that a delayed claim fails', async () => {
    await begin({ orderBytesMax: 1000, finishedRunsMax: 1 });
    cluster.nodes.behave = (node) => ({ web1: printing, web2: 'works' as const })[node];
    await cluster.start(threeNodes, 'r1');
    const [done = '', working = '', unclaimed = ''] = ['web1', 'web2', 'web3'].map((node) =>
      orderResultKey(orderKey(node, 'r1', 'web.1')),
    );
    await cluster.until('two have begun', () =>
      [done, working].every((key) => cluster.nodes.futures.has(key)),
    );
    await cluster.write([resolveOperation(planResultKey('release', 'r1'), cancelled)]);
    await pass(1000);
    cluster.nodes.behave = () => printing;
    await finish('r2');
    await pass(55 * minuteMs);
    const left = (): readonly string[] =>
      [...cluster.nodes.futures.keys()].filter((key) => key.includes('/orders/r1/'));
    expect(left()).toEqual([working, unclaimed]);
    await pass(7 * minuteMs);
    expect(left()).toEqual([]);
    expect(runsWith('run')).toEqual(['r2']);
  });

  test('a new leader counts what the one before has left', async () => {
    await begin({ orderBytesMax: 80_000 }, 3);
    await finish('r1', 'r2');
    await cluster.loseLeader();
    await finish('r3');
    await pass(10_000);
    expect(withOrders()).toEqual(['r2', 'r3']);
  });

  test('the newest keeps its orders, however large they are', async () => {
    await begin({ orderBytesMax: 1000 });
    await finish('r1', 'r2');
    await pass(2 * minuteMs);
    expect(withOrders()).toEqual(['r2']);
  });

  test.each([{ finishedRunsMax: 2 }, { recordBytesMax: 3000 }])(
    'the oldest are deleted with their orders beyond %o',
    async (limits) => {
      await begin(limits);
      await finish('r1', 'r2', 'r3', 'r4');
      await pass(10_000);
      expect(runsWith('run', 'result', 'order', 'order_result')).toEqual(['r3', 'r4']);
    },
  );

  test('those of a busy plan go before the only one of another plan', async () => {
    await begin({ finishedRunsMax: 52 });
    const write = (plan: string, id: string): Promise<void> =>
      cluster.write([
        resolveOperation(planRunKey(plan, id), textOf(writePlanRun(threeNodes))),
        resolveOperation(planResultKey(plan, id), cancelled),
      ]);
    await write('weekly', 'a');
    for (let number = 10; number < 70; number += 1) await write('busy', `r${number}`);
    await pass(10_000);
    expect(runsWith('run').slice(0, 2)).toEqual(['a', 'r19']);
  });

  test("Bolt's runs stay while there is room, and neither they nor reruns take the place of older runs", async () => {
    await begin({ finishedRunsMax: 110 });
    const write = async (plan: string, count: number): Promise<void> => {
      for (let number = 100; number < 100 + count; number += 1)
        await cluster.write([
          resolveOperation(planRunKey(plan, `${plan}${number}`), textOf(writePlanRun(threeNodes))),
          resolveOperation(planResultKey(plan, `${plan}${number}`), cancelled),
        ]);
    };
    const counts = (): readonly number[] =>
      ['busy', 'bolt'].map((plan) => runsWith('run').filter((id) => id.startsWith(plan)).length);
    await write('busy', 55);
    await write('bolt', 70);
    await write('auto-rerun', 10);
    await pass(10_000);
    expect(counts()).toEqual([55, 55]);
    await pass(70 * minuteMs);
    expect(counts()).toEqual([50, 55]);
  });
});

// Promise: finished-runs-cost-bounded-memory
describe('a new run', () => {
  test.each([
    [{ runsMax: 2 }, '2 runs are in progress, and the limit is 2'],
    [
      { targetsMax: 8 },
      'its steps have 3 targets, runs in progress have 6, and the limit for all together is 8',
    ],
  ])('is refused beyond %o, until others have finished', async (limits, problem) => {
    await begin(limits, 3);
    cluster.nodes.behave = () => 'works';
    for (const id of ['r1', 'r2', 'r3']) await cluster.start(unqueued, id);
    await cluster.end('r3');
    expect(cluster.resultOf('r3')).toMatchObject({
      outcome: 'failed',
      cause: `the run was refused: ${problem}. Start it again when other runs have finished: futurestore plan list shows them`,
    });
    expect(withOrders()).toEqual(['r1', 'r2']);
    await cluster.loseLeader();
    cluster.nodes.behave = () => printing;
    for (const id of ['r1', 'r2']) await cluster.end(id);
    await finish('r4');
    expect(['r1', 'r2', 'r4'].map((id) => cluster.resultOf(id)?.outcome)).toEqual(['ok', 'ok', 'ok']);
  });

  test('that is alone may have more targets', async () => {
    await begin({ targetsMax: 2 });
    await finish('r1');
    expect(cluster.resultOf()?.outcome).toBe('ok');
  });

  test('waits while runs finish faster than they are deleted', async () => {
    await begin({ orderBytesMax: 40_000 });
    let most = 0;
    for (let number = 1; number <= 12; number += 1) {
      await finish(`r${number}`);
      await pass(50);
      most = Math.max(most, withOrders().length);
    }
    expect(most).toBe(4);
  });

  test('is refused if its starter has left too much that it may not delete', async () => {
    const policies: PolicyDocument = {
      ...openPolicies,
      policies: { ...openPolicies.policies, keeper: [{ deny: ['delete'], on: '**' }] },
      bindings: [...openPolicies.bindings, { realm: 'agents', principal: 'ann', policies: ['keeper'] }],
    };
    await begin({ orderBytesMax: 40_000 }, 1, policies);
    const ann = await cluster.operator('ann');
    for (const id of ['r1', 'r2', 'r3', 'r4']) {
      await cluster.start(threeNodes, id, ann);
      await cluster.end(id);
      await pass(10_000);
    }
    expect(cluster.resultOf('r4')?.cause).toContain('that cannot be deleted. Allow agents:ann to delete');
    expect(cluster.logged).toContain(
      'keeping a finished run, because the user who started it lacks permission to delete it',
    );
    await finish('r5');
    expect(cluster.resultOf('r5')?.outcome).toBe('ok');
  });
});
