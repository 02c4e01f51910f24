/** Two faults of the real LevelDB: it can skip a flush, and it can revive a row that a compaction has kept for a snapshot. */
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, expect, test, vi } from 'vitest';
import { HistoryDatabase } from '../../../src/console/history/database.ts';
import { openLevel } from '../../../src/relay/state-database.ts';
import type { View } from '../../../src/store/disk/engine.ts';
import { KeyValueStorage } from '../../../src/store/disk/key-value-storage.ts';
import { rangeOf } from '../../../src/store/disk/keyspaces.ts';
import { LevelEngine } from '../../../src/store/disk/level-engine.ts';
import { LevelRows } from '../../../src/store/disk/level-rows.ts';
import { temporaryDirectory } from './directories.ts';
import { batch as changes, hardState, identity, point, snapshotParts } from './support.ts';

type NativeLevel = Level & { compactRange(from: string, to: string): Promise<void> };

afterEach(() => void vi.restoreAllMocks());

/** Also returns the LevelDB that `open` has opened. */
const withLevel = async <Owner>(
  open: (directory: string) => Promise<Owner>,
): Promise<[Owner, NativeLevel]> => {
  const opened = vi.spyOn(Level.prototype, 'open');
  const owner = await open(temporaryDirectory());
  return [owner, opened.mock.contexts.at(-1) as NativeLevel];
};

const put = (engine: LevelEngine, key: string, value = 'value'): Promise<void> => {
  const batch = engine.batch();
  batch.put(key, Buffer.from(value));
  return batch.write(true);
};

const rowsIn = async (view: View, prefix: string): Promise<string[]> => {
  const rows: string[] = [];
  for await (const page of view.rows(prefix))
    for (const { key, record } of page) rows.push(`${key}=${String(record)}`);
  return rows;
};

const tablesIn = (directory: string): string[] =>
  readdirSync(directory).filter((name) => name.endsWith('.ldb'));

/** Deletes a new row, and returns whether a compaction keeps it. Only a row that is kept can come back. */
const keepsDeletedRow = async (level: NativeLevel): Promise<boolean> => {
  const value = 'QWERTYUIOP';
  await level.put('doomed', value);
  await level.compactRange('d', 'e');
  await level.del('doomed');
  await level.compactRange('d', 'e');
  return tablesIn(level.location).some((name) => readFileSync(join(level.location, name)).includes(value));
};

test('a flush and a view have every completed write, while other writes compete with them', async () => {
  const engine = await LevelEngine.open(temporaryDirectory());
  const done = new AbortController();
  const writers = ['a', 'b', 'c'].map(async (key) => {
    while (!done.signal.aborted) await put(engine, key);
  });
  try {
    for (let round = 0; round < 10; round += 1) {
      await put(engine, 'round', `${round}`);
      const view = await engine.view();
      expect(await rowsIn(view, 'round')).toEqual([`=${round}`]);
      await view.close();
      await put(engine, 'flushed');
      const logs = readdirSync(engine.where).filter((name) => name.endsWith('.log'));
      await engine.flush();
      for (const log of logs) expect(readdirSync(engine.where)).not.toContain(log);
    }
  } finally {
    done.abort();
    await Promise.all(writers);
    await engine.close();
  }
}, 60_000);

test('if LevelDB cannot start a new log, a flush fails and a view is still complete', async () => {
  const engine = await LevelEngine.open(temporaryDirectory());
  await put(engine, 'key');
  mkdirSync(join(engine.where, '000004.log'));
  await expect(engine.flush()).rejects.toThrow('cannot write its log to a table');
  const view = await engine.view();
  expect(await rowsIn(view, '')).toEqual(['key=value']);
  await view.close();
  await engine.close();
}, 60_000);

test('a snapshot is refused if its view lacks a completed write', async () => {
  const engine = await LevelEngine.open(temporaryDirectory());
  const storage = await KeyValueStorage.open(engine, identity, () => new Uint8Array(16));
  const outdated = await engine.view();
  const staging = await storage.stageSnapshot(point(20, 3));
  for (const part of await snapshotParts(20, 3, new Map([['a', 'x']]))) await staging.add(part);
  await storage.write(changes({ activate: point(20, 3), hardState: hardState(3, 20) }));
  vi.spyOn(engine, 'view').mockResolvedValue(outdated);
  await expect(storage.openSnapshot(point(20, 3).configuration)).rejects.toThrow('is number 1 of 2');
  await storage.close();
});

test("LevelDB keeps a deleted row for the binding's ordinary iterator", async () => {
  const [engine, level] = await withLevel((directory) => LevelEngine.open(directory));
  level.iterator();
  expect(await keepsDeletedRow(level)).toBe(true);
  await engine.close();
});

test("a backup's fallback keeps no deleted row, and stays consistent across compactions", async () => {
  const [engine, level] = await withLevel((directory) => LevelEngine.open(directory));
  for (const key of ['a/1', 'b/1', 'b/2', 'z/1']) await put(engine, key, 'old');
  vi.spyOn(LevelRows, 'open').mockResolvedValue(undefined);
  const view = await engine.view();
  await put(engine, 'a/1', 'new');
  await engine.clear(rangeOf('b/'));
  expect(await keepsDeletedRow(level)).toBe(false);
  expect(await rowsIn(view, 'z/')).toEqual(['1=old']);
  expect(await rowsIn(view, 'c/')).toEqual([]);
  expect(await rowsIn(view, 'b/')).toEqual(['1=old', '2=old']);
  expect(await rowsIn(view, 'a/')).toEqual(['1=old']);
  await view.close();
  await engine.close();
});

test('no deleted row is kept while a range is being cleared', async () => {
  const [engine, level] = await withLevel((directory) => LevelEngine.open(directory, 1, 64 * 1024));
  const batch = engine.batch();
  for (let at = 0; at < 4000; at += 1) batch.put(`old/${at}/${'k'.repeat(1000)}`, Buffer.from('value'));
  await batch.write(false);
  // The deletions fill 60 memtables, so they take longer than the two compactions.
  const clearing = engine.clear(rangeOf('old/'));
  expect(await keepsDeletedRow(level)).toBe(false);
  await clearing;
  expect(await engine.lastKey(rangeOf('old/'))).toBeUndefined();
  await engine.close();
}, 60_000);

test('a relay keeps no deleted row while it reads its records', async () => {
  const [database, level] = await withLevel(openLevel);
  database.entries('queue/');
  expect(await keepsDeletedRow(level)).toBe(false);
  await database.close();
});

test.each(['commit', 'compact'])(
  "the history's %s waits for an earlier read",
  async (kind) => {
    const [history, level] = await withLevel((directory) => HistoryDatabase.open(directory));
    const reading = history.files.reading(async () => {
      for (let turn = 0; turn < 2000; turn += 1) await level.get('format');
      return { value: await level.get('key'), tables: tablesIn(level.location) };
    });
    await (kind === 'commit'
      ? history.files.commit({ sync: false }, (batch) => void batch.put('key', 'value'))
      : history.files.compact('a', 'z'));
    expect(await reading).toEqual({ value: undefined, tables: [] });
    await history.close();
  },
  60_000,
);
