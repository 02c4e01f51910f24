/** A loop that advances while a user cancels it, with the real operations and orchestrator. */
import { expect, test } from 'vitest';
import { cancelRun, runStatus, startPlan } from '../../../src/orchestration/operations/index.ts';
import { PublishingCluster } from './support/publishing.ts';

const texts = {
  main: 'steps: [{ name: web, plan: one, for_each: { node: web* } }]',
  one: 'parameters: { node: { type: String } }\nsteps: [{ name: update, command: update, targets: $node }]',
};

test('the result names the node that is really inside, although it entered after the run was read', async () => {
  const cluster = await PublishingCluster.begin();
  const { nodes } = cluster.plans;
  const admin = cluster.as('admin', texts);
  let isReleased = false;
  nodes.behave = (node) => (node === 'web1' && isReleased ? { outcome: 'changed', runs: [] } : 'works');
  const run = await cluster.act(startPlan(admin, { plan: 'main' }));
  const hasOrder = (node: string): boolean =>
    [...nodes.futures.keys()].some((key) => key.startsWith(`nodes/${node}/orders/`));
  await cluster.plans.until('web1 has its order', () => hasOrder('web1'));

  const batch: typeof admin.client.batch = async (...parameters) => {
    isReleased = true;
    while (!hasOrder('web2')) await admin.client.get('any/key', {});
    return admin.client.batch(...parameters);
  };
  const slowClient = new Proxy(admin.client, {
    get: (client, name): unknown => (name === 'batch' ? batch : Reflect.get(client, name)),
  });
  expect(await cluster.act(cancelRun({ ...admin, client: slowClient }, run))).toMatchObject({
    cancelled: true,
  });

  const { steps } = await cluster.act(runStatus(admin, run));
  expect(steps[0]?.targets.map(({ status }) => status)).toEqual(['changed', 'cancelled']);
});
