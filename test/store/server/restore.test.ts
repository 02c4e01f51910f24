import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { Feed, type FeedEvent } from '../../../src/store/feed/index.ts';
import type { Operation, Position } from '../../../src/protocol/index.ts';
import { asLogIndex, asTerm, initialConfiguration } from '../../../src/store/raft/index.ts';
import {
  restoreInto,
  restoreSnapshotFile,
  type RestoreOptions,
} from '../../../src/store/server/state/restore.ts';
import {
  MemoryDisk,
  openMemoryStorage,
  openStorage,
  SnapshotFileReader,
  SnapshotFileWriter,
  type Storage,
} from '../../../src/store/disk/index.ts';
import { Store, type Command, type CommandBody, type CommandResult } from '../../../src/store/state/index.ts';
import { resolveOperation, ServerCluster } from './support/server-cluster.ts';

const oldCluster = 'a'.repeat(32);
const newCluster = 'c'.repeat(32);
const principal = 'agents:test';
const session = '1'.padStart(32, '0');
const startMs = 1_800_000_000_000;
const members = [1, 2, 3];
const configuration = initialConfiguration(members);

/** The storage and state of a server of the old cluster. */
class Source {
  readonly store = new Store({ clusterId: oldCluster });
  nowMs = startMs;
  #index = 0;
  readonly #term = 4;

  apply(...bodies: CommandBody[]): readonly CommandResult[] {
    const commands = bodies.map((body): Command => ({
      origin: { member: 1, incarnation: 7, request: 1 },
      ...body,
    }));
    this.#index += 1;
    return this.store.apply({ timeMs: this.nowMs, commands }, this.#index).results;
  }

  write(sequence: number, ...operations: Operation[]): CommandBody {
    return { kind: 'write', session, principal, sequence, answeredBelow: 1, operations };
  }

  /** Saves the present state as a snapshot file. `header` replaces fields of its header, to make it wrong. */
  async save(
    path: string,
    header: { readonly revision?: number; readonly timeAheadMs?: number } = {},
  ): Promise<void> {
    const storage = await openMemoryStorage({
      disk: new MemoryDisk(),
      identity: { clusterId: oldCluster, member: 1 },
    });
    const point = { index: asLogIndex(this.#index), term: asTerm(this.#term) };
    await storage.write({
      entries: Array.from({ length: this.#index }, (_, at) => ({
        index: asLogIndex(at + 1),
        term: point.term,
        kind: 'empty' as const,
        payload: new Uint8Array(0),
      })),
      hardState: { term: point.term, vote: undefined, commit: point.index },
      // Leaves the records of expired futures to be rewritten later.
      stateWrites: this.store.takeStateWrites(0),
      applied: point,
      sync: true,
    });
    const reader = await storage.openSnapshot(configuration);
    const { epoch, revision } = this.store;
    const writer = await SnapshotFileWriter.create(path, {
      clusterId: oldCluster,
      epoch,
      revision,
      savedAtMs: startMs,
      ...point,
      ...header,
    });
    for (let part = await reader.next(); part !== undefined; part = await reader.next())
      await writer.add(part);
    await writer.finish();
    await reader.close();
    await storage.close();
  }
}

let directory = '';
let file = '';
let source: Source;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-restore-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  file = join(directory, 'backup.snapshot');
  source = new Source();
  source.apply(
    { kind: 'server_started', member: 1, incarnation: 7, diskId: new Uint8Array(16).fill(1) },
    { kind: 'session_open', session, principal, graceMs: 60_000, resume: false, connection: 1 },
    {
      kind: 'member_add',
      least: 4,
      name: 'server-4',
      peersAddress: 'a:1',
      agentsUrl: 'wss://a',
      replaces: 0,
    },
  );
  source.store.applyConfiguration([1, 2, 3, 4]);
});

const options = (member = 1): RestoreOptions => ({
  file,
  directory: join(directory, `server-${member}`),
  identity: { clusterId: newCluster, member },
  members,
});

const load = async (storage: Storage): Promise<Store> => {
  const store = new Store({ clusterId: newCluster });
  for await (const records of storage.readState()) store.load(records);
  store.finishLoad();
  return store;
};

/** Applies the entry that a restored cluster begins with. */
const renumber = (store: Store, index: number): void => {
  const origin = { member: 1, incarnation: 1, request: 0 };
  store.apply({ timeMs: startMs + 1000, commands: [{ origin, kind: 'renumber' }] }, index);
};
const floor = (startMs + 1000) * 100;

const plain = (store: Store, key: string): unknown => {
  const { value, ...rest } = store.get(key) ?? { value: undefined };
  return { ...rest, value: value && Buffer.from(value).toString() };
};

/** Opens the restored directory of a member, as its server does at the start. */
const opened = async <Result>(
  member: number,
  look: (storage: Storage, store: Store) => Result,
): Promise<Result> => {
  const storage = await openStorage(options(member));
  try {
    return look(storage, await load(storage));
  } finally {
    await storage.close();
  }
};

describe('a restored data directory', () => {
  test('has the right time if cluster time was a year ahead, and what was left of TTLs and deadlines', async () => {
    const yearMs = 365 * 24 * 3600 * 1000;
    source.apply(
      source.write(1, resolveOperation('old', 'v'), resolveOperation('lapsed', 'v', { ttlMs: 10 })),
    );
    source.nowMs = startMs + yearMs;
    const pending = {
      kind: 'declare',
      key: 'pending',
      preconditions: {},
      renew: false,
      tied: true,
      deadlineMs: 7000,
    } as const;
    source.apply(
      { kind: 'expire', ...source.store.due(source.nowMs, 10) },
      source.write(2, resolveOperation('new', '', { ttlMs: 5000, sensitive: true }), pending),
      { kind: 'server_lost', member: 1, incarnation: 7 },
    );
    await source.save(file, { timeAheadMs: yearMs });
    await restoreSnapshotFile(options());
    await opened(1, (_, store) => {
      expect(store.timeMs).toBe(startMs);
      expect(plain(store, 'old')).toEqual(plain(source.store, 'old'));
      expect(plain(store, 'lapsed')).toMatchObject({ state: 'expired', changedAtMs: startMs });
      expect(plain(store, 'new')).toMatchObject({
        value: '',
        sensitive: true,
        changedAtMs: startMs,
        expiresAtMs: startMs + 5000,
      });
      expect(store.get('pending')?.deadlineAtMs).toBe(startMs + 7000);
      expect(store.due(startMs + 60_000, 10).sessions).toEqual([{ session, atMs: startMs + 60_000 }]);
    });
  });

  // Promise: consistent-expiry
  describe('of a snapshot whose cluster time and clocks were a day apart', () => {
    const dayMs = 24 * 3600 * 1000;
    const restore = async (timeAheadMs: number): Promise<void> => {
      const pending = {
        kind: 'declare',
        key: 'pending',
        preconditions: {},
        renew: false,
        tied: true,
      } as const;
      const timed = [resolveOperation('k', 'v', { ttlMs: 20_000 }), { ...pending, deadlineMs: 30_000 }];
      source.apply(source.write(1, resolveOperation('plain', 'v'), ...timed));
      await source.save(file, { timeAheadMs });
      await restoreSnapshotFile(options());
    };

    // The times are relative to the snapshot's cluster time.
    test.each([
      { cause: 'the machines had been paused', aheadMs: -dayMs, firstMs: dayMs + 5000, spentMs: 5000 },
      { cause: 'the same, and the new clocks are slow', aheadMs: -dayMs, firstMs: dayMs - 9000, spentMs: 0 },
      { cause: 'the same, long ago', aheadMs: -dayMs, firstMs: 3 * dayMs, spentMs: 2 * dayMs },
      { cause: 'the clocks were ahead', aheadMs: -dayMs, firstMs: 5000, spentMs: 5000 },
      { cause: 'the same, hours ago', aheadMs: -dayMs, firstMs: dayMs * 0.9, spentMs: dayMs * 0.9 },
      { cause: 'cluster time was ahead', aheadMs: dayMs, firstMs: 5000 - dayMs, spentMs: 5000 },
      { cause: 'the clocks were behind', aheadMs: dayMs, firstMs: 5000, spentMs: 5000 },
    ])('takes only the outage off TTLs, deadlines and grace periods: $cause', async (row) => {
      await restore(row.aheadMs);
      const timeMs = startMs + row.firstMs;
      const fromMs = timeMs - row.spentMs;
      const started = await opened(1, (_, store) => store);
      const records = new Map<string, Uint8Array | undefined>();
      const storage = await openStorage(options());
      for await (const packed of storage.readState())
        for (const { key, value } of packed) records.set(key, Buffer.from(value));
      await storage.close();
      const origin = { member: 1, incarnation: 1, request: 0 };
      started.apply({ timeMs, commands: [{ origin, kind: 'renumber' }] }, 3);
      for (const { key, value } of started.takeStateWrites()) records.set(key, value);
      expect(records.get('time-corrected-by-a-newer-release')).toBeUndefined();
      const restarted = new Store({ clusterId: newCluster });
      restarted.load([...records].flatMap(([key, value]) => (value ? [{ key, value }] : [])));
      restarted.finishLoad();
      expect(restarted.digest()).toBe(started.digest());
      expect(plain(started, 'plain')).toEqual(plain(source.store, 'plain'));
      expect(plain(started, 'k')).toMatchObject({ value: 'v', expiresAtMs: fromMs + 20_000 });
      expect(started.get('pending')?.deadlineAtMs).toBe(fromMs + 30_000);
      expect(started.due(fromMs + 19_999, 10)).toEqual({ futures: [], sessions: [] });
      expect(started.due(fromMs + 60_000, 10)).toMatchObject({
        futures: [{ key: 'k' }, { key: 'pending' }],
        sessions: [{ session, atMs: fromMs + 60_000 }],
      });
    });
  });

  test('opens like any other, with the state of the snapshot and an empty log', async () => {
    source.apply(source.write(1, resolveOperation('k', 'v'), resolveOperation('l', 'w', { ttlMs: 5000 })));
    await source.save(file);
    expect(await restoreSnapshotFile(options())).toMatchObject({
      snapshot: { clusterId: oldCluster, epoch: 1, revision: 1, index: 2, term: 4 },
      epoch: 2,
      keys: 2,
      sessions: 1,
    });
    await opened(1, ({ recovered }, store) => {
      expect(recovered).toMatchObject({
        hardState: { term: 4, vote: undefined, commit: 2 },
        snapshot: { index: 2, term: 4, configuration },
        entries: [],
        applied: { index: 2, term: 4 },
      });
      for (const key of ['k', 'l']) expect(plain(store, key)).toEqual(plain(source.store, key));
      expect([store.revision, store.epoch, store.timeMs]).toEqual([1, 2, startMs]);
      expect([store.members, store.lastMember, store.announcedIncarnationOf(1)]).toEqual([[], 0, undefined]);
    });
    // The content is the same when the directory is opened again.
    await opened(1, ({ recovered }, store) => {
      expect(recovered.applied.index).toBe(2);
      expect(store.keys).toBe(2);
    });
  });

  test('has the same state on every server of the new cluster, but a different disk id', async () => {
    source.apply(source.write(1, resolveOperation('k', 'v')));
    await source.save(file);
    const seen = new Set<string>();
    const disks = new Set<string>();
    for (const member of [1, 2, 3]) {
      await restoreSnapshotFile(options(member));
      await opened(member, ({ recovered }, store) => {
        seen.add(store.digest());
        disks.add(Buffer.from(recovered.diskId).toString('hex'));
      });
    }
    expect([seen.size, disks.size]).toEqual([1, 3]);
  });

  // Promise: numbers-are-never-reused
  test('gets what the restore writes, and nothing that the rules refuse', async () => {
    source.apply(source.write(1, resolveOperation('a/old', 'v')));
    await source.save(file);
    const { revision, timeMs } = source.store;
    await restoreSnapshotFile({
      ...options(),
      changeFutures: ({ list, write }) => {
        write(resolveOperation('a/old', 'refused'));
        for (const { key } of list('a/*')) write(resolveOperation(`${key}/seen`, 'yes'));
      },
    });
    await opened(1, (_, store) => {
      // A stale read must not show the change with a revision that the old cluster has used.
      expect([store.get('a/old/seen'), store.revision]).toEqual([undefined, revision]);
      renumber(store, 3);
      const next = floor + 1;
      expect(plain(store, 'a/old')).toMatchObject({ value: 'v' });
      const written = { value: 'yes', producer: 'system:restore', changedAtMs: timeMs };
      expect(plain(store, 'a/old/seen')).toMatchObject({ ...written, revision: next });
      expect(store.revision).toBe(next);
    });
  });

  test('has all sessions and expired futures, even if there are many', async () => {
    const operations = Array.from({ length: 200 }, (_, at) =>
      resolveOperation(`many/${at}`, 'x'.repeat(3000), { ttlMs: 1 }),
    );
    source.apply(source.write(1, ...operations));
    for (let number = 10; number < 3000; number += 1) {
      const id = number.toString().padStart(32, '0');
      source.apply({
        kind: 'session_open',
        session: id,
        principal: `agents:${'long'.repeat(90)}-${number}`,
        graceMs: 1000,
        resume: false,
        connection: number,
      });
    }
    source.nowMs += 10;
    source.apply({ kind: 'expire', ...source.store.due(source.nowMs, 1000) });
    await source.save(file);
    expect(await restoreSnapshotFile(options())).toMatchObject({ keys: 200, sessions: 2991 });
    await opened(1, (_, store) => {
      for (const { key } of operations) expect(store.get(key)?.state).toBe('expired');
      expect(store.due(startMs + 100_000, 10_000).sessions).toHaveLength(2991);
      expect(store.hasMovedAway(session, 9)).toBe(false);
    });
  });

  test('remembers the answer to a repeated write', async () => {
    const write = source.write(1, resolveOperation('k', 'v'));
    const [first] = source.apply(write);
    await source.save(file);
    await restoreSnapshotFile(options(2));
    await opened(2, (_, store) => {
      const open = { kind: 'session_open', session, principal, graceMs: 60_000, resume: true } as const;
      const origin = { member: 2, incarnation: 1, request: 1 };
      const commands = [
        { origin, ...open, connection: 1 },
        { origin, ...write },
      ];
      renumber(store, 3);
      expect(store.apply({ timeMs: startMs + 59_999, commands }, 4).results).toEqual([
        { kind: 'done' },
        first,
      ]);
      expect(store.revision).toBe(floor);
    });
  });

  test('pitfall 41: resets subscriptions that continue from a position in the old cluster', async () => {
    source.apply(source.write(1, resolveOperation('k', 'v')));
    await source.save(file);
    await restoreSnapshotFile(options());
    const store = await opened(1, (_, loaded) => loaded);
    const subscribed = (position: Position): FeedEvent | undefined => {
      const feed = new Feed({ source: store });
      feed.subscribe({
        gateway: 1,
        connection: 1,
        request: 1,
        patterns: ['**'],
        start: { kind: 'after', position },
      });
      return feed.take(startMs).find((event) => event.kind === 'answer');
    };
    const own = { clusterId: newCluster, epoch: 2, revision: 1 };
    for (const [position, reset] of [
      [{ clusterId: oldCluster, epoch: 1, revision: 1 }, true],
      [{ clusterId: oldCluster, epoch: 2, revision: 1 }, true],
      [{ clusterId: newCluster, epoch: 1, revision: 1 }, true],
      [own, false],
    ] as const) {
      expect(subscribed(position)).toMatchObject({ body: { kind: 'subscribed', reset } });
    }
  });
});

describe('a restore is refused, and leaves nothing behind,', () => {
  const refused = async (code: string, what: RegExp, as = options()): Promise<void> => {
    const before = readdirSync(directory).sort();
    await expect(restoreSnapshotFile(as)).rejects.toThrow(
      expect.objectContaining({ code, message: expect.stringMatching(what) }),
    );
    expect(readdirSync(directory).sort()).toEqual(before);
  };

  beforeEach(async () => {
    for (let number = 1; number <= 40; number += 1)
      source.apply(source.write(number, resolveOperation(`k/${number}`, 'v'.repeat(20_000))));
    await source.save(file);
  });

  test('if any bit of the file is wrong', async () => {
    const whole = readFileSync(file);
    for (let at = 5; at < whole.length; at += Math.floor(whole.length / 20)) {
      const bytes = Buffer.from(whole);
      bytes[at] = (bytes[at] ?? 0) ^ 16;
      writeFileSync(file, bytes);
      await refused('DATA_DAMAGED', /backup\.snapshot is damaged/);
    }
    writeFileSync(file, whole.subarray(0, -1));
    await refused('DATA_DAMAGED', /it is truncated/);
  });

  test('if the file does not exist', async () => {
    await refused('CONFIGURATION_INVALID', /none\.snapshot cannot be read/, {
      ...options(),
      file: join(directory, 'none.snapshot'),
    });
  });

  test('if the directory is not empty', async () => {
    await restoreSnapshotFile(options());
    await refused('CONFIGURATION_INVALID', /server-1 exists and is not empty/);
  });

  // Promise: safe-restores
  test('if the new cluster has the id of the old one', async () => {
    const same = { ...options(), identity: { clusterId: oldCluster, member: 1 } };
    await refused('CONFIGURATION_INVALID', /cannot be restored under the same id/, same);
  });

  test('if the server is not a member of the new cluster', async () => {
    await refused('CONFIGURATION_INVALID', /Member 4 is not among the members 1, 2, 3/, options(4));
  });

  test('if the header does not agree with the state', async () => {
    await source.save(file, { revision: 3 });
    await refused('DATA_DAMAGED', /revision \d+ of epoch 1, but the header has revision 3/);
  });

  // Promise: safe-restores
  test('and an incomplete directory never has the final name', async () => {
    const { directory: target } = options();
    const names: string[] = [];
    const progress = { answered: false };
    const restoring = restoreSnapshotFile(options()).finally(() => {
      progress.answered = true;
    });
    while (!progress.answered) {
      names.push(...readdirSync(directory));
      // As soon as the directory has its final name, it must be complete.
      if (existsSync(target)) break;
      await new Promise((resolve) => setImmediate(resolve));
    }
    await restoring;
    expect(names.some((name) => /^server-1\..*\.partial$/.test(name))).toBe(true);
    await opened(1, (_, store) => expect(store.keys).toBe(40));
    expect(readdirSync(directory).sort()).toEqual(['backup.snapshot', 'server-1']);
  });
});

// Promise: safe-restores
test('a restored cluster has the saved data, accepts writes, and remembers answers', async () => {
  const write = source.write(1, resolveOperation('k', 'v'));
  source.apply(write);
  source.apply(source.write(2, resolveOperation('l', 'w')));
  await source.save(file);
  const cluster = new ServerCluster({ servers: 3 });
  for (const id of cluster.ids) {
    const identity = { clusterId: newCluster, member: id };
    const disk = new MemoryDisk();
    const storage = await openMemoryStorage({ disk, identity });
    const reader = await SnapshotFileReader.open(file);
    const changeFutures: RestoreOptions['changeFutures'] = (futures) =>
      futures.write(resolveOperation('halted', 'yes'));
    await restoreInto(storage, reader, { file, identity, members, changeFutures });
    await reader.close();
    await storage.close();
    cluster.disks.set(id, disk);
    await cluster.start(id);
    // The leader's empty entry is then committed well before its first commands.
    cluster.slowDisk(id, () => 30);
  }
  // These reads are waiting when the first leader is elected, and must not overtake the restore's own changes.
  const readers = cluster.ids.map((id) => cluster.agent(id, `${id + 1}`.padStart(32, '0')));
  const reads = readers.map((agent) => ({
    agent,
    request: agent.send({ kind: 'get', key: 'halted', stale: false }),
  }));
  await cluster.newLeader();
  for (const { agent, request } of reads)
    expect(await cluster.answer(agent, request)).toMatchObject({ future: { state: 'resolved' } });
  const [id = 1] = cluster.followers;
  const agent = cluster.agent(id, session);
  expect(await cluster.answer(agent, agent.open(true))).toEqual({ kind: 'session_opened' });
  const again = agent.write([resolveOperation('k', 'v')], 1);
  expect(await cluster.answer(agent, again)).toMatchObject({ kind: 'written', result: { revision: 1 } });
  const other = agent.write([resolveOperation('k', 'other')], 1);
  expect(await cluster.answer(agent, other)).toMatchObject({
    kind: 'failed',
    failure: { code: 'STALE_REQUEST' },
  });
  const next = agent.write([resolveOperation('m', 'new')], 3);
  expect(await cluster.answer(agent, next)).toMatchObject({
    kind: 'written',
    result: { revision: expect.toSatisfy((revision: number) => revision > startMs * 100) },
  });
  const got = await cluster.answer(agent, agent.send({ kind: 'get', key: 'k', stale: false }));
  expect(got).toMatchObject({ kind: 'got', future: { value: new Uint8Array(Buffer.from('v')) } });
  await cluster.converged();
  expect(cluster.fatal).toEqual([]);
});
