/** How often a dashboard reads what is expensive to read, on a clock that the test moves. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ClientState } from '../../src/client/index.ts';
import { ClusterSource } from '../../src/dashboard/server/cluster-source.ts';
import { FollowedArchive, type ArchivedRun } from '../../src/dashboard/server/facts/followed-archive.ts';
import { connectionKey, offlineTimeKey, rerunSettingsKey } from '../../src/protocol/keys/index.ts';
import { welcome } from '../client/support/world.ts';
import { HugeStore } from './support/huge-store.ts';

const window = { from: 0, count: 20 };

const useFakeClock = (): void => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'Date', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());
};

/** Each poll of the reruns starts by reading their settings, which this replaces. */
const sourceWith = (readSettings: () => Promise<string>): ClusterSource => {
  useFakeClock();
  const store = new HugeStore(20, 0);
  store.put(rerunSettingsKey, 'ann', { mode: 'on' });
  const get = async (key: string) =>
    key === rerunSettingsKey ? { value: Buffer.from(await readSettings()) } : undefined;
  Object.assign(store, { get });
  const source = new ClusterSource({ commandOptions: [], connect: (changed) => store.connect(changed) });
  onTestFinished(() => source.close());
  return source;
};

test('reruns are polled often only while a page shows them', async () => {
  let polls = 0;
  const source = sourceWith(async () => {
    polls += 1;
    await new Promise((resolve) => setTimeout(resolve, 500));
    return '{"mode":"on"}';
  });
  const pollsIn = async (ms: number): Promise<number> => {
    polls = 0;
    await vi.advanceTimersByTimeAsync(ms);
    return polls;
  };
  source.follow({ kind: 'now', window });
  expect(await pollsIn(55_000)).toBeLessThanOrEqual(5);
  source.follow({ kind: 'reruns', filter: '', window });
  expect(await pollsIn(55_000)).toBeGreaterThan(10);
});

test.each(['{"mode":"on"}', 'invalid'])(
  'no incident can end until the reruns have been read, here with the settings %s',
  async (settings) => {
    const readSettings = vi.fn<() => Promise<string>>().mockRejectedValue(new Error('no answer'));
    const source = sourceWith(readSettings);
    await vi.advanceTimersByTimeAsync(30_000);
    expect(source.notificationInputs()?.isWhole).toBe(false);
    readSettings.mockResolvedValue(settings);
    await vi.advanceTimersByTimeAsync(30_000);
    expect(source.notificationInputs()?.isWhole).toBe(true);
  },
);

test('the history’s entry of a run is seldom read once the run has finished', async () => {
  useFakeClock();
  const lifetime = new AbortController();
  onTestFinished(() => lifetime.abort());
  const started = { id: 'e', title: 'deploy', startedAtMs: 1, isPartial: false, actions: [], steps: [] };
  const run = vi.fn<() => Promise<ArchivedRun>>().mockResolvedValue({ ...started, status: 'running' });
  const archive = { run, output: () => Promise.resolve({ outputs: [] }) };
  const options = { archive, changed: () => undefined, signal: lifetime.signal };
  const followed = new FollowedArchive({ plan: 'deploy', run: 'r1' }, options);
  await vi.advanceTimersByTimeAsync(1000);
  run.mockResolvedValue({ ...started, status: 'ok', endedAtMs: 2 });
  await vi.advanceTimersByTimeAsync(2000);
  expect(followed.run?.status).toBe('ok');
  run.mockClear();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(run).toHaveBeenCalledTimes(2);
});

// Promise: rewinds-are-noticed
test('everything is loaded again when the store has gone back', async () => {
  useFakeClock();
  const store = new HugeStore(20, 0);
  let report: ((state: ClientState) => void) | undefined;
  const source = new ClusterSource({
    commandOptions: [],
    connect: (changed) => store.connect((report = changed)),
  });
  onTestFinished(() => source.close());
  await vi.advanceTimersByTimeAsync(30_000);
  expect(source.notificationInputs()?.clusterId).toBe('huge');
  const server = { ...welcome, clusterId: 'restored', principal: source.principal };
  report?.({ kind: 'connected', endpoint: '', server, rewinds: 1 });
  await vi.advanceTimersByTimeAsync(30_000);
  expect(source.notificationInputs()?.clusterId).toBe('restored');
});

test('a node that has been offline for a week is listed while the servers still count its time', async () => {
  useFakeClock();
  const store = new HugeStore(0, 0);
  for (const node of ['counted', 'revoked'])
    store.putRejected(connectionKey(node), node, Date.now() - 8 * 24 * 3600_000);
  store.put(offlineTimeKey('counted'), 'counted', 3600_000);
  const source = new ClusterSource({ commandOptions: [], connect: (changed) => store.connect(changed) });
  onTestFinished(() => source.close());
  const followed = source.follow({ kind: 'nodes', filter: '', window });
  await vi.advanceTimersByTimeAsync(10_000);
  expect(followed.view()).toMatchObject({ nodes: { rows: [{ node: 'counted' }] } });
});
