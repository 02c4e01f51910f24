/** The revisions and generations of a restored state. */
import { beforeEach, describe, expect, test } from 'vitest';
import { Store } from '../../../src/store/state/index.ts';
import { alice, ClusterOfOne, command, op, pattern, recordsOf } from './support/cluster-of-one.ts';

let cluster: ClusterOfOne;
beforeEach(() => {
  cluster = new ClusterOfOne();
});

type Snapshot = ReturnType<typeof recordsOf>;

/** Replaces the cluster's state by the restored snapshot, which has yet to apply an entry. */
const load = (snapshot: Snapshot): void => {
  cluster.store = new Store({ clusterId: 'restored' });
  cluster.store.load(snapshot);
  cluster.store.finishLoad();
  cluster.store.prepareRestored({ keepAccess: true });
  cluster.disk.clear();
  for (const { key, value } of snapshot) cluster.disk.set(key, value);
};

const restore = (snapshot: Snapshot): void => {
  load(snapshot);
  cluster.later(1000);
  cluster.apply(command({ kind: 'renumber' }));
  cluster.open(1, alice, { resume: true });
};

const supersede = (key: string, text: string) =>
  cluster.write(op.resolve(key, text, { supersede: true })).results[0] ?? expect.unreachable();

// Promise: numbers-are-never-reused
describe('after a restore', () => {
  test('numbers keep growing, also if the same snapshot or an older one is restored again', () => {
    let last = supersede('k', 'first');
    const older = recordsOf(cluster);
    supersede('k', 'second');
    const newer = recordsOf(cluster);
    for (const snapshot of [newer, newer, older]) {
      for (let lost = 0; lost < 5; lost += 1) last = supersede('k', `lost ${lost}`);
      restore(snapshot);
      const next = supersede('k', 'new');
      expect(next.revision).toBeGreaterThan(last.revision);
      expect(next.generation).toBeGreaterThan(last.generation);
      // Older clients accept 15 digits in an event's id.
      expect(String(next.revision)).toHaveLength(15);
    }
  });

  test.each<[string, () => unknown]>([
    ['resolved', () => cluster.write(op.resolve('k', 'new'))],
    ['rejected', () => cluster.write(op.reject('k', 'NO'))],
    ['rejected at its deadline', () => (cluster.later(5000), cluster.sweep())],
    ['rejected with its session', () => (cluster.detach(1), cluster.later(10_000), cluster.sweep())],
  ])('a future that was pending gets a new generation when it is %s', (how, settle) => {
    const deadline = how.includes('deadline') ? { deadlineMs: 5000 } : {};
    cluster.write(op.declare('k', { tied: true, ...deadline }));
    const snapshot = recordsOf(cluster);
    const lost = supersede('k', 'lost');
    restore(snapshot);
    expect(cluster.state('k')).toBe('pending 1');
    settle();
    expect(cluster.store.get('k')?.state).not.toBe('pending');
    expect(cluster.store.get('k')?.generation).toBeGreaterThan(lost.generation);
    expect(cluster.copy().digest()).toBe(cluster.store.digest());
  });

  test('absent and deleted keys start above the old generations, and then count by one', () => {
    cluster.write([op.resolve('deleted', 'v'), op.delete('deleted')]);
    const snapshot = recordsOf(cluster);
    restore(snapshot);
    const first = cluster.store.revision + 1;
    cluster.write([op.declare('absent'), op.resolve('deleted', 'v')]);
    cluster.write(op.resolve('absent', 'v'));
    expect([cluster.state('absent'), cluster.state('deleted')]).toEqual(Array(2).fill(`resolved ${first}`));
    expect(supersede('absent', 'w').generation).toBe(first + 1);
  });

  test('existing futures keep their numbers, and a restart finds old and new changes in order', () => {
    supersede('z', 'old');
    restore(recordsOf(cluster));
    const { revision } = supersede('a', 'new');
    cluster.write(op.touch('a', 5000));
    const store = cluster.copy();
    expect(store.get('z')).toMatchObject({ generation: 1, revision: 1 });
    expect(store.get('a')).toEqual(cluster.store.get('a'));
    const query = {
      patterns: [pattern('**')],
      revision: 0,
      limit: 10,
      visitMax: 10,
      bytesMax: 1e6,
      nowMs: cluster.nowMs,
    };
    expect(store.changesAfter(query).changes.map((change) => change.revision)).toEqual([1, revision + 1]);
  });

  test('only the first `renumber` has an effect', () => {
    restore(recordsOf(cluster));
    const { revision } = cluster.store;
    cluster.later(1000);
    cluster.apply(command({ kind: 'renumber' }));
    expect(cluster.store.revision).toBe(revision);
  });
});

describe('a server stops instead of diverging', () => {
  const differently = expect.objectContaining({
    code: 'DATA_FOREIGN',
    message: expect.stringContaining('again on all servers'),
  });

  test('if its leader has kept the numbers', () => {
    load(recordsOf(cluster));
    expect(() => cluster.open(3, alice)).toThrow(differently);
  });

  test('if it has kept the numbers, unlike its leader', () => {
    // Such a state has no record of its restore, like one that was never restored.
    expect(() => cluster.apply(command({ kind: 'renumber' }))).toThrow(differently);
  });
});
