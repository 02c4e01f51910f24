import { cpSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { machineZone } from '../../../src/cli/runs/machine-zone.ts';
import {
  readSchedule,
  writeSchedule,
  writeScheduleState,
  writeTaskAnswer,
} from '../../../src/orchestration/plans/records/index.ts';
import { scheduleKey, stateKeyOfSchedule } from '../../../src/protocol/keys/index.ts';
import type { Schedule, ScheduleState } from '../../../src/orchestration/plans/model/index.ts';
import { systemZones, useZones } from '../../support/zones.ts';
import {
  future,
  nowMs,
  runCommand,
  temporaryDirectory,
  type Outcome,
  type RunOptions,
} from '../support/command.ts';
import { nodeRecordOf, FakeCluster } from './support.ts';

const directory = temporaryDirectory();
const file = (name: string, text: string): void => writeFileSync(join(directory.path, name), text);
beforeAll(() => {
  file('profile.yaml', '');
  file(
    'release.yaml',
    `
parameters:
  version: { type: String }
steps:
  - name: web
    apply: profile::shop
    parameters: { version: $version }
    targets: web*
  - name: undo
    plan: rollback
    when: web.failed
`,
  );
  file('rollback.yaml', 'steps: [{ name: back, agent: true, targets: web* }]');
  file('task.yaml', 'steps: [{ name: web, task: package, targets: web* }]');
});
afterAll(() => directory.remove());

const nodes = { web1: nodeRecordOf(), web2: nodeRecordOf() };

const schedule = (
  cluster: FakeCluster,
  line: readonly string[],
  options: RunOptions = {},
): Promise<Outcome> =>
  runCommand(['schedule', ...line], {
    client: cluster.client,
    workingDirectory: directory.path,
    variables: { FUTURESTORE_PROFILE: join(directory.path, 'profile.yaml') },
    ...options,
  });

const nightly = ['add', 'nightly', './release.yaml', 'version=2.10', '--every', '0 3 * * *'];
const berlin = ['--zone', 'Europe/Berlin'];

const stored = (cluster: FakeCluster, name = 'nightly'): Schedule | undefined => {
  const read = readSchedule(cluster.futures.get(scheduleKey(name))?.value ?? new Uint8Array());
  return read.ok ? read.value : undefined;
};
const setState = (cluster: FakeCluster, state: ScheduleState): void =>
  cluster.resolve(stateKeyOfSchedule(scheduleKey('nightly')), writeScheduleState(state));

describe('schedule add', () => {
  test('keeps the plan with its sub-plans', async () => {
    const cluster = new FakeCluster(nodes);
    const { code, stderr } = await schedule(cluster, [...nightly, ...berlin, '--window', '2h']);
    expect([code, stderr]).toEqual([0, '']);
    const kept = stored(cluster);
    expect(kept).toMatchObject({ plan: 'release', parameters: { version: '2.10' }, windowMs: 7_200_000 });
    expect(Object.keys(kept?.files ?? {})).toEqual(['release', 'rollback']);
  });

  test('does not replace a schedule by mistake', async () => {
    const cluster = new FakeCluster(nodes);
    await schedule(cluster, nightly);
    const again = await schedule(cluster, [...nightly, '--noop']);
    expect(again.code).toBe(2);
    expect((await schedule(cluster, [...nightly, '--noop', '--replace'])).code).toBe(0);
    expect(stored(cluster)).toMatchObject({ noop: true });
  });
});

describe('the other commands', () => {
  const begun = async (): Promise<FakeCluster> => {
    const cluster = new FakeCluster(nodes);
    await schedule(cluster, [...nightly, ...berlin, '--window', '2h']);
    return cluster;
  };

  test('list --json has the next start', async () => {
    const cluster = await begun();
    const { schedules } = JSON.parse((await schedule(cluster, ['list', '--json'])).stdout) as {
      schedules: unknown[];
    };
    expect(schedules).toEqual([
      {
        name: 'nightly',
        plan: 'release',
        begins: '0 3 * * *',
        zone: 'Europe/Berlin',
        window: '2h',
        by: 'admin',
        isPaused: false,
        next: '2026-01-03T02:00:00.000Z',
      },
    ]);
  });

  test('list says why the servers could not start a run that is due, without blaming them', async () => {
    const cluster = await begun();
    const leftOut = { atMs: Date.UTC(2026, 0, 2, 2), reason: 'its author may no longer start it' };
    setState(cluster, { sinceMs: nowMs - 25 * 3600_000, isPaused: false, leftOut });
    const { stdout } = await schedule(cluster, ['list']);
    expect(stdout).toContain('Fri 2026-01-02 03:00 Europe/Berlin, but its author may no longer start it');
    expect(stdout).not.toMatch(/no server|skipped/);
  });

  test('list says what was left out, and what no server begins', async () => {
    const cluster = await begun();
    const missedMs = nowMs - 25 * 3600_000;
    setState(cluster, {
      sinceMs: missedMs,
      isPaused: false,
      leftOut: { atMs: missedMs, reason: 'no server could start the run in time' },
    });
    const { stdout } = await schedule(cluster, ['list']);
    expect(stdout).toContain('Fri 2026-01-02 03:00 Europe/Berlin, but no server has started it');
    expect(stdout).toContain(
      'skipped on Thu 2026-01-01 03:04 Europe/Berlin: no server could start the run in time',
    );
  });

  test('remove leaves nothing behind, also of a schedule that was paused', async () => {
    const cluster = await begun();
    for (const verb of ['pause', 'resume', 'remove'])
      expect((await schedule(cluster, [verb, 'nightly'])).code).toBe(0);
    expect(cluster.matching('schedules/**')).toEqual([]);
  });

  test('resume leaves out nothing if the schedule was not paused', async () => {
    const cluster = await begun();
    // Its time was an hour ago, and its run has not begun yet.
    setState(cluster, { sinceMs: nowMs - 24 * 3600_000, isPaused: false });
    const before = (await schedule(cluster, ['list'])).stdout;
    expect((await schedule(cluster, ['resume', 'nightly'])).code).toBe(0);
    expect((await schedule(cluster, ['list'])).stdout).toBe(before);
  });

  test('resume says so if the only time has passed meanwhile', async () => {
    const cluster = await begun();
    const once = { ...(stored(cluster) as Schedule), begins: { kind: 'once', atMs: nowMs - 1000 } } as const;
    cluster.resolve(scheduleKey('nightly'), writeSchedule(once));
    setState(cluster, { sinceMs: nowMs - 2000, isPaused: true });
    expect((await schedule(cluster, ['resume', 'nightly'])).stdout).toBe(
      'nightly will not run, because its time has passed: use futurestore schedule run to start release now\n',
    );
  });

  test('run takes the tasks that the nodes have now', async () => {
    const sums: string[] = [];
    const cluster = new FakeCluster({ web1: nodeRecordOf({ takes: ['task'] }) }, (_, { work }) => {
      if (work.kind === 'task') sums.push(...Object.values(work.sums));
      return { outcome: 'changed', runs: [] };
    });
    const withTask = (sum: string): RunOptions => {
      const value = writeTaskAnswer({ task: { files: ['init.sh'], sums: { 'package/tasks/init.sh': sum } } });
      const answer = { futures: [future('answer', { value })] };
      return { client: { ...cluster.client, await: () => Promise.resolve(answer) } };
    };
    await schedule(cluster, ['add', 'x', './task.yaml', '--every', '@daily'], withTask('a'.repeat(64)));
    expect((await schedule(cluster, ['run', 'x'], withTask('b'.repeat(64)))).code).toBe(0);
    expect(sums).toEqual(['b'.repeat(64)]);
  });

  test('run starts the plan now', async () => {
    const cluster = await begun();
    expect((await schedule(cluster, ['run', 'nightly'])).code).toBe(0);
    expect(cluster.matching('plans/release/runs/*')).toHaveLength(1);
  });
});

describe('without --zone', () => {
  const add = async (TZ: string, line = nightly): Promise<string | undefined> => {
    const cluster = new FakeCluster(nodes);
    const variables = { FUTURESTORE_PROFILE: join(directory.path, 'profile.yaml'), TZ };
    const { stderr } = await schedule(cluster, line, { variables });
    return stored(cluster)?.zone ?? stderr;
  };

  test.each([
    ['Europe/London', 'Europe/London'],
    [':posix/Europe/London', 'Europe/London'],
    ['', 'UTC'],
    ['UTC0', 'UTC'],
  ])('TZ=%s is %s', async (variable, zone) => {
    expect(await add(variable)).toBe(zone);
  });

  test.each(['BST', 'CET-1CEST,M3.5.0,M10.5.0/3', 'Europe/Berln', 'UTC+3', ':/none'])(
    'TZ=%s asks for it, unless the time has an offset',
    async (variable) => {
      expect(await add(variable)).toContain(
        `(TZ=${variable}) has no unambiguous name: give one, such as --zone`,
      );
      expect(await add(variable, [...nightly.slice(0, 4), '--at', '2099-01-01T03:00+01:00'])).toBe('UTC');
    },
  );

  test.each([
    ['Europe/Oslo', 'CET-1CEST,M3.5.0,M10.5.0/3', 'Europe/Oslo'],
    ['Etc/UTC', 'UTC0', 'UTC'],
    ['Etc/GMT-2', '<+02>-2', 'Etc/GMT-2'],
    ['UTC', 'CET-1CEST,M3.5.0,M10.5.0/3', undefined],
  ])('a link to the file %s with the rule %s is %s', (name, rule, zone) => {
    const target = join(directory.path, 'zoneinfo', name);
    mkdirSync(dirname(target), { recursive: true });
    writeFileSync(target, `TZif2\n${rule}\n`);
    symlinkSync(target, `${target}.link`);
    expect([machineZone(undefined, `${target}.link`), machineZone(`:${target}.link`)]).toEqual([zone, zone]);
  });
});

describe.skipIf(!existsSync(join(systemZones, 'tzdata.zi')))("with the machine's time zone rules", () => {
  const nightly = ['--every', '0 3 * * *'];

  test.each([
    ['9999a', nightly, 'Europe/Berlin'],
    ['9999a', nightly, 'europe/berlin'],
    ['9999a', nightly, 'Arctic/Longyearbyen'],
    ['9999a', ['--at', '2099-07-01 03:00'], 'Europe/Berlin'],
  ])('of %s, %j in %s is refused', async (version, timing, zone) => {
    useZones(join(directory.path, 'zones'), version);
    const words = ['add', 'nightly', 'rollback.yaml', ...timing, '--zone', zone];
    expect(await schedule(new FakeCluster(nodes), words)).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/differ from those in Node.js .* update Node.js/) as string,
    });
  });

  test.each([
    // In Berlin, its time would be shown wrongly, and doctor would fail.
    ['9999a', ['--at', '2099-07-01 03:00+01:00'], 'Europe/Berlin', 'UTC'],
    ['9999a', ['--at', '2099-07-01 03:00+01:00'], 'Europe/Paris', 'Europe/Paris'],
    ['9999a', nightly, 'Europe/Paris', 'Europe/Paris'],
    ['9999a', nightly, 'UTC', 'UTC'],
    ['2020a', nightly, 'Europe/Berlin', 'Europe/Berlin'],
  ])('of %s, %j in %s is stored in %s', async (version, timing, zone, stored) => {
    useZones(join(directory.path, 'zones'), version);
    const words = ['add', 'nightly', 'rollback.yaml', ...timing, '--zone', zone, '--json'];
    const { stdout, stderr } = await schedule(new FakeCluster(nodes), words);
    expect(JSON.parse(stdout), stderr).toMatchObject({ zone: stored });
  });

  test.each([
    [nightly, 'Europe/Paris', { code: 2, stderr: expect.stringContaining('--zone UTC') as string }],
    [nightly, 'UTC', { code: 0 }],
    [['--at', '2099-07-01 03:00+01:00'], 'Europe/Paris', { code: 0 }],
  ])('without GNU date, %j in %s gives %j', async (timing, zone, outcome) => {
    const zones = join(directory.path, 'zones');
    useZones(zones, '9999a');
    cpSync(join(systemZones, 'Etc/UTC'), join(zones, 'UTC'), { dereference: true });
    vi.stubEnv('PATH', zones);
    const words = ['add', 'nightly', 'rollback.yaml', ...timing, '--zone', zone];
    expect(await schedule(new FakeCluster(nodes), words)).toMatchObject(outcome);
  });
});
