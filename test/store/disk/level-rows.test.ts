import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { expect, test } from 'vitest';
import { LevelEngine } from '../../../src/store/disk/level-engine.ts';
import { LevelFlusher, tablesIn } from '../../../src/lib/leveldb/index.ts';
import { mergedRows } from '../../../src/store/disk/level-merge.ts';
import { LevelRows } from '../../../src/store/disk/level-rows.ts';
import { openLevelView } from '../../../src/store/disk/level-view.ts';
import { temporaryDirectory } from './directories.ts';

/** Numbers below `limit` that look random and are the same in each run. */
const makeDice = (): ((limit: number) => number) => {
  let seed = 7;
  return (limit) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % limit;
  };
};

const levelsIn = (directory: string): readonly number[] => {
  const manifest = readFileSync(join(directory, readFileSync(join(directory, 'CURRENT'), 'latin1').trim()));
  return tablesIn(manifest, (what) => new Error(what)).map(({ level }) => level);
};

const range = { from: 'state/1/', below: 'state/10' };

const rowsOf = async (rows: LevelRows): Promise<(readonly [string, string])[]> => {
  const found: (readonly [string, string])[] = [];
  for await (const page of mergedRows(rows.withPrefix(range.from)))
    for (const { key, record } of page) found.push([key, record.toString('hex')]);
  await rows.close();
  return found;
};

// Promise: damaged-data-refused
test('the rows that are read from the tables are those of LevelDB, with later versions and removals in several levels', async () => {
  const directory = temporaryDirectory();
  const dice = makeDice();
  const levels = new Set<number>();
  for (let run = 0; run < 14; run += 1) {
    // Each start of LevelDB makes a table of its log, and it merges them when there are four.
    const level = new Level<string, Buffer>(directory, { valueEncoding: 'buffer', compression: false });
    const expected = await level.iterator({ gte: range.from, lt: range.below }).all();
    await level.close();
    const engine = await LevelEngine.open(directory);
    const rows = await LevelRows.open(directory);
    expect(rows).toBeDefined();
    if (rows === undefined) return;
    for (const level of levelsIn(directory)) levels.add(level);
    expect(await rowsOf(rows)).toEqual(
      expected.map(([key, value]) => [key.slice(range.from.length), value.toString('hex')]),
    );
    for (let write = 0; write < 40; write += 1) {
      const batch = engine.batch();
      for (let row = 0; row < 10; row += 1) {
        const place = ['state/0/', 'state/1/', 'state/1/', 'state/1/', 'state/2/'][dice(5)] ?? '';
        const key = `${place}${'k'.repeat(dice(20) === 0 ? 2000 : 3)}/${dice(300)}`;
        const size = dice(100) === 0 ? 600_000 : dice(300);
        if (dice(3) === 0) batch.remove(key);
        else batch.put(key, Buffer.alloc(size, write));
      }
      await batch.write(false);
    }
    await engine.close();
  }
  expect(levels.size).toBeGreaterThan(1);
}, 60_000);

test('the tables are not read if one of them is gone', async () => {
  const directory = temporaryDirectory();
  const first = await LevelEngine.open(directory);
  const batch = first.batch();
  batch.put('state/1/a', Buffer.from('1'));
  await batch.write(true);
  await first.close();
  const engine = await LevelEngine.open(directory);
  for (const name of readdirSync(directory)) if (name.endsWith('.ldb')) rmSync(join(directory, name));
  expect(await LevelRows.open(directory)).toBeUndefined();
  await engine.close();
});

test.each([
  ['tables', 1000],
  ['LevelDB, for a process that may open few files', 0],
])(
  'a view has all that was written before, and nothing that is written after it, from %s',
  async (_name, filesMax) => {
    const directory = temporaryDirectory();
    const database = new Level<string, Buffer>(directory, { valueEncoding: 'buffer' });
    const added: string[] = [];
    for (let number = 0; number < 3; number += 1) {
      const flusher = new LevelFlusher(database);
      await flusher.write(() => database.put('state/1/a', Buffer.from(`${number}`)));
      await database.put(`state/1/b${number}`, Buffer.from('added'));
      added.push(`b${number}=added`);
      const view = await openLevelView(database, flusher, filesMax);
      await database.put('state/1/a', Buffer.from('later'));
      const rows: string[] = [];
      for await (const page of view.rows('state/1/'))
        for (const { key, record } of page) rows.push(`${key}=${String(record)}`);
      expect(rows).toEqual([`a=${number}`, ...added]);
      await view.close();
    }
    await database.close();
  },
);
