/** CI jobs log in with the tokens of their CI system. The claims are those that GitHub and GitLab document. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Issuer, newSigningKey } from './support/ci-issuer.ts';
import { Rig } from './support/rig.ts';
import { who, whoami } from './support/whoami.ts';

let rig: Rig;
let github: Issuer;
let gitlab: Issuer;

beforeAll(async () => {
  const settings = async (rig: Rig): Promise<object> => {
    [github, gitlab] = [await Issuer.start(rig), await Issuer.start(rig)];
    const common = { ca: rig.ca, repository: 'acme/shop', roles: ['developers'] };
    const ofGithub = { ...common, provider: 'github', issuer: github.url };
    const narrow = { name: 'narrow', ref: 'refs/heads/live', events: ['push'] };
    return {
      ci: [
        {
          ...ofGithub,
          name: 'shop-ci',
          repository_id: 74,
          events: ['push', 'pull_request_target'],
          ref: 'refs/heads/main',
          environment: 'production',
        },
        { ...ofGithub, name: 'shop-tags', ref: 'refs/tags/v*', roles: ['staff'] },
        { ...common, provider: 'gitlab', issuer: gitlab.url, name: 'lab-ci', ref: 'refs/heads/main' },
        { ...ofGithub, ...narrow, workflow: '.github/workflows/deploy.yml' },
        { ...common, ...narrow, provider: 'gitlab', issuer: gitlab.url, workflow: '.gitlab-ci.yml' },
        {
          ...common,
          provider: 'gitlab',
          issuer: gitlab.url,
          name: 'children',
          ref: 'refs/heads/nested',
          events: ['parent_pipeline'],
        },
      ],
    };
  };
  rig = await Rig.start({ parts: [whoami], settings });
  rig.stoppedAtMs = Date.now();
});
afterAll(() => rig.close());

const job = {
  sub: 'repo:acme/shop:environment:production',
  repository: 'acme/shop',
  repository_id: '74',
  ref: 'refs/heads/main',
  environment: 'production',
  event_name: 'push',
};
const pipeline = {
  project_path: 'acme/shop',
  project_id: '20',
  ref: 'main',
  ref_type: 'branch',
  pipeline_source: 'push',
};

const as = async (token: Promise<string> | string): Promise<unknown> => who(rig.visitor(), await token);

test.each([
  [{}, 'console:shop-ci start'],
  [{ repository: 'Acme/Shop' }, 'console:shop-ci start'],
  [{ ref: 'refs/tags/v2.4', environment: undefined }, 'console:shop-tags view'],
  [{ repository: 'acme/shop2' }, 403],
  [{ repository_id: '75' }, 403],
  [{ ref: 'refs/heads/main2' }, 403],
  [{ ref: 'refs/pull/1/merge' }, 403],
  [{ environment: 'staging' }, 403],
  [{ environment: undefined }, 403],
  [{ event_name: 'pull_request_target' }, 403],
  [{ aud: 'https://github.com/acme' }, 401],
  [{ exp: 1 }, 401],
  [{ exp: undefined }, 401],
  [{ iss: 'https://issuer.invalid' }, 401],
])('a GitHub job with %o gets %s', async (claims, expected) => {
  expect(await as(github.sign({ ...job, ...claims }))).toBe(expected);
});

test.each([
  [{}, 'console:lab-ci start'],
  [{ ref_type: 'tag' }, 403],
  [{ project_path: 'fork/shop' }, 403],
  [{ pipeline_source: 'merge_request_event' }, 403],
  [{ pipeline_source: 'parent_pipeline' }, 403],
  [{ pipeline_source: 'parent_pipeline', ref: 'nested' }, 'console:children start'],
])('a GitLab job with %o gets %s', async (claims, expected) => {
  expect(await as(gitlab.sign({ ...pipeline, ...claims }))).toBe(expected);
});

test('a rule can name events and a workflow, and the log names the setting that a job does not match', async () => {
  const ref = 'refs/heads/live';
  const workflow = `acme/shop/.github/workflows/deploy.yml@${ref}`;
  const ofGithub = (claims: object) => as(github.sign({ ...job, ref, workflow_ref: workflow, ...claims }));
  expect(await ofGithub({})).toBe('console:narrow start');
  for (const event of ['issue_comment', 'workflow_run', undefined])
    expect(await ofGithub({ event_name: event })).toBe(403);
  expect(rig.log.join('')).toContain('ci[3].events');
  for (const other of [workflow.replace('deploy', 'triage'), workflow.replace('@', '@x.yml@'), undefined])
    expect(await ofGithub({ workflow_ref: other })).toBe(403);

  const uri = `gitlab.example.com/acme/shop//.gitlab-ci.yml@${ref}`;
  const ofGitlab = (claims: object) =>
    as(gitlab.sign({ ...pipeline, ref: 'live', ci_config_ref_uri: uri, ...claims }));
  expect(await ofGitlab({})).toBe('console:narrow start');
  expect(await ofGitlab({ pipeline_source: 'trigger' })).toBe(403);
  for (const other of [uri.replace('acme', 'fork/acme'), null])
    expect(await ofGitlab({ ci_config_ref_uri: other })).toBe(403);
});

test("one issuer's key is worth nothing for another, and an unsigned token nothing at all", async () => {
  expect(await as(gitlab.sign({ ...job, iss: github.url }))).toBe(401);
  const [, claims] = (await github.sign(job)).split('.');
  expect(await as(`${Buffer.from('{"alg":"none"}').toString('base64url')}.${claims}.`)).toBe(401);
  expect(await as('not.a.token')).toBe(401);
});

test('a new key works at once, for one fetch, and a withdrawn key stops working', async () => {
  const [old] = github.keys;
  github.keys = [newSigningKey(), ...github.keys];
  github.requests.length = 0;
  const token = await github.sign(job);
  expect(new Set(await Promise.all([1, 2, 3].map(() => as(token))))).toEqual(
    new Set(['console:shop-ci start']),
  );
  expect(github.requests.filter((path) => path === '/keys')).toHaveLength(1);
  github.keys.pop();
  expect(await as(github.sign(job, old))).toBe('console:shop-ci start');
  rig.aheadMs += 301_000;
  expect(await as(github.sign(job, old))).toBe(401);
});

test('an issuer may publish a key twice', async () => {
  gitlab.keys = [...gitlab.keys, ...gitlab.keys];
  rig.aheadMs += 301_000;
  expect(await as(gitlab.sign(pipeline))).toBe('console:lab-ci start');
});

test('known keys outlast an outage of their issuer, for a day', async () => {
  github.isDown = true;
  rig.aheadMs += 3_600_000;
  expect(await as(github.sign(job))).toBe('console:shop-ci start');
  rig.aheadMs += 24 * 3_600_000;
  expect(await as(github.sign(job))).toBe(503);
  github.isDown = false;
  expect(await as(github.sign(job))).toBe('console:shop-ci start');
});

test('keys are fetched through the proxy', async () => {
  const { host, port } = new URL(github.url);
  const targets = new Set<string | undefined>();
  const proxy = createServer().on('connect', ({ url }, socket) => {
    targets.add(url);
    const onward = connect(Number(port), '127.0.0.1', () => socket.write('HTTP/1.1 200 OK\r\n\r\n'));
    for (const one of [socket, onward]) one.on('error', () => undefined);
    socket.pipe(onward).pipe(socket);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  rig.atEnd(() => proxy.close());
  await rig.restart({ proxy: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` });
  expect(await as(github.sign(job))).toBe('console:shop-ci start');
  expect([...targets]).toEqual([host]);
});
