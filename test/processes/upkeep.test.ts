/** What real servers do by themselves: scheduled snapshots, and the metrics about nodes, plans, turns and waits. */
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { makeKey } from '../../src/cli/cluster/snapshot-keys.ts';
import { BackupFiles } from '../../src/cli/daemons/upkeep/backup-files.ts';
import { connect, loadProfile } from '../../src/client/index.ts';
import { planResultKey, planRunKey } from '../../src/protocol/keys/index.ts';
import {
  writePlanResult,
  writePlanRun,
  writeSchedule,
  writeScheduleState,
} from '../../src/orchestration/plans/records/index.ts';
import type { PlanResult } from '../../src/orchestration/plans/model/index.ts';
import { RelayMetrics } from '../../src/relay/metrics.ts';
import { expectTables } from '../support/generated-tables.ts';
import { alertRules, dashboardQueries } from '../support/monitoring-files.ts';
import { command, eventually, freeBasePort, ProcessCluster, run } from '../support/process-cluster.ts';

const key = await makeKey(0);
const hourMs = 3_600_000;
let cluster: ProcessCluster;

const settingsOf = (id: number) =>
  parse(readFileSync(cluster.configuration(id), 'utf8')) as { readonly cluster: { readonly id: string } };
const setBackup = (id: number, backup: object): void =>
  writeFileSync(cluster.configuration(id), stringify({ ...settingsOf(id), backup }));
const directoryOf = (id: number): string => cluster.serverPath(id, 'backups');
const filesOf = (id: number): BackupFiles => new BackupFiles(directoryOf(id), settingsOf(id).cluster.id, id);
const namesOf = (id: number): readonly string[] => readdirSync(directoryOf(id)).sort();
const status = async (...options: readonly string[]): Promise<string> =>
  (await run(['status', '--profile', cluster.path('admin.yaml'), ...options])).stdout;
const lastBackupMs = async (id: number): Promise<number> =>
  1000 * ((await cluster.metric(id, 'futurestore_backup_last_success_timestamp_seconds')) ?? NaN);
const restart = async (id: number, prefix: readonly string[] = []): Promise<void> => {
  await cluster.kill(id);
  cluster.startServer(id, { prefix });
  await cluster.ready([id]);
};

beforeAll(async () => {
  cluster = await ProcessCluster.start();
});
afterAll(() => cluster?.close());

describe('scheduled snapshots', () => {
  const backup = { to_keys: [key.publicKey], every: '1h', keep: 2 };

  test('are off without the setting', async () => {
    expect(await lastBackupMs(1)).toBeNaN();
    expect(existsSync(directoryOf(1))).toBe(false);
    expect(await status()).not.toContain('BACKUP');
  });

  test.each([
    [{ keep: 3 }, 'needs to_keys'],
    [{ to_keys: [key.text.trim().split('\n').at(-1)] }, 'must be a public key'],
    [{ to_keys: [`${key.publicKey}q`] }, 'key 1 of backup.to_keys is truncated or mistyped'],
    [{ ...backup, directory: 'data/backups' }, 'is in the data directory'],
  ])('check-config refuses wrong settings: %#', async (wrong, problem) => {
    setBackup(1, wrong);
    const { code, stderr } = await run(['check-config', cluster.configuration(1)]);
    expect([code, stderr]).toEqual([2, expect.stringContaining(problem)]);
    expect(stderr).not.toContain('AGE-SECRET');
  });

  test('an overdue one is saved, replaces the oldest, and shows in the metric and in status', async () => {
    const client = await cluster.connect();
    // More than one part.
    for (let number = 0; number < 40; number += 1)
      await client.resolve(`big/${number}`, Buffer.alloc(60_000));
    await client.resolve('shared/motd', 'a secret text');
    setBackup(1, backup);
    mkdirSync(directoryOf(1));
    const [oldest, older] = [3, 2].map((hours) => filesOf(1).pathAt(Date.now() - hours * hourMs));
    const foreign = join(directoryOf(1), 'mine.age');
    for (const file of [oldest, older, `${older}.0123abcd.partial`, foreign]) writeFileSync(file ?? '', '');
    const startMs = Date.now() - 1000;
    await restart(1);
    await eventually('the oldest is deleted', async () => !existsSync(oldest ?? ''));
    const atMs = await lastBackupMs(1);
    expect(atMs).toBeGreaterThan(startMs);
    expect(namesOf(1)).toEqual([older ?? '', filesOf(1).pathAt(atMs), foreign].map((file) => basename(file)));
    expect(readFileSync(filesOf(1).pathAt(atMs)).includes('a secret text')).toBe(false);
    // Another server knows it, too.
    const other = await cluster.connect({ server: 2 });
    await expect
      .poll(async () => (await other.status()).members.map(({ backupAtMs }) => backupAtMs))
      .toEqual([atMs, undefined, undefined]);
    await expect.poll(() => status()).toMatch(/BACKUP.*\nserver-1 .* \d+[sm] ago .*\nserver-2 .* none /);
  });

  test('it can be restored with the secret key', async () => {
    const [keyFile, restored] = [cluster.path('backup.key'), cluster.path('restored')];
    writeFileSync(keyFile, key.text);
    const file = filesOf(1).pathAt(await lastBackupMs(1));
    const place = ['--servers', '1', '--port', String(await freeBasePort())];
    const made = await run(['snapshot', 'restore', file, restored, '--key', keyFile, ...place]);
    expect(made.code, made.stderr).toBe(0);
    const server = spawn(
      process.execPath,
      [command, 'server', '--config', join(restored, 'server-1', 'server.yaml')],
      { stdio: 'ignore' },
    );
    const client = connect(loadProfile(join(restored, 'admin.yaml')));
    try {
      expect(Buffer.from((await client.get('shared/motd'))?.value ?? []).toString()).toBe('a secret text');
    } finally {
      await client.close();
      server.kill('SIGKILL');
    }
  });

  test('a restart saves none early, and the next one comes when it is due', async () => {
    const atMs = await lastBackupMs(1);
    await cluster.kill(1);
    const dueMs = Math.ceil(Date.now() / 1000) * 1000 + 3000;
    renameSync(filesOf(1).pathAt(atMs), filesOf(1).pathAt(dueMs - hourMs));
    await restart(1);
    await expect.poll(() => lastBackupMs(1)).toBeGreaterThan(dueMs - hourMs);
    expect(await lastBackupMs(1)).toBeGreaterThanOrEqual(dueMs);
  });

  const canMount = spawnSync('unshare', ['--mount', 'true']).status === 0;
  if (!canMount) console.warn('SKIPPED: no backup meets a full disk, because this process may not mount one');

  test.runIf(canMount).each([
    ['its own disk', 'backups', '1m', 'ENOSPC'],
    ["the server's disk", '', '200m', "the server's data needs a reserve"],
  ])(
    'with too little room on %s, it fails loudly and keeps the last good one',
    async (_, below, size, problem) => {
      await cluster.kill(2);
      setBackup(2, { ...backup, keep: 1 });
      mkdirSync(directoryOf(2), { recursive: true });
      const goodMs = Date.UTC(2020, 0, 1);
      writeFileSync(filesOf(2).pathAt(goodMs), 'good');
      // A small disk with a copy of the directory, which only this server sees.
      const mount = `cd "$0" && mount -t tmpfs -o size=${size} none "$0" && cp -a . "$0" && cd / && exec "$@"`;
      await restart(2, ['unshare', '--mount', 'sh', '-c', mount, cluster.serverPath(2, below)]);
      await expect.poll(() => status()).toMatch(new RegExp(`server-2: the backup failed: .*${problem}`));
      expect(await cluster.metric(2, 'futurestore_backup_failures_total')).toBeGreaterThan(0);
      expect(await lastBackupMs(2)).toBe(goodMs);
      const left = readdirSync(join('/proc', String(cluster.processId(2)), 'root', directoryOf(2)));
      expect(left).toEqual([basename(filesOf(2).pathAt(goodMs))]);
      await cluster.ready([2]);
    },
  );
});

describe('the metrics', () => {
  let lines: readonly string[];
  const scrapeOf = async (id: number): Promise<readonly string[]> =>
    (await cluster.adminGet(id, '/metrics'))?.text.split('\n') ?? [];
  const makeServer3Lead = (): Promise<unknown> =>
    run(['transfer-leader', '3', '--profile', cluster.path('admin.yaml')]);

  beforeAll(async () => {
    await cluster.kill(2);
    const client = await cluster.connect();
    const outcome = (text: string): string => JSON.stringify({ outcome: text });
    for (const node of ['web1', 'web2', 'web3']) await client.declare(`nodes/${node}/relay/connection`);
    await client.reject('nodes/web3/relay/connection', { code: 'GONE', message: 'gone' });
    await client.resolve('nodes/web1/runs/a', outcome('failed'));
    await client.resolve('nodes/web1/runs/b', outcome('changed'));
    await client.resolve('nodes/web2/runs/a', outcome('failed'));
    await client.declare('nodes/web2/runs/b');
    await client.resolve('nodes/web2/turns/galera/granted', '');
    const finished = async (name: string, id: string, result: Omit<PlanResult, 'steps'>): Promise<void> => {
      await client.resolve(planResultKey(name, id), writePlanResult({ ...result, steps: [] }));
      const plan = { name, steps: [], timeoutMs: 0 };
      await client.resolve(planRunKey(name, id), writePlanRun({ plan, noop: false, skip: [] }));
    };
    await finished('fixed', 'r1', { outcome: 'failed' });
    await finished('fixed', 'r2', { outcome: 'ok' });
    await finished('broken', 'r3', { outcome: 'failed', isUnfinished: true });
    await finished('slow', 'r4', { outcome: 'timed_out', isUnfinished: true });
    await finished('stopped', 'r5', { outcome: 'cancelled' });
    const begins = { kind: 'once', atMs: Date.now() + hourMs } as const;
    const schedule = { plan: 'any', files: {}, tasks: {}, parameters: {}, noop: false, begins, zone: 'UTC' };
    for (const [name, state] of Object.entries({
      good: { run: { plan: 'fixed', id: 'r2' } },
      bad: { run: { plan: 'fixed', id: 'r1' } },
      paused: { run: { plan: 'fixed', id: 'r1' }, isPaused: true },
      missed: { leftOut: { atMs: 5000, reason: 'too late' } },
    })) {
      await client.resolve(
        `schedules/${name}/state`,
        writeScheduleState({ sinceMs: 0, isPaused: false, ...state }),
      );
      await client.resolve(`schedules/${name}`, writeSchedule(schedule));
    }
    await client.declare('nodes/web2/out/coming');
    // Server 3 must lead for the first time in its process, so that no earlier survey delays the next one.
    setBackup(3, { to_keys: [key.publicKey] });
    await restart(3);
    const waiter = await cluster.connect({ server: 1 });
    waiter.await(['nodes/db1/out/a', 'nodes/db1/out/b']).catch(() => undefined);
    waiter.await('nodes/web2/out/coming').catch(() => undefined);
    await eventually('both wait', async () => (await waiter.waits('**')).awaits.length === 2);
    // On a busy machine, server 3 can lose the leadership again before its survey finishes.
    await eventually('server 3 leads and has finished a survey', async () => {
      lines = await scrapeOf(3);
      if (!lines.includes('futurestore_is_leader 1')) await makeServer3Lead();
      return lines.some((line) => line.startsWith('futurestore_nodes '));
    });
  });

  const samples = (name: string): Readonly<Record<string, number>> =>
    Object.fromEntries(
      lines.flatMap((line) => {
        const [, label = '', value] =
          new RegExp(`^futurestore_${name}(?:\\{\\w+="(.*)"\\})? (.*)`).exec(line) ?? [];
        return value === undefined ? [] : [[label, Number(value)]];
      }),
    );

  test('of the leader count nodes, failed runs and schedules, held turns and stuck waits', () => {
    const counts = ['nodes', 'offline_nodes', 'failed_nodes', 'stuck_waits', 'policy_drift'];
    expect(counts.map((name) => samples(name)[''])).toEqual([3, 1, 1, 1, 0]);
    const now = expect.closeTo(Date.now() / 1000, -3) as number;
    expect(samples('plan_failed_timestamp_seconds')).toEqual({ broken: now });
    expect(samples('schedule_failed_timestamp_seconds')).toEqual({ bad: now, missed: 5 });
    for (const seconds of [samples('turn_held_seconds')['galera'], samples('stuck_wait_seconds')['']]) {
      expect(seconds).toBeGreaterThan(0);
      expect(seconds).toBeLessThan(500);
    }
  });

  test('of a follower omit them', async () => {
    let scrape: readonly string[] = [];
    await eventually('server 1 follows', async () => {
      await makeServer3Lead();
      scrape = await scrapeOf(1);
      return scrape.includes('futurestore_has_leader 1') && scrape.includes('futurestore_is_leader 0');
    });
    expect(scrape.filter((line) => line.startsWith('futurestore_offline_nodes'))).toEqual([]);
  });

  test('are all listed in docs/reference/metrics.md, with those of a relay', async () => {
    const rowsOf = (scrape: string): string[][] =>
      [...scrape.matchAll(/^# HELP (futurestore_\w+) (.*)\n# TYPE \w+ (\w+)/gm)]
        .map(([, name = '', help = '', type = '']) => [`\`${name}\``, type, help])
        .sort(([a = ''], [b = '']) => (a < b ? -1 : 1));
    const relay = await new RelayMetrics({
      version: '',
      certificates: () => [],
      droppedLogLines: () => 0,
      gauges: () =>
        Promise.resolve({
          connected: true,
          queueEntries: 0,
          queueBytes: 0,
          queueOldestMs: 0,
          cacheEntries: 0,
          cacheBytes: 0,
          followedKeys: 0,
          watches: 0,
        }),
    }).scrape();
    const isOfReruns = ([name = '']: readonly string[]): boolean => name.includes('_rerun_');
    const all = rowsOf(lines.join('\n'));
    const server = all.filter((row) => !isOfReruns(row));
    const isSurveyed = ([name = '']: readonly string[]): boolean =>
      /nodes|_(plan|schedule|turn|stuck|survey)_/.test(name);
    await expectTables('docs/reference/metrics.md', ['Metric', 'Type', 'Meaning'], {
      Server: server.filter((row) => !isSurveyed(row)),
      'Nodes, plans, turns and waits': server.filter(isSurveyed),
      Reruns: all.filter(isOfReruns),
      Relay: rowsOf(relay.text),
    });
  });

  test('include all that the alert rules and the dashboard name', () => {
    const text = lines.join('\n');
    const types = [...text.matchAll(/^# TYPE (\w+) (\w+)/gm)];
    const known = new Set(types.map(([, name, type]) => (type === 'histogram' ? `${name}_bucket` : name)));
    const queries = [...alertRules.map(({ expr }) => expr), ...dashboardQueries].join(' ');
    const named = [...queries.matchAll(/\b(futurestore|process|nodejs)_\w+/g)].map(([name]) => name);
    expect(named.length).toBeGreaterThan(40);
    expect(named.filter((name) => !known.has(name))).toEqual([]);
  });
});
