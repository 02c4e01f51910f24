/** The facts of a run, as they are read from its futures. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { collectGarbage } from '../../../../src/lib/garbage/index.ts';
import {
  approvalKey,
  orderKey,
  orderResultKey,
  planResultKey,
  planRunKey,
  parsePlanOrOrderKey,
} from '../../../../src/protocol/keys/index.ts';
import {
  planView,
  preparedRun,
  readRunFacts,
  resultStateOf,
  RunRecords,
  type OrderFacts,
} from '../../../../src/orchestration/plans/engine/index.ts';
import {
  withdrawnResult,
  type Order,
  type OrderResult,
} from '../../../../src/orchestration/plans/model/index.ts';
import {
  writeOrder,
  writeOrderResult,
  writePlanResult,
  writePlanRun,
} from '../../../../src/orchestration/plans/records/index.ts';
import { orchestratorName } from '../../../../src/protocol/events/index.ts';
import type { Future } from '../../../../src/protocol/index.ts';
import { approvalOf, planOf, runOf, stepOf, work } from './support/plans.ts';

const run = planRunKey('release', 'r1');
const orderAt = (node: string): string => orderKey(node, 'r1', 'web.1');

const futureOf = (
  key: string,
  value: Uint8Array | string | undefined,
  more: Partial<Future> = {},
): Future => ({
  key,
  generation: 1,
  state: value === undefined ? 'pending' : 'resolved',
  revision: 1,
  ...(value !== undefined && { value: typeof value === 'string' ? new TextEncoder().encode(value) : value }),
  contentType: 'application/json',
  sensitive: false,
  producer: 'people:ann',
  changedAtMs: 1000,
  ...more,
});

const rejected = (key: string, code: string, message: string): Future =>
  futureOf(key, undefined, { state: 'rejected', rejection: { code, message } });

const mapOf = (...futures: readonly Future[]): ReadonlyMap<string, Future> =>
  new Map(futures.map((future) => [future.key, future]));

const order: Order = { work: work('web'), noop: false, beginByMs: 5000, timeoutMs: 5000, purpose: 'a test' };
const plan = planOf(approvalOf('sure'), stepOf('web', { targets: ['web1', 'web2'] }));
const theRun = futureOf(run, writePlanRun(runOf(plan)));
const theOrder = futureOf(orderAt('web1'), writeOrder(order));

const orderFacts = (...futures: readonly Future[]): OrderFacts | undefined =>
  readRunFacts(mapOf(theRun, ...futures))?.orders.get(orderAt('web1'));

describe('the facts of a run', () => {
  test('have the parts that are there', () => {
    const refusal = rejected(approvalKey('release', 'r1', 'sure'), 'REJECTED', 'not today');
    const facts = readRunFacts(mapOf(theRun, theOrder, refusal));
    expect(facts).toMatchObject({ plan: 'release', id: 'r1', startedAtMs: 1000, run: { plan } });
    expect(facts?.result).toBeUndefined();
    expect(facts?.approvals.get('sure')).toEqual({ refused: 'not today' });
    expect(facts?.orders.get(orderAt('web1'))).toEqual({
      kind: 'offered',
      order,
      orderedAtMs: 1000,
      producer: 'people:ann',
      revision: 1,
    });
  });

  test('are missing if the run is absent or unreadable', () => {
    expect(readRunFacts(mapOf(theOrder))).toBeUndefined();
    expect(readRunFacts(mapOf(futureOf(run, 'hello')))).toBeUndefined();
    const records = new RunRecords();
    records.set({ kind: 'run', plan: 'release', run: 'r1' }, futureOf(run, '{"plan": 7}'));
    expect(records.problem).toContain('plan');
  });

  test('show how an order ended, regardless of who ended it', () => {
    const key = orderResultKey(orderAt('web1'));
    const resultOf = (future: Future): unknown => orderFacts(theOrder, future)?.result;
    const changed = { outcome: 'changed', runs: ['7f3a'] } as const;
    expect(orderFacts(theOrder, futureOf(key, undefined))).toMatchObject({ begunAtMs: 1000 });
    expect(resultOf(futureOf(key, writeOrderResult(changed)))).toEqual(changed);
    expect(resultOf(rejected(key, 'PRODUCER_LOST', 'gone'))).toMatchObject({ outcome: 'lost' });
    expect(resultOf(rejected(key, 'REJECTED', 'no disk'))).toMatchObject({
      outcome: 'failed',
      cause: 'no disk',
    });
    expect(resultOf(futureOf(key, 'done!'))).toMatchObject({ outcome: 'failed' });
    expect(orderFacts(futureOf(key, undefined))?.result).toMatchObject({ outcome: 'cancelled' });
    const restart = futureOf(orderAt('web1'), writeOrder({ ...order, work: { kind: 'restart' } }));
    expect(orderFacts(restart, rejected(key, 'PRODUCER_LOST', 'gone'))?.result?.cause).toContain(
      'supervisor',
    );
    expect(orderFacts(futureOf(orderAt('web1'), '{}'))?.result).toMatchObject({ outcome: 'failed' });
  });

  const resultKey = orderResultKey(orderAt('web1'));
  const ended = (result: Omit<OrderResult, 'runs'>, producer = 'agents:web1'): Future =>
    futureOf(resultKey, writeOrderResult({ runs: [], ...result }), { producer });
  const refusal = 'web1 does not accept command orders: its relay profile allows only agent';

  test.each<[string, Future, object]>([
    ['claimed', futureOf(resultKey, undefined), { kind: 'claimed' }],
    ['started', futureOf(resultKey, undefined, { deadlineAtMs: 9e12 }), { kind: 'started' }],
    ['withdrawn by its node', ended(withdrawnResult), { kind: 'withdrawn' }],
    ['withdrawn by the orchestrator', ended(withdrawnResult, orchestratorName), { kind: 'withdrawn' }],
    ['skipped by its node', ended({ outcome: 'skipped', cause: 'disabled' }), { kind: 'ended' }],
    ['never claimed', ended({ outcome: 'timed_out' }, orchestratorName), { kind: 'missed' }],
    ['refused', ended({ outcome: 'failed', cause: refusal }), { kind: 'refused' }],
    [
      'a failure that only prints the words of a refusal',
      ended({ outcome: 'failed', cause: refusal, output: { text: refusal, bytes: refusal.length } }),
      { kind: 'ended' },
    ],
    ['lost with its node', rejected(resultKey, 'PRODUCER_LOST', 'gone'), { kind: 'lost', mayStillRun: true }],
    ['reported as lost', ended({ outcome: 'lost' }), { kind: 'lost', mayStillRun: false }],
    [
      'cancelled after its loss',
      ended({ outcome: 'cancelled', wasLost: true }, orchestratorName),
      { kind: 'ended' },
    ],
  ])('have the state of an order that is %s', (_, result, state) => {
    expect(orderFacts(theOrder, result)).toMatchObject(state);
  });

  test('show that a run has ended, even if its result is rejected or invalid', () => {
    const key = planResultKey('release', 'r1');
    const resultOf = (future: Future): unknown => readRunFacts(mapOf(theRun, future))?.result;
    const result = { outcome: 'ok', steps: [] } as const;
    expect(resultOf(futureOf(key, undefined))).toBeUndefined();
    expect(resultOf(futureOf(key, writePlanResult(result)))).toEqual(result);
    expect(resultOf(rejected(key, 'REJECTED', 'stop!'))).toMatchObject({
      outcome: 'cancelled',
      cause: 'stop!',
    });
    expect(resultOf(rejected(key, 'DEADLINE_EXCEEDED', 'late'))).toMatchObject({ outcome: 'timed_out' });
    expect(resultOf(futureOf(key, 'stop'))).toMatchObject({ outcome: 'cancelled' });
  });

  test('stay the same whether they come together or one after the other', () => {
    const ended = futureOf(
      orderResultKey(orderAt('web1')),
      writeOrderResult({ outcome: 'changed', runs: [] }),
    );
    const records = new RunRecords();
    for (const future of [theRun, theOrder, ended]) {
      const part = parsePlanOrOrderKey(future.key);
      if (part !== undefined) records.set(part, future);
      expect(records.facts).toBeDefined();
    }
    expect(records.facts).toEqual(readRunFacts(mapOf(ended, theOrder, theRun)));
    expect(records.facts && planView(records.facts).steps[1]?.targets[0]).toMatchObject({
      status: 'changed',
    });
    const part = parsePlanOrOrderKey(theOrder.key);
    if (part !== undefined) records.set(part, undefined);
    expect(records.facts?.orders.get(orderAt('web1'))?.result?.outcome).toBe('cancelled');
  });
});

const setIn = (records: RunRecords, key: string, future: Future | undefined): void => {
  const part = parsePlanOrOrderKey(key);
  if (part !== undefined) records.set(part, future);
};

describe('the record of an order', () => {
  const [key, resultKey] = [orderAt('web1'), orderResultKey(orderAt('web1'))];
  const restart = writeOrder({ ...order, work: { kind: 'restart' } });
  const orders = [
    undefined,
    theOrder,
    futureOf(key, restart, { revision: 2, producer: orchestratorName, changedAtMs: 2000 }),
    futureOf(key, '{}', { revision: 3, changedAtMs: 3000 }),
  ];
  const results = [
    undefined,
    futureOf(resultKey, undefined, { changedAtMs: 4000 }),
    futureOf(resultKey, writeOrderResult({ outcome: 'changed', runs: [] }), { changedAtMs: 5000 }),
    rejected(resultKey, 'PRODUCER_LOST', 'gone'),
  ];
  const changes = [
    ...orders.map((future) => [key, future] as const),
    ...results.map((future) => [resultKey, future] as const),
  ];
  const after = (history: typeof changes): RunRecords['orders'] => {
    const records = new RunRecords();
    for (const change of history) setIn(records, ...change);
    return records.orders;
  };

  test('depends only on its two latest futures, whatever came before them', () => {
    let histories: (typeof changes)[] = [[]];
    for (let length = 1; length <= 4; length += 1)
      histories = histories.flatMap((history) => changes.map((change) => [...history, change]));
    for (const history of histories) {
      const [latestOrder, latestResult] = [new Map(history).get(key), new Map(history).get(resultKey)];
      const orders = after(history);
      expect(orders).toEqual(
        after([
          [key, latestOrder],
          [resultKey, latestResult],
        ]),
      );
      const stored = orders.get(key);
      expect(stored !== undefined).toBe((latestOrder ?? latestResult) !== undefined);
      if (stored === undefined) continue;
      expect([stored.producer, stored.revision]).toEqual([latestOrder?.producer, latestOrder?.revision]);
      expect(stored.orderedAtMs).toBe((latestOrder ?? latestResult)?.changedAtMs);
      expect(resultStateOf(stored).result === undefined).toBe(
        (latestResult?.state ?? 'pending') === 'pending',
      );
    }
  });

  test('keeps neither future in memory', async () => {
    const records = new RunRecords();
    const references = [theOrder, futureOf(resultKey, '{"outcome":"changed","runs":[]}')].map((original) => {
      const future = { ...original };
      setIn(records, future.key, future);
      return new WeakRef(future);
    });
    await setImmediate();
    collectGarbage();
    expect(references.map((reference) => reference.deref())).toEqual([undefined, undefined]);
    expect(records.orders.get(key)?.result?.outcome).toBe('changed');
  });
});

test('the steps of a run and its result share equal lists of nodes, and only those', () => {
  const targets = ['web1', 'web2'];
  const steps = [
    stepOf('a', { targets }),
    stepOf('b', { targets }),
    stepOf('c', { targets: targets.toReversed() }),
  ];
  const done = { name: 'a', outcome: 'unchanged', done: targets, unchanged: targets, leftOut: {} } as const;
  const facts = readRunFacts(
    mapOf(
      futureOf(run, writePlanRun(runOf(planOf(...steps)))),
      futureOf(planResultKey('release', 'r1'), writePlanResult({ outcome: 'ok', steps: [done] })),
    ),
  );
  const [a, b, c] = facts === undefined ? [] : preparedRun(facts.run, 'r1').steps;
  expect([a?.step.targets, c?.step.targets]).toEqual([targets, ['web2', 'web1']]);
  const result = facts?.result?.steps[0];
  for (const names of [b?.step.targets, result?.done, result?.unchanged]) expect(names).toBe(a?.step.targets);
  expect(b?.indexByNode).toBe(a?.indexByNode);
  expect(c?.indexByNode.get('web1')).toBe(1);
});

test('keys are classified by their role in a run', () => {
  const whose = { plan: 'release', run: 'r1' };
  expect(parsePlanOrOrderKey(run)).toEqual({ kind: 'run', ...whose });
  expect(parsePlanOrOrderKey(planResultKey('release', 'r1'))).toEqual({ kind: 'result', ...whose });
  expect(parsePlanOrOrderKey(approvalKey('release', 'r1', 'sure'))).toEqual({
    kind: 'approval',
    ...whose,
    step: 'sure',
  });
  const key = orderAt('web1');
  const order = { run: 'r1', node: 'web1', name: 'web.1', order: key };
  expect(parsePlanOrOrderKey(key)).toEqual({ kind: 'order', ...order });
  expect(parsePlanOrOrderKey(orderResultKey(key))).toEqual({ kind: 'order_result', ...order });
  for (const other of [
    'plans/release',
    'plans/release/runs/r1/result/x',
    'nodes/web1/orders/r1',
    'nodes/web1/run',
  ])
    expect(parsePlanOrOrderKey(other)).toBeUndefined();
});
