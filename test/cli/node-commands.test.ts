import { describe, expect, test } from 'vitest';
import {
  FuturestoreError,
  type ClusterStatus,
  type Future,
  type Operation,
} from '../../src/protocol/index.ts';
import { nowMs, runCommand } from './support/command.ts';
import { clusterOf, json, pending } from './support/waiting-cluster.ts';

const minute = 60_000;
const hour = 60 * minute;
const ago = (ms: number) => ({ changedAtMs: nowMs - ms });
const nodeRecord = (node: string, more: object = {}): Future =>
  json(
    `nodes/${node}/relay`,
    { version: '0.2.0', takes: ['agent'], variables: {}, start: 'a', ...more },
    ago(9 * hour),
  );
const run = (node: string, outcome: object, ms: number): Future =>
  json(`nodes/${node}/runs/r1`, outcome, ago(ms));

const site: readonly Future[] = [
  nodeRecord('db1'),
  pending('nodes/db1/relay/connection'),
  run('db1', { outcome: 'changed' }, 5 * hour),
  nodeRecord('db2', { variables: { role: 'db' }, sessionGraceMs: 10 * minute }),
  pending('nodes/db2/relay/connection', {
    state: 'rejected',
    ...ago(3 * hour),
    rejection: { code: 'PRODUCER_LOST', message: '' },
  }),
  run('db2', { outcome: 'changed' }, 4 * hour),
  nodeRecord('new1'),
  pending('nodes/new1/relay/connection'),
  nodeRecord('old1'),
  run('old1', { outcome: 'failed', cause: 'no space' }, 2 * hour),
  nodeRecord('web1'),
  pending('nodes/web1/relay/connection'),
  pending('nodes/web1/runs/77', ago(14 * minute)),
  json('nodes/web1/waiting/77', { run: '77', waits: [{ sets: [['nodes/db1/out/prot']] }] }, ago(13 * minute)),
  pending('nodes/db1/out/port', { state: 'resolved' }),
];

describe('nodes', () => {
  test('says of each node whether it is connected and how its last run went, those in trouble first', async () => {
    const { code, stdout } = await runCommand(['nodes'], { client: clusterOf(site) });
    expect(stdout).toBe(`NODE  CONNECTION   LAST RUN         DETAIL
db2   away for 3h  changed 4h ago
old1  seen 2h ago  failed 2h ago    no space
web1  connected    waiting for 14m  stuck: nodes/db1/out/prot has not been declared; the most similar declared key is nodes/db1/out/port. If you meant nodes/db1/out/port, correct the key. Otherwise run db1, which should publish the value.
new1  connected    none
db1   connected    changed 5h ago
`);
    expect(code).toBe(0);
  });

  test('can be chosen like those of run, and a wrong name is no empty table', async () => {
    const table = async (...wanted: readonly string[]) =>
      (await runCommand(['nodes', ...wanted], { client: clusterOf(site) })).stdout
        .split('\n')
        .slice(1, -1)
        .map((line) => line.split(' ')[0]);
    expect(await table('db*')).toEqual(['db2', 'db1']);
    expect(await table('role=db', 'new1')).toEqual(['db2', 'new1']);
    const { code, stderr } = await runCommand(['nodes', 'dbx'], { client: clusterOf(site) });
    expect([code, stderr]).toEqual([2, expect.stringContaining('there is no node dbx')]);
  });

  test('names the relays that are behind the newest server', async () => {
    const members = [{ version: '0.2.9+gb' }, { version: '0.2.10+ga' }];
    const client = {
      ...clusterOf([...site, nodeRecord('new2', { version: '0.2.10+ga' })]),
      status: () => Promise.resolve({ members } as unknown as ClusterStatus),
    };
    const { stdout } = await runCommand(['nodes', 'old1', 'new2'], { client });
    expect(stdout).toMatch(/\nold1 .* no space; version 0\.2\.0 is behind 0\.2\.10\+ga\nnew2 .* none\n$/);
    const asJson = await runCommand(['nodes', 'old1', 'new2', '--json'], { client });
    const { nodes } = JSON.parse(asJson.stdout) as { nodes: { behind?: true }[] };
    expect(nodes.map(({ behind }) => behind)).toEqual([true, undefined]);
  });

  test('names the orders that a relay refuses in its sandbox', async () => {
    const record = nodeRecord('box1', { takes: ['command', 'reboot'], sandboxed: ['command'] });
    const client = clusterOf([record]);
    const { stdout } = await runCommand(['nodes'], { client });
    expect(stdout).toMatch(/^box1 .* refuses command orders in its sandbox/m);
    const asJson = await runCommand(['nodes', '--json'], { client });
    expect(JSON.parse(asJson.stdout)).toMatchObject({ nodes: [{ sandboxed: ['command'] }] });
  });

  test("still lists the nodes, with a warning, if the servers' versions are unknown", async () => {
    const status = () => Promise.reject(new FuturestoreError('TIMED_OUT', 'no answer'));
    const { code, stdout, stderr } = await runCommand(['nodes'], { client: { ...clusterOf(site), status } });
    expect([code, stdout]).toEqual([0, expect.stringContaining('db1')]);
    expect(stderr).toContain('cannot tell which relays are behind');
  });

  test("compares with the command's version, without a warning, for a user who may not see the servers", async () => {
    const client = {
      ...clusterOf([nodeRecord('old2', { version: '0.1.0' })]),
      status: () => Promise.reject(new FuturestoreError('PERMISSION_DENIED', 'no policy allows it')),
    };
    const { stdout, stderr } = await runCommand(['nodes'], { client });
    expect([stdout, stderr]).toEqual([expect.stringContaining('version 0.1.0 is behind 0.6.'), '']);
  });

  test('says why the table may be empty', async () => {
    const { stderr } = await runCommand(['nodes'], { client: clusterOf([]) });
    expect(stderr).toContain('lack permission to see them');
  });

  test('--forget deletes what a lost node has said about itself, and nothing of one that is there', async () => {
    const deleted: string[] = [];
    const published = ['out/url', 'relay/certificate'].map((rest) =>
      pending(`nodes/db2/${rest}`, { state: 'resolved' }),
    );
    const client = {
      ...clusterOf([...site, ...published]),
      batch: (operations: readonly Operation[]) => {
        deleted.push(...operations.map(({ kind, key }) => `${kind} ${key}`));
        return Promise.resolve({ revision: 1, results: [] });
      },
    };
    expect((await runCommand(['nodes', 'db2', '--keep-values'], { client })).code).toBe(2);
    expect((await runCommand(['nodes', '--forget', 'db2'], { client })).code).toBe(2);
    expect(deleted).toEqual([]);
    expect((await runCommand(['nodes', '--forget', 'db2', '--keep-values'], { client })).code).toBe(0);
    expect(deleted).toEqual([
      'delete nodes/db2/relay',
      'delete nodes/db2/relay/connection',
      'delete nodes/db2/runs/r1',
      'delete nodes/db2/relay/certificate',
    ]);
    const { code, stderr } = await runCommand(['nodes', '--forget', 'db1'], { client });
    expect([code, stderr]).toEqual([2, expect.stringContaining('stop the relay first')]);
    expect((await runCommand(['nodes', '--forget'], { client })).code).toBe(2);
    expect(deleted).toHaveLength(4);
  });

  test('--json has everything', async () => {
    const { stdout } = await runCommand(['nodes', 'db2', 'new1', '--json'], { client: clusterOf(site) });
    const awaySince = new Date(nowMs - 3 * hour - 10 * minute).toISOString();
    expect(JSON.parse(stdout)).toEqual({
      nodes: [
        {
          node: 'db2',
          connection: 'away',
          awaySince,
          lastSeen: awaySince,
          status: 'away',
          detail: 'last Puppet run: changed',
          since: awaySince,
          lastRun: { id: 'r1', status: 'changed', endedAt: new Date(nowMs - 4 * hour).toISOString() },
          relay: '0.2.0',
          takes: ['agent'],
          variables: { role: 'db' },
        },
        {
          node: 'new1',
          connection: 'connected',
          status: 'no run',
          relay: '0.2.0',
          takes: ['agent'],
          variables: {},
        },
      ],
    });
  });
});

test('runs explains why a run is stuck, with the same text as waits', async () => {
  const runs = await runCommand(['runs', 'web1'], { client: clusterOf(site) });
  const waits = await runCommand(['waits'], { client: clusterOf(site) });
  const [explanation = '', , toDo = ''] = waits.stdout.split('\n');
  expect(runs.stdout).toContain(`stuck: ${explanation}. ${toDo.replace('  To do: ', '')}`);
});
