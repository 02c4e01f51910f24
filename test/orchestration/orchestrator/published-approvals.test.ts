/** Four eyes for a published plan, with the real operations and minimal rights. */
import { expect, test } from 'vitest';
import {
  answerStep,
  listEvents,
  openQuestions,
  publishPlans,
  resumeRun,
  startPublished,
} from '../../../src/orchestration/operations/index.ts';
import { PublishingCluster, requesterPolicies } from './support/publishing.ts';

const deploy = `
parameters: { stage: { type: 'Enum[test, live]' } }
steps:
  - { name: first, agent: true, targets: db1 }
  - { name: gate, approve: { question: Deploy?, roles: approver } }
  - { name: web, command: deploy $stage, targets: web1 }
`;

test('requesters who are approvers too cannot approve their own run, nor one that a colleague resumes', async () => {
  const policies = {
    ...requesterPolicies,
    policies: {
      ...requesterPolicies.policies,
      approver: [
        { allow: ['get', 'list', 'await', 'subscribe'], on: 'plans/deploy/runs/**' },
        { allow: ['resolve'], on: 'plans/deploy/runs/*/approvals/*/*/*' },
      ],
    },
    bindings: [
      ...requesterPolicies.bindings,
      ...['dev', 'eve', 'bob'].map((principal) => ({ realm: 'agents', principal, policies: ['approver'] })),
    ],
  };
  const cluster = await PublishingCluster.begin({ policies });
  const { plans } = cluster;
  const asked = (run: string): Promise<void> =>
    plans.until('the run asks', () =>
      plans.nodes.futures.has(`plans/deploy/runs/${run}/approvals/gate/question`),
    );
  await cluster.act(publishPlans(cluster.as('admin', { deploy }), { plan: 'deploy' }));
  const first = await cluster.act(
    startPublished(cluster.as('dev'), { plan: 'deploy', parameters: { stage: 'live' } }),
  );
  await asked(first.run);
  const [preview] = await cluster.act(openQuestions(cluster.as('bob'), first));
  expect(preview).toMatchObject({
    startedBy: 'agents:dev',
    steps: [{}, {}, { work: 'run deploy live', targets: ['web1'] }],
  });
  expect(preview?.terms[0]).toBe('it is version 1, with the parameters {"stage":"live"}');
  await cluster.act(answerStep(cluster.as('bob'), first, { refusal: 'not today' }));
  await plans.until(
    'the run has failed',
    () => plans.nodes.futures.get(`plans/deploy/runs/${first.run}/result`)?.state === 'resolved',
  );

  const second = await cluster.act(resumeRun(cluster.as('eve'), first));
  await asked(second.run);
  for (const name of ['dev', 'eve'])
    await expect(cluster.act(answerStep(cluster.as(name), second, {}))).rejects.toThrow(
      `agents:${name} requested this run`,
    );
  await expect(
    cluster.act(answerStep(cluster.as('bob'), second, { question: preview?.question })),
  ).rejects.toMatchObject({ reason: 'run_changed' });
  expect(plans.nodes.orders).toEqual(['db1/first.1']);
  expect(await cluster.act(answerStep(cluster.as('bob'), second, {}))).toEqual({ step: 'gate', missing: 0 });
  await plans.until('the node has its order', () => plans.nodes.orders.includes('web1/web.1'));

  const { events } = await cluster.act(listEvents(cluster.as('admin')));
  expect(
    events
      .filter(({ kind, by }) => kind !== 'answered' && by.startsWith('agents:'))
      .map(({ kind, by }) => `${kind} ${by}`),
  ).toEqual([
    'published agents:admin',
    'started agents:dev',
    'refused agents:bob',
    'started agents:eve',
    'approved agents:bob',
  ]);
});
