/** A rolling step takes no member down while another one is down. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { checkedMembersMax } from '../../../../src/orchestration/plans/engine/rolling.ts';
import {
  decide,
  planOfWork,
  planView,
  type OrderFacts,
  type RunFacts,
} from '../../../../src/orchestration/plans/engine/index.ts';
import { patchTask } from '../../../../src/orchestration/plans/records/index.ts';
import type { PlanResult, Step } from '../../../../src/orchestration/plans/model/index.ts';
import { shortOrLong } from '../../../support/length.ts';
import { minuteMs, planOf, runOf, stepOf, work } from './support/plans.ts';
import { finishedOrder, offeredOrder, unclaimedOrder } from '../../../support/order-facts.ts';

const reboot = { kind: 'reboot', backWithinMs: minuteMs } as const;
const check = { work: work('healthy'), tries: 3, trySleepMs: 5000 };
const patch = { kind: 'task', name: patchTask, parameters: {}, programs: [], sums: {} } as const;

interface Site {
  /** These start no order, and the orchestrator knows that they are disconnected. */
  readonly offline: Set<string>;
  /** These start no order, although they are connected. */
  readonly hung: Set<string>;
  /** The check fails on these. */
  readonly sick: Set<string>;
  nowMs: number;
}

/** Plays a run to its end. `happens` is called before each decision, with the nodes that have been taken down so far. */
const play = (more: Partial<Step>, happens: (site: Site, taken: readonly string[]) => void) => {
  const site: Site = { offline: new Set(), hung: new Set(), sick: new Set(), nowMs: 0 };
  const orders = new Map<string, OrderFacts>();
  const run = runOf(planOf(stepOf('s', { concurrency: 1, maxFailures: 0, ...more })));
  const facts: RunFacts = { run, plan: 'release', id: 'r', startedAtMs: 0, orders, approvals: new Map() };
  const taken: string[] = [];
  const reasons = new Set<string>();
  let result: PlanResult | undefined;
  while (result === undefined) {
    happens(site, taken);
    const { nowMs } = site;
    const decision = decide({ ...facts, offline: site.offline }, nowMs);
    result = decision.result;
    for (const { key, order } of decision.orders) orders.set(key, offeredOrder(order, nowMs));
    for (const ended of decision.ordersToEnd)
      orders.set(ended.key, unclaimedOrder(orders.get(ended.key) ?? { orderedAtMs: 0 }, ended.result, nowMs));
    for (const { reason = '' } of planView(facts).steps[0]?.targets ?? []) reasons.add(reason);
    let isQuiet = decision.orders.length + decision.ordersToEnd.length === 0;
    for (const [key, open] of orders) {
      const [, node = '', , , name = ''] = key.split('/');
      if (open.result !== undefined || site.offline.has(node) || site.hung.has(node)) continue;
      if (/^s\.\d+$/.test(name)) taken.push(node);
      const fails = open.order?.work === check.work && site.sick.has(node);
      orders.set(key, finishedOrder(open, { outcome: fails ? 'failed' : 'changed', runs: [] }, nowMs));
      isQuiet = false;
    }
    if (isQuiet) site.nowMs = Math.min(nowMs + 10_000, decision.wakeAtMs ?? Infinity);
  }
  const probes = [...orders].filter(([key]) => key.includes('.probe'));
  return { taken, result, reasons: [...reasons].join('\n'), probes: probes.map(([, { order }]) => order) };
};

const steps: readonly [string, Partial<Step>][] = [
  ['a reboot', { work: reboot }],
  ['work with a reboot', { reboot }],
  ['patching', { work: patch, check }],
];

// Promise: rolling-steps
test.each(steps)('%s stops when any other member goes offline', (_, step) => {
  for (const dead of ['web1', 'web2', 'web3']) {
    const { taken, result } = play(step, (site, down) => down.length === 1 && site.offline.add(dead));
    expect([dead, taken, result.outcome]).toEqual([dead, ['web1'], 'failed']);
  }
});

test.each(steps)('%s continues when the member is back in time', (_, step) => {
  const { taken, result, reasons } = play(step, (site, down) => {
    if (down.length === 1 && site.nowMs === 0) site.offline.add('web3');
    if (site.nowMs >= 2 * minuteMs) site.offline.clear();
    expect(down.length === 1 || site.offline.size === 0).toBe(true);
  });
  expect([taken, result.outcome]).toEqual([['web1', 'web2', 'web3'], 'ok']);
  expect(reasons).toContain('waiting until web3 is known to be healthy: it has not responded yet');
});

test.each(steps)('%s starts nobody beside a member that is offline when it gets its order', (_, step) => {
  const { taken, result } = play({ ...step, concurrency: 2 }, (site) => site.offline.add('web1'));
  expect([taken, result.outcome]).toEqual([[], 'failed']);
});

test.each([
  ['its first order', {}],
  ['another try', { tries: 3, beginWithinMs: minuteMs }],
  ['a try after a pause', { tries: 2, beginWithinMs: 20_000, trySleepMs: 80_000 }],
])('a member that returns for %s is not taken down if another has gone offline since', (_, step) => {
  const { taken, result } = play({ work: reboot, ...step }, (site) => {
    if (site.nowMs === 0) site.offline.add('web1');
    if (site.nowMs >= 70_000) site.offline.add('web3');
    if (site.nowMs >= 90_000) site.offline.delete('web1');
  });
  expect([taken, result.outcome]).toEqual([[], 'failed']);
});

test('whenever members go offline and return, none is taken down beside too many, and the step ends', async () => {
  const targets = ['a', 'b', 'c', 'd', 'e'];
  const timeMs = fc.nat(20).map((tens) => tens * 10_000);
  const outage = fc.record({ node: fc.constantFrom(...targets), fromMs: timeMs, forMs: timeMs });
  const keywords = fc.record({
    concurrency: fc.integer({ min: 1, max: 4 }),
    maxFailures: fc.nat(2),
    tries: fc.integer({ min: 1, max: 3 }),
    trySleepMs: fc.constantFrom(0, 30_000),
    beginWithinMs: fc.constantFrom(20_000, 5 * minuteMs),
  });
  const holds = fc.property(keywords, outage, fc.array(outage, { maxLength: 5 }), (step, first, later) => {
    const outages = [{ ...first, fromMs: 0 }, ...later];
    let [started, down] = [0, 0];
    const { result } = play({ work: reboot, targets, ...step }, (site, taken) => {
      expect(taken.length > started ? down : 0).toBeLessThanOrEqual(step.maxFailures);
      const now = outages.filter(({ fromMs, forMs }) => fromMs <= site.nowMs && site.nowMs < fromMs + forMs);
      site.offline.clear();
      for (const { node } of now) site.offline.add(node);
      const known = now.filter(({ fromMs }) => fromMs === 0 || fromMs + 5000 <= site.nowMs);
      [started, down] = [taken.length, new Set(known.map(({ node }) => node)).size];
    });
    expect(result.outcome).not.toBe('timed_out');
    if (step.beginWithinMs > minuteMs && later.length === 0) expect(result.outcome).toBe('ok');
  });
  await fc.assert(holds, { numRuns: shortOrLong(300, 10_000) });
});

test('a member that is connected and starts no order keeps its place', () => {
  const { taken, result } = play({ reboot }, (site) => site.hung.add('web2'));
  expect([taken, result.steps[0]?.leftOut['web2']?.outcome]).toEqual([['web1'], 'timed_out']);
});

test.each([
  ['before its update', 'web3', 1, ['web1']],
  ['after its update', 'web1', 2, ['web1', 'web2']],
])('patching stops when the check fails on a member %s', (_, member, after, expected) => {
  const { taken, result } = play(
    { work: patch, check },
    (site, down) => down.length === after && site.sick.add(member),
  );
  expect(taken).toEqual(expected);
  expect(result.cause).toContain(`not started, because ${member} is down: the check failed`);
});

test('a check that fails for a moment only delays the next member', () => {
  const { result } = play({ work: patch, check }, (site, down) => {
    if (down.length === 1 && site.nowMs === 0) site.sick.add('web3');
    if (site.nowMs >= 10_000) site.sick.clear();
  });
  expect(result.outcome).toBe('ok');
});

test('the check of other work is not expected to pass before that work', () => {
  const { taken } = play({ reboot, check }, (site, down) => {
    site.sick.clear();
    for (const node of ['web1', 'web2', 'web3']) if (!down.includes(node)) site.sick.add(node);
  });
  expect(taken).toEqual(['web1', 'web2', 'web3']);
});

test('max_failures limits how many members may be down', () => {
  const step = { work: reboot, maxFailures: 1, targets: ['a', 'b', 'c', 'd'] };
  expect(play(step, (site) => site.offline.add('a')).taken).toEqual(['b', 'c', 'd']);
  expect(play(step, (site) => site.offline.add('a').add('d')).taken).toEqual([]);
});

test('a probe without a check changes nothing, and only members in doubt get one', () => {
  expect(play({ work: reboot }, () => undefined).probes).toEqual([]);
  expect(play({ work: reboot }, (site) => site.offline.add('web3')).probes).toMatchObject([{ noop: true }]);
});

test('a step that takes no member down, or all at once, waits for no other member', () => {
  for (const step of [{}, { reboot, concurrency: 3 }])
    expect(play(step, (site) => site.offline.add('web3')).taken).toEqual(['web1', 'web2']);
});

test('in a large step, only the members that are offline are checked', () => {
  const probesOf = (count: number): number =>
    play({ work: patch, check, targets: Array.from({ length: count }, (_, at) => `n${at}`) }, () => undefined)
      .probes.length;
  expect([probesOf(checkedMembersMax), probesOf(checkedMembersMax + 1)]).toEqual([32 * 31, 0]);
});

// Promise: rolling-steps
test('ad hoc patching with a concurrency stops at the first failure', () => {
  const run = runOf(planOfWork('task', patch, ['web1', 'web2'], { concurrency: 1 }));
  const failed = finishedOrder({ orderedAtMs: 0 }, { outcome: 'failed', runs: [] }, 1);
  const orders = new Map([['nodes/web1/orders/r/task.1', failed]]);
  const facts: RunFacts = { run, plan: 'task', id: 'r', startedAtMs: 0, orders, approvals: new Map() };
  expect(decide(facts, 2)).toMatchObject({ orders: [], result: { outcome: 'failed' } });
});
