/** Approvals with a rule in the dashboard. */
import { expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { performAction } from '../../src/dashboard/server/actions/act.ts';
import { offersFor } from '../../src/dashboard/server/actions/offers.ts';
import { plansSnapshot } from '../../src/dashboard/server/views/plans-snapshot.ts';
import { orchestratorName } from '../../src/protocol/events/index.ts';
import { planRunKey, questionKey } from '../../src/protocol/keys/index.ts';
import { writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import { FakeCluster, nodeRecordOf } from '../cli/runs/support.ts';
import { approvalOf, planOf, runOf, stepOf } from '../orchestration/plans/engine/support/plans.ts';
import { FakeFacts, nowMs, snapshotOf } from './support/fake-facts.ts';
import { approvalsView } from '../../src/dashboard/server/views/approvals.ts';

const targets = Array.from({ length: 300 }, (_, at) => `web${at}`);
const rule = { users: [], roles: ['dba'], count: 2, requesterMayAnswer: false };
const plan = planOf(
  approvalOf('gate', { work: { kind: 'approve', text: 'Deploy?', rule } }),
  stepOf('web', { work: { kind: 'command', command: 'deploy 2.4' }, targets, require: ['gate'] }),
  stepOf('undo', {
    work: { kind: 'command', command: 'undo', runAs: 'shop', envVars: { TO: '2.3' } },
    reboot: { kind: 'reboot', backWithinMs: 60_000 },
    check: { work: { kind: 'command', command: 'healthy' }, tries: 1, trySleepMs: 0 },
    concurrency: 1,
    when: [{ steps: ['web'], is: 'failed' }],
  }),
);

const asking = (tally: object, requesters?: readonly string[]) => {
  const [cluster, facts] = [new FakeCluster({ web1: nodeRecordOf() }), new FakeFacts()];
  cluster.resolve(
    planRunKey('release', 'r1'),
    writePlanRun({ ...runOf(plan), ...(requesters && { requesters }) }),
    { producer: 'sso:ann' },
  );
  const question = {
    news: { kind: 'asked' },
    id: 77,
    runGeneration: 1,
    approvedBy: [],
    ignored: [],
    ...tally,
  };
  cluster.resolve(questionKey('release', 'r1', 'gate'), Buffer.from(JSON.stringify(question)), {
    producer: orchestratorName,
  });
  for (const future of cluster.matching('plans/**')) facts.addPlanPart(future);
  const picture = plansSnapshot(facts.plans);
  const [state] = picture.runs;
  if (state === undefined) throw new Error('there is no run');
  return { cluster, picture, state };
};

test('the dialog shows all nodes, the parameters and the effect of failures, and its answer names the question', async () => {
  const { cluster, picture, state } = asking({ approvedBy: ['sso:bob'] });
  const asks = state.view().steps[0]?.asks ?? '';
  expect(asks).toBe('Deploy? (needs 2 approvals from role dba, not from the requester; approved by bob)');
  const actionsOf = (principal: string) => {
    const offers = offersFor({
      name: '',
      principal,
      revoked: new Set(),
      may: (_, key = '') => /\/gate\/sso\/(ann|bob|carol)$/.test(key),
    });
    return approvalsView(
      { plans: picture, offers },
      { window: { from: 0, count: 1 } },
    ).approvals.rows.flatMap(({ actions }) => actions);
  };
  // ann is the requester, and bob has already approved.
  expect(actionsOf('sso:ann')).toEqual([]);
  expect(actionsOf('sso:bob')).toMatchObject([{ label: 'Refuse' }]);
  expect(actionsOf('sso:eve')).toEqual([]);
  const [approve, refuse] = actionsOf('sso:carol');
  expect([approve?.request, refuse?.label]).toEqual([
    { name: 'approve', plan: 'release', run: 'r1', step: 'gate', question: 77 },
    'Refuse',
  ]);
  expect(approve?.review).toMatchObject({
    requester: 'ann',
    needs: expect.stringContaining('approved by bob'),
    terms: expect.arrayContaining(['ann started run r1']),
    steps: [
      { name: 'gate' },
      { work: 'run deploy 2.4', targets, ifFails: 'undo runs; the plan fails' },
      {
        work: 'run undo (as shop, TO="2.3"); then reboot; then check: run healthy',
        terms: ['if web is failed', '1 at a time'],
      },
    ],
  });

  const actor = {
    client: cluster.client as Client,
    principal: 'sso:carol',
    snapshot: snapshotOf(new FakeFacts()),
    nowMs: () => nowMs,
  };
  const request = { name: 'approve', plan: 'release', run: 'r1', step: 'gate' } as const;
  await expect(performAction(actor, picture, { ...request, question: 76 })).rejects.toThrow(
    'is not asking question 76',
  );
  await expect(performAction(actor, picture, request)).rejects.toThrow('review it again');
  expect(cluster.matching('plans/**')).toHaveLength(2);
});

test("a CI job's actor is named, and is offered no answer", () => {
  const { picture } = asking({}, ['console:bea', 'ci:actor/github:bea-dev']);
  const offers = offersFor({ name: 'bea', principal: 'console:bea', revoked: new Set(), may: () => true });
  expect(
    approvalsView({ plans: picture, offers }, { window: { from: 0, count: 1 } }).approvals.rows,
  ).toMatchObject([
    { triggeredBy: 'github:bea-dev', actions: [], ineligible: expect.stringContaining('You requested') },
  ]);
});

test('a decided step names the people whose answers counted', () => {
  expect(asking({ approvedBy: ['sso:bob', 'sso:dan'] }).state.answers.get('gate')).toMatchObject({
    who: 'bob, dan',
    isApproved: true,
  });
  expect(
    asking({ approvedBy: ['sso:bob'], refusal: { by: 'sso:dan', reason: '' } }).state.answers.get('gate'),
  ).toMatchObject({ who: 'dan', isApproved: false });
});
