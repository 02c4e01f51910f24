import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SyncedMark, syncedMarkName } from '../../src/lib/leveldb/index.ts';
import { openStorage } from '../../src/store/disk/index.ts';
import type { Storage } from '../../src/store/disk/index.ts';
import { crash } from '../store/disk/crash.ts';
import { temporaryDirectory } from '../store/disk/directories.ts';
import { batch, entries, hardState, identity } from '../store/disk/support.ts';
import { seededRandom } from '../store/raft/support/random.ts';
import { damageSomething, isWorthDamage } from './damage.ts';

const append = async (storage: Storage, first: number, last: number): Promise<void> => {
  for (let at = first; at <= last; at += 1)
    await storage.write(batch({ hardState: hardState(1, at), entries: entries(at, at) }));
};

/** Leaves a table, and a log with 20 entries. Returns the storage, which is still open. */
const withData = async (directory: string): Promise<Storage> => {
  const first = await openStorage({ directory, identity });
  await append(first, 1, 20);
  await crash(first);
  const second = await openStorage({ directory, identity });
  await append(second, 21, 40);
  return second;
};

const endings: Readonly<Record<string, (directory: string) => Promise<void>>> = {
  'before it had counted a large batch': async (directory) => {
    const storage = await withData(directory);
    // Each start writes a batch too.
    await expect.poll(() => new SyncedMark(directory).numberAtStartup).toBe(42);
    const mark = readFileSync(join(directory, syncedMarkName));
    await storage.write(batch({ entries: entries(41, 10_000) }));
    await crash(storage);
    writeFileSync(join(directory, syncedMarkName), mark);
  },
  'after large writes without a sync': async (directory) => {
    const storage = await withData(directory);
    await storage.write(batch({ peerWrites: [{ key: '2', value: new Uint8Array(500_000) }], sync: false }));
    await crash(storage);
  },
  'during a compaction': async (directory) => {
    await crash(await withData(directory));
    for (const name of ['000098.ldb', '000099.ldb']) writeFileSync(join(directory, name), 'unfinished');
  },
};

test.for(Object.entries(endings))('a server that was killed %s refuses each damage', async ([, end]) => {
  const root = temporaryDirectory();
  const [sample, directory] = [join(root, 'sample'), join(root, 'damaged')];
  await end(sample);
  // However long the log is, little of it is counted.
  expect(isWorthDamage(sample)).toBe(false);
  const random = seededRandom(1);
  const kinds = new Set<string>();
  for (let count = 0; count < 30; count += 1) {
    rmSync(directory, { recursive: true, force: true });
    cpSync(sample, directory, { recursive: true });
    const damage = damageSomething(directory, random);
    const told = `${damage?.file}: ${damage?.what}`;
    const opened = openStorage({ directory, identity }).then((storage) => storage.close());
    await expect(opened, told).rejects.toMatchObject({ code: 'DATA_DAMAGED' });
    kinds.add(told.replaceAll(/^\d+| at byte .*/g, ''));
  }
  expect(kinds).toEqual(new Set(['.log: cut', '.log: a bit flipped', '.ldb: cut', '.ldb: a bit flipped']));
});

test('a log is worth damage when several of its blocks are counted', async () => {
  const directory = temporaryDirectory();
  const storage = await withData(directory);
  await storage.write(batch({ entries: entries(41, 10_000) }));
  await append(storage, 10_001, 10_002);
  await crash(storage);
  expect(isWorthDamage(directory)).toBe(true);
});
