/** When the disk writer writes a batch, and which data it adds to a batch that must be written anyway. */
import { describe, expect, test } from 'vitest';
import { asLogIndex, asTerm, initialConfiguration, type Persist } from '../../../src/store/raft/index.ts';
import { noMetrics } from '../../../src/store/server/index.ts';
import { changedRecordsMax, DiskWriter, ticksPerState } from '../../../src/store/server/state/disk-writer.ts';
import {
  MemoryDisk,
  openMemoryStorage,
  type Storage,
  type WriteBatch,
} from '../../../src/store/disk/index.ts';
import { VirtualTime } from './support/virtual-time.ts';

const setup = async (
  onFailed = (error: unknown): void => {
    throw error;
  },
) => {
  const disk = new MemoryDisk();
  const storage = await openMemoryStorage({
    disk,
    identity: { clusterId: 'c'.repeat(32), member: 1 },
  });
  const written: WriteBatch[] = [];
  const watched = new Proxy<Storage>(storage, {
    get: (target, name) =>
      name === 'write'
        ? (batch: WriteBatch) => {
            written.push(batch);
            return target.write(batch);
          }
        : (Reflect.get(target, name, target) as unknown),
  });
  const state = { index: 0, taken: 0 };
  const writer = new DiskWriter({
    takeState: () => {
      state.taken += 1;
      const applied = { index: asLogIndex(state.index), term: asTerm(1) };
      return { writes: [], total: { count: 0, sum: 0 }, applied, revision: state.index };
    },
    storage: watched,
    environment: new VirtualTime(1).environment({ wallOffsetMs: 0, stoppedUntilMs: 0 }),
    metrics: noMetrics,
    onWritten: () => undefined,
    onFailed,
  });
  return { writer, written, state, disk };
};

/** Waits until the disk has finished the writes that have begun. */
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

const told = { key: '2/told', value: Buffer.from('…') };

test('records about peers are added to the next batch that must be written anyway', async () => {
  const { writer, written } = await setup();
  writer.addPeerWrites([told]);
  writer.flush();
  expect(written).toEqual([]);
  writer.addPersist({
    sequence: 1,
    mustSync: true,
    hardState: { term: asTerm(1), vote: undefined, commit: asLogIndex(0) },
    entries: [],
    afterDurable: [],
  });
  writer.flush();
  await writer.whenIdle();
  expect(written).toMatchObject([{ sync: true, peerWrites: [told], hardState: { term: 1 } }]);
});

test('records about peers alone are written without a sync, and an empty list causes no write', async () => {
  const { writer, written } = await setup();
  writer.addPeerWrites([]);
  writer.flushAll();
  expect(written).toEqual([]);
  writer.addPeerWrites([told]);
  writer.flushAll();
  await writer.whenIdle();
  expect(written).toMatchObject([{ sync: false, peerWrites: [told] }]);
});

test('if the disk fails, everything that waits for it fails, now and later', async () => {
  const failures: unknown[] = [];
  const { writer, disk } = await setup((error) => failures.push(error));
  disk.manual = true;
  writer.addPeerWrites([told]);
  const idle = writer.whenIdle();
  const onDisk = writer.whenOnDisk();
  disk.failNextWrite();
  disk.manual = false;
  await expect(idle).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await expect(onDisk).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await expect(writer.whenIdle()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  expect(failures).toHaveLength(1);
});

describe('the state of applied entries', () => {
  const persist = (index: number): Persist => ({
    sequence: index,
    mustSync: true,
    hardState: { term: asTerm(1), vote: undefined, commit: asLogIndex(index) },
    entries: [{ index: asLogIndex(index), term: asTerm(1), kind: 'empty', payload: Buffer.alloc(0) }],
    afterDurable: [],
  });

  const ticks = (writer: DiskWriter, count: number): void => {
    for (let left = count; left > 0; left -= 1) writer.tick();
  };

  test('is added to the first necessary batch after some ticks, with all changes since', async () => {
    const { writer, written, state } = await setup();
    for (const index of [1, 2, 3]) {
      writer.addPersist(persist(index));
      writer.flush();
      await turn();
      state.index = index;
      writer.stateChanged(100);
    }
    expect(state.taken).toBe(0);
    ticks(writer, ticksPerState - 1);
    writer.addPersist(persist(4));
    writer.flush();
    await turn();
    expect(state.taken).toBe(0);
    writer.tick();
    writer.flush();
    await turn();
    expect(written.map(({ applied }) => applied)).toEqual([undefined, undefined, undefined, undefined]);
    writer.addPersist(persist(5));
    writer.flush();
    await turn();
    expect(written.at(-1)).toMatchObject({ sync: true, applied: { index: 3 } });
    expect(state.taken).toBe(1);
  });

  test('is written alone if there is no other batch for some ticks', async () => {
    const { writer, written, state } = await setup();
    writer.addPersist(persist(1));
    writer.flush();
    await turn();
    state.index = 1;
    writer.stateChanged(100);
    ticks(writer, ticksPerState);
    expect(written).toHaveLength(1);
    writer.tick();
    await turn();
    expect(written.at(-1)).toMatchObject({ sync: false, applied: { index: 1 } });
    ticks(writer, 2 * ticksPerState);
    await turn();
    expect(written).toHaveLength(2);
  });

  test('does not delay records about peers while it waits', async () => {
    const { writer, written, state } = await setup();
    writer.stateChanged(100);
    writer.addPeerWrites([told]);
    writer.tick();
    expect(written).toEqual([]);
    writer.tick();
    await turn();
    expect(written).toMatchObject([{ sync: false, peerWrites: [told] }]);
    expect(state.taken).toBe(0);
  });

  test('is written at the second tick if only postponed records are left to be rewritten', async () => {
    const { writer, written } = await setup();
    writer.stateChanged(0);
    writer.tick();
    expect(written).toEqual([]);
    writer.tick();
    await turn();
    expect(written).toMatchObject([{ sync: false }]);
  });

  test('is written at once after many changes, on request, and before the log is compacted', async () => {
    const { writer, written, state } = await setup();
    const apply = async (index: number, bytes: number, records = 1): Promise<void> => {
      writer.addPersist(persist(index));
      writer.flush();
      await turn();
      state.index = index;
      writer.stateChanged(bytes, records);
    };
    await apply(1, 2 ** 24);
    writer.flush();
    await turn();
    expect(written.at(-1)).toMatchObject({ sync: false, applied: { index: 1 } });
    await apply(2, 1);
    await writer.whenOnDisk();
    expect(written.at(-1)).toMatchObject({ sync: false, applied: { index: 2 } });
    await apply(3, 1);
    writer.addCompaction({ index: asLogIndex(3), term: asTerm(1), configuration: initialConfiguration([1]) });
    writer.addPersist(persist(4));
    writer.flush();
    await turn();
    expect(written.at(-1)).toMatchObject({ applied: { index: 3 }, compactTo: { index: 3 } });
    await apply(5, 1, changedRecordsMax);
    await apply(6, 1, changedRecordsMax + 1);
    expect(written.at(-1)).toMatchObject({ sync: true });
    expect(written.at(-1)?.applied).toBeUndefined();
    await apply(7, 1);
    expect(written.at(-1)).toMatchObject({ sync: true, applied: { index: 6 } });
  });
});
