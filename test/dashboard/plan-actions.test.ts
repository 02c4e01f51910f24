/** What a click on a button writes. The page may be behind, and a request need not come from a button that was offered. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import type { ActionRequest } from '../../src/dashboard/models/index.ts';
import { performAction } from '../../src/dashboard/server/actions/act.ts';
import { plansSnapshot } from '../../src/dashboard/server/views/plans-snapshot.ts';
import { approvalKey, nodeRecordKey, planResultKey, planRunKey } from '../../src/protocol/keys/index.ts';
import { orchestratorName } from '../../src/protocol/events/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import {
  writeNodeRecord,
  writePlanResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import type { Plan, PlanResult, Work } from '../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey, signWork } from '../../src/orchestration/work/index.ts';
import { nodeRecordOf, FakeCluster } from '../cli/runs/support.ts';
import { FakeFacts, future, nowMs, snapshotOf } from './support/fake-facts.ts';

const run = '20261220-0731-k3f9x2';
const agent: Work = { kind: 'agent', tags: [] };

let cluster: FakeCluster;
let facts: FakeFacts;
beforeEach(() => {
  cluster = new FakeCluster({ web1: nodeRecordOf() });
  facts = new FakeFacts();
});

const click = (request: ActionRequest, overrides: Partial<Client> = {}): Promise<string> => {
  const state = { kind: 'connected', server: { serverName: 'one', principal: 'operators:admin' } };
  const client = { ...cluster.client, state, ...overrides } as Client;
  return performAction(
    { client, principal: 'operators:admin', snapshot: snapshotOf(facts), nowMs: () => nowMs },
    plansSnapshot(facts.plans),
    request,
  ).then(({ text }) => text);
};

/** The page sees this, and nothing that is written later. */
const write = (key: string, value: Uint8Array, producer: string): void => {
  cluster.resolve(key, value, { producer });
  for (const one of cluster.matching(key)) facts.addPlanPart(one);
};

const started = (plan: Plan): void =>
  write(planRunKey(plan.name, run), writePlanRun({ plan, noop: false, skip: [] }), 'operators:ann');

const finished = (work: Work, outcome: 'ok' | 'failed' = 'failed'): void => {
  started(planOfWork('release', work, ['web1'], {}));
  const step: PlanResult['steps'][number] =
    outcome === 'ok'
      ? { name: 'release', outcome: 'changed', done: ['web1'], leftOut: {} }
      : { name: 'release', outcome, done: [], leftOut: { web1: { outcome, cause: 'it broke' } } };
  write(planResultKey('release', run), writePlanResult({ outcome, steps: [step] }), orchestratorName);
};

const newRuns = (): readonly string[] =>
  cluster.matching('plans/*/runs/*').flatMap(({ key }) => (key.endsWith(run) ? [] : [key]));

const resume = { name: 'resume', plan: 'release', run } as const;
const rerun = { name: 'rerun', node: 'web1', run, step: 'release' } as const;

test('only the first of two answers to a question counts, and the other person sees who gave it', async () => {
  const { steps, ...plan } = planOfWork('release', agent, [], {});
  started({ ...plan, steps: steps.map((step) => ({ ...step, work: { kind: 'approve', text: 'Go on?' } })) });
  const key = approvalKey('release', run, 'release');
  const approve = { name: 'approve', run, step: 'release', plan: 'release' } as const;
  const rejection = { code: 'REFUSED', message: 'not on a Friday' };
  const refused = future(key, 'bob', { state: 'rejected', rejection });
  const told = 'Step release is not waiting for approval: bob already refused release (not on a Friday).';

  // Between the question to the store and the answer.
  const batch: Client['batch'] = (operations) => {
    cluster.futures.set(key, refused);
    return (cluster.client as Client).batch(operations);
  };
  await expect(click(approve, { batch })).rejects.toThrow(told);
  await expect(click(approve)).rejects.toThrow(told);
  expect(cluster.futures.get(key)).toBe(refused);

  cluster.futures.delete(key);
  expect(await click(approve)).toBe('Step release was approved.');
});

test('a node does again what the question has shown, and nothing else', async () => {
  finished(agent, 'ok');
  await expect(click({ ...rerun, run: '20261220-0700-aaaaaa' })).rejects.toThrow(
    'web1 has run another step since this dialog was opened',
  );
  expect(newRuns()).toEqual([]);
  expect(await click(rerun)).toContain('to repeat the step on web1');
  expect(newRuns()).toEqual([expect.stringMatching(/^plans\/rerun\/runs\//)]);
});

describe.each([resume, rerun, { name: 'run', nodes: ['web1'] } as const])('$name', (request) => {
  test('starts a run only while the node accepts the work', async () => {
    finished(agent);
    cluster.resolve(nodeRecordKey('web1'), writeNodeRecord(nodeRecordOf({ takes: ['apply'] })));
    await expect(click(request)).rejects.toThrow('web1 does not accept agent orders');
    expect(newRuns()).toEqual([]);
    cluster.resolve(nodeRecordKey('web1'), writeNodeRecord(nodeRecordOf()));
    await click(request);
    expect(newRuns()).toHaveLength(1);
  });
});

test.each([resume, rerun])('$name refuses signed work, also if no button has offered it', async (request) => {
  const content = { kind: 'update', nodes: ['web1'], untilMs: nowMs + 1000, id: run, content: '{}' } as const;
  finished({ kind: 'update', signed: signWork(content, 'ann', makeOperatorKey().privateKey) });
  await expect(click(request)).rejects.toThrow('signed work can run only once');
  expect(newRuns()).toEqual([]);
});

test('a node that was left half-way is named in the dialog, and nothing starts before that was seen', async () => {
  const plan = planOfWork('release', agent, ['web1'], { concurrency: 1 });
  started({ ...plan, steps: plan.steps.flatMap((step) => [{ ...step, name: 'drain' }, step]) });
  const steps: PlanResult['steps'] = [
    { name: 'drain', outcome: 'changed', done: ['web1'], leftOut: {} },
    { name: 'release', outcome: 'failed', done: [], leftOut: { web1: { outcome: 'failed' } } },
  ];
  write(planResultKey('release', run), writePlanResult({ outcome: 'failed', steps }), orchestratorName);
  const plans = plansSnapshot(facts.plans);
  const shown = plans.runs[0]?.resumption()?.warnings ?? [];
  expect(shown).toEqual([expect.stringContaining('continues at step release without repeating drain')]);

  const state = { kind: 'connected', server: { serverName: 'one', principal: 'operators:admin' } };
  const actor = {
    client: { ...cluster.client, state } as Client,
    principal: 'operators:admin',
    snapshot: snapshotOf(facts),
    nowMs: () => nowMs,
  };
  expect(await performAction(actor, plans, resume, [])).toMatchObject({ isHeld: true, warnings: shown });
  expect(newRuns()).toEqual([]);
  await performAction(actor, plans, resume, shown);
  expect(newRuns()).toHaveLength(1);
});

test('a run that has succeeded is not resumed', async () => {
  finished(agent, 'ok');
  await expect(click(resume)).rejects.toThrow('succeeded, so there is nothing to resume');
  expect(newRuns()).toEqual([]);
});

test('a decommissioned node is forgotten, but not a node that has returned', async () => {
  const keys = ['relay', 'relay/connection', 'runs/r1', 'out/url'].map((name) => `nodes/db1/${name}`);
  const store = (state: 'pending' | 'rejected'): void => {
    for (const key of keys) cluster.futures.set(key, future(key, 'db1', { state }));
  };
  const left = (): readonly string[] => cluster.matching('nodes/db1/**').map(({ key }) => key);
  store('pending');
  await expect(click({ name: 'forget', node: 'db1' })).rejects.toThrow('db1 is connected again');
  store('rejected');
  await expect(click({ name: 'forget', node: '*' })).rejects.toThrow('* is not a valid node name');
  expect(left()).toEqual(keys);
  expect(await click({ name: 'forget', node: 'db1' })).toBe('The records of db1 were deleted.');
  expect(left()).toEqual(['nodes/db1/out/url']);
});
