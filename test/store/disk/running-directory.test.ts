/** What happens to LevelDB's files while a server runs, or between two of its starts. */
import * as files from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { HistoryDatabase } from '../../../src/console/history/database.ts';
import { openLevel } from '../../../src/relay/state-database.ts';
import { openStorage, type Storage } from '../../../src/store/disk/index.ts';
import { KeyValueStorage } from '../../../src/store/disk/key-value-storage.ts';
import { LevelEngine } from '../../../src/store/disk/level-engine.ts';
import type { NativeDatabase } from '../../../src/lib/leveldb/index.ts';
import { crash } from './crash.ts';
import { temporaryDirectory } from './directories.ts';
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
  StateModel,
} from './support.ts';

const pathsIn = (directory: string, pattern: RegExp): string[] =>
  files
    .readdirSync(directory)
    .filter((name) => pattern.test(name))
    .map((name) => join(directory, name));

/** Returns a function that applies one more entry, which sets a key. */
const writerOf = (storage: Storage): ((key: string, text?: string) => Promise<void>) => {
  const model = new StateModel();
  let index = 0;
  return (key, text = 'x') => {
    index += 1;
    return storage.write(
      batch({
        hardState: hardState(1, index),
        entries: entries(index, index),
        ...model.change([put(key, text)]),
        applied: position(index),
        ...(index % 10 === 0 && { compactTo: point(index - 5) }),
      }),
    );
  };
};

const keysAfterStart = async (directory: string): Promise<string[]> => {
  const storage = await openStorage({ directory, identity });
  const state = await readAll(storage);
  await storage.close();
  return [...state.keys()];
};

describe.each([
  ['deleted', (path: string): void => files.rmSync(path)],
  ['emptied', (path: string): void => files.truncateSync(path)],
  [
    'rotated',
    (path: string): void => {
      files.renameSync(path, `${path}.1`);
      files.writeFileSync(path, '');
    },
  ],
])('after a cleanup job has %s the log', (_, cleanUp) => {
  const cleanedUp = async (): Promise<{ directory: string; storage: Storage }> => {
    const directory = temporaryDirectory();
    const storage = await openStorage({ directory, identity });
    const write = writerOf(storage);
    await write('a');
    await write('b');
    pathsIn(directory, /\.log$/).forEach((path) => cleanUp(path));
    return { directory, storage };
  };

  // Promise: consistent-snapshots
  test('a snapshot has every write, and so does the directory from then on', async () => {
    const { directory, storage } = await cleanedUp();
    const reader = await storage.openSnapshot(configuration);
    expect(await reader.next()).toMatchObject({ last: true, recordsTotal: 2 });
    await reader.close();
    await crash(storage);
    expect(await keysAfterStart(directory)).toEqual(['a', 'b']);
  });

  test('an orderly stop loses nothing', async () => {
    const { directory, storage } = await cleanedUp();
    await storage.close();
    expect(await keysAfterStart(directory)).toEqual(['a', 'b']);
  });
});

test('an orderly stop loses nothing if writes have followed the emptying of the log', async () => {
  const directory = temporaryDirectory();
  const storage = await openStorage({ directory, identity });
  const write = writerOf(storage);
  await write('a');
  pathsIn(directory, /\.log$/).forEach((path) => files.truncateSync(path));
  await write('b');
  await storage.close();
  expect(await keysAfterStart(directory)).toEqual(['a', 'b']);
});

test('after an orderly stop, the log may be deleted, and neither stop nor start waits for a compaction', async () => {
  const directory = temporaryDirectory();
  const requests = vi.spyOn(Level.prototype as NativeDatabase, 'compactRange');
  onTestFinished(() => requests.mockRestore());
  const storage = await openStorage({ directory, identity });
  await writerOf(storage)('a');
  await storage.close();
  pathsIn(directory, /\.log$/).forEach((path) => files.rmSync(path));
  expect(await keysAfterStart(directory)).toEqual(['a']);
  expect(requests).not.toHaveBeenCalled();
});

test("a flush ignores another program's empty log", async () => {
  const engine = await LevelEngine.open(temporaryDirectory());
  const storage = await KeyValueStorage.open(engine, identity, () => new Uint8Array(16));
  files.writeFileSync(join(engine.where, '20270104.log'), '');
  await expect(engine.flush()).resolves.toBeUndefined();
  await storage.close();
});

describe('the check of a running server', () => {
  const flipLastFilterByte = (path: string): void => {
    const file = files.readFileSync(path);
    // No reader of rows needs the filter block, but the next start would refuse it.
    const at = file.indexOf('filter.leveldb') - 12;
    file.writeUInt8(file.readUInt8(at) ^ 1, at);
    files.writeFileSync(path, file, { flag: 'r+' });
  };

  // Promise: damaged-data-refused
  test.each([
    ['a flipped bit outside of the rows', /\.ldb$/, flipLastFilterByte],
    ['a deleted table', /\.ldb$/, files.rmSync],
    ['a deleted manifest', /^MANIFEST/, files.rmSync],
    ['a deleted mark of synced writes', /^synced$/, files.rmSync],
  ])('finds %s', async (_, pattern, harm: (path: string) => void) => {
    const directory = temporaryDirectory();
    const storage = await openStorage({ directory, identity });
    await writerOf(storage)('a');
    await check(storage);
    pathsIn(directory, pattern).forEach((path) => harm(path));
    await expect(check(storage)).rejects.toMatchObject({ code: 'DATA_DAMAGED' });
    await storage.close();
  });

  test('writes no table to a disk that has no room for it', async () => {
    const directory = temporaryDirectory();
    const storage = await openStorage({ directory, identity });
    await writerOf(storage)('a');
    const usage = vi.spyOn(Level.prototype as NativeDatabase, 'getProperty').mockReturnValue(`${2 ** 60}`);
    await check(storage).finally(() => usage.mockRestore());
    expect(pathsIn(directory, /\.ldb$/)).toEqual([]);
    await storage.close();
  });

  test('raises no alarm while writes continue, and LevelDB replaces its tables', async () => {
    const engine = await LevelEngine.open(temporaryDirectory(), 1, 64 * 1024);
    const storage = await KeyValueStorage.open(engine, identity, () => new Uint8Array(16));
    const write = writerOf(storage);
    let written = 0;
    const writeOne = (): Promise<void> => write(`key/${(written += 1) % 7}`, 'x'.repeat(40_000));
    await writeOne();
    for (let round = 0; round < 8; round += 1) {
      let writing = writeOne();
      for await (const _ of storage.check()) writing = (await writing, writeOne());
      await writing;
    }
    expect(files.readFileSync(join(engine.where, 'LOG'), 'latin1')).toContain('Compacted');
    await storage.close();
  }, 120_000);
});

describe('a file that cannot be read', () => {
  /** Unlike a permission, this also stops root. */
  const withUnreadable = async (path: string, work: () => Promise<void>): Promise<void> => {
    files.renameSync(path, `${path}.aside`);
    files.mkdirSync(path);
    await work();
    files.rmdirSync(path);
    files.renameSync(`${path}.aside`, path);
  };

  test.each([/\.log$/, /\.ldb$/, /^MANIFEST/, /^CURRENT$/])(
    'is no damage, and is kept: %s',
    async (pattern) => {
      const directory = temporaryDirectory();
      const storage = await openStorage({ directory, identity });
      const write = writerOf(storage);
      await write('a');
      await check(storage);
      await write('b');
      await crash(storage);
      const [path = ''] = pathsIn(directory, pattern);
      await withUnreadable(path, async () => {
        const refusal = { code: 'UNAVAILABLE', message: expect.stringContaining(path) };
        await expect(openStorage({ directory, identity })).rejects.toMatchObject(refusal);
      });
      expect(await keysAfterStart(directory)).toEqual(['a', 'b']);
    },
  );

  test.each([
    ['relay', openLevel],
    ['console', (directory: string) => HistoryDatabase.open(directory)],
  ])('stops a %s before LevelDB discards it', async (_, open) => {
    const directory = temporaryDirectory();
    const level = new Level(directory);
    await level.put('queued', 'write');
    await level.close();
    const [path = ''] = pathsIn(directory, /\.log$/);
    await withUnreadable(path, () => expect(open(directory)).rejects.toThrow(path));
    await level.open();
    expect(await level.get('queued')).toBe('write');
    await level.close();
  });
});
