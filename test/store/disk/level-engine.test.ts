import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { expect, onTestFinished, test, vi } from 'vitest';
import { allRows } from '../../../src/store/disk/engine.ts';
import { KeyValueStorage } from '../../../src/store/disk/key-value-storage.ts';
import { LevelEngine } from '../../../src/store/disk/level-engine.ts';
import type { NativeDatabase } from '../../../src/lib/leveldb/index.ts';
import { asLogIndex, asTerm } from '../../../src/store/raft/index.ts';
import { startCompactor } from './compactor.ts';
import { crash } from './crash.ts';
import { temporaryDirectory } from './directories.ts';
import { batch as changes, hardState, identity, point, snapshotParts } from './support.ts';

const everything = { from: '', below: '\x7f' };
const keysOf = async (engine: LevelEngine): Promise<string[]> => {
  const view = await engine.view();
  const rows = await allRows(view, '');
  await view.close();
  return rows.map(([key]) => key);
};

test('writes each batch once, although LevelDB gets its operations in the same memory', async () => {
  const engine = await LevelEngine.open(temporaryDirectory());
  const huge = Buffer.alloc(5 * 1024 * 1024);
  for (const [key, value] of [
    ['small', Buffer.from('1')],
    ['huge', huge],
    ['next', Buffer.from('3')],
  ] as const) {
    const batch = engine.batch();
    batch.put(key, value);
    await batch.write(true);
    expect(await keysOf(engine)).toEqual([key]);
    await engine.clear(everything);
  }
  await engine.close();
});

test('batches that are filled at the same time stay apart', async () => {
  const engine = await LevelEngine.open(temporaryDirectory());
  const [first, second] = [engine.batch(), engine.batch()];
  first.put('first', Buffer.from('1'));
  second.put('second', Buffer.from('2'));
  await first.write(true);
  expect(await keysOf(engine)).toEqual(['first']);
  await second.write(true);
  expect(await keysOf(engine)).toEqual(['first', 'second']);
  await engine.close();
});

test('a batch is refused once the database is closed', async () => {
  const engine = await LevelEngine.open(temporaryDirectory());
  const batch = engine.batch();
  batch.put('late', Buffer.from('1'));
  await engine.close();
  await expect(batch.write(true)).rejects.toThrow('not open');
});

test('three servers with the same data write their tables at different times', async () => {
  const mebibytesToTable = async (member: number): Promise<number> => {
    const directory = temporaryDirectory();
    const engine = await LevelEngine.open(directory, member);
    // LevelDB begins a new log when its buffer is full.
    const newestLog = (): string | undefined =>
      readdirSync(directory)
        .filter((name) => name.endsWith('.log'))
        .toSorted()
        .at(-1);
    const atFirst = newestLog();
    let written = 0;
    while (newestLog() === atFirst && written < 100) {
      const batch = engine.batch();
      batch.put(`key-${written}`, Buffer.alloc(1024 * 1024, written));
      await batch.write(false);
      written += 1;
    }
    await engine.close();
    return written;
  };
  const members = [await mebibytesToTable(1), await mebibytesToTable(2), await mebibytesToTable(3)];
  expect(new Set(members).size).toBe(3);
  expect(Math.max(...members)).toBeLessThan(40);
});

test('LevelDB merges no tables of a received snapshot', async () => {
  const directory = temporaryDirectory();
  const engine = await LevelEngine.open(directory, 1, 64 * 1024);
  const storage = await KeyValueStorage.open(engine, identity, () => new Uint8Array(16));
  const state = new Map(Array.from({ length: 40 }, (_, at) => [`new/${at + 10}`, 'x'.repeat(200_000)]));
  const staging = await storage.stageSnapshot(point(20, 3));
  for (const part of await snapshotParts(20, 3, state)) await staging.add(part);
  await storage.write(changes({ activate: point(20, 3), hardState: hardState(3, 20) }));
  await crash(storage);
  const log = readFileSync(join(directory, 'LOG'), 'latin1');
  expect(log.match(/table #\d+: started/g)?.length).toBeGreaterThan(10);
  expect(log).not.toContain('Compacted');
});

test.each([
  ['log entries', 100_000, 10],
  ['records whose keys are never used again', 10, 100_000],
])('removed %s leave the disk, and the others stay', async (_, entryBytes, recordBytes) => {
  const directory = temporaryDirectory();
  const open = async (): Promise<KeyValueStorage> =>
    KeyValueStorage.open(
      await LevelEngine.open(directory, 1, 128 * 1024),
      identity,
      () => new Uint8Array(16),
    );
  const [written, kept] = [100, 10];
  const storage = await open();
  const sizeBytes = (): number =>
    readdirSync(directory).reduce(
      (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
      0,
    );
  const remove = (index: number) => ({ key: `order/${1000 + index}`, value: undefined });
  for (let index = 1; index <= written; index += 1) {
    const applied = { index: asLogIndex(index), term: asTerm(1) };
    await storage.write({
      hardState: hardState(1, index),
      entries: [{ ...applied, kind: 'commands', payload: Buffer.alloc(entryBytes) }],
      stateWrites: [{ key: `order/${1000 + index}`, value: Buffer.alloc(recordBytes) }],
      applied,
      sync: true,
    });
  }
  expect(sizeBytes()).toBeGreaterThan(written * 100_000);
  const stateWrites = Array.from({ length: written - kept }, (_item, at) => remove(at + 1));
  await storage.write(
    changes({ stateWrites, compactTo: point(written - kept, 1), stateBytes: kept * recordBytes }),
  );
  await expect.poll(sizeBytes, { timeout: 60_000 }).toBeLessThan(2 * kept * 100_000);
  await storage.close();
  const reopened = await open();
  expect(reopened.recovered.entries).toHaveLength(kept);
  await reopened.close();
});

test('closing waits for one slice of a compaction, however much there is to free', async () => {
  const directory = temporaryDirectory();
  const engine = await LevelEngine.open(directory, 1, 128 * 1024);
  const storage = await KeyValueStorage.open(engine, identity, () => new Uint8Array(16));
  const keys = Array.from({ length: 120 }, (_item, at) => `order/${1000 + at}`);
  for (const [at, key] of keys.entries()) {
    const applied = { index: asLogIndex(at + 1), term: asTerm(1) };
    await storage.write({
      hardState: hardState(1, at + 1),
      entries: [{ ...applied, kind: 'commands', payload: Buffer.alloc(10) }],
      stateWrites: [{ key, value: Buffer.alloc(100_000) }],
      applied,
      sync: true,
    });
  }
  await engine.flush();
  const requests = vi.spyOn(Level.prototype as NativeDatabase, 'compactRange');
  onTestFinished(() => requests.mockRestore());
  const closed = new Promise<void>((resolve) =>
    requests.mockImplementationOnce(function (this: NativeDatabase, from, below) {
      resolve(storage.close());
      return this.compactRange(from, below);
    }),
  );
  await storage.write(changes({ compactTo: point(keys.length, 1), stateBytes: 0 }));
  await closed;
  // The first call is that of the mock.
  expect(requests.mock.calls.slice(1)).toEqual([['state/', expect.stringMatching(/order\/10[0-5]\d$/)]]);
});

test('a compaction finishes although writes keep filling new tables', async () => {
  const engine = await LevelEngine.open(temporaryDirectory(), 1, 64 * 1024);
  const write = async (at: number): Promise<void> => {
    const batch = engine.batch();
    batch.put(`a/${at}`, Buffer.alloc(10));
    batch.put(`z/${100_000 + at}`, Buffer.alloc(70_000));
    await batch.write(false);
  };
  for (let at = 0; at < 30; at += 1) await write(at);
  const compaction = { isDone: false };
  const done = engine
    .compact({ from: 'a/', below: 'a0' }, new AbortController().signal)
    .then(() => (compaction.isDone = true));
  for (let at = 30; at < 500 && !compaction.isDone; at += 1) await write(at);
  const log = readFileSync(join(engine.where, 'LOG'), 'utf8');
  await done;
  expect(await engine.lastKey({ from: 'z0', below: '\x7f' })).toBeUndefined();
  await engine.close();
  expect(log.match(/Manual compaction at level-0/g)?.length).toBeLessThanOrEqual(3);
});

test('reports a row of an unknown type as damage, also after a compaction has given it a good checksum', async () => {
  const directory = temporaryDirectory();
  const written = await LevelEngine.open(directory);
  // Two tables that overlap, so that LevelDB rewrites them.
  for (const keys of [
    ['a', 'z'],
    ['a', 'victim', 'z'],
  ]) {
    const batch = written.batch();
    for (const key of keys) batch.put(key, Buffer.from('1'));
    await batch.write(true);
    await written.flush();
  }
  await written.close();
  for (const name of readdirSync(directory).filter((one) => one.endsWith('.ldb'))) {
    const table = readFileSync(join(directory, name));
    // The type follows the key.
    if (table.includes('victim')) table.writeUInt8(3, table.indexOf('victim') + 'victim'.length);
    writeFileSync(join(directory, name), table);
  }
  expect(await startCompactor()(directory)).toBe('compacted');

  const engine = await LevelEngine.open(directory);
  onTestFinished(() => engine.close());
  await expect(engine.lastKey({ from: 'b', below: 'y' })).rejects.toMatchObject({ code: 'DATA_DAMAGED' });
  await expect(engine.clear(everything)).rejects.toMatchObject({ code: 'DATA_DAMAGED' });
});
