/** The orchestrator has a thread of its own. Whatever happens there, the server continues. */
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { orderKey, planRunKey } from '../../src/protocol/keys/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import { ProcessCluster } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let client: Client;

/** How long the thread does nothing else when the test wants that. Far longer than the writes below take on a busy machine. */
const stallMs = 10_000;

/** Runs in each thread of the servers. In that of the orchestrator, it does what the name of a new file in this folder says. */
const saboteur = (folder: string): string => `
const { workerData } = require('node:worker_threads');
const { existsSync, rmSync } = require('node:fs');
const wanted = (name) => {
  const file = ${JSON.stringify(folder)} + '/' + name;
  if (!existsSync(file)) return false;
  rmSync(file);
  return true;
};
if (workerData?.firstConnection !== undefined)
  setInterval(() => {
    if (wanted('stall')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${stallMs});
    if (wanted('fail')) throw new Error('as the test wants');
  }, 20);`;

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  writeFileSync(cluster.path('saboteur.cjs'), saboteur(cluster.path()));
  const prefix = ['env', `NODE_OPTIONS=--require ${cluster.path('saboteur.cjs')}`];
  cluster.startServer(1, { prefix });
  await cluster.ready();
  client = await cluster.connect();
});
afterAll(() => cluster?.close());

/** Starts a run for a node that isn't there, and waits for its order. */
const order = async (run: string): Promise<void> => {
  const plan = planOfWork('release', { kind: 'agent', tags: [] }, ['web1'], {});
  await client.resolve(planRunKey(plan.name, run), writePlanRun({ plan, noop: false, skip: [] }));
  await client.await(orderKey('web1', run, `${plan.steps[0]?.name}.1`));
};

test('the thread is there once there is something to do', async () => {
  const threads = (): number => readdirSync(`/proc/${cluster.processId(1)}/task`).length;
  const before = threads();
  await order('first');
  expect(threads()).toBe(before + 1);
});

/** Lets the saboteur do this. Resolves when it has begun. */
const sabotage = async (what: 'fail' | 'stall'): Promise<void> => {
  writeFileSync(cluster.path(what), '');
  await expect.poll(() => existsSync(cluster.path(what))).toBe(false);
};

test('a decision that takes long delays no write', async () => {
  await sabotage('stall');
  const begunMs = performance.now();
  let ordered = false;
  const ordering = order('during').then(() => (ordered = true));
  for (let number = 0; number < 10; number += 1) await client.resolve(`shared/${number}`, 'a value');
  expect([performance.now() - begunMs < stallMs, ordered]).toEqual([true, false]);
  await ordering;
});

test('after an error in it, the server lives, the log says why, and plans continue', async () => {
  const process = cluster.processId(1);
  await sabotage('fail');
  await order('afterwards');
  await expect
    .poll(() => cluster.log(1))
    .toMatch(/"level":"error".*as the test wants.*the orchestrator failed/);
  expect(await cluster.metric(1, 'futurestore_orchestrator_failures_total')).toBe(1);
  expect(cluster.processId(1)).toBe(process);
});
