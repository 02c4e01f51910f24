/** Publishing from a directory on the disk. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import {
  listPublications,
  planDirectory,
  publishPlans,
  startPublished,
} from '../../../src/orchestration/operations/index.ts';
import type { PublishRequest } from '../../../src/orchestration/operations/index.ts';
import { taskOfQuestionKey } from '../../../src/protocol/keys/index.ts';
import { writeTaskAnswer } from '../../../src/orchestration/plans/records/index.ts';
import type { TaskDescription } from '../../../src/orchestration/plans/model/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { textOf } from '../orchestrator/support/plan-cluster.ts';
import { PublishingCluster, requesterPolicies } from '../orchestrator/support/publishing.ts';
import { hasPrograms } from '../../support/requirements.ts';

const steps = 'steps: [{ name: one, agent: true, targets: web1 }]\n';
const marked = `publish: true\n${steps}`;

let root: string;
let cluster: PublishingCluster;

const put = (name: string, text: string | Uint8Array): void =>
  writeFileSync(join(root, 'orchestration', name), text);

const publishing = (more: Partial<PublishRequest> = {}, by = 'admin', from = root) =>
  publishPlans({ ...cluster.as(by), source: planDirectory(from) }, { plan: 'orchestration', ...more });

const publish = async (...given: Parameters<typeof publishing>): Promise<readonly string[]> =>
  (await cluster.act(publishing(...given))).map(({ plan, change }) => `${plan} ${change}`);

const published = () => cluster.act(listPublications(cluster.as('admin')));

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'futurestore-publish-'));
  mkdirSync(join(root, 'orchestration'));
  cluster = await PublishingCluster.begin();
});

afterEach(() => rmSync(root, { recursive: true }));

test('publishes the marked plans once, from any working directory, and prunes only its own', async () => {
  put('deploy.yaml', 'publish: true\nsteps: [{ name: all, plan: part }]');
  put('part.yaml', steps);
  put('old.yml', marked);
  put('theirs.yaml', steps);
  await publish({ plan: 'theirs' }, 'root');
  expect(await publish()).toEqual(['deploy added', 'old added']);
  expect(await publish({ plan: '.' }, 'admin', join(root, 'orchestration'))).toEqual([
    'deploy unchanged',
    'old unchanged',
  ]);
  rmSync(join(root, 'orchestration', 'old.yml'));
  put('part.yaml', steps.replace('web1', 'web2'));
  expect(await publish({ prune: true, dryRun: true })).toEqual(['deploy replaced', 'old withdrawn']);
  expect(await publish()).toEqual(['deploy replaced']);
  expect(await publish({ prune: true })).toEqual(['deploy unchanged', 'old withdrawn']);
  expect((await published()).map(({ plan }) => plan)).toEqual(['deploy', 'theirs']);
});

test('shows only the changes of the file, and not the defaults that are added to its copy', async () => {
  const differences = async () => (await cluster.act(publishing())).flatMap((outcome) => outcome.differences);
  const json = (node: string): string =>
    JSON.stringify({ publish: true, steps: [{ name: 'one', agent: true, targets: node }] });
  put('deploy.yaml', json('web1'));
  expect(await differences()).toEqual([{ what: 'plan deploy', lines: [`+ ${json('web1')}`] }]);
  expect(await differences()).toEqual([]);
  put('deploy.yaml', json('web2'));
  expect(await differences()).toEqual([
    { what: 'plan deploy', lines: [`- ${json('web1')}`, `+ ${json('web2')}`] },
  ]);
});

test('changes nothing if one plan has a mistake, or none is marked', async () => {
  put('deploy.yaml', marked);
  await publish();
  const before = await published();
  put('added.yaml', marked);
  for (const text of [
    'publish: true\nsteps: [',
    marked.replace('agent', 'agnet'),
    `publish:\n${steps}`,
    `pubish: true\n${steps}`,
    `published: true\n${steps}`,
    '',
  ]) {
    put('deploy.yaml', text);
    await expect(publish({ prune: true }), text).rejects.toThrow('deploy.yaml');
  }
  for (const name of ['deploy.yaml', 'added.yaml']) put(name, steps);
  await expect(publish({ prune: true })).rejects.toThrow('no plan in orchestration has the keyword publish');
  await expect(publish({ plan: 'deploy', prune: true })).rejects.toThrow('not a directory');
  await expect(publish({ nodes: ['web1'] })).rejects.toThrow(
    'write the nodes and fixed parameters under publish',
  );
  expect(await published()).toEqual(before);
});

test('a file that was saved on Windows is the same plan', async () => {
  put('deploy.yaml', marked);
  await publish();
  put('deploy.yaml', Buffer.from(`\ufeff${marked.replaceAll('\n', '\r\n')}`, 'utf16le'));
  expect(await publish()).toEqual(['deploy unchanged']);
});

test.skipIf(!hasPrograms('git'))('records the commit from r10k or git', async () => {
  const commitNow = async (): Promise<string | undefined> => {
    await publish({ force: true });
    return (await published())[0]?.commit;
  };
  const git = (...words: string[]): string =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.com', ...words], {
      cwd: root,
      encoding: 'utf8',
    }).trim();
  put('deploy.yaml', marked);
  expect(await commitNow()).toBeUndefined();
  writeFileSync(join(root, '.r10k-deploy.json'), JSON.stringify({ signature: 'a'.repeat(40) }, null, 2));
  expect(await commitNow()).toBe('a'.repeat(40));
  git('init', '--quiet');
  git('add', 'orchestration');
  git('commit', '--quiet', '--no-gpg-sign', '--message', 'Add a plan');
  expect(await commitNow()).toBe(git('rev-parse', 'HEAD'));
  put('deploy.yaml', `${marked}# edited\n`);
  expect(await commitNow()).toBe(`${git('rev-parse', 'HEAD')}-dirty`);
  // As for another user's repository, every git command fails now.
  git('config', 'core.repositoryformatversion', '99');
  expect([await commitNow(), cluster.notices]).toEqual(['a'.repeat(40), []]);
  rmSync(join(root, '.r10k-deploy.json'));
  expect(await commitNow()).toBeUndefined();
  expect(cluster.notices.map(({ text }) => text)).toEqual([
    expect.stringMatching(/^the commit of deploy cannot be recorded: git failed .*99/),
  ]);
});

test.each([
  ['roles: record', 'there is no role record'],
  ['roles: unused', 'nobody has the role unused'],
  ['users: [sso:ann]', 'there is no realm sso'],
  ['users: [agents:nobody]', 'agents:nobody has no permission to answer'],
  ['roles: records, users: [agents:olga], count: 2', 'it needs 2 people, but only 1 may answer'],
  ['roles: records, users: [agents:root], count: 2', undefined],
  ['count: 2', undefined],
])('checks that an approval with %s can be given', async (rule, warning) => {
  await cluster.apply({
    ...requesterPolicies,
    policies: {
      ...requesterPolicies.policies,
      all: [{ allow: ['*'], on: '**' }, { allow: ['acl.change', 'acl.get'] }],
      unused: [{ start: 'deploy' }],
    },
  });
  put('deploy.yaml', marked.replace('[', `[{ name: gate, approve: { question: Go?, ${rule} } }, `));
  expect(await publish()).toEqual(['deploy added']);
  expect(cluster.notices.map(({ text }) => text)).toEqual(
    warning === undefined ? [] : [expect.stringContaining(warning)],
  );
});

test('says so if it may not read the policies to check an approval', async () => {
  put('deploy.yaml', marked.replace('[', '[{ name: gate, approve: { question: Go?, roles: records } }, '));
  await publish();
  expect(cluster.notices[0]?.text).toContain(
    'cannot check that role records can approve step gate of deploy',
  );
});

test('pins a task as an allowed node has it, and refuses its sensitive parameters', async () => {
  const publishWith = async (sum: string, sensitive = false) => {
    const task: TaskDescription = {
      files: ['init.sh', 'init.json'],
      metadata: JSON.stringify({ parameters: { name: { type: 'String', sensitive } } }),
      sums: { 'shop/tasks/init.sh': sum.repeat(64) },
    };
    const { plans } = cluster;
    const asking = () => [...plans.nodes.futures.keys()].find((key) => taskOfQuestionKey(key) === 'shop');
    const outcome = publishing();
    outcome.catch(() => undefined);
    await plans.until('a node is asked', () => asking() !== undefined);
    expect(asking()).toMatch(/^nodes\/web1\//);
    await plans.write([resolveOperation(asking() ?? '', textOf(writeTaskAnswer({ task })))]);
    return (await cluster.act(outcome))[0];
  };
  put(
    'deploy.yaml',
    'publish: { nodes: web* }\nsteps: [{ name: one, task: shop, parameters: { name: x }, targets: web1 }]',
  );
  await expect(publishWith('a', true)).rejects.toThrow('sensitive parameters');
  await publishWith('a');
  expect(await publishWith('a')).toMatchObject({ change: 'unchanged' });
  expect(await publishWith('b')).toMatchObject({ differences: [{ what: 'task shop' }] });
  await cluster.act(startPublished(cluster.as('dev'), { plan: 'deploy' }));
  expect(cluster.runs[0]?.plan.steps[0]?.work).toMatchObject({
    sums: { 'shop/tasks/init.sh': 'b'.repeat(64) },
  });
});
