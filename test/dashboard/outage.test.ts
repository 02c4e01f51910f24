/** From the servers to the page, on a clock that the test moves. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { FuturestoreError } from '../../src/client/index.ts';
import type { ServerMessage } from '../../src/dashboard/models/index.ts';
import { LiveClient } from '../../src/dashboard/page/state/live.ts';
import { ClusterSource } from '../../src/dashboard/server/cluster-source.ts';
import { Tab } from '../../src/dashboard/server/tab.ts';
import { HugeStore } from './support/huge-store.ts';

const window = { from: 0, count: 20 };
const timedOut = new FuturestoreError('TIMED_OUT', 'the request was not answered');
const pass = vi.advanceTimersByTimeAsync;

/** A request for the clock waits for a leader, as the real client's does. */
class FailingStore extends HugeStore {
  hasLeader = true;

  override async clock({ timeoutMs = Infinity } = {}): Promise<number> {
    for (const startMs = Date.now(); !this.hasLeader;) {
      if (Date.now() - startMs >= timeoutMs) throw timedOut;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    return Date.now();
  }
}

const start = ({ hasLeader = true, connects = true } = {}) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'Date'] });
  const store = Object.assign(new FailingStore(20, 5), { hasLeader });
  const source = new ClusterSource({
    commandOptions: [],
    connect: (changed) => store.connect(connects ? changed : () => undefined),
  });
  const page = new LiveClient({
    clock: () => Date.now(),
    nextFrame: (callback) => callback(),
    after: (ms, callback) => {
      const timer = setTimeout(callback, ms);
      return () => clearTimeout(timer);
    },
    keepSession: () => undefined,
    reload: () => undefined,
  });
  const network = { isUp: true };
  const send = (message: ServerMessage): void => {
    if (network.isUp) page.receive(message);
  };
  const tab = new Tab(source, { send, welcome: () => undefined, bufferedBytes: 0 });
  onTestFinished(async () => {
    tab.close();
    await source.close();
    vi.useRealTimers();
  });
  return { store, source, page, network };
};

test.each([0, 700, 1400, 1999])(
  'a page is out of date within ten seconds of an outage that begins %i ms after a confirmation',
  async (offsetMs) => {
    const { store, page } = start();
    await pass(20_001 + offsetMs);
    expect(page.outage).toBeUndefined();
    store.hasLeader = false;
    const startMs = Date.now();
    await pass(10_000);
    expect(page.outage?.problem).toContain('No leader answers');
    await pass(60_000);
    expect(startMs - (page.outage?.confirmedAtMs ?? 0)).toBeLessThanOrEqual(2000);
    store.hasLeader = true;
    await pass(3000);
    expect(page.outage).toBeUndefined();
  },
);

test('an election is no outage', async () => {
  const { store, page } = start();
  const outages: unknown[] = [];
  page.watch(() => outages.push(page.outage));
  await pass(3900);
  store.hasLeader = false;
  await pass(4000);
  store.hasLeader = true;
  await pass(30_000);
  expect(new Set(outages)).toEqual(new Set([undefined]));
});

test('after an outage, a page is current only when the polled data has been read again', async () => {
  const { store, page } = start({ hasLeader: false });
  await pass(10_000);
  const answer = Promise.withResolvers<Awaited<ReturnType<HugeStore['waits']>>>();
  vi.spyOn(store, 'waits').mockReturnValue(answer.promise);
  store.hasLeader = true;
  await pass(5000);
  expect(page.outage).toBeDefined();
  answer.resolve({ awaits: [], next: undefined, silent: [] });
  await pass(1000);
  expect(page.outage).toBeUndefined();
});

test('a page notices that its own server has fallen silent', async () => {
  const { page, network } = start();
  await pass(20_000);
  network.isUp = false;
  await pass(10_000);
  expect(page.outage).toEqual({ confirmedAtMs: expect.any(Number) });
  network.isUp = true;
  await pass(3000);
  expect(page.outage).toBeUndefined();
});

test('a server that hangs from the start is reported', async () => {
  const { page } = start({ connects: false });
  await pass(10_000);
  expect(page.outage).toEqual({ problem: 'No server has answered yet.' });
});

test('a dashboard that starts without a leader shows the servers, but no data that it has not loaded', async () => {
  const { store, source } = start({ hasLeader: false });
  const nodes = source.follow({ kind: 'nodes', filter: '', window });
  const history = source.follow({ kind: 'incidents', window });
  const cluster = source.follow({ kind: 'cluster' });
  await pass(30_000);
  expect([nodes.view(), history.view(), cluster.view()?.kind]).toEqual([undefined, undefined, 'cluster']);
  store.hasLeader = true;
  await pass(3000);
  expect(nodes.view()).toMatchObject({ nodes: { total: 20 } });
});

test('a failed action says whether it may have taken effect', async () => {
  const { store, source } = start();
  await pass(1000);
  const write = vi.spyOn(store, 'resolve').mockRejectedValue(timedOut);
  const failure = async (): Promise<string> => {
    const text = source.act({ name: 'name-cluster', text: 'Shop' }).then(String, String);
    await pass(11_000);
    return text;
  };
  expect(await failure()).toContain('The action may have taken effect');
  write.mockRejectedValue(new FuturestoreError('PERMISSION_DENIED', 'you may not'));
  expect(await failure()).not.toContain('may have');

  write.mockClear();
  store.hasLeader = false;
  expect(await failure()).toContain('Nothing was done, because no leader answers');
  expect(write).not.toHaveBeenCalled();
});
