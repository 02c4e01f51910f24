/** What Bolt learns about nodes: the inventory, whether one is reachable, and how its runs are listed. */
import { describe, expect, test } from 'vitest';
import { checkReachable, planTexts } from '../../../src/orchestration/operations/index.ts';
import { groupKey, planRunKey, connectionKey } from '../../../src/protocol/keys/index.ts';
import { writeGroup } from '../../../src/orchestration/plans/records/index.ts';
import type { NodeRecord } from '../../../src/orchestration/plans/model/index.ts';
import type { Future } from '../../../src/protocol/index.ts';
import { FakeCluster, nodeRecordOf } from '../runs/support.ts';
import { fakeClient, future, nowMs, runCommand } from '../support/command.ts';

const node = (rest: Partial<NodeRecord> = {}): NodeRecord => nodeRecordOf({ takes: ['script'], ...rest });

const inventory = async ({ client }: FakeCluster, ...args: readonly string[]) => {
  const { code, stdout, stderr } = await runCommand(['bolt', 'inventory', ...args], { client });
  return { code, stderr, ...(JSON.parse(stdout || '{}') as object) };
};

describe('the inventory', () => {
  test('has the nodes that accept scripts, with nested facts', async () => {
    const facts = {
      'os.family': 'Debian',
      'os.release.major': '12',
      'roles.0': 'a',
      'roles.1': 'b',
      'ports.80': 'x',
    };
    const cluster = new FakeCluster({
      web1: node({ facts, variables: { role: 'web' }, hasPuppet: true }),
      web2: node(),
      db1: nodeRecordOf(),
    });
    const nested = {
      os: { family: 'Debian', release: { major: '12' } },
      roles: ['a', 'b'],
      ports: { 80: 'x' },
    };
    expect(await inventory(cluster)).toEqual({
      code: 0,
      stderr: '',
      targets: [
        { name: 'web1', uri: 'web1', vars: { role: 'web' }, facts: nested, features: ['puppet-agent'] },
        { name: 'web2', uri: 'web2', vars: {}, facts: {}, features: [] },
      ],
    });
  });

  test("lets no node run anything on the operator's machine", async () => {
    const facts = {
      _plugin: 'task',
      'a._plugin': 'task',
      'a.task': 'exec',
      [Array(200).fill('b').join('.')]: 'x',
    };
    const cluster = new FakeCluster({
      web1: node({ facts, variables: { _plugin: 'prompt' } }),
      localhost: node(),
    });
    expect(await inventory(cluster)).toHaveProperty('targets', [
      { name: 'web1', uri: 'web1', vars: {}, facts: { a: { task: 'exec' } }, features: [] },
    ]);
  });

  test.each([[{}], [{ web1: node() }]])('may be empty', async (nodes) => {
    for (const selector of ['db*', 'role=db', 'db1', 'not web1'])
      expect(await inventory(new FakeCluster(nodes), selector)).toEqual({ code: 0, stderr: '', targets: [] });
  });

  test('has groups under names that Bolt accepts, and omits a broken one', async () => {
    const cluster = new FakeCluster({ web1: node(), web2: node(), db1: node() });
    const groups = { all: '*', all_group: 'web2', broken: 'group=gone', empty: 'app*', web1: 'web1' };
    for (const [name, word] of Object.entries(groups))
      cluster.resolve(groupKey(name), writeGroup({ nodes: [word] }));
    expect(await inventory(cluster, '--groups', 'web*')).toEqual({
      code: 0,
      stderr: expect.stringContaining('the group broken is omitted'),
      groups: [
        { name: 'all_group_group', targets: ['web1', 'web2'] },
        { name: 'all_group', targets: ['web2'] },
        { name: 'empty', targets: [] },
        { name: 'web1_group', targets: ['web1'] },
      ],
    });
    expect(await inventory(cluster, '--groups', '--prefix', 'fs_')).toHaveProperty('groups.0.name', 'fs_all');
  });
});

describe('a node is reachable', () => {
  const check = (record: NodeRecord, ...connections: readonly Partial<Future>[]): Promise<void> => {
    const cluster = new FakeCluster({ web1: record });
    const left = [...connections];
    const next = async (): Promise<void> =>
      void cluster.futures.set(connectionKey('web1'), future('', { state: 'pending', ...left.shift() }));
    void next();
    const { client } = fakeClient(cluster.client);
    return checkReachable(
      { client, timeoutMs: 1, source: planTexts({}), now: () => nowMs, notify: () => undefined },
      'web1',
      next,
    );
  };

  test('if its relay reconnects after its server has failed', () =>
    expect(check(node(), { producerGoneSinceMs: nowMs - 100 }, {})).resolves.toBeUndefined());

  test.each([{ producerGoneSinceMs: nowMs - 10_000 }, { state: 'rejected' as const }])(
    'not if it stays offline: %o',
    (gone) =>
      expect(check(node(), { producerGoneSinceMs: nowMs - 100 }, gone)).rejects.toThrow(
        'the relay of web1 is offline',
      ),
  );

  test('not if it accepts no scripts', () => expect(check(nodeRecordOf())).rejects.toThrow('add script to'));
});

test("Bolt's runs do not bury others in plan list", async () => {
  const cluster = new FakeCluster({});
  cluster.resolve(planRunKey('release', 'r'), Buffer.from('{}'), { changedAtMs: nowMs - 1000 });
  for (let number = 0; number < 30; number += 1)
    cluster.resolve(planRunKey('bolt', `b${number}`), Buffer.from('{}'));
  const list = (...plan: readonly string[]) =>
    runCommand(['plan', 'list', ...plan], { client: cluster.client });
  const { stdout, stderr } = await list();
  expect([stdout.match(/ bolt /g)?.length, stdout.includes('release')]).toEqual([20, true]);
  expect(stderr).toContain('futurestore plan list bolt');
  expect((await list('bolt')).stdout.match(/ bolt /g)).toHaveLength(30);
});
