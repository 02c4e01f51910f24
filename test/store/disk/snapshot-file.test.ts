import * as fc from 'fast-check';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32, gzipSync } from 'node:zlib';
import { beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { asLogIndex, asTerm } from '../../../src/store/raft/index.ts';
import {
  makeDataDirectory,
  openStorage,
  SnapshotFileReader,
  SnapshotFileWriter,
  verifySnapshotFile,
  type SnapshotFileInfo,
  type SnapshotPart,
} from '../../../src/store/disk/index.ts';
import { temporaryDirectory } from './directories.ts';
import { batch, dump, entries, hardState, identity, point, position, put, snapshotParts } from './support.ts';

const info: SnapshotFileInfo = {
  clusterId: 'test',
  epoch: 1,
  revision: 41,
  index: asLogIndex(9),
  term: asTerm(3),
  savedAtMs: 1_800_000_000_000,
};

/** Large enough for four parts, so that tests can damage the first one, a middle one and the last one. */
const largeState = new Map(
  Array.from({ length: 90 }, (_, at) => [
    `f/${String(at).padStart(3, '0')}`,
    String.fromCharCode(97 + (at % 26)).repeat(10_000),
  ]),
);
const smallState = new Map([
  ['f/a', 'one'],
  ['f/b', ''],
  ['state', 'numbers'],
]);

let directory = '';
let path = '';
let large: readonly SnapshotPart[] = [];
let small: readonly SnapshotPart[] = [];
beforeAll(async () => {
  large = await snapshotParts(9, 3, largeState);
  small = await snapshotParts(9, 3, smallState);
});
beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory, 'backup.snapshot');
});

const save = async (parts: readonly SnapshotPart[], as = info) => {
  const writer = await SnapshotFileWriter.create(path, as);
  for (const part of parts) await writer.add(part);
  return writer.finish();
};

const readParts = async (): Promise<SnapshotPart[]> => {
  const reader = await SnapshotFileReader.open(path);
  try {
    const parts: SnapshotPart[] = [];
    for (let part = await reader.next(); part !== undefined; part = await reader.next()) parts.push(part);
    expect(await reader.next()).toBeUndefined();
    return parts;
  } finally {
    await reader.close();
  }
};

const plain = ({ records, ...rest }: SnapshotPart) => ({
  ...rest,
  records: Buffer.from(records).toString('latin1'),
});

const damaged = (what: RegExp) =>
  expect.objectContaining({ code: 'DATA_DAMAGED', message: expect.stringMatching(what) });

/**
 * Writes these bytes to the file and verifies it. Returns 'accepted' or the error. A test that asks many times passes its
 * signal, so that it ends when its time is over, and does not continue to write into the next test's file.
 */
const verdict = async (bytes: Uint8Array, signal?: AbortSignal): Promise<unknown> => {
  signal?.throwIfAborted();
  writeFileSync(path, bytes);
  return verifySnapshotFile(path).then(
    () => 'accepted',
    (error: unknown) => error,
  );
};

describe('a snapshot file', () => {
  test('returns the same parts that were written, and a summary', async () => {
    for (const parts of [small, large]) {
      const summary = await save(parts);
      const records = parts === small ? 3 : 90;
      expect(summary).toEqual({ ...info, records, bytes: statSync(path).size });
      expect(await verifySnapshotFile(path)).toEqual(summary);
      const read = await readParts();
      expect(read.map(plain)).toEqual(parts.map(plain));
    }
    expect(large.length).toBeGreaterThan(3);
  });

  test('can hold a state without records', async () => {
    await save(await snapshotParts(9, 3, new Map()));
    expect(await verifySnapshotFile(path)).toMatchObject({ records: 0 });
  });

  test('can be read only by its owner, because it has the values of all futures', async () => {
    await save(small);
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  test('does not exist before it is complete, and leaves nothing behind if it is discarded', async () => {
    const writer = await SnapshotFileWriter.create(path, info);
    for (const part of large) await writer.add(part);
    expect(existsSync(path)).toBe(false);
    await writer.discard();
    expect(readdirSync(directory)).toEqual([]);
    await writer.discard();
  });

  test('leaves nothing behind if its name is taken by a directory', async () => {
    mkdirSync(path);
    const writer = await SnapshotFileWriter.create(path, info);
    for (const part of small) await writer.add(part);
    await expect(writer.finish()).rejects.toThrow();
    await writer.discard();
    expect(readdirSync(directory)).toEqual(['backup.snapshot']);
  });

  test('replaces an older one only when it is complete', async () => {
    await save(small);
    const writer = await SnapshotFileWriter.create(path, { ...info, revision: 99 });
    await writer.add(small[0] as SnapshotPart);
    expect(await verifySnapshotFile(path)).toMatchObject({ revision: 41 });
    await writer.finish();
    expect(await verifySnapshotFile(path)).toMatchObject({ revision: 99 });
    expect(readdirSync(directory)).toEqual(['backup.snapshot']);
  });

  test('is refused without its last part, and with damaged parts or parts out of order', async () => {
    const [first, second] = large;
    if (first === undefined || second === undefined) throw new Error('too few parts');
    const flipped = {
      ...first,
      records: Uint8Array.from(first.records, (byte, at) => (at === 9 ? byte ^ 1 : byte)),
    };
    for (const [parts, what] of [
      [[first], /the last part of the snapshot was not received/],
      [[second], /part 1 .* comes where part 0 was expected/],
      [[flipped], /part 0 .* wrong checksum/],
      [[first, first], /part 0 .* comes where part 1 was expected/],
    ] as const) {
      const writer = await SnapshotFileWriter.create(path, info);
      const saved = (async () => {
        for (const part of parts) await writer.add(part);
        await writer.finish();
      })();
      await expect(saved).rejects.toThrow(damaged(what));
      await writer.discard();
    }
    expect(readdirSync(directory)).toEqual([]);
  });

  test('with an invalid header is refused before anything is written', async () => {
    for (const wrong of [{ index: 0 }, { term: 0 }, { epoch: 0 }, { revision: 0.5 }, { clusterId: '' }]) {
      const made = SnapshotFileWriter.create(path, { ...info, ...wrong });
      await expect(made).rejects.toThrow(Error);
    }
    expect(readdirSync(directory)).toEqual([]);
  });

  test('that cannot be written or read is named in the error', async () => {
    await expect(SnapshotFileWriter.create(join(directory, 'no', 'file'), info)).rejects.toMatchObject({
      code: 'CONFIGURATION_INVALID',
      message: expect.stringContaining(join('no', 'file')),
    });
    await expect(verifySnapshotFile(path)).rejects.toMatchObject({
      code: 'CONFIGURATION_INVALID',
      message: expect.stringContaining(path),
    });
  });

  test('of a later format version is refused for that reason, and one with a damaged version number as damaged', async () => {
    await save(small);
    const bytes = readFileSync(path);
    bytes.writeUInt32BE(2, 24);
    expect(await verdict(bytes)).toEqual(damaged(/its header has a wrong checksum/));
    const end = 32 + bytes.readUInt32BE(28);
    bytes.writeUInt32BE(crc32(bytes.subarray(0, end)), end);
    expect(await verdict(bytes)).toMatchObject({
      code: 'DATA_FOREIGN',
      message: expect.stringMatching(/format version 2; this program reads 1/),
    });
  });
});

describe('damage to a snapshot file', () => {
  // Promise: consistent-snapshots
  test('is detected for any single flipped bit, and the error names the file', async ({ signal }) => {
    await save(small);
    const whole = readFileSync(path);
    for (let bit = 0; bit < whole.length * 8; bit += 1) {
      const bytes = Buffer.from(whole);
      bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      const error = await verdict(bytes, signal);
      expect(error, `bit ${bit}`).toEqual(damaged(/The snapshot file .*backup\.snapshot is damaged: /));
    }
  });

  test('is detected if the file is cut at any byte, or has bytes after its end', async ({ signal }) => {
    await save(small);
    const whole = readFileSync(path);
    for (let length = 0; length < whole.length; length += 1) {
      expect(await verdict(whole.subarray(0, length), signal), `${length} bytes`).toEqual(
        damaged(/damaged: /),
      );
    }
    expect(await verdict(Buffer.concat([whole, Buffer.from([0])]))).toEqual(damaged(/1 trailing bytes/));
    expect(await verdict(Buffer.concat([whole, whole]))).toEqual(damaged(/trailing bytes/));
  });

  test('is detected wherever random bytes are written into a large file', async ({ signal }) => {
    await save(large);
    const whole = readFileSync(path);
    await fc.assert(
      fc.property(
        fc.nat(whole.length - 1),
        fc.uint8Array({ minLength: 1, maxLength: 30 }),
        async (at, junk) => {
          const bytes = Buffer.from(whole);
          bytes.set(junk.subarray(0, bytes.length - at), at);
          fc.pre(!bytes.equals(whole));
          expect(await verdict(bytes, signal)).toEqual(damaged(/damaged: /));
        },
      ),
      { numRuns: 100 },
    );
  });

  /** The bytes of each part, with its head. */
  const partsOf = (bytes: Buffer): Buffer[] => {
    const found: Buffer[] = [];
    for (let at = 32 + bytes.readUInt32BE(28) + 4; bytes[at] === 1 || bytes[at] === 2;) {
      const end = at + 17 + bytes.readUInt32BE(at + 5);
      found.push(bytes.subarray(at, end));
      at = end;
    }
    return found;
  };

  test('is detected if parts are swapped, missing, repeated or from another snapshot', async () => {
    await save(
      await snapshotParts(9, 3, new Map([...largeState].map(([key, text]) => [key, text.toUpperCase()]))),
    );
    const other = partsOf(readFileSync(path));
    await save(large);
    const whole = readFileSync(path);
    const parts = partsOf(whole);
    const [first, second] = parts;
    const [, foreign] = other;
    if (first === undefined || second === undefined || foreign === undefined)
      throw new Error('too few parts');
    const start = whole.subarray(0, whole.indexOf(first));
    const rest = parts.slice(2);
    const end = whole.subarray(start.length + Buffer.concat(parts).length);
    const made = (...middle: Buffer[]): Buffer => Buffer.concat([start, ...middle, ...rest, end]);
    expect(await verdict(made(first, second))).toBe('accepted');
    expect(await verdict(made(second, first))).toEqual(damaged(/part 1 .* comes where part 0/));
    expect(await verdict(made(first))).toEqual(damaged(/part 2 .* comes where part 1/));
    expect(await verdict(made(first, first, second))).toEqual(damaged(/part 0 .* comes where part 1/));
    // This part is intact and in the right place. Only the checksum over the whole file shows that it is foreign.
    expect(await verdict(made(first, foreign))).toEqual(damaged(/overall checksum is wrong/));
  });

  test('is detected if the header is from another file', async () => {
    await save(small, { ...info, clusterId: 'else' });
    const other = readFileSync(path);
    await save(small);
    const whole = readFileSync(path);
    const headerBytes = 36 + whole.readUInt32BE(28);
    const mixed = Buffer.concat([other.subarray(0, headerBytes), whole.subarray(headerBytes)]);
    expect(await verdict(mixed)).toEqual(damaged(/overall checksum is wrong/));
  });

  test('is described with its place in the file', async () => {
    await save(small);
    const whole = readFileSync(path);
    const head = 36 + whole.readUInt32BE(28);
    const at = (offset: number): Buffer => {
      const bytes = Buffer.from(whole);
      bytes[offset] = (bytes[offset] ?? 0) ^ 4;
      return bytes;
    };
    expect(await verdict(at(3))).toEqual(damaged(/is not a Futurestore snapshot/));
    expect(await verdict(at(40))).toEqual(damaged(/its header has a wrong checksum/));
    expect(await verdict(at(head + 7))).toEqual(damaged(new RegExp(`the part header at byte ${head} `)));
    expect(await verdict(at(head + 17))).toEqual(damaged(/./));
    expect(await verdict(whole.subarray(0, -5))).toEqual(damaged(/it is truncated/));
    expect(await verdict(Buffer.from('PK\x03\x04 some other file of good length'))).toEqual(
      damaged(/is not a Futurestore snapshot/),
    );
  });

  test('that was compressed, or copied as a text, is refused with the cause', async () => {
    await save(small);
    const bytes = readFileSync(path);
    writeFileSync(path, gzipSync(bytes));
    await expect(verifySnapshotFile(path)).rejects.toThrow('it is compressed, so unpack it first');
    writeFileSync(path, Buffer.from(bytes.toString('latin1').replaceAll('\r\n', '\n'), 'latin1'));
    await expect(verifySnapshotFile(path)).rejects.toThrow('its line endings were changed');
  });

  test('is reported before the reader returns the last part', async () => {
    await save(large);
    const bytes = readFileSync(path);
    bytes[bytes.length - 1] = (bytes[bytes.length - 1] ?? 0) ^ 1;
    writeFileSync(path, bytes);
    const reader = await SnapshotFileReader.open(path);
    for (let given = 1; given < large.length; given += 1) expect((await reader.next())?.last).toBe(false);
    await expect(reader.next()).rejects.toThrow(damaged(/overall checksum/));
    await reader.close();
  });
});

describe('a data directory that is created with content', () => {
  const target = (): string => join(directory, 'data');
  const fill = async (storage: Parameters<Parameters<typeof makeDataDirectory>[1]>[0]): Promise<string> => {
    await storage.write(
      batch({
        entries: entries(1, 3),
        hardState: hardState(1, 3),
        stateWrites: [put('a', 'one')],
        applied: position(3),
        compactTo: point(2),
      }),
    );
    return 'filled';
  };

  test('opens like any other data directory', async () => {
    expect(await makeDataDirectory({ directory: target(), identity }, fill)).toBe('filled');
    expect(readdirSync(directory)).toEqual(['data']);
    const storage = await openStorage({ directory: target(), identity });
    expect(await dump(storage)).toMatchObject({
      applied: { index: 3 },
      snapshot: { index: 2 },
      state: [['a', 'one']],
    });
    expect(storage.recovered.starts).toBe(2);
    await storage.close();
  });

  test('gets its name only when it is complete, and leaves nothing behind if writing fails', async () => {
    const failing = makeDataDirectory({ directory: target(), identity }, async (storage) => {
      await fill(storage);
      expect(existsSync(target())).toBe(false);
      throw new Error('the power is gone');
    });
    await expect(failing).rejects.toThrow('the power is gone');
    expect(readdirSync(directory)).toEqual([]);
  });

  test('can replace an empty directory, but nothing else', async () => {
    mkdirSync(target());
    await makeDataDirectory({ directory: target(), identity }, fill);
    const again = makeDataDirectory({ directory: target(), identity }, fill);
    await expect(again).rejects.toMatchObject({
      code: 'CONFIGURATION_INVALID',
      message: expect.stringMatching(/data exists and is not empty/),
    });
    const file = join(directory, 'file');
    writeFileSync(file, '');
    await expect(makeDataDirectory({ directory: file, identity }, fill)).rejects.toMatchObject({
      code: 'CONFIGURATION_INVALID',
    });
    expect(readdirSync(directory).sort()).toEqual(['data', 'file']);
  });

  test('does not replace a directory that was empty at first and has content in the end', async () => {
    const made = makeDataDirectory({ directory: target(), identity }, async (storage) => {
      await fill(storage);
      mkdirSync(join(target(), 'sub'), { recursive: true });
    });
    await expect(made).rejects.toMatchObject({ code: 'CONFIGURATION_INVALID' });
    expect(readdirSync(directory)).toEqual(['data']);
    expect(readdirSync(target())).toEqual(['sub']);
  });
});
