/** Single bits flip in the tables of a real LevelDB that is running. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { hasErrorCode, PackedRecords } from '../../../src/protocol/index.ts';
import { openStorage, type Storage } from '../../../src/store/disk/index.ts';
import { seedOr, shortOrLong } from '../../support/length.ts';
import { startCompactor } from './compactor.ts';
import { temporaryDirectory } from './directories.ts';
import {
  batch,
  check,
  configuration,
  dump,
  entries,
  hardState,
  identity,
  point,
  position,
  put,
  seeded,
  StateModel,
} from './support.ts';

/** Three tables. Later ones replace and remove records, truncate and cut the log, and change the vote. Values are short, so most bits are structure. */
const fill = async (storage: Storage): Promise<void> => {
  const model = new StateModel();
  const random = seeded(3);
  for (let term = 1; term <= 3; term += 1) {
    const first = 4 * term - 3;
    await storage.write(
      batch({
        hardState: hardState(term, first - 1),
        truncateFrom: position(first).index,
        entries: entries(first, first + 5, term),
      }),
    );
    const stateWrites = Array.from({ length: 40 }, () => {
      const key = `f/app/${Math.floor(random() * 50)}`;
      return random() < 0.25 ? { key, value: undefined } : put(key, `${term}`);
    });
    await storage.write(
      batch({
        hardState: hardState(term, first + 3, term),
        ...model.change(stateWrites),
        applied: position(first + 3, term),
        compactTo: point(first, term),
        peerWrites: [{ key: `acknowledged/${term % 2}`, value: Buffer.of(term) }],
        lineage: [term],
      }),
    );
    await check(storage);
  }
};

interface Flip {
  readonly table: string;
  readonly at: number;
  readonly mask: number;
}

const flipsIn = (directory: string, count: number): readonly Flip[] => {
  const random = seeded(seedOr(1));
  const tables = readdirSync(directory).filter((name) => name.endsWith('.ldb'));
  expect(tables.length).toBeGreaterThan(2);
  const places = tables.flatMap((table) =>
    Array.from(readFileSync(join(directory, table)).keys(), (at) => ({ table, at })),
  );
  return Array.from({ length: count }, () => ({
    table: '',
    at: 0,
    ...places[Math.floor(random() * places.length)],
    mask: 1 << Math.floor(random() * 8),
  }));
};

const flip = (directory: string, { table, at, mask }: Flip): void => {
  const file = readFileSync(join(directory, table));
  file.writeUInt8(file.readUInt8(at) ^ mask, at);
  writeFileSync(join(directory, table), file, { flag: 'r+' });
};

const orRefused = <Result>(reading: Promise<Result>): Promise<Result | 'refused'> =>
  reading.catch((error: unknown) => {
    if (hasErrorCode(error, 'DATA_DAMAGED')) return 'refused';
    throw error;
  });

const snapshotOf = async (storage: Storage): Promise<unknown> => {
  const reader = await storage.openSnapshot(configuration);
  try {
    const records: string[] = [];
    for (let part = await reader.next(); part !== undefined; part = await reader.next())
      for (const { key, value } of new PackedRecords(Buffer.from(part.records), 0))
        records.push(`${key}=${value.toString()}`);
    return { point: reader.point, records };
  } finally {
    await reader.close();
  }
};

/** Everything that a server gets from its disk. */
const startFrom = async (directory: string): Promise<unknown> => {
  const storage = await openStorage({ directory, identity });
  try {
    const { lineage, peerRecords, starts } = storage.recovered;
    return { ...(await dump(storage)), lineage, peerRecords, starts };
  } finally {
    await storage.close();
  }
};

// Promise: consistent-snapshots
test('no flipped bit gives a snapshot that passes, and differs', async () => {
  const directory = temporaryDirectory();
  const storage = await openStorage({ directory, identity });
  await fill(storage);
  const intact = await snapshotOf(storage);
  const flips = flipsIn(directory, shortOrLong(1500, 6000));
  let refused = 0;
  for (const one of flips) {
    flip(directory, one);
    const found = await orRefused(snapshotOf(storage));
    flip(directory, one);
    if (found === 'refused') refused += 1;
    else expect(found, JSON.stringify(one)).toEqual(intact);
  }
  expect(refused).toBeGreaterThan(flips.length * 0.8);
  expect(await snapshotOf(storage)).toEqual(intact);
  await storage.close();
}, 600_000);

// Promise: damaged-data-refused
test('no flipped bit that a compaction has hidden gives a start that passes, and differs', async () => {
  const root = temporaryDirectory();
  const [sample, directory] = [join(root, 'sample'), join(root, 'damaged')];
  const storage = await openStorage({ directory: sample, identity });
  await fill(storage);
  await storage.close();
  const compact = startCompactor();
  let crashes = 0;
  const startAfter = async (one?: Flip): Promise<unknown> => {
    rmSync(directory, { recursive: true, force: true });
    cpSync(sample, directory, { recursive: true });
    if (one !== undefined) flip(directory, one);
    if ((await compact(directory)) === 'crashed') crashes += 1;
    return orRefused(startFrom(directory));
  };
  const intact = await startAfter();
  expect(intact).toMatchObject({ hardState: { term: 3, vote: 3 } });
  const flips = flipsIn(sample, shortOrLong(600, 6000));
  let refused = 0;
  for (const one of flips) {
    const found = await startAfter(one);
    if (found === 'refused') refused += 1;
    else expect(found, JSON.stringify(one)).toEqual(intact);
  }
  // A table that LevelDB could not compact still has its wrong checksum, which proves nothing here.
  expect(refused - crashes).toBeGreaterThan(flips.length / 4);
}, 1_800_000);
