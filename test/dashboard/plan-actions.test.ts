/** What a click on a button writes, if the page is a little behind. */
import { beforeEach, expect, test } from 'vitest';
import type { Client, Future } from '../../src/client/index.ts';
import { act } from '../../src/dashboard/server/actions/act.ts';
import { answerStep, rerunNode, type PlanActor } from '../../src/dashboard/server/actions/plan-actions.ts';
import { plansPicture } from '../../src/dashboard/server/views/plans-picture.ts';
import {
  approvalKey,
  orchestratorName,
  planOfWork,
  planResultKey,
  planRunKey,
  writePlanResult,
  writePlanRun,
} from '../../src/orchestration/plans/index.ts';
import type { Plan } from '../../src/orchestration/plans/index.ts';
import { FakeCluster } from '../cli/plans/support.ts';
import { FakeFacts, future, nowMs } from './support/fake-facts.ts';

const run = '20261220-0731-k3f9x2';

let cluster: FakeCluster;
let facts: FakeFacts;
let actor: PlanActor;
beforeEach(() => {
  cluster = new FakeCluster({});
  facts = new FakeFacts();
  actor = { client: cluster.client as Client, principal: 'operators:admin', nowMs: () => nowMs };
});

/** The page knows of the run, and of nothing that comes later. */
const began = (plan: Plan): void => {
  const value = writePlanRun({ plan, noop: false, skip: [] });
  facts.addPlanPart(future(planRunKey(plan.name, run), 'ann', { state: 'resolved', value }));
};

test('only the first of two answers to a question counts, and the other person is told who gave it', async () => {
  const { steps, ...plan } = planOfWork('release', { kind: 'agent', tags: [] }, [], {});
  began({ ...plan, steps: steps.map((step) => ({ ...step, work: { kind: 'approve', text: 'Go on?' } })) });
  const key = approvalKey('release', run, 'release');
  const answer = { run, step: 'release', plan: 'release' };
  const plans = plansPicture(facts.plans);
  const rejection = { code: 'REFUSED', message: 'not on a Friday' };
  const refused = future(key, 'bob', { state: 'rejected', rejection });
  const told = 'The step release asks nothing now: bob has refused release (not on a Friday).';

  // Between the question to the store and the answer.
  const batch: Client['batch'] = (operations) => {
    cluster.futures.set(key, refused);
    return (cluster.client as Client).batch(operations);
  };
  const slow = { ...actor, client: { ...actor.client, batch } };
  await expect(answerStep(slow, plans, { name: 'approve', ...answer })).rejects.toThrow(told);
  await expect(answerStep(actor, plans, { name: 'approve', ...answer })).rejects.toThrow(told);
  expect(cluster.futures.get(key)).toBe(refused);

  cluster.futures.delete(key);
  expect(await answerStep(actor, plans, { name: 'approve', ...answer })).toBe(
    'The step release is approved.',
  );
});

test('a node does again what the question has shown, and nothing else', async () => {
  began(planOfWork('release', { kind: 'agent', tags: [] }, ['web1'], {}));
  const steps = [{ name: 'release', outcome: 'changed', done: ['web1'], leftOut: {} }] as const;
  const value = writePlanResult({ outcome: 'ok', steps });
  const settled = { state: 'resolved', value, revision: 2, producer: orchestratorName } as const;
  facts.addPlanPart(future(planResultKey('release', run), '', settled));
  const plans = plansPicture(facts.plans);
  const begun: string[] = [];
  const resolve = (key: string) => {
    begun.push(key);
    return Promise.resolve({ generation: 1, state: 'resolved', revision: 3, unchanged: false } as const);
  };
  const able = { ...actor, client: { ...actor.client, resolve } };
  const request = { name: 'rerun', node: 'web1', run, step: 'release' } as const;
  await expect(rerunNode(able, plans, { ...request, run: '20261220-0700-aaaaaa' })).rejects.toThrow(
    'web1 has done something else since you have seen this',
  );
  expect(begun).toEqual([]);
  expect(await rerunNode(able, plans, request)).toContain('web1 does it again');
  expect(begun).toEqual([expect.stringMatching(/^plans\/rerun\/runs\//)]);
});

test('a node that is gone for good is forgotten, but not one that has come back, nor its values', async () => {
  const stored = ['relay', 'relay/connection', 'runs/r1', 'out/url'].map((name) =>
    future(`nodes/db1/${name}`, 'db1', { state: 'rejected' }),
  );
  const deleted: string[] = [];
  const listing = (futures: readonly Future[]) =>
    ({
      list: () => Promise.resolve({ futures, next: undefined }),
      delete: (key: string) => Promise.resolve(deleted.push(key)),
    }) as unknown as Client;
  const forget = (futures: readonly Future[]) =>
    act({ ...actor, client: listing(futures) }, plansPicture(facts.plans), { name: 'forget', node: 'db1' });
  const back = stored.map((one) => ({ ...one, state: 'pending' as const }));
  await expect(forget(back)).rejects.toThrow('db1 is there again');
  expect(deleted).toEqual([]);
  expect(await forget(stored)).toBe('db1 is forgotten.');
  expect(deleted).toEqual(['nodes/db1/relay', 'nodes/db1/relay/connection', 'nodes/db1/runs/r1']);
});
