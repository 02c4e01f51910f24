import { describe, expect, test } from 'vitest';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { future, nowMs, runCommand } from './support/command.ts';
import { clusterOf, json, openAwait, pending } from './support/waiting-cluster.ts';

const run = { run: '77', owes: [{ key: 'nodes/app1/out/url', what: 'Exec[url]' }] };
const waitingRun = json('nodes/app1/waiting/77', {
  ...run,
  waits: [{ sets: [['nodes/db1/out/prot']], what: 'File[/etc/a]', file: 'site.pp', line: 3 }],
});

describe('waits', () => {
  const futures = [pending('nodes/db1/out/port'), pending('nodes/app1/out/url'), waitingRun];
  const awaits = [
    openAwait('agents:lb1', ['nodes/app1/out/url']),
    // The same wait as in the record, once for its keys and once for its verdict.
    openAwait('agents:app1', ['nodes/db1/out/prot'], { clientName: 'relay' }),
    openAwait('agents:app1', ['nodes/app1/waiting/77/verdict'], { clientName: 'relay' }),
  ];

  test('prints each missing key with its explanation and who waits for it, the cause before its consequence', async () => {
    const { code, stdout, stderr } = await runCommand(['waits'], { client: clusterOf(futures, awaits) });
    expect(stdout)
      .toBe(`nodes/db1/out/prot has not been declared; the most similar declared key is nodes/db1/out/port
  app1 has waited for 1m at File[/etc/a] (site.pp:3) in run 77 through relay at server-2
  To do: If you meant nodes/db1/out/port, correct the key. Otherwise run db1, which should publish the value.

app1 publishes nodes/app1/out/url at Exec[url] after File[/etc/a] (site.pp:3), which waits for nodes/db1/out/prot, which has not been declared; the most similar declared key is nodes/db1/out/port
  lb1 has waited for 2m through deploy.sh at server-2
`);
    expect([code, stderr]).toEqual([0, '']);
  });

  test('--json has everything', async () => {
    const { stdout } = await runCommand(['waits', '--json'], { client: clusterOf(futures, awaits) });
    expect(JSON.parse(stdout)).toMatchObject({
      missing: [
        {
          key: 'nodes/db1/out/prot',
          cause: 'unannounced',
          vain: true,
          vainSince: '2026-01-02T03:02:35.000Z',
          advice: expect.stringContaining('run db1'),
          stuck: false,
          waiters: [
            {
              principal: 'agents:app1',
              since: '2026-01-02T03:02:35.000Z',
              run: '77',
              what: 'File[/etc/a]',
              line: 3,
              sets: [['nodes/db1/out/prot']],
            },
          ],
        },
        { key: 'nodes/app1/out/url', cause: 'unannounced', waiters: [{ server: 'server-2' }] },
      ],
      silentServers: [],
    });
  });

  test('--stuck prints only waits that can never end', async () => {
    const other = json('nodes/db1/waiting/5', {
      waits: [{ sets: [['nodes/app1/out/url']] }],
      owes: [{ key: 'nodes/db1/out/prot' }],
    });
    const deadlock = [...futures, pending('nodes/db1/out/prot'), other];
    const free = openAwait('agents:x', ['nodes/db1/out/port']);
    const victim = openAwait('agents:lb1', ['nodes/app1/out/url']);
    const { stdout } = await runCommand(['waits', '--stuck'], {
      client: clusterOf(deadlock, [free, victim]),
    });
    expect(stdout).toMatch(/^\w+ publishes nodes\/.*: these wait for each other$/m);
    expect(stdout).toContain('lb1 has waited');
    expect(stdout).not.toContain('nodes/db1/out/port');
    const none = await runCommand(['waits', '--stuck'], { client: clusterOf(futures, awaits) });
    expect([none.code, none.stdout]).toEqual([0, 'No matching waits.\n']);
  });

  test('names servers whose awaits are missing, on standard error', async () => {
    const silent = [{ member: 3, name: 'server-3', reason: 'it runs an old version' }];
    const { stdout, stderr, code } = await runCommand(['waits'], { client: clusterOf([], [], silent) });
    expect([stdout, code]).toEqual(['No matching waits.\n', 0]);
    expect(stderr).toBe(
      'futurestore: waits on server-3 (member 3) are not included: it runs an old version\n',
    );
  });

  test('fails with its own exit code if nothing may be listed', async () => {
    const refused = new FuturestoreError('PERMISSION_DENIED', 'agents:x may not list any key of **');
    const client = { ...clusterOf([]), waits: () => Promise.reject(refused) };
    const { code, stderr } = await runCommand(['waits'], { client });
    expect([code, stderr]).toEqual([5, expect.stringContaining('may not list any key')]);
  });
});

describe('await that times out', () => {
  test('says why there is no value', async () => {
    const client = {
      ...clusterOf([pending('nodes/db1/out/port')]),
      await: () => Promise.reject(new FuturestoreError('TIMED_OUT', 'await x was not answered in time')),
    };
    const { code, stderr } = await runCommand(['await', 'nodes/db1/out/prot'], { client });
    expect(code).toBe(4);
    expect(stderr).toContain(
      'nodes/db1/out/prot has not been declared; the most similar declared key is nodes/db1/out/port',
    );
  });
});

test('get says of a missing key which one may be meant', async () => {
  const client = { ...clusterOf([pending('nodes/db1/out/port')]), get: () => Promise.resolve(undefined) };
  const { code, stderr } = await runCommand(['get', 'nodes/db1/out/prot'], { client });
  expect(code).toBe(8);
  expect(stderr).toContain('the most similar declared key is nodes/db1/out/port');
});

describe('runs', () => {
  const outcome = { status: 'changed', used: [{ key: 'nodes/db1/out/port', generation: 1 }] };
  const futures = [
    future('nodes/db1/out/port', { generation: 3 }),
    waitingRun,
    pending('nodes/app1/runs/77'),
    pending('nodes/db1/runs/8f'),
    json('nodes/web1/runs/1', outcome, { changedAtMs: nowMs - 7_200_000 }),
    json(
      'nodes/web1/runs/2',
      { status: 'failed', cause: 'Exec[x] failed' },
      { changedAtMs: nowMs - 9_200_000 },
    ),
    json('nodes/web2/runs/1', { ...outcome, used: [{ key: 'nodes/db1/out/port', generation: 3 }] }),
    future('nodes/web3/runs/1', {
      state: 'rejected',
      rejection: { code: 'PRODUCER_LOST', message: 'no connection' },
    }),
  ];

  test('prints what is running, how runs ended, and who works with replaced values', async () => {
    const { code, stdout } = await runCommand(['runs'], { client: clusterOf(futures) });
    expect(code).toBe(0);
    expect(stdout).toBe(`NODE  RUN  STATUS    SINCE  DETAIL
app1  77   waiting   1m     stuck: nodes/db1/out/prot has not been declared; the most similar declared key is nodes/db1/out/port. If you meant nodes/db1/out/port, correct the key. Otherwise run db1, which should publish the value.
db1   8f   applying  1m
web2  1    changed   1m
web3  1    lost      1m     PRODUCER_LOST: no connection
web1  1    changed   2h
web1  2    failed    2h     Exec[x] failed

These nodes use outdated values:
  web1: nodes/db1/out/port at generation 1, now 3
`);
  });

  test('of one node, or why there are none', async () => {
    const one = await runCommand(['runs', 'web1', '--json'], { client: clusterOf(futures) });
    expect(JSON.parse(one.stdout)).toMatchObject({
      runs: [
        { node: 'web1', id: '1', status: 'changed', outcome },
        { id: '2', status: 'failed', detail: 'Exec[x] failed' },
      ],
      replaced: [{ node: 'web1', values: [{ key: 'nodes/db1/out/port', generation: 1, present: 3 }] }],
    });
    const none = await runCommand(['runs', 'web9'], { client: clusterOf(futures) });
    expect([none.code, none.stderr]).toEqual([8, expect.stringContaining('no Puppet runs found for web9')]);
  });

  test('* means all runs, also those of nodes without a relay', async () => {
    const [all, starred] = await Promise.all(
      [['runs'], ['runs', '*']].map((line) => runCommand(line, { client: clusterOf(futures) })),
    );
    expect([starred?.code, starred?.stdout]).toEqual([0, all?.stdout]);
    expect(starred?.stdout).toContain('web1');
  });

  test('says which resource failed, and that an old catalog was applied', async () => {
    const failed = [
      { resource: 'Exec[a]', message: 'exit 1' },
      { resource: 'Exec[b]', message: '' },
    ];
    const run = json('nodes/web1/runs/1', {
      status: 'failed',
      completed: false,
      failed,
      catalog: { cached: 'on_failure' },
    });
    const { stdout } = await runCommand(['runs'], { client: clusterOf([run]) });
    expect(stdout).toContain(
      'the Puppet server sent no new catalog, so the cached catalog was applied; Exec[a] failed: exit 1, and 1 more; the Puppet run did not finish',
    );
  });
});
