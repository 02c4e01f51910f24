import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { addSchedule, planTexts, startPlan } from '../../../src/orchestration/operations/index.ts';
import type { PlayedNode } from '../../support/played-node.ts';
import { Api } from '../support/api.ts';
import { Rig } from '../support/rig.ts';
import type { Visitor } from '../support/visitor.ts';

const deploy = String.raw`
parameters:
  version: { type: 'Pattern[/\A[0-9][0-9.]*\z/]' }
  prototype: { type: Boolean, default: false }
steps:
  - name: gate
    approve: { question: Deploy $version?, roles: [release-managers] }
  - name: web
    require: gate
    targets: web1
    apply: { shop: { version: $version, beta: $prototype } }
`;

const plain = 'steps: [{ name: web, targets: web1, apply: shop }]';

let rig: Rig;
let api: Api;
let node: PlayedNode;
let dora: Visitor;
let rose: Visitor;
let vera: Visitor;

beforeAll(async () => {
  rig = await Rig.start();
  node = await rig.node('web1');
  await Promise.all([rig.publish('deploy', deploy), rig.publish('payroll', plain)]);
  dora = await rig.login('dora', ['developers']);
  rose = await rig.login('rose', ['release-managers']);
  vera = await rig.login('vera', ['staff']);
  api = await Api.of(rig.visitor());
});
afterAll(() => rig.close());
beforeEach(() => {
  node.fails = undefined;
});

const start = async (parameters: object = { version: '1' }): Promise<string> =>
  (await api.call(dora, 'POST /plans/deploy/runs', { parameters })).json.run;

const approve = async (run: string): Promise<void> => {
  const questions = async () => (await api.call(rose, `GET /runs/${run}/questions`)).json.items;
  await expect.poll(questions).toHaveLength(1);
  const [{ question }] = await questions();
  expect((await api.call(rose, `POST /runs/${run}/approve`, { question })).json).toEqual({
    step: 'gate',
    missing: 0,
  });
};

test('one person requests a run, another approves it, and a long poll ends with it', async () => {
  const parameters = { version: '2.4', prototype: true };
  expect((await api.call(dora, 'POST /plans/deploy/preview', { parameters })).json).toMatchObject({
    nodes: ['web1'],
  });
  const started = await api.call(dora, 'POST /plans/deploy/runs', { parameters });
  const { run } = started.json;
  expect([started.status, started.headers.get('location')]).toEqual([
    201,
    `/api/v1/runs/${encodeURIComponent(run)}`,
  ]);
  const ended = api.call(dora, `GET /runs/${run}?wait=60`);
  expect((await api.call(dora, `GET /runs/${run}?wait=1`)).json).toMatchObject({ status: 'running' });
  const [asked] = (await api.call(rose, `GET /runs/${run}/questions`)).json.items;
  expect(asked.steps[1].work).toMatch(/2\.4.*true/);
  expect((await api.call(dora, `POST /runs/${run}/approve`, { question: asked.question })).status).toBe(403);
  expect((await api.call(rose, `POST /runs/${run}/approve`)).json).toMatchObject({
    status: 400,
    reason: 'invalid_request',
  });
  await approve(run);
  expect((await ended).json).toMatchObject({
    status: 'ok',
    steps: [{}, { targets: [{ node: 'web1', status: 'changed' }] }],
  });
});

// Promise: requests-start-once
test('an Idempotency-Key starts one run, also on two consoles at once, and never one with other parameters', async () => {
  const other = await rig.startConsole();
  const body = JSON.stringify({ parameters: { version: '3' } });
  const headers = { 'content-type': 'application/json', 'idempotency-key': 'pipeline 7' };
  const answers = await Promise.all(
    [rig.url, other.url, rig.url].map(async (url) => {
      const response = await dora.fetch(`${url}/api/v1/plans/deploy/runs`, { method: 'POST', headers, body });
      return (await response.json()) as { readonly run: string; readonly warnings?: readonly string[] };
    }),
  );
  await other.close();
  const started = { plan: 'deploy', run: answers[0]?.run ?? '' };
  expect(answers).toMatchObject([started, started, started]);
  expect(answers.flatMap(({ warnings = [] }) => warnings)).toEqual(
    Array(2).fill(expect.stringContaining(`has already started run ${started.run}`)),
  );
  const changed = await api.call(dora, 'POST /plans/deploy/runs', { parameters: { version: '4' } }, headers);
  expect(changed.json).toMatchObject({ status: 422, reason: 'key_reused' });
  const action = { name: 'run', nodes: ['web1'] };
  expect((await api.call(dora, 'POST /actions', { action }, headers)).json.detail).toContain(
    'Idempotency-Key',
  );
});

test('a failed run has its reason, and is resumed once for one key', async () => {
  node.fails = 'the disk is full';
  const run = await start();
  await approve(run);
  const { json } = await api.call(dora, `GET /runs/${run}?wait=60`);
  expect(json).toMatchObject({ status: 'failed', cause: expect.stringContaining('the disk is full') });
  const resume = () => api.call(dora, `POST /runs/${run}/resume`, undefined, { 'idempotency-key': 'again' });
  const resumed = (await resume()).json.run;
  expect([resumed === run, (await resume()).json.run]).toEqual([false, resumed]);
  expect((await api.call(dora, `POST /runs/${resumed}/resume`)).json).toMatchObject({
    status: 409,
    reason: 'still_running',
  });
  expect((await api.call(rose, `POST /runs/${resumed}/cancel`)).status).toBe(403);
  expect((await api.call(dora, `POST /runs/${resumed}/cancel`, { reason: 'wrong day' })).json).toEqual({
    cancelled: true,
  });
  expect((await api.call(dora, `GET /runs/${resumed}`)).json.cause).toBe('cancelled by dora: wrong day');
});

test('server-sent events follow a run to its end', async () => {
  const run = await start();
  const response = await dora.fetch(`/api/v1/runs/${run}/events`);
  let text = '';
  let hasAnswered = false;
  for await (const chunk of response.body as AsyncIterable<Uint8Array>) {
    text += Buffer.from(chunk).toString();
    if (hasAnswered || !text.includes('Deploy 1?')) continue;
    hasAnswered = true;
    expect((await api.call(rose, `POST /runs/${run}/refuse`, { reason: 'no\n\nevent: end' })).status).toBe(
      200,
    );
  }
  const events = [...text.matchAll(/^event: (\w+)\ndata: (.*)\n\n/gm)].map(([, event, data]) => [
    event,
    JSON.parse(data ?? '').status,
  ]);
  expect(events).toEqual([...events.slice(0, -1).map(() => ['status', 'running']), ['end', 'failed']]);
  expect(events.length).toBeGreaterThan(1);
});

test('each person sees and does only what their role allows', async () => {
  const { run } = await startPlan(rig.adminContext(planTexts({ payroll: plain })), { plan: 'payroll' });
  const begins = { kind: 'again', calendar: '0 3 * * *' } as const;
  await addSchedule(
    rig.adminContext(),
    { name: 'nightly', plan: 'payroll', published: true, begins, zone: 'UTC' },
    Date.now(),
  );
  const seen = async (visitor: Visitor, path: string, field: string): Promise<unknown> => {
    const { json } = await api.call(visitor, `GET ${path}`);
    return [
      ...new Set<string>((json.items ?? []).map((item: Record<string, string>) => item[field])),
    ].toSorted();
  };
  await expect.poll(() => seen(vera, '/history', 'run')).toContain(run);
  const entry = `/history/entries/${(await api.call(vera, `GET /history/runs/payroll/${run}`)).json.id}`;
  for (const path of ['/plans', '/runs', '/history'])
    expect([await seen(dora, path, 'plan'), await seen(vera, path, 'plan')]).toEqual([
      ['deploy'],
      ['deploy', 'payroll'],
    ]);
  expect([await seen(dora, '/nodes', 'node'), await seen(vera, '/nodes', 'node')]).toEqual([[], ['web1']]);
  expect([await seen(dora, '/schedules', 'name'), await seen(vera, '/schedules', 'name')]).toEqual([
    [],
    ['nightly'],
  ]);
  expect((await api.call(dora, 'GET /history/export?format=csv')).text).not.toContain('payroll');
  expect((await api.call(vera, 'GET /history/export?format=csv')).text).toContain('payroll');
  expect((await api.call(dora, 'GET /me')).json).toEqual({
    principal: 'console:dora',
    mayStart: ['deploy'],
    mayFollow: ['deploy'],
  });
  const expected: readonly (readonly [Visitor, string, number])[] = [
    [vera, `GET /runs/${run}`, 200],
    [vera, `GET /history/runs/payroll/${run}`, 200],
    [vera, 'GET /events', 200],
    [dora, `GET /runs/${run}`, 404],
    [dora, `GET /runs/${run}/events`, 404],
    [dora, `GET /runs/${run}/output/web1`, 404],
    [dora, `GET /history/runs/payroll/${run}`, 404],
    [vera, `GET ${entry}/log`, 200],
    [dora, `GET ${entry}/log`, 404],
    [vera, `GET ${entry}/output/web1`, 200],
    [dora, `GET ${entry}/output/web1`, 404],
    [dora, 'GET /events', 403],
    [dora, 'POST /plans/payroll/runs', 403],
    [vera, 'POST /plans/deploy/runs', 403],
    [vera, 'POST /schedules/nightly/pause', 403],
    [vera, 'DELETE /schedules/nightly', 403],
    [rig.visitor(), 'GET /plans', 401],
  ];
  for (const [visitor, request, status] of expected)
    expect([request, (await api.call(visitor, request)).status]).toEqual([request, status]);
});

test('pages have each run once, although runs are added in between', async () => {
  await Promise.all([start(), start(), start()]);
  const all = (await api.call(dora, 'GET /runs')).json.items.map(({ run }: { run: string }) => run);
  const paged: string[] = [];
  for (let after: string | undefined = ''; after !== undefined;) {
    const { json } = await api.call(dora, `GET /runs?limit=2${after && `&after=${after}`}`);
    paged.push(...json.items.map(({ run }: { run: string }) => run));
    after = json.next;
    await start();
  }
  expect(paged).toEqual(all);
});

test("the pages' views and actions are available too", async () => {
  const run = await start();
  const view = await api.call(vera, 'POST /views', { topic: { kind: 'cluster' } });
  expect(view.json).toMatchObject({ kind: 'cluster' });
  const action = { name: 'cancel', plan: 'deploy', run };
  await expect.poll(async () => (await api.call(dora, 'POST /actions', { action })).status).toBe(200);
  expect((await api.call(dora, `GET /runs/${run}`)).json.status).toBe('cancelled');
  expect((await api.call(vera, 'POST /actions', { action: { name: 'drain', server: 1 } })).status).toBe(403);
});

test.for([
  ['{"parameters":{"version":"1; reboot"}}', 422, 'version'],
  ['{"paramters":{}}', 400, 'the field paramters is unknown'],
  ['{"parameters":["1"]}', 400, 'parameters'],
  ['{"parameters":{"version":9007199254740993}}', 400, 'send it as a string'],
  ['{"parameters":{"version":"\\ud800"}}', 400, 'surrogate'],
  [`{"parameters":{"version":${'['.repeat(9000)}${']'.repeat(9000)}}}`, 400, 'nested'],
  ['[]', 400, 'must be a JSON object'],
  ['{', 400, 'not valid JSON'],
] as const)('a mistake in a request is named: case %#', async ([body, status, detail]) => {
  const { json } = await api.call(dora, 'POST /plans/deploy/runs', body);
  expect(json).toMatchObject({ status, detail: expect.stringContaining(detail) });
});
