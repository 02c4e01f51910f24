import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { runCommand, temporaryDirectory } from '../support/command.ts';
import { nodeRecordOf, FakeCluster } from './support.ts';

const directory = temporaryDirectory();
afterAll(() => directory.remove());

const site = (): FakeCluster => {
  const cluster = new FakeCluster({
    web1: nodeRecordOf({ takes: ['command'], variables: { role: 'web' }, facts: { 'os.family': 'RedHat' } }),
    web2: nodeRecordOf({ takes: ['command'], variables: { role: 'web' }, facts: { 'os.family': 'Debian' } }),
    db1: nodeRecordOf({ takes: ['command'], variables: { role: 'db' }, facts: { 'os.family': 'RedHat' } }),
  });
  cluster.resolve('nodes/web1/classes', Buffer.from('["profile::web"]'));
  return cluster;
};

const asked = (cluster: FakeCluster, ...line: readonly string[]) =>
  runCommand(line, { client: cluster.client, workingDirectory: directory.path });

/** The nodes that a command has run on. */
const ranOn = async (cluster: FakeCluster, ...nodes: readonly string[]): Promise<readonly string[]> => {
  const { code, stderr } = await asked(
    cluster,
    'command',
    'run',
    'id',
    ...nodes.flatMap((node) => ['--nodes', node]),
  );
  if (code !== 0) throw new Error(stderr);
  return cluster.matching('nodes/*/orders/*/*').map(({ key }) => key.split('/')[1] ?? '');
};

describe('a group', () => {
  test('has the nodes that fit its words now, and can be a part of others', async () => {
    const cluster = site();
    const set = await asked(cluster, 'group', 'set', 'shop', 'role=web', 'db1');
    expect([set.code, set.stdout]).toEqual([0, 'shop has 3 nodes: web1, web2, db1\n']);
    const part = await asked(cluster, 'group', 'set', 'old', 'group=shop and facts.os.family=RedHat');
    expect(part.stdout).toBe('old has 2 nodes: db1, web1\n');
    expect((await asked(cluster, 'group', 'list')).stdout).toBe(
      'GROUP  WORDS\nshop   role=web, db1\nold    group=shop and facts.os.family=RedHat\n',
    );
    expect(await ranOn(cluster, 'group=old')).toEqual(['db1', 'web1']);

    cluster.futures.delete('nodes/db1/relay');
    expect((await asked(cluster, 'group', 'show', 'shop')).stdout).toBe(
      'WORDS     NODES\nrole=web  web1, web2\ndb1       none: there is no node db1: known names are web1, web2\n',
    );
    const { stdout } = await asked(cluster, 'group', 'show', 'old', '--json');
    expect(JSON.parse(stdout)).toMatchObject({ group: 'old', nodes: ['web1'] });

    expect((await asked(cluster, 'group', 'delete', 'old')).code).toBe(0);
    expect(await asked(cluster, 'group', 'show', 'old')).toMatchObject({
      code: 8,
      stderr: expect.stringContaining('there is no group old') as string,
    });
  });

  test('loses what it excludes, and excludes nobody when it is emptied', async () => {
    const cluster = site();
    expect((await asked(cluster, 'group', 'set', 'frozen', 'web*', 'not web2')).stdout).toBe(
      'frozen has 1 node: web1\n',
    );
    const shown = await asked(cluster, 'group', 'show', 'frozen', '--json');
    expect(JSON.parse(shown.stdout)).toMatchObject({ nodes: ['web1'] });
    for (const words of [['role=held'], []])
      expect((await asked(cluster, 'group', 'set', 'frozen', '--allow-empty', ...words)).stdout).toBe(
        'frozen has 0 nodes\n',
      );
    expect(await ranOn(cluster, 'web*', 'not group=frozen')).toEqual(['web1', 'web2']);
  });
});

describe('a file with nodes', () => {
  const lines = '# the canaries\r\nweb1   # first\r\n\r\n  role=db and class=profile::web or db1\r\n';

  test.each<[string, string | Uint8Array]>([
    ['of Windows', `\uFEFF${lines}`],
    ['in UTF-16', Buffer.from(`\uFEFF${lines}`, 'utf16le')],
    ['of an old Mac', 'web1\rdb1'],
    ['of a spreadsheet', 'web1;\n"db1";\n'],
    ['of a list', '- web1\n- db1,\n'],
    ['with other spaces', 'web1\u00A0\n\tdb1'],
  ])('%s', async (_, content) => {
    writeFileSync(join(directory.path, 'nodes.txt'), content);
    expect(await ranOn(site(), '@nodes.txt')).toEqual(['web1', 'db1']);
  });

  test.each([
    ['# nobody\n', 'nodes.txt lists no nodes: write one per line'],
    ['web1\nwbe2\n', 'there is no node wbe2: did you mean web2?'],
    [new Uint8Array([0x77, 0xe4, 0x0a]), 'nodes.txt is not UTF-8 text'],
  ])('with a mistake says which one', async (content, problem) => {
    writeFileSync(join(directory.path, 'nodes.txt'), content);
    const { code, stderr } = await asked(site(), 'run', '@nodes.txt');
    expect([code, stderr]).toEqual([2, expect.stringContaining(problem)]);
  });

  test.each([
    ['my nodes.txt', '@my nodes.txt'],
    ['my nodes.txt', '@my nodes.txt and role=web'],
    ['nodes (1).txt', '@"nodes (1).txt"'],
  ])('can be called %s: %s', async (name, word) => {
    writeFileSync(join(directory.path, name), 'web1\n');
    expect(await ranOn(site(), word)).toEqual(['web1']);
  });
});

test('a plan chooses nodes by the same words, also through its parameters', async () => {
  const cluster = site();
  await asked(cluster, 'group', 'set', 'old', 'facts.os.family=RedHat');
  const plan = `parameters: { where: { type: TargetSpec } }
steps: [{ name: look, command: id, targets: $where }]`;
  writeFileSync(join(directory.path, 'look.yaml'), plan);
  const run = (where: string) => asked(cluster, 'plan', 'run', './look.yaml', `where=${where}`);
  expect((await run('group=old and class=profile::web')).code).toBe(0);
  expect(cluster.matching('nodes/*/orders/*/*').map(({ key }) => key.split('/')[1])).toEqual(['web1']);
  writeFileSync(join(directory.path, 'old.txt'), 'web1\ngroup=old\n');
  expect((await run('@old.txt and role=db')).code).toBe(0);
  const { code, stderr } = await run('group=odl');
  expect([code, stderr]).toEqual([2, expect.stringContaining('there is no group odl: did you mean old?')]);
});
