import { assert, describe, expect, test, vi } from 'vitest';
import { newRun, shownDetails, shownEntry, withResult, withRun } from '../../src/console/history/records.ts';
import { notificationOfEvent } from '../../src/console/notifications/run-events.ts';
import { planSymptoms } from '../../src/dashboard/server/incidents/plan-symptoms.ts';
import { archivedRunView } from '../../src/dashboard/server/views/archived-run.ts';
import type { LazySnapshot } from '../../src/dashboard/server/views/lazy-snapshot.ts';
import { planRunsView, planRunView } from '../../src/dashboard/server/views/plans.ts';
import { heldProducers } from '../../src/orchestration/operations/waits/held-producers.ts';
import { IndexedRun } from '../../src/orchestration/orchestrator/runs/run-index.ts';
import { orchestratorName } from '../../src/protocol/events/index.ts';
import { planResultKey, planRunKey, questionKey } from '../../src/protocol/keys/index.ts';
import { planView, preparedRun } from '../../src/orchestration/plans/engine/index.ts';
import {
  writeOrder,
  writeOrderResult,
  writePlanResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import type { Future } from '../../src/protocol/index.ts';
import { planText, started, step, subPlan, type Rollout } from '../orchestration/plans/loops/support.ts';
import { allRights, FakeFacts, future, nowMs, snapshotOf } from './support/fake-facts.ts';

const drain = 'name: drain, command: drain $node, targets: lb';
const update = step('update', '$node');

const rolloutOver = (count: number, limits: string, ...steps: readonly string[]): Rollout =>
  started(planText('', `name: web, plan: one, for_each: { node: web* }, ${limits}`), subPlan(...steps), [
    'lb',
    ...Array.from({ length: count }, (_, index) => `web${index + 1}`),
  ]);

const stored = (key: string, value: Uint8Array): Future =>
  future(key, orchestratorName, { state: 'resolved', value, changedAtMs: nowMs });

const futuresOf = ({ model: { run, orders, result } }: Rollout): readonly Future[] => [
  stored(planRunKey('main', 'r1'), writePlanRun(run)),
  ...[...orders].flatMap(([key, facts]) => [
    ...(facts.order ? [stored(key, writeOrder(facts.order))] : []),
    ...(facts.result ? [stored(`${key}/result`, writeOrderResult(facts.result))] : []),
  ]),
  ...(result ? [stored(planResultKey('main', 'r1'), writePlanResult(result))] : []),
];

const snapshotWith = (rollout: Rollout): LazySnapshot => {
  const facts = new FakeFacts();
  facts.nowMs = nowMs;
  for (const part of futuresOf(rollout)) facts.addPlanPart(part);
  return snapshotOf(facts, allRights);
};

const topic = { plan: 'main', run: 'r1', window: { from: 0, count: 50 } };
const namesOn = (page: { readonly steps: readonly { readonly name: string }[] }): readonly string[] =>
  page.steps.map(({ name }) => name);

/** The drain of web2 fails on the balancer. */
const failedRollout = (): Rollout => {
  const rollout = rolloutOver(4, 'concurrency: 1', drain, update);
  rollout.finish('web.drain@web2 lb');
  return rollout;
};

describe("a loop on the run's page", () => {
  test.each([2, 100])('names the run that its %i nodes wait for', (count) => {
    const facts = new FakeFacts();
    facts.nowMs = nowMs;
    const { run } = rolloutOver(count, 'concurrency: 1', drain, update).model;
    facts.addPlanPart(stored(planRunKey('main', 'r1'), writePlanRun(run)));
    const wait = stored(questionKey('main', 'r1', 'web'), Buffer.from('{"waitsForRun":"r0"}'));
    facts.addPlanPart({ ...wait, producer: orchestratorName });
    expect(JSON.stringify(planRunView(snapshotOf(facts, allRights), topic))).toContain('waiting for run r0,');
  });

  test('shows a queued run as waiting, also in the list', () => {
    const facts = new FakeFacts();
    const { run } = rolloutOver(2, 'concurrency: 1', drain, update).model;
    facts.addPlanPart(stored(planRunKey('main', 'r1'), writePlanRun(run)));
    const place = stored(
      questionKey('main', 'r1', 'web'),
      Buffer.from('{"state":"waiting","waitsForRun":"r0"}'),
    );
    facts.addPlanPart({ ...place, producer: orchestratorName });
    const snapshot = snapshotOf(facts, allRights);
    expect(planRunView(snapshot, topic)).toMatchObject({ status: 'waiting', waitsForRun: 'r0' });
    expect(JSON.stringify(planRunsView(snapshot, { window: { from: 0, count: 1 } }))).toContain(
      '"status":"waiting","detail":"waiting for run r0"',
    );
  });

  test('is one small row with 1,000 nodes, and leads to the steps of each', () => {
    const rollout = rolloutOver(
      1000,
      'concurrency: 1',
      drain,
      update,
      step('c', '$node'),
      step('d', '$node'),
      step('e', 'lb'),
    );
    const snapshot = snapshotWith(rollout);
    const page = planRunView(snapshot, topic);
    expect(page.steps).toMatchObject([
      {
        name: 'web',
        counts: [{ count: 1 }, { status: 'waiting', count: 999 }],
        notable: [
          {
            node: 'web1',
            reason: expect.stringMatching(/^at step web.drain, on lb/) as string,
            steps: 'web@web1',
            beganAtMs: nowMs,
          },
        ],
      },
    ]);
    expect(JSON.stringify(page).length).toBeLessThan(3000);
    expect(namesOn(planRunView(snapshot, { ...topic, step: 'web@web700' })).slice(0, 3)).toEqual([
      'web',
      'web.drain@web700',
      'web.update@web700',
    ]);
  });

  test('shows the steps of the node that failed, with their output', () => {
    expect(planRunView(snapshotWith(failedRollout()), topic).steps).toMatchObject([
      { name: 'web', status: 'failed' },
      { name: 'web.drain@web2', status: 'failed', isInLoop: true, output: 'open' },
      { name: 'web.update@web2', status: 'skipped' },
    ]);
  });

  test('does not parse a run in progress again to find out whether it can be resumed', () => {
    const facts = new FakeFacts();
    const value = writePlanRun(rolloutOver(2, 'concurrency: 1', drain, update).model.run);
    const run = stored(planRunKey('main', 'r1'), value);
    const readValue = vi.fn<() => Uint8Array>(() => value);
    facts.addPlanPart(Object.defineProperty(run, 'value', { get: readValue }));
    expect(planRunView(snapshotOf(facts, allRights), topic).status).toBe('running');
    expect(readValue).toHaveBeenCalledOnce();
  });

  test("keeps the engine's caches only while the run is in progress", () => {
    const keepsCaches = (rollout: Rollout): boolean => {
      const [state] = snapshotWith(rollout).plans.runs;
      assert(state !== undefined);
      const before = preparedRun(state.facts.run, 'r1');
      state.view();
      return preparedRun(state.facts.run, 'r1') === before;
    };
    expect(keepsCaches(rolloutOver(2, 'concurrency: 1', drain, update))).toBe(true);
    expect(keepsCaches(failedRollout())).toBe(false);
  });

  test('offers the approval that a node waits for', () => {
    const rollout = rolloutOver(3, 'concurrency: 1', 'name: sure, approve: Update $node?', update);
    expect(planRunView(snapshotWith(rollout), topic).steps).toMatchObject([
      { name: 'web' },
      {
        approval: { question: 'Update web1?' },
        actions: [{ request: { name: 'approve', step: 'web.sure@web1' } }, {}],
      },
    ]);
  });
});

describe('a failure inside a loop is reported once', () => {
  test('in incidents, while the run continues', () => {
    const rollout = rolloutOver(4, 'max_failures: 3', update);
    rollout.end('web.update@web1 web1', 'failed');
    rollout.end('web.update@web2 web2', 'failed');
    expect(planSymptoms(snapshotWith(rollout)).map(({ broken }) => broken)).toEqual([['web1', 'web2']]);
  });

  test('in incidents, after the run', () => {
    expect(planSymptoms(snapshotWith(failedRollout()))).toMatchObject([
      { broken: ['lb'], blocked: [new Set(['web2', 'web3', 'web4'])] },
    ]);
  });

  test('in the notification', async () => {
    const futures = futuresOf(failedRollout());
    const client = { get: (wanted: string) => Promise.resolve(futures.find(({ key }) => key === wanted)) };
    const event = {
      id: 'e',
      number: 1,
      kind: 'ended',
      atMs: nowMs,
      by: 'x',
      plan: 'main',
      run: 'r1',
      outcome: 'failed',
    } as const;
    expect((await notificationOfEvent(client, event))?.data).toMatchObject({
      failed_steps: ['web.drain@web2'],
      failed_nodes: ['lb'],
    });
  });

  test('in the history, whose page also shows one node at a time', () => {
    const rollout = failedRollout();
    const { result } = rollout;
    if (result === undefined) throw new Error('the run has not finished');
    const { summary, details } = withResult(
      withRun(newRun('main', 'r1', nowMs), rollout.model.run, 1),
      result,
      nowMs,
    );
    expect(summary).toMatchObject({ nodeCount: 5, failedCount: 1 });
    const archived = shownDetails(shownEntry(summary), details);
    const { offers } = snapshotWith(rollout);
    expect(namesOn(archivedRunView(archived, topic, offers))).toEqual([
      'web',
      'web.drain@web2',
      'web.update@web2',
    ]);
    expect(namesOn(archivedRunView(archived, { ...topic, step: 'web@web1' }, offers))).toContain(
      'web.update@web1',
    );
  });
});

test("a node that waits in a loop's only slot for a queued node is known to hold it up", () => {
  const { model } = rolloutOver(2, 'concurrency: 1', 'name: puppet, agent: true, targets: $node');
  const wait = { kind: 'sets', sets: [['nodes/web2/out/url']], what: 'File[a]' } as const;
  const waiting = {
    key: 'nodes/web1/waiting/1',
    revision: 1,
    principal: 'agents:web1',
    record: { run: '1', waits: [wait], owes: [] },
  };
  expect(heldProducers(model, planView(model), [waiting]).get('web2')).toMatchObject({
    step: 'web.puppet@web2',
    blockedStep: 'web.puppet@web1',
  });
});

test('the limit on finished runs applies to the size that readers must parse', () => {
  const rollout = rolloutOver(200, 'concurrency: 1', drain, update);
  rollout.cancel();
  const indexed = new IndexedRun('r1');
  const futures = futuresOf(rollout);
  for (const [kind, record] of [
    ['run', futures[0]],
    ['result', futures.at(-1)],
  ] as const)
    indexed.setRecord({ kind, plan: 'main', run: 'r1' }, record?.key ?? '', record);
  expect(indexed.recordBytes).toBeGreaterThan(JSON.stringify([rollout.model.run, rollout.result]).length);
});
