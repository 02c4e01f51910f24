import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { OrderResult, WorkKind } from '../../../src/orchestration/plans/model/index.ts';
import type { CommandClient } from '../../../src/cli/index.ts';
import { nowMs, runCommand, temporaryDirectory, type Outcome, type RunOptions } from '../support/command.ts';
import { nodeRecordOf, FakeCluster } from './support.ts';

const release = `
description: Release the shop
parameters:
  version: { type: String }
steps:
  - name: database
    apply: profile::database
    targets: db1
  - name: sure
    approve: Is the database right?
  - name: web
    apply: profile::shop
    parameters: { version: $version }
    targets: web*
`;

const simple = `
steps:
  - name: database
    apply: profile::database
    targets: db1
  - name: web
    apply: profile::shop
    targets: web*
`;

const directory = temporaryDirectory();
beforeAll(() => {
  mkdirSync(join(directory.path, 'orchestration'));
  writeFileSync(join(directory.path, 'orchestration', 'release.yaml'), release);
  writeFileSync(join(directory.path, 'simple.yaml'), simple);
  writeFileSync(join(directory.path, 'profile.yaml'), '');
});
afterAll(() => directory.remove());

const nodes = { db1: nodeRecordOf(), web1: nodeRecordOf(), web2: nodeRecordOf() };
const failing = (): OrderResult => ({ outcome: 'failed', cause: 'Exec[a] failed', runs: [] });

const plan = (cluster: FakeCluster, line: readonly string[], options: RunOptions = {}): Promise<Outcome> =>
  runCommand(['plan', ...line], {
    client: cluster.client,
    workingDirectory: directory.path,
    variables: { FUTURESTORE_PROFILE: join(directory.path, 'profile.yaml') },
    ...options,
  });

const idIn = (text: string): string => /\d{8}-\d{4}-\w{6}/.exec(text)?.[0] ?? '';

describe('plan run', () => {
  test('--no-wait prints only the id, by which the run can be approved and followed', async () => {
    const cluster = new FakeCluster(nodes);
    const begun = await plan(cluster, ['run', 'release', 'version=2.4', '--no-wait']);
    const id = begun.stdout.trim();
    expect([begun.code, idIn(id)]).toEqual([0, id]);
    expect((await plan(cluster, ['approve', id, 'sure'])).code).toBe(0);
    expect((await plan(cluster, ['status', id, '--follow'])).code).toBe(0);
  });

  test('only the first of two answers counts, also if both have seen the question', async () => {
    const cluster = new FakeCluster(nodes);
    await plan(cluster, ['run', 'release', 'version=2.4', '--no-wait']);
    const { client } = cluster;
    const slow: Partial<CommandClient> = {
      ...client,
      batch: async (operations, options) => {
        await plan(cluster, ['refuse', 'release', '--reason', 'not on a Friday']);
        return client.batch?.(operations, options) ?? Promise.reject(new Error('no batch'));
      },
    };
    const { code, stderr } = await runCommand(['plan', 'approve', 'release'], { client: slow });
    expect([code, stderr]).toEqual([
      2,
      expect.stringContaining(
        'sure is not waiting for approval: web1 already refused sure (not on a Friday)',
      ),
    ]);
    expect(cluster.matching('plans/*/runs/*/approvals/*')).toMatchObject([{ state: 'rejected' }]);
  });

  test('resume shows what is left to do, and asks if somebody else has written it', async () => {
    const cluster = new FakeCluster(nodes, (node) =>
      node === 'web1' ? failing() : { outcome: 'changed', runs: [] },
    );
    await plan(cluster, ['run', 'simple.yaml']);
    const { code, stderr } = await plan(cluster, ['resume', 'simple'], { typed: 'n\n' });
    expect([code, stderr]).toEqual([
      1,
      'admin started this run. Remaining work:\nweb, web1: apply profile::shop\nContinue? [y/N] Nothing was started.\n',
    ]);
    const [run] = cluster.matching('plans/*/runs/*');
    cluster.resolve(run?.key ?? '', run?.value ?? new Uint8Array());
    const changed = await plan(cluster, ['resume', 'simple']);
    expect([changed.code, changed.stderr]).toEqual([
      2,
      expect.stringContaining('was modified after it finished'),
    ]);
  });

  test('--from and --skip leave out steps', async () => {
    const cluster = new FakeCluster(nodes);
    const { code, stdout } = await plan(cluster, ['run', 'release', 'version=2', '--from', 'web']);
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/^database +skipped +skipped at the operator's request/m),
    ]);
    expect(cluster.matching('nodes/db1/orders/**')).toEqual([]);
    const wrong = await plan(cluster, ['run', 'simple.yaml', '--skip', 'wb']);
    expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining('its steps are database, web')]);
  });

  test('on a terminal the table is gone at the end, and the summary is there', async () => {
    const { code, stdout } = await plan(new FakeCluster(nodes), ['run', 'simple.yaml'], { isTTY: true });
    expect([code, stdout]).toEqual([0, expect.stringMatching(/succeeded after 0s\n\nSTEP/)]);
  });

  test('--json prints the outcome for programs', async () => {
    const { code, stdout } = await plan(new FakeCluster(nodes, failing), ['run', 'simple.yaml', '--json']);
    expect(code).toBe(3);
    expect(JSON.parse(stdout)).toMatchObject({
      plan: 'simple',
      outcome: 'failed',
      steps: [
        { name: 'database', status: 'failed', targets: [{ node: 'db1', reason: 'Exec[a] failed' }] },
        { name: 'web', status: 'skipped', targets: [{ node: 'web1', status: 'skipped' }, {}] },
      ],
    });
  });

  test('an interruption leaves the run alone, and says how to see and to end it', async () => {
    const cluster = new FakeCluster(nodes, () => undefined);
    const interruption = new AbortController();
    const { code, stderr } = await plan(cluster, ['run', 'simple.yaml'], {
      interruption: interruption.signal,
      onOutput: () => interruption.abort(),
    });
    const [run] = cluster.matching('plans/*/runs/*');
    const id = idIn(run?.key ?? '');
    expect(code).toBe(1);
    expect(stderr).toBe(
      `futurestore: the run is still in progress: check it with futurestore plan status ${id}, or cancel it with futurestore cancel ${id}\n`,
    );
    expect(cluster.matching('plans/*/runs/*/result')).toEqual([]);
  });
});

describe('the plan patch', () => {
  // Without it, each plan would ask Puppet where the modules are.
  beforeAll(() => void mkdirSync(join(directory.path, 'modules'), { recursive: true }));
  const takes = ['task', 'command', 'reboot'] as const;
  const steps = async (words: readonly string[], own: readonly WorkKind[] = takes): Promise<unknown> => {
    const cluster = new FakeCluster({
      db1: nodeRecordOf({ takes: own }),
      web1: nodeRecordOf({ takes: own }),
    });
    const { stdout, stderr } = await plan(cluster, ['check', 'patch', 'nodes=*', '--json', ...words]);
    return stderr === '' ? (JSON.parse(stdout) as { readonly steps: unknown }).steps : stderr;
  };

  test('is there without a file, one node at a time, and says what nodes must take', async () => {
    expect(await steps(['check=curl -fs localhost/health', 'packages=["openssl"]'])).toMatchObject([
      {
        name: 'healthy',
        work: { command: 'curl -fs localhost/health' },
        targets: ['db1', 'web1'],
        repeatOnResume: true,
      },
      {
        // Not even one node begins before all are healthy.
        require: ['healthy'],
        waitForAll: true,
        work: { kind: 'task', parameters: { updates: 'all', packages: ['openssl'] } },
        targets: ['db1', 'web1'],
        concurrency: 1,
        maxFailures: 0,
        reboot: { ifRequired: true },
        check: { work: { command: 'curl -fs localhost/health' }, tries: 60 },
      },
    ]);
    const [all] = (await steps(['reboot=false', 'failures=50%', 'at_once=2'], ['task'])) as readonly object[];
    expect(all).toMatchObject({ concurrency: 2, maxFailures: 1 });
    expect(all).toHaveProperty('name', 'update');
    expect(all).not.toHaveProperty('check');
    expect(all).not.toHaveProperty('reboot');
    expect(all).not.toHaveProperty('turn');
    expect(await steps([], ['task'])).toMatch(/^patch.yaml:\d+: .*add reboot to orders.take/);
  });

  test('takes the turn of the cluster if it has one', async () => {
    const words = ['check', 'patch', 'nodes=*', 'turn=etcd'];
    const cluster = new FakeCluster({ db1: nodeRecordOf({ takes }), web1: nodeRecordOf({ takes }) });
    expect((await plan(cluster, words)).stdout).toContain('db1, web1 (1 at a time, each holding turn etcd)');
    expect(await steps(['turn=etcd', 'at_once=2'])).toMatchObject([{ turn: { name: 'etcd', atMost: 2 } }]);
  });

  test('can be read, and one of the same name in orchestration/ counts in its place', async () => {
    const cluster = new FakeCluster(nodes);
    expect((await plan(cluster, ['show'])).stdout).toMatch(/^patch +Update packages on nodes/m);
    const { stdout } = await plan(cluster, ['show', 'patch']);
    const file = join(directory.path, 'orchestration', 'patch.yaml');
    writeFileSync(file, stdout.replace('timeout: 7d', 'timeout: 1h'));
    expect((await plan(cluster, ['show', 'patch'])).stdout).toContain('timeout: 1h');
    rmSync(file);
  });

  test('is listed beside a file that is not text', async () => {
    const file = join(directory.path, 'orchestration', 'odd.yaml');
    writeFileSync(file, 'steps: []\n', 'utf16le');
    const { stdout } = await plan(new FakeCluster(nodes), ['show']);
    rmSync(file);
    expect(stdout).toMatch(/^odd +cannot be read: it is not UTF-8 text.*\npatch +Update/m);
  });
});

test('plan check says what would happen, and begins nothing', async () => {
  const cluster = new FakeCluster(nodes);
  const { stdout } = await plan(cluster, ['check', 'release', 'version=2']);
  expect(stdout).toMatchInlineSnapshot(`
    "STEP      DOES                         AFTER     NODES
    database  apply profile::database      -         db1
    sure      ask: Is the database right?  database
    web       apply profile::shop          sure      web1, web2

    In this order, the plan always finishes, whether its steps succeed or fail, unless a node waits for a value that is published too late.
    Checked: only the step order. Use --catalogs or --modulepath to check the catalogs.

    If a step fails:
      database  sure and web are skipped; the plan fails
      sure      web is skipped; the plan fails
      web       the plan fails
    "
  `);
  expect(cluster.matching('plans/**')).toEqual([]);
});

describe('a run that has ended', () => {
  test('is resumed without what was ok', async () => {
    let isBroken = true;
    const cluster = new FakeCluster(nodes, (node) =>
      node === 'web2' && isBroken ? failing() : { outcome: 'changed', runs: [] },
    );
    const first = await plan(cluster, ['run', 'simple.yaml']);
    expect([first.code, first.stdout]).toEqual([3, expect.stringContaining('futurestore plan resume')]);
    isBroken = false;
    const { code, stdout } = await plan(cluster, ['resume', idIn(first.stdout)]);
    expect(code).toBe(0);
    const second = idIn(stdout);
    expect(cluster.matching(`nodes/*/orders/${second}/*`).map(({ key }) => key)).toEqual([
      `nodes/web2/orders/${second}/web.1`,
    ]);
    // The status counts only this run's own work, also if a schedule has started it.
    expect(stdout).toContain(`It continues run ${idIn(first.stdout)}.\n`);
    expect(stdout).toMatch(
      /^database +done earlier\nweb +changed +1 of 1\n\nDone in an earlier run, and not repeated:\n.*db1\n +web: web1\n/m,
    );
    expect(JSON.parse((await plan(cluster, ['status', second, '--json'])).stdout)).toMatchObject({
      resumes: idIn(first.stdout),
      steps: [
        { name: 'database' },
        { targets: [{ node: 'web1', status: 'unchanged', isDoneEarlier: true }, { status: 'changed' }] },
      ],
    });
    const again = await plan(cluster, ['resume', second]);
    expect([again.code, again.stderr]).toEqual([
      2,
      expect.stringContaining('succeeded, so there is nothing to resume'),
    ]);
  });

  test('is found by an id that a program has chosen, unless two plans have it', async () => {
    const cluster = new FakeCluster(nodes, failing);
    await plan(cluster, ['run', 'simple.yaml']);
    const value = cluster.matching('plans/*/runs/*')[0]?.value ?? new Uint8Array();
    cluster.resolve('plans/simple/runs/build-7', value, { changedAtMs: nowMs + 1 });
    cluster.go();
    expect((await plan(cluster, ['status', 'simple'])).stdout).toContain('futurestore plan resume build-7\n');
    expect((await plan(cluster, ['status', 'build-7'])).stdout).toContain('simple build-7 failed');
    expect(await plan(cluster, ['resume', 'build-7'])).toMatchObject({
      code: 3,
      stderr: expect.not.stringContaining('futurestore:') as string,
    });
    const cancelled = await runCommand(['cancel', 'build-7'], { client: cluster.client });
    expect([cancelled.code, cancelled.stderr]).toEqual([
      2,
      expect.stringContaining('futurestore plan cancel build-7\n'),
    ]);
    cluster.resolve('plans/other/runs/build-7', value);
    const { code, stderr } = await plan(cluster, ['cancel', 'build-7']);
    expect([code, stderr]).toEqual([
      2,
      expect.stringContaining('the plans other, simple each have a run build-7'),
    ]);
  });

  test('is listed with its outcome', async () => {
    const cluster = new FakeCluster(nodes, failing);
    await plan(cluster, ['run', 'simple.yaml']);
    const { stdout } = await plan(cluster, ['list']);
    expect(stdout.replaceAll(/\d{8}-\d{4}-\w{6}/g, 'RUN')).toMatchInlineSnapshot(`
      "RUN                   PLAN    OUTCOME  STARTED  BY     CAUSE
      RUN  simple  failed   0s ago   admin  step database failed on db1: Exec[a] failed
      "
    `);
  });
});

test('plan cancel leaves a run alone whose result was rejected', async () => {
  const cluster = new FakeCluster(nodes, () => undefined);
  await plan(cluster, ['run', 'simple.yaml', '--no-wait']);
  const key = `${cluster.matching('plans/*/runs/*')[0]?.key}/result`;
  const rejection = { code: 'CANCELLED', message: 'wrong version' };
  cluster.resolve(key, new Uint8Array(), { state: 'rejected', rejection });
  const { code, stdout } = await plan(cluster, ['cancel', 'simple']);
  expect([code, stdout]).toEqual([0, expect.stringMatching(/already/)]);
  expect(cluster.futures.get(key)).toMatchObject({ state: 'rejected', rejection });
  const ended = await plan(cluster, ['status', '--follow']);
  expect([ended.code, ended.stdout]).toEqual([10, expect.stringContaining('wrong version')]);
});

test('plan cancel ends a run at once, though no node answers', async () => {
  const cluster = new FakeCluster(nodes, () => undefined);
  await plan(cluster, ['run', 'simple.yaml', '--no-wait']);
  const { code, stdout } = await plan(cluster, ['cancel', 'simple', '--reason', 'wrong version']);
  expect([code, stdout]).toEqual([0, expect.stringContaining('was cancelled')]);
  const ended = await plan(cluster, ['status', '--follow']);
  expect([ended.code, ended.stdout]).toEqual([10, expect.stringContaining('cancelled: wrong version')]);
  expect((await plan(cluster, ['cancel', 'simple'])).stdout).toContain('had already finished');
});
