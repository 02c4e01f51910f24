import { afterEach, expect, test } from 'vitest';
import { listWaits, resumeReruns } from '../../../src/orchestration/operations/index.ts';
import { writeWaitingRecord } from '../../../src/protocol/waiting/index.ts';
import type { Operation } from '../../../src/protocol/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { textOf } from './support/plan-cluster.ts';
import { record, RerunCluster } from './support/rerun-cluster.ts';

let site: RerunCluster;
afterEach(() => expect(site.plans.servers.fatal).toEqual([]));

const port = 'nodes/web1/out/port';
const canary = '{ name: canary, targets: web1, agent: true }';
const confirm = '{ name: confirm, approve: Healthy? }';
const rest = '{ name: rest, targets: web2, agent: true }';
const approval = 'plans/release/runs/r1/approvals/confirm';
const refusal: Operation = {
  kind: 'reject',
  key: approval,
  preconditions: {},
  supersede: false,
  rejection: { code: 'REFUSED', message: 'no' },
};

const begin = async (): Promise<void> => {
  site = await RerunCluster.begin();
  await site.add({ web1: {}, web2: { reads: [port] }, lb: { reads: [port] } });
};

let portNumber = 0;
/** Changes the value that web2 and lb read, and returns the nodes that are rerun for it. */
const rerunAfterChange = async (): Promise<readonly string[]> => {
  await site.pass(1000);
  await site.plans.write([record(port, { port: (portNumber += 1) })]);
  return rerunSoon();
};

const rerunSoon = async (): Promise<readonly string[]> => {
  site.ordered.length = 0;
  await site.pass(8000);
  return site.ordered
    .filter((order) => order.endsWith('/auto-rerun'))
    .map((order) => order.split('/')[0] ?? '')
    .sort();
};

// Promise: reruns-follow-plans
test('a node is held until the plan has run Puppet on it, also under a new leader, and other nodes are rerun', async () => {
  await begin();
  await site.start(`${canary}, ${confirm}, ${rest}, { name: again, approve: Done? }`);
  expect(await rerunAfterChange()).toEqual(['lb']);
  expect(await site.report('web2')).toMatchObject({
    status: 'held',
    code: 'plan',
    detail: 'run r1 of the plan release has yet to run Puppet on it, in step rest',
  });
  await site.plans.loseLeader();
  expect(await rerunSoon()).toEqual([]);
  await site.plans.write([resolveOperation(approval, 'yes')]);
  expect(await rerunSoon()).toEqual([]);
  await site.plans.loseLeader();
  expect(await rerunAfterChange()).toEqual(['lb', 'web2']);
});

test.each([
  ['its next run', () => site.run('web2')],
  ['reruns resume', () => resumeReruns(site.context(), ['web2'])],
])('after a refusal, the hold lasts until %s', async (_, release) => {
  await begin();
  await site.start(`${canary}, ${confirm}, ${rest}`);
  await site.pass(1000);
  await site.plans.write([refusal]);
  expect(await rerunAfterChange()).toEqual(['lb']);
  expect(site.plans.resultOf()?.outcome).toBe('failed');
  expect((await site.report('web2'))?.detail).toContain('run r1 of the plan release stopped before');
  await site.plans.loseLeader();
  expect(await rerunSoon()).toEqual([]);
  await release();
  await site.pass(5000);
  expect(await rerunAfterChange()).toEqual(['lb', 'web2']);
});

test('a caught refusal holds the node although the run succeeds', async () => {
  await begin();
  await site.start(
    '{ name: confirm, approve: Go?, catch_errors: true }, { name: rest, targets: web2, agent: true, when: confirm.ok }',
  );
  await site.plans.write([refusal]);
  expect(await rerunAfterChange()).toEqual(['lb']);
  expect(site.plans.resultOf()?.outcome).toBe('ok');
});

test('a failed canary holds the nodes after it, but is itself rerun', async () => {
  await begin();
  site.manifests.set('lb', { reads: [port], fails: true });
  await site.start(`{ name: canary, targets: lb, agent: true }, ${rest}`);
  await site.pass(1000);
  site.manifests.set('lb', { reads: [port] });
  expect(await rerunAfterChange()).toEqual(['lb']);
  expect(site.plans.resultOf()?.outcome).toBe('failed');
});

test.each([
  ['a noop step', `${confirm}, { name: rest, targets: web2, agent: true, noop: true }`, {}],
  ['a noop run', `{ name: hang, targets: web1, agent: true }, ${rest}`, { noop: true }],
  ['a skipped step', `${confirm}, ${rest}`, { skip: ['rest'] }],
  ['a command', `${confirm}, { name: rest, targets: web2, command: id }`, {}],
  [
    'a step whose condition is false',
    `${canary}, { name: undo, targets: web2, agent: true, when: canary.failed }, ${confirm}`,
    {},
  ],
  [
    'a step that an earlier run has done',
    `${confirm}, ${rest}`,
    { resumes: { run: 'r0', done: { rest: ['web2'] } } },
  ],
])('%s holds no node', async (_, steps, options) => {
  await begin();
  await site.start(steps, options);
  expect(await rerunAfterChange()).toEqual(['lb', 'web2']);
  expect(site.plans.resultOf()).toBeUndefined();
});

test('a run that waits in the queue holds no node', async () => {
  await begin();
  const hang = '{ name: hang, targets: web1, command: id, concurrency: 1 }';
  await site.start(hang);
  await site.start(`${hang}, ${rest}`, {}, 'r2');
  expect(await rerunAfterChange()).toEqual(['lb', 'web2']);
});

test('a viewer who may not see the plan still gets an answer', async () => {
  await begin();
  await site.start(`${confirm}, ${rest}`);
  await rerunAfterChange();
  expect(await site.report('web2', (key) => !key.startsWith('plans/release'))).toMatchObject({
    status: 'waiting',
  });
});

test.each([
  ['after it', rest, true],
  [
    'beside it',
    `{ ${confirm.slice(1, -1)}, require: [] }, { name: rest, targets: web2, agent: true, require: confirm }`,
    false,
  ],
])('waits explains a canary that awaits the value of a node in a step %s', async (_, later, isStalled) => {
  await begin();
  await site.start(`{ name: hang, targets: web1, agent: true }, ${later}`);
  const waiting = writeWaitingRecord({ waits: [{ kind: 'sets', sets: [['nodes/web2/out/url']] }], owes: [] });
  await site.plans.write([resolveOperation('nodes/web1/waiting/run1', textOf(waiting))]);
  await site.pass(1000);
  const [missing] = (await listWaits(site.context(), { pattern: '**' })).missing;
  expect(missing?.isStalled).toBe(isStalled);
  expect(missing?.explanation).toBe(
    isStalled
      ? 'nodes/web2/out/url has not been declared; run r1 of the plan release holds web2, even for reruns, until step rest, which comes after the waiting step hang'
      : 'nodes/web2/out/url has not been declared, but web2 still has work in the plan release',
  );
});
