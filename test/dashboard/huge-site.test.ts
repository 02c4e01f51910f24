/** The dashboard of a huge site. Counts bytes and rows, because times say little on a busy machine. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { FuturestoreError, type ClientState } from '../../src/client/index.ts';
import type { ServerMessage, Topic } from '../../src/dashboard/models/index.ts';
import { ClusterSource, type ClusterSourceOptions } from '../../src/dashboard/server/cluster-source.ts';
import { noteKey, weekMs } from '../../src/dashboard/server/history/records.ts';
import { incidentIdOf } from '../../src/dashboard/server/incidents/incidents.ts';
import { Tab } from '../../src/dashboard/server/tab.ts';
import { HugeStore, runOfPlan } from './support/huge-store.ts';

let store: HugeStore;
let source: ClusterSource;
beforeAll(() => {
  store = new HugeStore(2000, 200);
  source = new ClusterSource({ commandOptions: [], connect: (changed) => store.connect(changed) });
});
afterAll(() => source.close());

const window = { from: 0, count: 20 };
const topics: readonly Topic[] = [
  { kind: 'now', window },
  { kind: 'waits', filter: '', window },
  { kind: 'nodes', filter: '', window },
  { kind: 'plan-run', plan: 'release', run: runOfPlan, step: 'release', window },
  { kind: 'plan-net', plan: 'release', run: runOfPlan },
  { kind: 'cluster' },
];

test('a page gets what it shows, and then only what has changed in that', async () => {
  const everything = source.follow({ kind: 'nodes', filter: '', window });
  const known = (): number => {
    const view = everything.view();
    return view?.kind === 'nodes' ? view.nodes.total : 0;
  };
  await expect.poll(known).toBe(store.nodes);

  const messages: ServerMessage[] = [];
  const visit = new Tab(source, {
    send: (message) => messages.push(message),
    welcome: () => undefined,
    bufferedBytes: 0,
  });
  for (const [id, topic] of topics.entries()) visit.receive({ kind: 'follow', id, topic });
  const views = messages.filter(({ kind }) => kind === 'view');
  expect(views).toHaveLength(topics.length);
  for (const view of views) expect(JSON.stringify(view).length).toBeLessThan(20_000);

  messages.length = 0;
  for (let change = 0; change < 1000; change += 1) store.endRun(change);
  await expect.poll(() => messages.some(({ kind }) => kind === 'changes')).toBe(true);
  expect(JSON.stringify(messages).length).toBeLessThan(30_000);
  visit.close();
});

test('the waits are known before anybody opens a page', async () => {
  const store = new HugeStore(20, 5);
  const asked = vi.spyOn(store, 'waits');
  const source = new ClusterSource({ commandOptions: [], connect: (changed) => store.connect(changed) });
  await expect.poll(() => asked.mock.calls.length).toBeGreaterThan(0);
  await source.close();
});

test('that a server leads again is seen while all other questions are still unanswered', async () => {
  let servers: 'led' | 'unled' | 'silent' = 'unled';
  const store = new HugeStore(20, 5);
  const source = new ClusterSource({ commandOptions: [], connect: (changed) => store.connect(changed) });
  const status = store.status.bind(store);
  vi.spyOn(store, 'clock').mockReturnValue(new Promise(() => undefined));
  vi.spyOn(store, 'status').mockImplementation(async () => {
    if (servers === 'silent') throw new Error('no answer');
    const { members, ...rest } = await status();
    const isLed = servers === 'led';
    return { ...rest, members: members.map((member) => (isLed ? member : { ...member, role: 'follower' })) };
  });
  const followed = source.follow({ kind: 'now', window });
  const since = (): number | undefined => {
    const view = followed.view();
    const rows = view?.kind === 'now' ? view.incidents.rows : [];
    return rows.find(({ what }) => what === 'The cluster has no leader')?.sinceMs;
  };
  await expect.poll(since).toBeDefined();
  const begunMs = since();
  servers = 'silent';
  await expect.poll(since).toBeUndefined();
  // It is still the same trouble.
  servers = 'unled';
  await expect.poll(since).toBe(begunMs);
  servers = 'led';
  await expect.poll(since).toBeUndefined();
  await source.close();
});

test('a dashboard at which nobody looks asks for its rights until it has them', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const store = new HugeStore(20, 5);
  const rights = vi.spyOn(store, 'rights').mockRejectedValueOnce(new Error('no leader'));
  const source = new ClusterSource({ commandOptions: [], connect: (changed) => store.connect(changed) });
  await vi.waitFor(() => expect(rights).toHaveBeenCalledTimes(1));
  await vi.advanceTimersByTimeAsync(60_000);
  expect(rights).toHaveBeenCalledTimes(2);
  await source.close();
  vi.useRealTimers();
});

test('what could not be answered is asked again as soon as the line is there again', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const store = new HugeStore(20, 5);
  let connected = (): void => undefined;
  const connect = (changed: (state: ClientState) => void): HugeStore =>
    store.connect((state) => {
      connected = () => changed(state);
      connected();
    });
  const waits = vi.spyOn(store, 'waits');
  const source = new ClusterSource({ commandOptions: [], connect });
  await vi.waitFor(() => expect(waits).toHaveBeenCalled());
  await vi.advanceTimersByTimeAsync(5000);
  const asked = waits.mock.calls.length;
  connected();
  await vi.advanceTimersByTimeAsync(1000);
  expect(waits.mock.calls.length).toBeGreaterThan(asked);
  await source.close();
  vi.useRealTimers();
});

/** A dashboard that has had its first client, on a clock that the test moves. */
const startedOn = async (store: HugeStore) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'Date'] });
  const connect = vi.fn<ClusterSourceOptions['connect']>((changed) => store.connect(changed));
  const source = new ClusterSource({ commandOptions: [], connect });
  onTestFinished(async () => {
    await source.close();
    vi.useRealTimers();
  });
  await vi.advanceTimersByTimeAsync(3000);
  return { source, connect, tell: (state: ClientState) => connect.mock.lastCall?.[0](state) };
};

test('a dashboard that the servers have refused retries, and its open pages recover', async () => {
  const { source, connect, tell } = await startedOn(new HugeStore(20, 5));
  const nodes = source.follow({ kind: 'nodes', filter: '', window });
  const value = source.follow({ kind: 'future', key: 'nodes/web25.example.com/out/service0', window });
  const renewed = new HugeStore(30, 5);
  connect.mockImplementationOnce(() => {
    throw new Error('the key does not fit the certificate');
  });
  connect.mockImplementationOnce((changed) => renewed.connect(changed));
  tell({ kind: 'closed', error: new FuturestoreError('UNAUTHENTICATED', 'revoked') });
  await vi.advanceTimersByTimeAsync(15_000);
  expect(source.connectionStatus.problem).toContain('does not fit');
  expect(nodes.view()).toMatchObject({ nodes: { total: 20 } });
  await vi.advanceTimersByTimeAsync(60_000);
  expect([source.connectionStatus.problem, connect.mock.calls.length]).toEqual([undefined, 3]);
  expect(nodes.view()).toMatchObject({ nodes: { total: 30 } });
  await vi.waitFor(() => expect(JSON.stringify(value.view())).toContain('https://web25'));
});

test('a dashboard does not displace the client that has taken its connection', async () => {
  const { connect, tell } = await startedOn(new HugeStore(20, 5));
  tell({ kind: 'closed', error: new FuturestoreError('CONNECTION_CLOSED', 'replaced') });
  await vi.advanceTimersByTimeAsync(60_000);
  expect(connect).toHaveBeenCalledTimes(1);
});

test('a disconnected dashboard does not record incidents from stale data', async () => {
  const store = new HugeStore(20, 5);
  const batch = vi.spyOn(store, 'batch');
  const { tell } = await startedOn(store);
  tell({ kind: 'waiting', retryAtMs: 0, lastError: new FuturestoreError('UNAVAILABLE', 'no server') });
  await vi.advanceTimersByTimeAsync(60_000);
  expect(batch).not.toHaveBeenCalled();
  store.connect(tell);
  await vi.advanceTimersByTimeAsync(15_000);
  expect(batch).toHaveBeenCalled();
});

test('a note is deleted when it is a week old and its incident is over, also if the history has no record of that', async () => {
  const store = new HugeStore(20, 0);
  const status = await store.status();
  const members = status.members.map((member) => ({ ...member, warnings: ['its certificate ends soon'] }));
  vi.spyOn(store, 'status').mockResolvedValue({ ...status, members });
  const warning = incidentIdOf('server 1: its certificate ends soon');
  const note = { isOnIt: true, text: '' };
  for (const id of ['old', warning]) store.put(noteKey(id, 'ann'), 'ann', note, Date.now() - weekMs - 1);
  store.put(noteKey('recent', 'ann'), 'ann', note, Date.now() - weekMs / 2);
  const deleted = vi.spyOn(store, 'delete');
  await startedOn(store);
  await vi.advanceTimersByTimeAsync(30_000);
  expect(new Set(deleted.mock.calls.flatMap((call: readonly unknown[]) => call[0]))).toEqual(
    new Set([noteKey('old', 'ann')]),
  );
});
