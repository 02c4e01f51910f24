/** Histories that follow real servers and their orchestrator under virtual time. */
import { appendFileSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import {
  deleteOperation,
  FuturestoreError,
  rejectOperation,
  resolveOperation,
} from '../../../src/client/index.ts';
import type { ArchiveClient } from '../../../src/console/history/archiver.ts';
import { History } from '../../../src/console/history/history.ts';
import { CheckedLevel } from '../../../src/lib/leveldb/index.ts';
import { autoRerunPlanName, type PlanRun } from '../../../src/orchestration/plans/model/index.ts';
import { planOfWork } from '../../../src/orchestration/plans/engine/index.ts';
import { writeOrderResult, writePlanResult } from '../../../src/orchestration/plans/records/index.ts';
import {
  approvalKey,
  orderKey,
  orderResultKey,
  planResultKey,
  planRunKey,
  rerunNodeKey,
} from '../../../src/protocol/keys/index.ts';
import type { Operation } from '../../../src/protocol/index.ts';
import { PlanCluster } from '../../orchestration/orchestrator/support/plan-cluster.ts';
import { failedRun, settled, VirtualClient } from '../support/virtual-client.ts';

const admin = { allows: (): boolean => true };
let directory: string;
let cluster: PlanCluster;
let client: VirtualClient;
let opened: History[];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-history-'));
  cluster = await PlanCluster.begin({ servers: 1 });
  client = new VirtualClient(cluster.servers);
  opened = [];
});

afterEach(async () => {
  for (const history of opened) await history.close();
  rmSync(directory, { recursive: true });
});

const open = async (name = 'one', retainDays = 400): Promise<History> => {
  const history = await History.open(join(directory, name), retainDays);
  opened.push(history);
  return history;
};

const catchUp = (history: History, using: ArchiveClient = client): Promise<void> =>
  settled(cluster.servers, history.catchUp(using));

const write = async (name: string, operations: readonly Operation[]): Promise<void> => {
  await cluster.servers.time.run(10);
  await cluster.write(operations, await cluster.operator(name));
};

const deleteRun = (run: string, plan = 'deploy'): Promise<void> =>
  write('mallory', [deleteOperation(planResultKey(plan, run)), deleteOperation(planRunKey(plan, run))]);

/** The client, except for some of its methods. */
const changed = (methods: Partial<ArchiveClient>): ArchiveClient => ({
  state: client.state,
  clock: () => client.clock(),
  await: (keys, options) => client.await(keys, options),
  get: (key) => client.get(key),
  list: (pattern, options) => client.list(pattern, options),
  ...methods,
});

/** As if the servers had overwritten all events so far. */
const withoutEvents = async (): Promise<ArchiveClient> => {
  const head = await settled(cluster.servers, client.get('futurestore/events'));
  return changed({
    list: async (pattern, options) => {
      const { futures, next } = await client.list(pattern, options);
      const isEvents = pattern.startsWith('futurestore/');
      return {
        next,
        futures: futures.filter(({ revision }) => !isEvents || revision > (head?.revision ?? 0)),
      };
    },
  });
};

const release = (command = 'deploy --token hunter2'): PlanRun => {
  const plan = planOfWork('release', { kind: 'command', command }, ['web1', 'web2'], {});
  const steps = plan.steps.flatMap((step) => [
    { ...step, name: 'gate', line: 1, targets: [], work: { kind: 'approve', text: 'Go?' } as const },
    { ...step, line: 2, require: ['gate'] },
  ]);
  return { plan: { ...plan, steps }, noop: false, skip: [] };
};

const runsIn = async (history: History): Promise<string[]> =>
  (await history.search(admin, {})).entries.map(
    ({ run, status, isPartial }) => `${run} ${status}${isPartial ? ' (partial)' : ''}`,
  );

const gapsIn = async (history: History): Promise<string[]> =>
  (await history.search(admin, {})).gaps.map(({ reason }) => reason);

describe('the archive', () => {
  test('groups the retry of a rerun with its change, but not the next change of the same value', async () => {
    const history = await open();
    const plan = planOfWork(autoRerunPlanName, { kind: 'agent', tags: [] }, ['web1'], {});
    const reason = 'db1 published its port';
    for (const [id, attempt] of Object.entries({ r1: 1, r2: 2, r3: 1 })) {
      const stored = { revision: 1, atMs: 1 };
      const state = { run: { ...stored, isOk: true }, health: 2, draft: stored, inputs: [], streaks: [] };
      const rerun = { id, atMs: 1, reason, causes: [], fingerprint: 1, attempt };
      const json = { ...state, rerun, reasons: [] };
      await write('ann', [resolveOperation(rerunNodeKey('web1'), { json }, { supersede: true })]);
      await cluster.start({ plan: { ...plan, description: reason }, noop: false, skip: [] }, id);
      await cluster.servers.time.run(500);
      await catchUp(history);
    }
    const { entries } = await history.search(admin, { group: 'all' });
    expect(entries.map(({ run, reruns }) => reruns?.title ?? run)).toEqual(['r3', `2 reruns: ${reason}`]);
  });

  test('has where a cancelled run really stood, and when it was cancelled', async () => {
    const history = await open();
    cluster.nodes.behave = (node) => (node === 'web1' ? { outcome: 'changed', runs: [] } : 'works');
    const plan = planOfWork('release', { kind: 'agent', tags: [] }, ['web1', 'web2'], {});
    await cluster.start({ plan, noop: false, skip: [] });
    const web1Result = orderResultKey(orderKey('web1', 'r1', 'release.1'));
    await cluster.until('web1 has finished', () => cluster.nodes.futures.has(web1Result));
    await catchUp(history);
    const outdated = writePlanResult({ outcome: 'cancelled', isProvisional: true, steps: [] });
    await write('ann', [resolveOperation(planResultKey('release', 'r1'), outdated)]);
    await catchUp(history);
    expect(await history.run(admin, 'release', 'r1')).toMatchObject({
      status: 'cancelled',
      isPartial: false,
      nodes: expect.arrayContaining([
        expect.objectContaining({ node: 'web1', status: 'changed' }),
      ]) as unknown,
    });
  });

  test('has who started and approved a run, and each node’s outcome, the same on two consoles', async () => {
    const [one, other] = [await open(), await open('other')];
    cluster.nodes.behave = (node) =>
      node === 'web1' ? { outcome: 'failed', cause: 'exit 3', runs: [] } : { outcome: 'unchanged', runs: [] };
    await cluster.start(release(), 'r1', await cluster.operator('ann'));
    await cluster.servers.time.run(500);
    await catchUp(one);
    expect((await one.search(admin, { node: 'web1', status: 'running' })).entries).toHaveLength(1);
    await write('bob', [resolveOperation(approvalKey('release', 'r1', 'gate'), 'yes')]);
    await cluster.end();
    await catchUp(one);
    await catchUp(other);
    const details = await one.run(admin, 'release', 'r1');
    expect(details).toMatchObject({
      status: 'failed',
      startedBy: 'agents:ann',
      nodeCount: 2,
      failedCount: 1,
      isPartial: false,
      actions: [
        { kind: 'asked', step: 'gate' },
        { kind: 'approved', step: 'gate', by: 'agents:bob' },
      ],
      nodes: [
        { node: 'web1', status: 'failed', cause: 'exit 3' },
        { node: 'web2', status: 'unchanged' },
      ],
    });
    expect(await other.entry(admin, details?.id ?? '')).toEqual(details);
    expect((await one.search(admin, { person: 'bob', node: 'web2' })).entries).toMatchObject([
      { run: 'r1', nodeStatus: 'unchanged' },
    ]);
    expect((await one.search(admin, { status: 'running' })).entries).toEqual([]);
    expect(await gapsIn(one)).toEqual(['before_first_start']);
    // A plan can substitute a sensitive parameter into a command.
    const files = readdirSync(join(directory, 'one')).map((file) =>
      readFileSync(join(directory, 'one', file)),
    );
    expect(Buffer.concat(files).includes('agents:ann')).toBe(true);
    expect(Buffer.concat(files).includes('hunter2')).toBe(false);
  });

  test('has who cancelled a run or an order, and the command of an ad hoc run', async () => {
    const history = await open();
    cluster.nodes.behave = () => 'works';
    const plan = planOfWork('command', { kind: 'command', command: 'uptime' }, ['web1', 'web2'], {});
    await cluster.start({ plan, noop: false, skip: [] });
    await cluster.until('both have orders', () => cluster.nodes.orders.length === 2);
    const cancelled = writeOrderResult({ outcome: 'cancelled', cause: 'no', runs: [] });
    await write('bob', [resolveOperation(orderResultKey(orderKey('web1', 'r1', 'command.1')), cancelled)]);
    await write('cid', [rejectOperation(planResultKey('release', 'r1'), { message: 'enough' })]);
    await catchUp(history);
    expect(await history.run(admin, 'release', 'r1')).toMatchObject({
      title: 'uptime on web1, web2',
      status: 'cancelled',
      cause: 'enough',
      steps: [{ work: 'run uptime' }],
      actions: [
        { kind: 'cancelled', by: 'agents:bob', nodes: ['web1'] },
        { kind: 'cancelled', by: 'agents:cid' },
      ],
    });
  });

  test('keeps a run whose result is replaced, or whose id is used again', async () => {
    const history = await open();
    await write('ann', failedRun('r1'));
    await catchUp(history);
    const forged = writePlanResult({ outcome: 'ok', steps: [] });
    await write('mallory', [resolveOperation(planResultKey('deploy', 'r1'), forged, { supersede: true })]);
    const late = await open('late');
    await catchUp(late);
    expect(await runsIn(late)).toEqual(['r1 failed (partial)']);
    await deleteRun('r1');
    await write('mallory', failedRun('r1'));
    await catchUp(history);
    expect((await history.search(admin, { node: 'web1' })).entries).toMatchObject([
      { startedBy: 'agents:mallory', actions: [] },
      { startedBy: 'agents:ann', status: 'failed', nodeStatus: 'failed', actions: [{}, { kind: 'altered' }] },
    ]);
  });

  test('is complete after failures and restarts at any point', async () => {
    for (let run = 0; run < 30; run += 1) await write('ann', failedRun(`r${run}`));
    await deleteRun('r0');
    const whole = await open('whole');
    await catchUp(whole);
    for (let allowed = 1, isDone = false; !isDone; allowed += 7) {
      const history = await History.open(join(directory, 'one'), 400);
      let left = allowed;
      const failing = changed({
        get: (key) =>
          left-- > 0 ? client.get(key) : Promise.reject(new FuturestoreError('UNAVAILABLE', 'down')),
      });
      isDone = await catchUp(history, failing).then(
        () => true,
        () => false,
      );
      await history.close();
    }
    const { entries } = await whole.search(admin, {});
    expect(entries).toHaveLength(30);
    expect((await (await open()).search(admin, {})).entries).toEqual(entries);
  });

  test('deletes entries after the retention time, with their indexes, and reports that time as a gap', async () => {
    const history = await open('one', 1);
    await write('ann', failedRun('old'));
    await catchUp(history);
    client.aheadMs = 23 * 3600 * 1000;
    await catchUp(history);
    expect(await runsIn(history)).toEqual(['old failed']);
    client.aheadMs = 25 * 3600 * 1000;
    await catchUp(history);
    expect(await history.search(admin, {})).toMatchObject({ entries: [], gaps: [{ reason: 'retention' }] });
    const { gaps } = await history.search(admin, {});
    expect((await history.search(admin, { fromMs: (gaps[0]?.untilMs ?? 0) + 1 })).gaps).toEqual([]);
    await history.close();
    const level = new Level(join(directory, 'one'));
    expect(await level.keys().all()).toEqual([
      expect.stringMatching(/^batch\//),
      'format',
      expect.stringMatching(/^g\/.*retention$/),
      'progress',
      'upgraded-2',
    ]);
    await level.close();
    const longer = await open('one', 2);
    await catchUp(longer);
    expect((await longer.search(admin, {})).gaps).toEqual(gaps);
  });

  test('keeps what it archives after a torn write, and can be searched while it recovers', async () => {
    const history = await open();
    await write('ann', failedRun('before'));
    await catchUp(history);
    // As on a full disk, only the start of a record reaches the log.
    const tornWrite = (): Promise<void> => {
      const log = readdirSync(join(directory, 'one')).find((name) => name.endsWith('.log')) ?? '';
      appendFileSync(join(directory, 'one', log), Buffer.from([1, 2, 3, 4, 100, 0, 1, 5]));
      return Promise.reject(new Error('No space left on device'));
    };
    const batch = vi
      .spyOn(Level.prototype, 'batch')
      .mockReturnValueOnce({ put() {}, del() {}, write: tornWrite } as never);
    const reopen = vi.spyOn(CheckedLevel, 'open');
    await write('ann', failedRun('during'));
    await expect(catchUp(history)).rejects.toThrow('No space left');
    batch.mockRestore();
    await write('ann', failedRun('after'));
    const recovery = { isDone: false };
    const recovering = catchUp(history).finally(() => (recovery.isDone = true));
    while (!recovery.isDone) expect(await runsIn(history)).toContain('before failed');
    await recovering;
    expect(reopen).toHaveBeenCalledOnce();
    reopen.mockRestore();
    await history.close();
    expect(await runsIn(await open())).toEqual(['after failed', 'during failed', 'before failed']);
  });

  test('cannot be opened by two consoles', async () => {
    await open();
    await expect(open()).rejects.toThrow(/another console is using it/);
  });
});

// Promise: history-reports-gaps
describe('what a console has missed', () => {
  test('is nothing, if the servers still have the events and the runs', async () => {
    const history = await open();
    expect(await history.search(admin, {})).toEqual({ entries: [], gaps: [] });
    await catchUp(history);
    await write('ann', failedRun('r1'));
    client.aheadMs = 3600 * 1000;
    await catchUp(history);
    expect(await runsIn(history)).toEqual(['r1 failed']);
    expect(await gapsIn(history)).toEqual(['before_first_start']);
    const { currentAsOfMs = 0 } = await history.search(admin, {});
    expect((await history.search(admin, { fromMs: currentAsOfMs })).gaps).toEqual([]);
  });

  test('is the nodes of a run that was deleted', async () => {
    const history = await open();
    await catchUp(history);
    await write('mallory', [resolveOperation(approvalKey('deploy', 'none', 'gate'), 'yes')]);
    await catchUp(history);
    expect(await gapsIn(history)).toEqual(['before_first_start']);
    for (const run of ['r1', 'r2']) {
      await write('ann', failedRun(run));
      await deleteRun(run);
      await catchUp(history);
    }
    expect(await runsIn(history)).toEqual([
      'r2 failed (partial)',
      'r1 failed (partial)',
      'none unknown (partial)',
    ]);
    expect(await gapsIn(history)).toEqual(['before_first_start', 'details_missing']);
  });

  test('is whole runs, if their events are gone too', async () => {
    const history = await open();
    await cluster.start(release());
    await catchUp(history);
    await write('ann', [...failedRun('kept'), ...failedRun('lost')]);
    await deleteRun('lost');
    await write('ann', [deleteOperation(planRunKey('release', 'r1'))]);
    const late = await withoutEvents();
    await write('ann', failedRun('new'));
    client.aheadMs = 60_000;
    await catchUp(history, late);
    expect(await runsIn(history)).toEqual(['new failed', 'kept failed', 'r1 unknown (partial)']);
    expect(await gapsIn(history)).toEqual(['before_first_start', 'details_missing', 'runs_missing']);
  });

  test('is the time before a cluster started over', async () => {
    const history = await open();
    for (const run of ['r1', 'r2', 'r3']) await write('ann', failedRun(run));
    await catchUp(history);
    cluster = await PlanCluster.begin({ servers: 1 });
    client = new VirtualClient(cluster.servers);
    await cluster.servers.time.run(5000);
    await write('ann', failedRun('r4'));
    await catchUp(history);
    expect(await runsIn(history)).toEqual(['r4 failed', 'r3 failed', 'r2 failed', 'r1 failed']);
    expect(await gapsIn(history)).toEqual(['before_first_start', 'restored']);
  });
});
