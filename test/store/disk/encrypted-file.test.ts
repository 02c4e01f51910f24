import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  Encrypter,
  generateHybridIdentity,
  generateX25519Identity,
  identityToRecipient,
} from 'age-encryption';
import { beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { asLogIndex, asTerm } from '../../../src/store/raft/index.ts';
import {
  SnapshotFileReader,
  SnapshotFileWriter,
  verifySnapshotFile,
  type SnapshotPart,
} from '../../../src/store/disk/index.ts';
import { temporaryDirectory } from './directories.ts';
import { snapshotParts } from './support.ts';
import { hasPrograms } from '../../support/requirements.ts';

const info = {
  clusterId: 'test',
  epoch: 1,
  revision: 41,
  index: asLogIndex(9),
  term: asTerm(3),
  savedAtMs: 1_800_000_000_000,
};
const secret = 'hunter2-hunter2';

let directory = '';
let path = '';
let secretKey = '';
let publicKey = '';
let small: readonly SnapshotPart[] = [];
beforeAll(async () => {
  secretKey = await generateX25519Identity();
  publicKey = await identityToRecipient(secretKey);
  small = await snapshotParts(9, 3, new Map([['f/a', secret]]));
});
beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory, 'backup.snapshot');
});

const save = async (parts: readonly SnapshotPart[], publicKeys: readonly string[] = [publicKey]) => {
  const writer = await SnapshotFileWriter.create(path, info, publicKeys);
  for (const part of parts) await writer.add(part);
  return writer.finish();
};

const contentWith = async (...keys: string[]): Promise<string> => {
  const reader = await SnapshotFileReader.open(path, keys);
  try {
    const records: Uint8Array[] = [];
    for (let part = await reader.next(); part !== undefined; part = await reader.next())
      records.push(part.records);
    return Buffer.concat(records).toString('latin1');
  } finally {
    await reader.close();
  }
};

const verdict = async (bytes: Uint8Array, keys?: readonly string[]): Promise<unknown> => {
  writeFileSync(path, bytes);
  return verifySnapshotFile(path, undefined, keys).then(
    () => 'accepted',
    (error: unknown) => error,
  );
};
const damaged = expect.objectContaining({
  code: 'DATA_DAMAGED',
  message: expect.stringContaining('backup.snapshot'),
});

describe('an encrypted snapshot file', () => {
  test('shows what it is, but not what is in it, without its key', async () => {
    const summary = await save(small);
    const bytes = readFileSync(path);
    expect(summary).toEqual({ ...info, records: 1, bytes: bytes.length, encryptedFor: [publicKey] });
    expect(await verifySnapshotFile(path)).toEqual(summary);
    expect(await verifySnapshotFile(path, undefined, [secretKey])).toEqual(summary);
    expect(bytes.includes(secret)).toBe(false);
    await expect(SnapshotFileReader.open(path)).rejects.toThrow('it is encrypted');
    expect(await contentWith(secretKey)).toContain(secret);
  });

  test('opens with each of the keys that it was made for, and with no other one', async () => {
    const hybrid = await generateHybridIdentity();
    const stranger = await generateX25519Identity();
    await save(small, [publicKey, await identityToRecipient(hybrid)]);
    expect(await contentWith(stranger, secretKey)).toContain(secret);
    expect(await contentWith(hybrid)).toContain(secret);
    await expect(contentWith(stranger)).rejects.toMatchObject({
      code: 'CONFIGURATION_INVALID',
      message: expect.stringMatching(
        `cannot be opened with this secret key. It is encrypted for ${publicKey}`,
      ),
    });
  });

  test('may have many parts, and many blocks of age', async () => {
    const records = new Map(Array.from({ length: 90 }, (_, at) => [`f/${at}`, String(at).repeat(5_000)]));
    const parts = await snapshotParts(9, 3, records);
    await save(parts);
    expect(await contentWith(secretKey)).toBe(
      Buffer.concat(parts.map((part) => part.records)).toString('latin1'),
    );
    const whole = readFileSync(path);
    for (const at of [2_000, 70_000, whole.length - 1]) {
      const bytes = Buffer.from(whole);
      bytes[at] = (bytes[at] ?? 0) ^ 1;
      expect(await verdict(bytes)).toEqual(damaged);
      expect(await verdict(bytes, [secretKey])).toEqual(damaged);
    }
  });

  // Each position costs two key agreements, so the positions are divided among several tests.
  const shares = [0, 1, 2, 3];
  // Promise: consistent-snapshots
  test.for(shares)('is refused with any byte changed or cut off (share %i)', async (first, { signal }) => {
    await save(small);
    const whole = readFileSync(path);
    expect(await verdict(whole)).toBe('accepted');
    for (let at = first; at < whole.length; at += shares.length) {
      signal.throwIfAborted();
      const bytes = Buffer.from(whole);
      bytes[at] = (bytes[at] ?? 0) ^ 1;
      expect(await verdict(bytes), `byte ${at}`).toEqual(damaged);
      expect(await verdict(bytes, [secretKey]), `byte ${at}, with the key`).toBeInstanceOf(Error);
      expect(await verdict(whole.subarray(0, at)), `${at} bytes`).toEqual(damaged);
      expect(await verdict(whole.subarray(0, at), [secretKey]), `${at} bytes`).toBeInstanceOf(Error);
    }
    expect(await verdict(Buffer.concat([whole, whole]))).toEqual(damaged);
    expect(await verdict(Buffer.concat([whole, whole]), [secretKey])).toEqual(damaged);
  });

  test('leaves nothing behind if it is discarded, or has too many keys', async () => {
    const writer = await SnapshotFileWriter.create(path, info, [publicKey]);
    await writer.add(small[0] as SnapshotPart);
    await writer.discard();
    expect(readdirSync(directory)).toEqual([]);
    await expect(
      save(
        small,
        Array.from({ length: 21 }, () => publicKey),
      ),
    ).rejects.toThrow('at most 20 keys');
    expect(readdirSync(directory)).toEqual([]);
  });

  test('that another program has encrypted is read with its key, and can be verified only with it', async () => {
    const writer = await SnapshotFileWriter.create(path, info);
    for (const part of small) await writer.add(part);
    await writer.finish();
    const encrypter = new Encrypter();
    encrypter.addRecipient(publicKey);
    const bytes = await encrypter.encrypt(readFileSync(path));
    expect(await verdict(bytes)).toMatchObject({ message: expect.stringContaining('Verify it with --key') });
    expect(await verdict(bytes, [secretKey])).toBe('accepted');
    expect(await contentWith(secretKey)).toContain(secret);
  });
});

test('a plain snapshot file is refused where a key is given', async () => {
  await save(small, []);
  await expect(contentWith(secretKey)).rejects.toMatchObject({
    code: 'CONFIGURATION_INVALID',
    message: expect.stringContaining('it is not encrypted'),
  });
});

describe.skipIf(!hasPrograms('age'))('the program age', () => {
  test('opens an encrypted snapshot, which is a plain one then', async () => {
    const { bytes: _, encryptedFor: _for, ...summary } = await save(small);
    const key = join(directory, 'key');
    writeFileSync(key, `${secretKey}\n`);
    const plain = join(directory, 'plain');
    execFileSync('age', ['--decrypt', '--identity', key, '--output', plain, path]);
    expect(await verifySnapshotFile(plain)).toMatchObject(summary);
    expect(readFileSync(plain).includes(secret)).toBe(true);
  });
});
