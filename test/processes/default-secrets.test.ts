/** Who reads sensitive values under the policies of a Puppet site, and how a cluster with the policies of 0.5 gets them. */
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { policyText } from '../../src/cli/cluster/yaml-text.ts';
import type { Client } from '../../src/client/index.ts';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { runCommand } from '../cli/support/command.ts';
import { ProcessCluster, run, type CommandResult } from '../support/process-cluster.ts';

const secret = 'Tr0ub4dor';
const [ofNode, shared] = ['nodes/db1/out/password', 'shared/password'] as const;
const reads = ['get', 'await', 'list', 'subscribe'];
let cluster: ProcessCluster;
let db1: Client;
let web1: Client;
let bob: Client;

const as = (profile: string, ...args: string[]): Promise<CommandResult> =>
  run([...args, '--profile', cluster.path(`${profile}.yaml`)], { cwd: cluster.path() });

const editPolicies = (policies: PolicyDocument['policies']): void => {
  const file = cluster.path('policy.yaml');
  const document = parse(readFileSync(file, 'utf8')) as PolicyDocument;
  const edited = { ...document, policies: { ...document.policies, ...policies } };
  writeFileSync(file, `# A comment\n${stringify(edited, { aliasDuplicateObjects: false })}`);
};

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  editPolicies((parse(policyText({ hasList: false, server: undefined })) as PolicyDocument).policies);
  cluster.startServer(1);
  for (const node of ['db1', 'web1']) await run(['cert', node, '--dir', cluster.path()]);
  await cluster.ready();
  expect(await as('admin', 'user', 'add', 'bob', '--role', 'viewer')).toMatchObject({ code: 0 });
  db1 = await cluster.connect({ profile: cluster.path('agents', 'db1.yaml') });
  web1 = await cluster.connect({ profile: cluster.path('agents', 'web1.yaml') });
  bob = await cluster.connect({ profile: cluster.path('bob.yaml') });
  await db1.resolve(ofNode, secret, { sensitive: true });
  await (await cluster.connect()).resolve(shared, secret, { sensitive: true });
});
afterAll(() => cluster.close());

const firstValue = async (client: Client, pattern: string): Promise<Uint8Array | undefined> => {
  for await (const event of client.subscribe(pattern)) if (event.kind === 'future') return event.future.value;
  throw new Error('the subscription has ended');
};

const expectWithheld = async (client: Client, profile: string, key: string): Promise<void> => {
  const refusal = {
    code: 'PERMISSION_DENIED',
    message: expect.stringMatching(/sealed_for.*add a rule/) as string,
  };
  const pattern = key.replace('password', '*');
  await expect(client.get(key)).rejects.toMatchObject(refusal);
  await expect(client.await(key)).rejects.toMatchObject(refusal);
  await expect(firstValue(client, key)).rejects.toMatchObject(refusal);
  expect(await firstValue(client, pattern)).toBeUndefined();
  const { futures } = await client.list(pattern, { values: true });
  expect(futures.map((future) => [future.key, future.value])).toEqual([[key, undefined]]);
  const exported = await as(profile, 'export', pattern, '--include-sensitive');
  expect(exported.stdout + exported.stderr).toContain(key);
  expect(exported.stdout).not.toContain(secret);
};

const gets = async (client: Client, key: string): Promise<boolean> =>
  Buffer.from((await client.get(key))?.value ?? []).toString() === secret;

const doctor = async (profile = 'admin'): Promise<readonly string[]> => {
  const args = ['doctor', '--json', '--node', 'db1', '--profile', cluster.path(`${profile}.yaml`)];
  const { findings } = JSON.parse((await runCommand(args)).stdout) as { findings: Record<string, string>[] };
  return findings
    .filter(({ check }) => check === 'secrets')
    .map(({ status, message }) => `${status}: ${message}`);
};

// Promise: sensitive-values
test("a node reads its own and the shared secrets, but not another node's", async () => {
  expect([await gets(db1, ofNode), await gets(web1, shared)]).toEqual([true, true]);
  await expectWithheld(web1, 'agents/web1', ofNode);
});

test.each([ofNode, shared])('a viewer does not read %s', (key) => expectWithheld(bob, 'bob', key));

test('doctor names open policies, and acl upgrade restricts them only on request', async () => {
  expect(await doctor()).toEqual([expect.stringMatching(/^ok/)]);
  expect(await doctor('bob')).toEqual([expect.stringMatching(/^skipped: .* may not read the policies/)]);
  editPolicies({
    agent: [
      { allow: reads, on: ['nodes/${node}/**', 'nodes/*/out/**', 'nodes/*/relay/certificate', 'shared/**'] },
    ],
    viewer: [{ allow: reads, on: '**' }],
  });
  expect(await as('admin', 'acl', 'apply', 'policy.yaml')).toMatchObject({ code: 0 });
  expect(await doctor()).toEqual([
    expect.stringMatching(/^warning: policies.agent\[0\] lets every node read.*--restrict-sensitive\./),
    expect.stringMatching(/^warning: policies.viewer\[0\] lets viewers read/),
  ]);
  const offer = { code: 0, stderr: expect.stringContaining('acl upgrade --restrict-sensitive') as string };
  expect(await as('admin', 'user', 'add', 'carol', '--role', 'viewer')).toMatchObject(offer);
  expect(await as('admin', 'acl', 'upgrade')).toMatchObject(offer);
  expect([await gets(web1, ofNode), await gets(bob, ofNode)]).toEqual([true, true]);

  for (const source of [[], ['--policy', 'policy.yaml']])
    expect(await as('admin', 'acl', 'upgrade', '--restrict-sensitive', ...source)).toMatchObject({
      code: 0,
      stderr: '',
    });
  expect(await as('admin', 'acl', 'diff', 'policy.yaml')).toMatchObject({ stdout: 'no differences\n' });
  expect(readFileSync(cluster.path('policy.yaml'), 'utf8')).toContain('# A comment');
  expect(await doctor()).toEqual([expect.stringMatching(/^ok/)]);
  await expectWithheld(web1, 'agents/web1', ofNode);
  await expectWithheld(bob, 'bob', shared);
});

test('acl upgrade fails if it cannot restrict a rule', async () => {
  editPolicies({ agent: [{ allow: reads, on: ['nodes/${node}/**', 'nodes/**'] }] });
  expect(
    await as('admin', 'acl', 'upgrade', '--restrict-sensitive', '--policy', 'policy.yaml'),
  ).toMatchObject({
    code: 7,
    stderr: expect.stringContaining('add sensitive: false to that rule') as string,
  });
});
