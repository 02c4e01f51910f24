/** What an operator reads first, for each way in which a value can fail to come. */
import { beforeEach, expect, test } from 'vitest';
import { offersFor } from '../../src/dashboard/server/actions/offers.ts';
import { noRights } from '../../src/dashboard/server/actions/rights.ts';
import { nowView } from '../../src/dashboard/server/views/now.ts';
import { LazySnapshot } from '../../src/dashboard/server/views/lazy-snapshot.ts';
import { orderKey, orderResultKey, planRunKey } from '../../src/protocol/keys/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { writeOrder, writeOrderResult, writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import { connectionKey } from '../../src/orchestration/waits/index.ts';
import { FakeFacts, future, nowMs } from './support/fake-facts.ts';

const minuteMs = 60_000;
const key = 'nodes/db1/out/url';

let facts: FakeFacts;
beforeEach(() => {
  facts = new FakeFacts();
  facts.addWait('web1', [key]);
});

/** The relay of db1 has been started an hour ago. */
const db1Is = (there: 'there' | 'away', value: Parameters<typeof future>[2] = {}): void => {
  const nodeRecord = { version: '1', takes: ['agent'] as const, variables: {}, start: '1' };
  const startedAtMs = nowMs - 60 * minuteMs;
  const gone = there === 'away' ? { producerGoneSinceMs: nowMs - 9 * minuteMs } : {};
  const connection = future(connectionKey('db1'), 'db1', { changedAtMs: startedAtMs, ...gone });
  facts.nodes = {
    ...facts.nodes,
    nodeRecords: new Map([['db1', { ...nodeRecord, writtenAtMs: startedAtMs }]]),
    connections: new Map([['db1', connection]]),
  };
  facts.states.set(key, future(key, 'db1', { changedAtMs: nowMs - 13 * minuteMs, ...value }));
};

const read = (): readonly string[] => {
  const offers = offersFor({ ...noRights, may: () => true });
  const { rows } = nowView(new LazySnapshot(facts, () => offers), { from: 0, count: 10 }).incidents;
  return rows.map(({ what, effect, actions }) =>
    [`${what}.`, effect, ...actions.map(({ label }) => `[${label}]`)].join(' '),
  );
};

test('the producer came back, and no run of it makes the value', () => {
  db1Is('there');
  facts.addRun('db1', 'r1', { outcome: 'changed' }, nowMs - 3 * minuteMs);
  expect(read()).toEqual([
    'db1 stopped before it published its url. web1 is waiting for it. [Run Puppet on db1]',
  ]);
});

test('the relay of the producer has lost its directory, and is there again', () => {
  const gone = { producerGoneSinceMs: nowMs - 2 * minuteMs, producerLostAtMs: nowMs + 8 * minuteMs };
  db1Is('there', gone);
  expect(read()).toEqual([
    'db1 stopped before it published its url. web1 is waiting for it. [Run Puppet on db1]',
  ]);
  // What only a person at the machine can do has no button.
  db1Is('away', gone);
  expect(read()).toEqual(['db1 is offline. web1 is waiting for its url.']);
});

test('the run that was to make the value has failed: that is the cause', () => {
  db1Is('there');
  const outcome = { outcome: 'failed', cause: 'Service[postgresql] failed: exit code 1' };
  facts.addRun('db1', 'r1', outcome, nowMs - 3 * minuteMs);
  expect(read()).toEqual([
    'db1 failed. Service[postgresql] failed: exit code 1. web1 is waiting for db1’s url. [Run Puppet on db1]',
  ]);
});

test('the value has expired', () => {
  db1Is('there', { state: 'expired', expiresAtMs: nowMs - 4 * minuteMs });
  expect(read()).toEqual(['db1 let its url expire. web1 is waiting for it. [Run Puppet on db1]']);
});

test('the producer has been away for so long that its value was given up', () => {
  const rejection = { code: 'PRODUCER_LOST', message: 'its connection was lost' };
  db1Is('away', { state: 'rejected', rejection });
  facts.addRun('db1', 'r1', { outcome: 'lost' }, nowMs - 5 * minuteMs);
  expect(read()).toEqual(['db1 is offline. web1 is waiting for db1’s url.']);
});

test('no client waits for an offline node', () => {
  facts = new FakeFacts();
  db1Is('away', { state: 'resolved' });
  expect(read()).toEqual(['db1 is offline. No client is waiting for it. [Forget db1]']);
});

test('a node that a plan is rebooting is no incident', () => {
  facts = new FakeFacts();
  db1Is('away', { state: 'resolved' });
  const work = { kind: 'reboot', backWithinMs: 10 * minuteMs } as const;
  const plan = planOfWork('reboot', work, ['db1'], {});
  const order = { work, noop: false, beginByMs: nowMs, timeoutMs: 10 * minuteMs, purpose: 'reboot' };
  const orderAt = orderKey('db1', 'r1', 'reboot.1');
  const add = (at: string, value: Uint8Array): void =>
    facts.addPlanPart(future(at, 'admin', { state: 'resolved', value, changedAtMs: nowMs - minuteMs }));
  add(planRunKey('reboot', 'r1'), writePlanRun({ plan, noop: false, skip: [] }));
  add(orderAt, writeOrder(order));
  facts.addPlanPart(future(orderResultKey(orderAt), 'db1', { changedAtMs: nowMs - minuteMs }));
  expect(read()).toEqual([]);
  add(orderResultKey(orderAt), writeOrderResult({ outcome: 'changed', runs: [] }));
  expect(read()).toEqual(['db1 is offline. No client is waiting for it. [Forget db1]']);
});
