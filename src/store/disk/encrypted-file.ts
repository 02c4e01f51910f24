/**
 * Encrypted snapshot files, in the format of `age` (https://age-encryption.org/v1), so that its tool can decrypt them too.
 *
 * Verifying an age file needs the secret key, which should not be on a backup machine. So we add a header section, which `age` ignores.
 * It has a checksum of the payload, and the key of the header's MAC. That key is derived one-way from the file key, so it decrypts
 * nothing.
 */
import { createHash, hkdfSync } from 'node:crypto';
import type { FileHandle } from 'node:fs/promises';
import * as v from 'valibot';
import { FuturestoreError } from '../../protocol/index.ts';
import {
  ageMagic,
  hasValidMac,
  headerLength,
  readSection,
  replaceSection,
  sectionName,
} from './age-header.ts';
import { damagedFile } from './damage.ts';
import type { Damage } from './damage.ts';
import { checkedInfo } from './snapshot-info.ts';
import type { SnapshotFileInfo, SnapshotFileSummary } from './snapshot-info.ts';

/** Loaded only for encrypted files, because no server needs it. */
const loadAge = () => import('age-encryption');

/** The most recipients of a file. The largest kind of key uses 5 KB of the header. */
const publicKeysMax = 20;
/** Keeps a damaged header from filling the memory. */
const headerBytesMax = 128 * 1024;
const pieceBytes = 1024 * 1024;

/** Our own section of the header. */
interface Section extends SnapshotFileSummary {
  readonly encryptedFor: readonly string[];
  /** The checksum of the encrypted payload. It and `headerKey` are hexadecimal. */
  readonly sha256: string;
  readonly headerKey: string;
}

/** Where the content of a snapshot file goes. */
export interface Output {
  write(bytes: Uint8Array): Promise<void>;
  /** Returns the size of the file. */
  finish(records: number): Promise<number>;
  discard(): Promise<void>;
}

interface WrittenFile {
  readonly header: string | undefined;
  readonly bytes: number;
  /** The checksum of everything after the header. */
  readonly sha256: string;
}

/** Appends age's output to the file, until the stream ends. */
const appendAll = async (
  ciphertext: AsyncIterable<Uint8Array>,
  append: (bytes: Uint8Array) => Promise<void>,
): Promise<WrittenFile> => {
  const payloadHash = createHash('sha256');
  let header: string | undefined;
  let bytes = 0;
  let fileStart = Buffer.alloc(0);
  for await (const piece of ciphertext) {
    await append(piece);
    bytes += piece.length;
    if (header !== undefined) {
      payloadHash.update(piece);
      continue;
    }
    // Collect pieces until they contain the whole header.
    fileStart = Buffer.concat([fileStart, piece]);
    const length = headerLength(fileStart);
    if (length === undefined) continue;
    header = fileStart.toString('latin1', 0, length);
    payloadHash.update(fileStart.subarray(length));
  }
  return { header, bytes, sha256: payloadHash.digest('hex') };
};

/** The fields of our section that are not known before the file is written. */
type LateFields = Pick<Section, 'records' | 'bytes' | 'sha256' | 'headerKey'>;

const longestLateFields: LateFields = {
  records: Number.MAX_SAFE_INTEGER,
  bytes: Number.MAX_SAFE_INTEGER,
  sha256: '0'.repeat(64),
  headerKey: '0'.repeat(64),
};

/**
 * An output that encrypts for the public keys. `append` must write to the end of `file`.
 *
 * The header comes first in the file, but our section describes what follows. So the header is written with a placeholder that reserves
 * enough space, and `finish` overwrites it in place.
 */
export const encryptedOutput = async (
  file: FileHandle,
  append: (bytes: Uint8Array) => Promise<void>,
  info: SnapshotFileInfo,
  publicKeys: readonly string[],
): Promise<Output> => {
  if (publicKeys.length > publicKeysMax) {
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `A snapshot can be encrypted for at most ${publicKeysMax} keys, but ${publicKeys.length} were given`,
    );
  }
  const { Encrypter, Stanza } = await loadAge();
  const sectionJson = (fields: LateFields): string =>
    JSON.stringify({ ...info, encryptedFor: publicKeys, ...fields } satisfies Section);
  const placeholder = sectionJson(longestLateFields);

  let headerKey = Buffer.alloc(0);
  const encrypter = new Encrypter();
  for (const key of publicKeys) encrypter.addRecipient(key);
  // A pseudo-recipient, which `encrypt` calls with the file key. It derives the MAC's key as age does, and adds our section (a stanza).
  encrypter.addRecipient({
    wrapFileKey: (fileKey) => {
      headerKey = Buffer.from(hkdfSync('sha256', fileKey, '', 'header', 32));
      return [new Stanza([sectionName], Buffer.from(placeholder))];
    },
  });

  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const ciphertext = await encrypter.encrypt(readable);
  const plaintext = writable.getWriter();
  const backgroundWrite = appendAll(ciphertext, append);
  // Avoid an unhandled rejection: the next `write` or `finish` reports the error.
  backgroundWrite.catch(() => undefined);
  /** If the stream fails because the file could not be written, throws the file's error instead. */
  const withWriteError = async (streamOperation: Promise<void>): Promise<void> => {
    try {
      await streamOperation;
    } catch (error) {
      await backgroundWrite;
      throw error;
    }
  };
  return {
    write: (content) => withWriteError(plaintext.write(content)),
    finish: async (records) => {
      await withWriteError(plaintext.close());
      const { header, bytes, sha256 } = await backgroundWrite;
      if (header === undefined) throw new Error('age wrote no header');
      const section = sectionJson({ records, bytes, sha256, headerKey: headerKey.toString('hex') });
      const finalHeader = replaceSection(header, placeholder, section, headerKey);
      await file.write(Buffer.from(finalHeader, 'latin1'), 0, header.length, 0);
      return bytes;
    },
    discard: async () => {
      await plaintext.abort().catch(() => undefined);
      await backgroundWrite.catch(() => undefined);
    },
  };
};

interface Header {
  readonly length: number;
  /** Absent if another program has encrypted the file. */
  readonly section?: Section;
}

/** Reads and checks the age header. Returns undefined if the file is not encrypted. */
export const readAgeHeader = async (file: FileHandle, path: string): Promise<Header | undefined> => {
  const damage: Damage = (what, cause) => damagedFile(path, what, cause);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(headerBytesMax), 0, headerBytesMax, 0);
  const start = buffer.subarray(0, bytesRead);
  if (start.toString('latin1', 0, ageMagic.length) !== ageMagic) return undefined;
  const length = headerLength(start);
  if (length === undefined) throw damage('its header is truncated');
  const header = start.toString('latin1', 0, length);
  const json = readSection(header);
  if (json === undefined) return { length };
  const section = parseSection(json, damage);
  if (!hasValidMac(header, Buffer.from(section.headerKey, 'hex')))
    throw damage('its header has a wrong checksum');
  return { length, section };
};

const word = v.pipe(v.string(), v.regex(/^[0-9a-z]+$/));
const count = v.pipe(v.number(), v.safeInteger());
/** The section's fields in addition to `SnapshotFileInfo`. */
const ownFields = v.object({
  records: count,
  bytes: count,
  sha256: word,
  headerKey: word,
  encryptedFor: v.array(word),
});

const parseSection = (json: string, damage: Damage): Section => {
  try {
    const fields: unknown = JSON.parse(json);
    return { ...checkedInfo(fields), ...v.parse(ownFields, fields) };
  } catch (error) {
    throw damage('its header is malformed', error);
  }
};

/** Checks every byte without the secret key. */
export const verifyEncrypted = async (
  file: FileHandle,
  path: string,
  { length, section }: Header,
  onRead: (fractionRead: number) => void,
): Promise<SnapshotFileSummary> => {
  if (section === undefined) {
    throw new FuturestoreError(
      'DATA_DAMAGED',
      `The snapshot file ${path} has no checksum that can be verified without its secret key: another program encrypted it, ` +
        'or it is damaged. Verify it with --key.',
    );
  }
  const { sha256: expected, headerKey: _, ...summary } = section;
  const { size } = await file.stat();
  if (size !== summary.bytes) {
    const what = size < summary.bytes ? 'it is truncated' : 'it has trailing data';
    throw damagedFile(path, `it has ${size} bytes instead of ${summary.bytes}: ${what}`);
  }
  const sha256 = createHash('sha256');
  const piece = Buffer.alloc(pieceBytes);
  for (let at = length; at < size;) {
    const { bytesRead } = await file.read(piece, 0, pieceBytes, at);
    if (bytesRead === 0) throw damagedFile(path, `it ends at byte ${at}`);
    sha256.update(piece.subarray(0, bytesRead));
    at += bytesRead;
    onRead(at / size);
  }
  if (sha256.digest('hex') !== expected) throw damagedFile(path, 'its overall checksum is wrong');
  return summary;
};

/** File content, with the methods of a `FileHandle`. It is read from start to end, so an implementation may ignore `position`. */
export interface Input {
  read(
    buffer: Buffer,
    offset: number,
    length: number,
    position: number,
  ): Promise<{ readonly bytesRead: number }>;
  close(): Promise<void>;
}

const streamOf = (file: FileHandle): ReadableStream<Uint8Array> => {
  let at = 0;
  return new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const { buffer, bytesRead } = await file.read(Buffer.alloc(pieceBytes), 0, pieceBytes, at);
      at += bytesRead;
      if (bytesRead === 0) controller.close();
      else controller.enqueue(buffer.subarray(0, bytesRead));
    },
  });
};

/** The plain content of an encrypted file, and its size. Throws CONFIGURATION_INVALID if no key opens the file. */
export const decryptedInput = async (
  file: FileHandle,
  path: string,
  { section }: Header,
  secretKeys: readonly string[],
): Promise<{ readonly input: Input; readonly size: number }> => {
  const { Decrypter } = await loadAge();
  const decrypter = new Decrypter();
  for (const key of secretKeys) decrypter.addIdentity(key);
  // This identity is tried last, so it is reached only if no key fits.
  decrypter.addIdentity({
    unwrapFileKey: () => {
      const madeFor = section === undefined ? '' : ` It is encrypted for ${section.encryptedFor.join(', ')}.`;
      throw new FuturestoreError(
        'CONFIGURATION_INVALID',
        `The snapshot file ${path} cannot be opened with this secret key.${madeFor}`,
      );
    },
  });
  const reportingDamage = async <T>(work: () => Promise<T>): Promise<T> => {
    try {
      return await work();
    } catch (error) {
      const isOfSystem = error instanceof Error && 'syscall' in error;
      if (error instanceof FuturestoreError || isOfSystem) throw error;
      throw damagedFile(path, 'it cannot be decrypted', error);
    }
  };
  const { size: encryptedSize } = await file.stat();
  const encrypted = streamOf(file);
  return reportingDamage(async () => {
    const content = await decrypter.decrypt(encrypted);
    const reader = content.getReader();
    let unread: Uint8Array = Buffer.alloc(0);
    return {
      size: content.size(encryptedSize),
      input: {
        read: async (buffer, offset, length) => {
          while (unread.length === 0) {
            const { done, value } = await reportingDamage(() => reader.read());
            if (done) return { bytesRead: 0 };
            unread = value;
          }
          const bytesRead = Math.min(length, unread.length);
          buffer.set(unread.subarray(0, bytesRead), offset);
          unread = unread.subarray(bytesRead);
          return { bytesRead };
        },
        close: async () => {
          await reader.cancel().catch(() => undefined);
          await file.close();
        },
      },
    };
  });
};
