/** Records that are missing or have come back, while each one that is there has a right checksum. */
import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { MemoryDisk, openMemoryStorage, type Storage } from '../../../src/store/disk/index.ts';
import { keys, logKey, statePrefix } from '../../../src/store/disk/keyspaces.ts';
import { encodePair, encodeStateRecord } from '../../../src/store/disk/records.ts';
import { verifyChecksum, withChecksum } from '../../../src/lib/checksums/index.ts';
import {
  batch,
  check,
  configuration,
  entries,
  hardState,
  identity,
  point,
  position,
  put,
  readAll,
  snapshotParts,
  StateModel,
} from './support.ts';

const damage = { code: 'DATA_DAMAGED' };
const state = (key: string, generation = 1): string => statePrefix(generation) + key;

interface Sample {
  readonly disk: MemoryDisk;
  readonly storage: Storage;
  /** The disk in term 1, and in term 2 before the vote. */
  readonly earlier: readonly [MemoryDisk, MemoryDisk];
}

/** A leader of term 1 has left entries 1 to 5. That of term 2 has replaced the last two, and later an election has begun term 3. */
const sample = async (): Promise<Sample> => {
  const disk = new MemoryDisk();
  const storage = await openMemoryStorage({ disk, identity });
  const model = new StateModel();
  await storage.write(
    batch({
      hardState: hardState(1, 2, 1),
      entries: entries(1, 5),
      ...model.change([put('kept', 'a'), put('replaced', 'old'), put('removed', 'b')]),
      applied: position(2),
      peerWrites: [{ key: 'acknowledged', value: Buffer.of(1) }],
    }),
  );
  const first = disk.copy();
  await storage.write(
    batch({
      hardState: hardState(3, 3),
      truncateFrom: position(4).index,
      entries: entries(4, 5, 2),
      ...model.change([put('replaced', 'new'), { key: 'removed', value: undefined }]),
      applied: position(3),
      peerWrites: [{ key: 'acknowledged', value: Buffer.of(2) }],
    }),
  );
  const second = disk.copy();
  await storage.write(batch({ hardState: hardState(3, 3, 2) }));
  return { disk, storage, earlier: [first, second] };
};

const start = async (disk: MemoryDisk): Promise<Map<string, string>> => {
  const storage = await openMemoryStorage({ disk, identity });
  try {
    return await readAll(storage);
  } finally {
    await storage.close();
  }
};

const readSnapshot = async (storage: Storage): Promise<void> => {
  const reader = await storage.openSnapshot(configuration);
  while ((await reader.next())?.last === false);
  await reader.close();
};

const revive =
  (key: string, copy: 0 | 1 = 0) =>
  ({ disk, earlier }: Sample): void =>
    disk.reviveRecord(key, earlier[copy]);
const lose =
  (key: string) =>
  ({ disk }: Sample): void =>
    void disk.loseRecord(key);

type Case = readonly [what: string, harm: (sample: Sample) => void];

const ofState: readonly Case[] = [
  ['a lost state record', lose(state('kept'))],
  ['an earlier version of a state record', revive(state('replaced'))],
  ['a removed state record that has come back', revive(state('removed'))],
  ['an earlier applied index', revive(keys.applied)],
];

const ofRaft: readonly Case[] = [
  ['an erased vote', revive(keys.hardState, 1)],
  ['a truncated log entry that has come back', revive(logKey(4))],
  ["an earlier version of a peer's record", revive('meta/peer/acknowledged')],
  ["a lost peer's record", lose('meta/peer/acknowledged')],
  ['lost totals', lose(keys.totals)],
  [
    'an erased vote together with the totals of that time',
    (one) => [keys.hardState, keys.totals].forEach((key) => revive(key, 1)(one)),
  ],
];

// Promise: damaged-data-refused
describe.each([...ofState, ...ofRaft])('%s', (_, harm) => {
  test('is found while the server runs', async () => {
    const one = await sample();
    await check(one.storage);
    harm(one);
    await expect(check(one.storage)).rejects.toMatchObject(damage);
  });

  test('is refused at every start', async () => {
    const one = await sample();
    await one.storage.close();
    harm(one);
    await expect(start(one.disk)).rejects.toMatchObject(damage);
    await expect(start(one.disk)).rejects.toMatchObject(damage);
  });
});

// Promise: consistent-snapshots
test.each(ofState)('%s keeps a snapshot from getting its last part', async (_, harm) => {
  const one = await sample();
  await readSnapshot(one.storage);
  harm(one);
  await expect(readSnapshot(one.storage)).rejects.toMatchObject(damage);
});

// Promise: damaged-data-refused
test('an earlier term is refused, although no log entry has the later one', async () => {
  const { disk, storage } = await sample();
  const before = disk.copy();
  await storage.write(batch({ hardState: hardState(4, 3, 2) }));
  await storage.close();
  disk.reviveRecord(keys.hardState, before);
  await expect(start(disk)).rejects.toThrow('term, vote');
});

test('a received snapshot is protected from the batch that installs it', async () => {
  const { disk, storage } = await sample();
  const staging = await storage.stageSnapshot(point(20, 3));
  const received = new Map(Object.entries({ a: '1', b: '2' }));
  for (const part of await snapshotParts(20, 3, received)) await staging.add(part);
  await storage.write(batch({ activate: point(20, 3), hardState: hardState(3, 20) }));
  await check(storage);
  await storage.close();
  expect(await start(disk)).toEqual(received);
  disk.loseRecord(state('a', 2));
  await expect(start(disk)).rejects.toThrow('1 state records, but 2 were written');
});

test('a release without totals may change the state at the same applied index', async () => {
  const { disk, storage } = await sample();
  await storage.close();
  const earlierRelease = disk.open();
  const changes = earlierRelease.batch();
  changes.put(keys.starts, encodePair(keys.starts, 2, 1));
  changes.put(state('kept'), encodeStateRecord('kept', Buffer.from('rewritten')));
  await changes.write(true);
  await earlierRelease.close();
  expect((await start(disk)).get('kept')).toBe('rewritten');
  expect((await start(disk)).get('kept')).toBe('rewritten');
});

test('an empty record has the checksum of its name, whatever memory is behind it', () => {
  for (const empty of [
    new Uint8Array(0),
    Buffer.alloc(0),
    new Uint8Array(new ArrayBuffer(0)),
    Buffer.alloc(9).subarray(9),
  ]) {
    const record = withChecksum('name', empty);
    expect(record.readUInt32BE(0)).toBe(crc32('name'));
    expect(verifyChecksum('name', record)).toHaveLength(0);
  }
});
