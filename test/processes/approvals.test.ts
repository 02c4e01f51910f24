/** Four eyes with a real server, the command, and tokens whose groups decide. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { connectWithProfile, type Client } from '../../src/client/index.ts';
import { Orchestration, planDirectory } from '../../src/orchestration/index.ts';
import { audience, issuer, token, tokenKey } from '../store/gateway/token-issuer.ts';
import { playNode } from '../support/played-node.ts';
import { ProcessCluster, run } from '../support/process-cluster.ts';

const plan = `
parameters: { version: { type: String } }
steps:
  - name: gate
    approve: { question: Deploy $version?, roles: approver, count: 2 }
  - { name: web, apply: 'profile::shop', parameters: { version: $version }, targets: web1 }
`;

/** As in docs/guides/approvals.md. */
const approver = [
  { allow: ['get', 'list', 'await', 'subscribe'], on: 'plans/*/runs/**' },
  { allow: ['resolve'], on: 'plans/*/runs/*/approvals/*/*/*', value_max: '8KiB' },
];

const others = Array.from(
  { length: 199 },
  (_, at) => `cn=application-team-${at},ou=groups,ou=engineering,dc=example,dc=com`,
);
const people = { ann: ['ops', 'release'], bob: [...others, 'release'], carol: ['release'], eve: ['ops'] };

let cluster: ProcessCluster;
const clients: Client[] = [];

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  const key = await tokenKey();
  const file = cluster.path('policy.yaml');
  const policy = parse(readFileSync(file, 'utf8')) as Record<
    'realms' | 'policies',
    Record<string, unknown>
  > & { bindings: unknown[] };
  const keys = JSON.stringify({ keys: [key.jwk] });
  policy.realms['sso'] = {
    jwt: {
      issuer,
      audience,
      algorithms: ['ES256'],
      keys,
      identity: 'sub',
      names: Object.fromEntries(Object.keys(people).map((name) => [`auth0|${name}`, name])),
    },
    vars: { groups: 'list:groups' },
  };
  policy.policies['approver'] = approver;
  policy.bindings.push(
    { realm: 'sso', where: { groups: 'release' }, policies: ['approver'] },
    { realm: 'sso', where: { groups: 'ops' }, policies: ['admin'] },
  );
  writeFileSync(file, stringify(policy));
  const { endpoints } = parse(readFileSync(cluster.path('admin.yaml'), 'utf8')) as { endpoints: string[] };
  for (const [name, groups] of Object.entries(people)) {
    writeFileSync(
      cluster.path(`${name}.jwt`),
      await token({ key: key.key, claims: { sub: `auth0|${name}`, groups } }),
    );
    writeFileSync(
      cluster.path(`${name}.yaml`),
      stringify({ endpoints, ca: 'ca/servers.pem', token_file: `${name}.jwt` }),
    );
  }
  mkdirSync(cluster.path('orchestration'));
  writeFileSync(cluster.path('orchestration', 'deploy.yaml'), plan);
  cluster.startServer(1);
  await cluster.ready();
  expect(await as('admin', 'acl', 'apply', file)).toMatchObject({ code: 0 });
  await run(['cert', 'web1', '--dir', cluster.path()]);
  await playNode(cluster, 'web1');
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await cluster?.close();
});

const as = (name: string, ...args: string[]) => run([...args, '--profile', cluster.path(`${name}.yaml`)]);

const libraryOf = (name: string): Orchestration => {
  const client = connectWithProfile(cluster.path(`${name}.yaml`));
  clients.push(client);
  return new Orchestration(client, { plans: planDirectory(cluster.path()) });
};

test('two approvers with minimal rights release a run, and the events name everyone', async () => {
  const [ann, carol, eve] = [libraryOf('ann'), libraryOf('carol'), libraryOf('eve')];
  const parameters = { version: '2.4' };
  for (const options of [{ skip: ['gate'] }, { from: 'web' }])
    await expect(ann.start('deploy', { parameters, ...options })).rejects.toMatchObject({
      reason: 'approval_required',
    });
  const first = await ann.start('deploy', { parameters });
  await eve.cancel(first);
  const second = await eve.resume(first);
  for (const requester of [ann, eve])
    await expect(requester.approve(second)).rejects.toThrow('requested this run');

  const shown = await as('bob', 'plan', 'approve', second.run);
  expect(shown.code).toBe(2);
  for (const line of [
    'sso:eve started run',
    'web: apply profile::shop with version: "2.4"',
    'web runs on: web1',
    'if web fails: the plan fails',
  ])
    expect(shown.stderr).toContain(line);
  const [preview] = await carol.questions(second);
  expect(shown.stderr).toContain(`--question ${preview?.question}`);
  expect(preview?.needs).not.toContain('approved by');
  expect(
    await as('bob', 'plan', 'approve', second.run, '--question', String(preview?.question)),
  ).toMatchObject({
    code: 0,
    stdout: 'gate has your approval, and needs 1 more\n',
  });
  expect(await carol.approve(second)).toBe('gate');
  for await (const status of ann.follow(second)) expect(status.outcome ?? 'ok').toBe('ok');
  await expect(ann.rerun('web1')).rejects.toMatchObject({ reason: 'approval_required' });

  await expect(carol.events()).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
  const { events } = await ann.events();
  expect(
    events
      .filter(({ kind }) => kind !== 'asked' && kind !== 'answered')
      .map(({ kind, by }) => `${kind} ${by}`),
  ).toEqual([
    'started sso:ann',
    'cancelled sso:eve',
    'started sso:eve',
    'approved sso:bob',
    'approved sso:carol',
    'ended system:orchestrator',
  ]);
  const listed = await as('admin', 'events', '--after', events.at(-2)?.id ?? '');
  expect(listed.stdout).toMatch(
    new RegExp(`^ID .*\\n\\S+ +\\S+ +ended +system:orchestrator +deploy +${second.run} +ok\\n$`),
  );
});

test('acl check takes a list', async () => {
  const checked = await as(
    'admin',
    'acl',
    'check',
    '--as',
    'sso:x',
    '--var',
    'groups=release',
    '--var',
    'groups=dev',
    'get',
    'plans/a/runs/b',
  );
  expect(checked.stdout).toBe(
    'sso:x may get plans/a/runs/b: policies.approver[0] allows it on plans/*/runs/**\nIts policies: approver\n',
  );
});
