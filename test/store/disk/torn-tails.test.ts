/** A loss of power can destroy the end of LevelDB's log, after the last write that was answered. These tests imitate the damage. */
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { FuturestoreError } from '../../../src/protocol/index.ts';
import { openStorage, type Storage } from '../../../src/store/disk/index.ts';
import { SyncedMark } from '../../../src/lib/leveldb/index.ts';
import { crash } from './crash.ts';
import { temporaryDirectory } from './directories.ts';
import { batch, dump, entries, hardState, identity, position, put, seeded, type Dump } from './support.ts';

const answeredBatches = 5;
const laterBatches = 5;

interface Sample {
  readonly directory: string;
  readonly content: Buffer;
  /** The offsets in the log at which the batches end, from the last answered one on. */
  readonly ends: readonly number[];
  /** The expected content after each of these batches. */
  readonly after: readonly Dump[];
}

/** Writes a batch that overwrites records, removes one and truncates the log, so a test notices a half-applied batch. */
const write = (storage: Storage, at: number, valueBytes: number): Promise<void> =>
  storage.write(
    batch({
      hardState: hardState(at, at),
      entries: entries(at, at + 1, at),
      ...(at > 1 ? { truncateFrom: position(at).index } : {}),
      stateWrites: [
        put(`key/${at % 3}`, `${at} `.padEnd(valueBytes, 'x')),
        { key: `key/${(at + 1) % 3}`, value: undefined },
        put('always', `${at}`),
      ],
      applied: position(at, at),
    }),
  );

const dumpOf = async (directory: string): Promise<Dump> => {
  const storage = await openStorage({ directory, identity });
  try {
    return await dump(storage);
  } finally {
    await storage.close();
  }
};

const logIn = (directory: string): string => {
  const name = readdirSync(directory).find((file) => file.endsWith('.log'));
  return join(directory, name ?? '');
};

const makeSample = async (root: string, valueBytes: number): Promise<Sample> => {
  const directory = join(root, 'sample');
  const storage = await openStorage({ directory, identity });
  const ends: number[] = [];
  const after: Dump[] = [];
  for (let at = 1; at <= answeredBatches + laterBatches; at += 1) {
    await write(storage, at, valueBytes);
    if (at < answeredBatches) continue;
    ends.push(statSync(logIn(directory)).size);
    const copy = join(root, 'copy');
    cpSync(directory, copy, { recursive: true });
    after.push(await dumpOf(copy));
    rmSync(copy, { recursive: true });
  }
  await crash(storage);
  return { directory, content: readFileSync(logIn(directory)), ends, after };
};

/** Offsets at which to damage the log: at and near the end of each batch, and at random places. */
const offsetsIn = ({ ends }: Sample): number[] => {
  const random = seeded(7);
  const [from = 0] = ends;
  const to = ends.at(-1) ?? 0;
  const edges = ends.flatMap((end) => [-1, 0, 6].map((by) => end + by));
  const between = Array.from({ length: 6 }, () => from + Math.floor(random() * (to - from)));
  const within = [...edges, ...between].filter((offset) => offset >= from && offset <= to);
  return [...new Set(within)].sort((one, other) => one - other);
};

type Tear = (content: Buffer, at: number) => Buffer;

const cutOff: Tear = (content, at) => content.subarray(0, at);

/** The result is sometimes longer than the original, because file systems extend files in large steps. */
const zeros: Tear = (content, at) => {
  const length = at % 2 === 0 ? content.length : at + 100_000;
  return Buffer.concat([content.subarray(0, at), Buffer.alloc(length - at)]);
};

const garbage: Tear = (content, at) => {
  const random = seeded(at);
  const rest = Array.from({ length: content.length - at }, () => Math.floor(random() * 256));
  return Buffer.concat([content.subarray(0, at), Buffer.from(rest)]);
};

/** One page was never written, although later pages were. */
const hole: Tear = (content, at) => {
  const torn = Buffer.from(content);
  const pageBytes = 4096;
  return torn.fill(0, at, Math.min(content.length, Math.ceil((at + 1) / pageBytes) * pageBytes));
};

/** Opens the sample with this log instead of its own. Returns its content, or the code of the error if it is refused. */
const recovered = async (
  root: string,
  sample: Sample,
  log: Buffer,
): Promise<{ readonly directory: string; readonly found: Dump | string }> => {
  const directory = join(root, 'torn');
  rmSync(directory, { recursive: true, force: true });
  cpSync(sample.directory, directory, { recursive: true });
  writeFileSync(logIn(directory), log);
  // The batches after it are only being written when the power fails. The first batch is that of `openStorage`.
  const mark = new SyncedMark(directory);
  mark.write(1 + answeredBatches);
  await mark.close();
  const found = await dumpOf(directory).catch((error: unknown) => {
    if (error instanceof FuturestoreError) return error.code;
    throw error;
  });
  return { directory, found };
};

/** Checks that the directory accepts another write and keeps it. */
const goesOn = async (directory: string): Promise<void> => {
  const storage = await openStorage({ directory, identity });
  const { term = 0, commit = 0 } = storage.recovered.hardState ?? {};
  const before = await dump(storage);
  await storage.write(batch({ hardState: hardState(term + 1, commit) }));
  await storage.close();
  const after = await dumpOf(directory);
  expect(after).toEqual({ ...before, hardState: { ...before.hardState, term: term + 1, vote: undefined } });
};

describe.each([
  // Small batches all fit into one block of LevelDB's log. Each large one spans several blocks.
  ['small', 20],
  ['large', 20_000],
] as const)('a log of %s batches that is damaged after the last answered write', (size, valueBytes) => {
  test.each([
    ['cut off', cutOff],
    ['of zeros', zeros],
    ['of garbage', garbage],
  ] as const)(
    '(%s) keeps all batches before the damage, and nothing of later ones',
    async (_, tear) => {
      const root = temporaryDirectory();
      const sample = await makeSample(root, valueBytes);
      for (const [number, offset] of offsetsIn(sample).entries()) {
        const whole = sample.ends.filter((end) => end <= offset).length;
        const { directory, found } = await recovered(root, sample, tear(sample.content, offset));
        expect(found, `torn at ${offset}, batches end at ${sample.ends.join(', ')}`).toEqual(
          sample.after[whole - 1],
        );
        if (number % 6 === 0) await goesOn(directory);
      }
    },
    60_000,
  );

  test('(a page of zeros in the middle) keeps exactly the batches before the damage, or is refused', async () => {
    const root = temporaryDirectory();
    const sample = await makeSample(root, valueBytes);
    let refused = 0;
    for (const offset of offsetsIn(sample)) {
      const whole = sample.ends.filter((end) => end <= offset).length;
      const { found } = await recovered(root, sample, hole(sample.content, offset));
      if (found === 'DATA_DAMAGED') refused += 1;
      else expect(found, `a hole at ${offset}`).toEqual(sample.after[whole - 1]);
    }
    // LevelDB skips the rest of a damaged block. Small batches are all in one block, so nothing follows.
    if (size === 'small') expect(refused).toBe(0);
  });
});
