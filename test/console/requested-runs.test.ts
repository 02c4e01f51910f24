/** What the pages show of requests for a published plan, with a real orchestrator. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { planResultKey } from '../../src/protocol/keys/index.ts';
import type { PlayedNode } from '../support/played-node.ts';
import { Api } from './support/api.ts';
import { Rig } from './support/rig.ts';
import type { Visitor } from './support/visitor.ts';

const deploy = (timeout = '1h'): string => `
timeout: ${timeout}
parameters:
  version: { type: 'Integer[1, 99]' }
  batch: { type: 'Integer[1, 99]', default: 1 }
steps:
  - { name: gate, approve: Deploy? }
  - { name: web, targets: web1, apply: { shop: { version: $version, batch: $batch } } }`;
const window = { from: 0, count: 20 };

let rig: Rig;
let api: Api;
let node: PlayedNode;
let dora: Visitor;
let rose: Visitor;

beforeAll(async () => {
  rig = await Rig.start();
  node = await rig.node('web1');
  await rig.publish('deploy', deploy());
  dora = await rig.login('dora', ['developers', 'staff']);
  rose = await rig.login('rose', ['release-managers']);
  api = await Api.of(rig.visitor());
});
afterAll(() => rig.close());

const view = async (topic: object) => (await api.call(dora, 'POST /views', { topic })).json;
const runView = (run: string) => view({ kind: 'plan-run', plan: 'deploy', run, window });
const start = async (parameters: object = { version: 1 }): Promise<string> =>
  (await api.call(dora, 'POST /plans/deploy/runs', { parameters })).json.run;
const reaches = (run: string, status: string) => expect.poll(() => runView(run)).toMatchObject({ status });
const request = async (): Promise<string> => {
  const run = await start();
  await expect
    .poll(async () => (await api.call(rose, `GET /runs/${run}/questions`)).json.items)
    .toHaveLength(1);
  await reaches(run, 'waiting for approval');
  return run;
};
const answer = async (run: string, verb: string, body: object = {}): Promise<void> => {
  const [{ question }] = (await api.call(rose, `GET /runs/${run}/questions`)).json.items;
  const answered = await api.call(
    rose,
    `POST /runs/${run}/${verb}`,
    verb === 'approve' ? { question } : body,
  );
  expect(answered).toMatchObject({ status: 200 });
  await rig.admin.await(planResultKey('deploy', run));
};

test('parameters are listed in the plan’s order', async () => {
  const run = await start({ batch: 2, version: 7 });
  await reaches(run, 'waiting for approval');
  expect((await runView(run)).steps[0].approval.parameters).toEqual([
    { name: 'version', text: '7' },
    { name: 'batch', text: '2' },
  ]);
  await api.call(dora, `POST /runs/${run}/cancel`, {});
});

test('a denied request has its reason in the history', async () => {
  await start({ version: 100 });
  await expect
    .poll(async () => (await api.call(dora, 'GET /history?status=denied')).json.items)
    .toMatchObject([{ cause: expect.stringMatching(/version: must be an integer/) }]);
});

test('a failure stays the only incident until its work is repeated', async () => {
  const incidents = async () => (await view({ kind: 'now', window })).incidents.rows;
  const diskFull = [{ effect: expect.stringContaining('disk full') }];
  node.fails = 'disk full';
  const failed = await request();
  await answer(failed, 'approve');
  await reaches(failed, 'failed');
  const refused = await request();
  expect(await incidents()).toMatchObject(diskFull);
  await answer(refused, 'refuse', { reason: 'not today' });
  await reaches(refused, 'failed');
  expect(await incidents()).toMatchObject(diskFull);

  await rig.publish('deploy', deploy('1s'));
  await reaches(await start(), 'timed_out');
  expect(await incidents()).toMatchObject(diskFull);

  await rig.publish('deploy', deploy());
  node.fails = undefined;
  await answer(await request(), 'approve');
  await expect.poll(incidents).toEqual([]);
});
