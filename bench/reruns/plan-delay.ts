/** How long a plan waits for its first order while 1,000 nodes change the Sshkeys that all of them collect. Runs are played by their writes. */
import assert from 'node:assert/strict';
import { randomBytes, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { resolveOperation, type Client } from '../../src/client/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { runIdAt } from '../../src/orchestration/plans/model/index.ts';
import { startRunWrite } from '../../src/orchestration/plans/records/index.ts';
import {
  nodeRunKey,
  orderKey,
  rerunAnswerKey,
  rerunDraftKey,
  rerunNodeKey,
  rerunSettingsKey,
} from '../../src/protocol/keys/index.ts';
import { collectionOf, MemoryPuppetDb } from '../../test/orchestration/reruns/support/memory-puppet-db.ts';
import { registerNodes } from '../plans/register-nodes.ts';
import { median } from '../statistics.ts';
import { print } from './print.ts';
import { withSite } from './with-site.ts';

const nodes = Array.from({ length: 1000 }, (_, at) => `node${at}`);
const plans = 100;
const planGapMs = 200;
const patient = { timeoutMs: 600_000 };

const recordRuns = async (client: Client, puppetDb: MemoryPuppetDb): Promise<void> => {
  for (const node of nodes) {
    const uuid = randomUUID();
    const draft = { complete: true, inputs: [puppetDb.collect(node, 'Sshkey')] };
    const record = { outcome: 'unchanged', catalog: { uuid }, inputs: [] };
    await client.batch(
      [
        resolveOperation(rerunDraftKey(node, uuid), JSON.stringify(draft), {}),
        resolveOperation(nodeRunKey(node, 'r1'), JSON.stringify(record), {}),
      ],
      patient,
    );
  }
  for (const key of [rerunAnswerKey(collectionOf('Sshkey').question), ...nodes.map(rerunNodeKey)])
    await client.await(key, patient);
};

const msUntilOrder = async (client: Client): Promise<number> => {
  const plan = planOfWork('probe', { kind: 'agent', tags: [] }, ['other'], {});
  const atMs = Date.now();
  const id = runIdAt(atMs, randomBytes(16));
  const startMs = performance.now();
  await client.batch([startRunWrite({ plan, noop: false, skip: [] }, { id, atMs })], patient);
  await client.await(orderKey('other', id, 'probe.1'), patient);
  return performance.now() - startMs;
};

const printDelays = async (client: Client, when: string, before: (plan: number) => void): Promise<void> => {
  const delays: Promise<number>[] = [];
  for (let plan = 0; plan < plans; plan += 1) {
    before(plan);
    delays.push(msUntilOrder(client));
    await sleep(planGapMs);
  }
  const delaysMs = await Promise.all(delays);
  print(`  ${when}: median`, `${median(delaysMs).toFixed(0)} ms`);
  print(`  ${when}: longest`, `${Math.max(...delaysMs).toFixed(0)} ms`);
};

export const printPlanDelays = (): Promise<void> => {
  const puppetDb = new MemoryPuppetDb();
  for (const node of nodes) puppetDb.run(node, { Sshkey: 'old' }, Date.now() - 600_000);
  return withSite(puppetDb, async (_, client) => {
    const settings = { mode: 'on', consumers_max: nodes.length };
    await client.resolve(rerunSettingsKey, JSON.stringify(settings), patient);
    await registerNodes(client, [...nodes, 'other'], patient);
    await recordRuns(client, puppetDb);
    console.log(`From the start of a plan to its first order, for ${plans} plans`);
    await printDelays(client, 'on an idle site', () => undefined);
    const changesPerPlan = nodes.length / plans;
    await printDelays(client, `while ${nodes.length} Sshkeys change`, (plan) => {
      for (const node of nodes.slice(plan * changesPerPlan, (plan + 1) * changesPerPlan))
        puppetDb.run(node, { Sshkey: 'new' }, Date.now());
    });
    const { futures } = await client.list(orderKey('*', '*', '*'), { ...patient, limit: 1000 });
    assert(futures.length > 2 * plans, 'no rerun was started');
  });
};
