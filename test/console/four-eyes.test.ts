/** One person is one requester and one approver, also through a CI job and however a plan spells the name. */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { Client } from '../../src/client/index.ts';
import { startPublished } from '../../src/orchestration/operations/index.ts';
import { ciActorOf } from '../../src/orchestration/plans/model/index.ts';
import { accountName, canonicalName, canonicalPrincipal } from '../../src/protocol/scopes/index.ts';
import { Api, type Answer } from './support/api.ts';
import { Issuer } from './support/ci-issuer.ts';
import { Rig } from './support/rig.ts';

const deploy = `
steps:
  - name: gate
    approve: { question: Deploy?, users: ['console:Bea', 'console:cy', 'console:JÜRGEN+ops@example.com'] }
  - { name: web, targets: web1, apply: shop }
`;
const juergen = 'j=u00FCrgen=2Bops@example.com';

let rig: Rig;
let api: Api;
let issuer: Issuer;

beforeAll(async () => {
  const settings = async (rig: Rig): Promise<object> => {
    issuer = await Issuer.start(rig);
    const rule = {
      name: 'shop-ci',
      provider: 'github',
      issuer: issuer.url,
      ca: rig.ca,
      repository: 'acme/shop',
      roles: ['developers'],
    };
    const ofGithub = { ...rule, events: ['push'] };
    return {
      ci: [
        { ...ofGithub, ref: 'refs/heads/mapped', actors: { 'Bea-Codes': 'BEA', cyborg: 'cy' } },
        { ...ofGithub, ref: 'refs/heads/unmapped' },
        { ...rule, ref: 'refs/heads/main', provider: 'gitlab', actors: 'same_names' },
      ],
    };
  };
  rig = await Rig.start({ settings });
  await rig.node('web1');
  await rig.publish('deploy', deploy);
  api = await Api.of(rig.visitor());
});
afterAll(() => rig.close());

const github = (branch: string, actor?: string) => ({
  repository: 'acme/shop',
  ref: `refs/heads/${branch}`,
  event_name: 'push',
  actor,
});

const asJob = async (
  claims: Record<string, unknown>,
  path = '/plans/deploy/runs',
  headers = {},
): Promise<Answer> =>
  api.call(
    rig.visitor(),
    `POST ${path}`,
    {},
    { authorization: `Bearer ${await issuer.sign(claims)}`, ...headers },
  );

/** Returns the actor that the person is shown, and `counts` or why the answer does not. */
const answer = async (name: string, { json: { run } }: Answer, verb = 'approve'): Promise<string> => {
  const person = await rig.login(name, ['release-managers']);
  const questions = async () => (await api.call(person, `GET /runs/${run}/questions`)).json.items;
  await expect.poll(questions).toHaveLength(1);
  const [{ question, triggeredBy }] = await questions();
  const { json } = await api.call(
    person,
    `POST /runs/${run}/${verb}`,
    verb === 'approve' ? { question } : {},
  );
  if (json.detail === undefined) await rig.admin.await(`plans/deploy/runs/${run}/result`);
  return `${triggeredBy} ${json.detail ?? 'counts'}`;
};

test("a job's actor cannot approve its run, nor a run that resumes it, and the history names the actor", async () => {
  const first = await asJob(github('mapped', 'bea-codes'));
  expect(await answer('bea', first)).toMatch(/^github:bea-codes .*console:bea requested this run/);
  expect(await answer('Bea', first)).toContain('console:bea requested this run');
  expect(await answer('cy', first, 'refuse')).toBe('github:bea-codes counts');

  const second = await asJob(github('mapped', 'cyborg'), `/runs/${first.json.run}/resume`);
  expect(await answer(juergen, second, 'refuse')).toBe('github:cyborg counts');

  const dora = await rig.login('dora', ['developers']);
  const third = await api.call(dora, `POST /runs/${second.json.run}/resume`);
  for (const name of ['bea', 'cy'])
    expect(await answer(name, third)).toContain(`console:${name} requested this run`);
  expect(await answer('jurgen', third)).toContain('only console:Bea or');
  expect(await answer(juergen, third)).toBe('undefined counts');
  await expect
    .poll(async () => (await api.call(dora, 'GET /history')).json.items)
    .toContainEqual(expect.objectContaining({ run: first.json.run, triggeredBy: 'github:bea-codes' }));
});

test('with same_names, an account is the person of that name', async () => {
  const run = await asJob({ project_path: 'acme/shop', ref: 'main', user_login: 'Bea' });
  expect(await answer('bea', run)).toMatch(/^gitlab:Bea .*console:bea requested this run/);
});

test.each(['bea', undefined])(
  'without actors, a job of %s cannot start a run that needs an approval',
  async (actor) => {
    expect((await asJob(github('unmapped', actor))).json).toMatchObject({
      status: 403,
      detail: expect.stringContaining("set actors in the console's CI rule shop-ci"),
    });
  },
);

test.each(['bea-renamed', 'constructor', undefined])(
  'a rule with actors refuses the actor %s',
  async (actor) => {
    expect((await asJob(github('mapped', actor))).json).toMatchObject({
      status: 403,
      detail: expect.stringContaining('add it to actors'),
    });
  },
);

test("a colleague's retry with the same idempotency key finds the first run", async () => {
  const start = async (actor: string) =>
    (await asJob(github('mapped', actor), undefined, { 'idempotency-key': '7' })).json;
  const { run } = await start('bea-codes');
  const { warnings, ...retried } = await start('cyborg');
  expect(retried).toEqual({ plan: 'deploy', run });
  expect(warnings).toEqual([expect.stringContaining(`has already started run ${run}`)]);
});

test('only the requests of a rule with actors have countsActor, and its jobs cannot omit it', async () => {
  const batch = vi.spyOn(Client.prototype, 'batch');
  const job = github('mapped', 'cyborg');
  await asJob(github('unmapped', 'bea'));
  await asJob(job);
  const requests = batch.mock.calls
    .flatMap(([operations]) => (typeof operations === 'function' ? [] : operations))
    .flatMap((one) =>
      one.kind === 'resolve' && one.key.includes('/requests/') ? [Buffer.from(one.value)] : [],
    );
  expect(requests.map((value) => value.includes('"countsActor":true'))).toEqual([false, true]);

  const headers = { authorization: `Bearer ${await issuer.sign(job)}` };
  for (const path of ['/auth/token', '/api/v1/actions'])
    expect(await (await rig.visitor().fetch(path, { method: 'POST', headers })).text()).toContain(
      'has actors',
    );
  await expect(
    startPublished({ ...rig.adminContext(), countsActor: true }, { plan: 'deploy' }),
  ).rejects.toThrow('actor was not recorded');
});

test("only the console's tokens can state an actor", () => {
  const attributes = { claims: { ci_actor: 'github:bea' }, extensions: {} };
  expect(ciActorOf({ realm: 'sso', name: 'eve', attributes })).toBeUndefined();
});

test('spellings of one name are equal, and the names of different accounts are not', () => {
  for (const written of ['Jürgen+ops@Example.com', juergen, 'J=u00DCRGEN=2Bops@example.com'])
    expect(canonicalName(written)).toBe(juergen);
  const names = ['kai', '\u212Aai', 'ka\u0131', 'KA\u0130', '\uFF4Bai', '=6Bai', 'kai@example.com'].map(
    accountName,
  );
  expect(new Set(names).size).toBe(names.length);
  expect(names.map(canonicalName)).toEqual(names);
  expect(canonicalPrincipal('agents:Kai')).toBe('agents:Kai');
});
