/**
 * The format of the snapshot files that operators keep. Each section has its own checksum, so an error message can say where
 * the damage is. A checksum of the whole file detects exchanged or missing sections. Numbers are big endian.
 *
 *   header   magic (24 bytes), format version (4), length of the text (4), JSON text, CRC-32 of all that (4)
 *   parts    kind (1: more follow, 2: the last), number (4), length (4), CRC-32 of the records (4), CRC-32 of these
 *            13 bytes (4), records as in snapshot-parts.ts
 *   trailer  kind (3), records in all (8), SHA-256 of every byte before it (32)
 *
 * The whole file may be encrypted in the age format. The age header then has an extra `section`, with a readable copy of the metadata.
 */
import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { open, rename, rm } from 'node:fs/promises';
import type { FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { damagedFile } from './damage.ts';
import type { Damage } from './damage.ts';
import { decryptedInput, encryptedOutput, readAgeHeader, verifyEncrypted } from './encrypted-file.ts';
import type { Input, Output } from './encrypted-file.ts';
import { readSafeInteger, writeSafeInteger } from '../../lib/checksums/index.ts';
import {
  decodeHeader,
  decodePartHeader,
  encodeHeader,
  encodePartHeader,
  headerStartBytes,
  partHeaderBytes,
  remainingHeaderBytes,
  sectionKinds,
} from './snapshot-file-headers.ts';
import { checkedInfo } from './snapshot-info.ts';
import type { UncheckedSnapshotInfo, SnapshotFileInfo, SnapshotFileSummary } from './snapshot-info.ts';
import { PartChecker } from './snapshot-parts.ts';
import { syncDirectory } from './sync-directory.ts';
import type { SnapshotPart } from './types.ts';

const digestBytes = 32;
/** The trailer up to its digest: the kind and the number of records. */
const trailerStartBytes = 1 + 8;
/** Only the owner may read the file, because it has all values, also the sensitive ones. */
const fileMode = 0o600;

const unusable = (path: string, action: 'made' | 'read' | 'decrypted', cause: unknown): FuturestoreError => {
  const message = `The snapshot file ${path} cannot be ${action}: ${errorMessage(cause)}`;
  return new FuturestoreError('CONFIGURATION_INVALID', message, { cause });
};

const damagedInTransit: Damage = (what, cause) =>
  new FuturestoreError(
    'DATA_DAMAGED',
    `The received snapshot is damaged: ${what}. Save it again; if that also fails, use another server.`,
    cause === undefined ? undefined : { cause },
  );

/** Writes all of `bytes`. The system may accept only a part at a time. */
const writeAll = async (file: FileHandle, bytes: Uint8Array): Promise<void> => {
  for (let at = 0; at < bytes.length;) {
    const { bytesWritten } = await file.write(bytes, at, bytes.length - at);
    at += bytesWritten;
  }
};

const plainOutput = (file: FileHandle): Output => {
  let bytes = 0;
  return {
    write: async (content) => {
      await writeAll(file, content);
      bytes += content.length;
    },
    finish: () => Promise.resolve(bytes),
    discard: () => Promise.resolve(),
  };
};

/**
 * Writes a snapshot file under a temporary name. When `finish` resolves, the file has its own name, is complete and on disk, and has
 * replaced an older file of that name. The writer holds one part at a time.
 *
 * Calls must not overlap. After an error only `discard` may be called.
 */
export class SnapshotFileWriter {
  readonly #path: string;
  readonly #temporary: string;
  readonly #file: FileHandle;
  readonly #output: Output;
  readonly #info: SnapshotFileInfo;
  readonly #encryptedFor: readonly string[];
  readonly #checker: PartChecker;
  readonly #digest = createHash('sha256');
  #open = true;

  private constructor(
    path: string,
    temporary: string,
    file: FileHandle,
    output: Output,
    info: SnapshotFileInfo,
    encryptedFor: readonly string[],
  ) {
    this.#path = path;
    this.#temporary = temporary;
    this.#file = file;
    this.#output = output;
    this.#info = info;
    this.#encryptedFor = encryptedFor;
    this.#checker = new PartChecker(damagedInTransit, info.index);
  }

  /**
   * With `publicKeys`, the file is encrypted. Throws CONFIGURATION_INVALID if the file cannot be created, and a RangeError if `info` is
   * invalid, for example with index 0 (nothing was ever written in that cluster).
   */
  static async create(
    path: string,
    info: UncheckedSnapshotInfo,
    publicKeys: readonly string[] = [],
  ): Promise<SnapshotFileWriter> {
    const checked = checkedInfo(info);
    const temporary = `${path}.${randomBytes(4).toString('hex')}.partial`;
    let file: FileHandle;
    try {
      file = await open(temporary, 'wx', fileMode);
    } catch (error) {
      throw unusable(path, 'made', error);
    }
    let writer: SnapshotFileWriter | undefined;
    try {
      const output =
        publicKeys.length === 0
          ? plainOutput(file)
          : await encryptedOutput(file, (bytes) => writeAll(file, bytes), checked, publicKeys);
      writer = new SnapshotFileWriter(path, temporary, file, output, checked, publicKeys);
      await writer.#write(encodeHeader(checked));
      return writer;
    } catch (error) {
      await writer?.discard();
      // Clean up even if there is no writer yet. Repeating these steps after `discard` is harmless.
      await file.close();
      await rm(temporary, { force: true });
      throw error;
    }
  }

  /** Parts must come in order. Throws DATA_DAMAGED for a damaged part, or if it is not the next one. */
  async add(part: SnapshotPart): Promise<void> {
    assert(this.#open, 'a part was added to a snapshot file that is closed');
    this.#checker.check(part);
    await this.#write(encodePartHeader(part));
    await this.#write(part.records);
  }

  /** Throws DATA_DAMAGED if the last part is missing. */
  async finish(): Promise<SnapshotFileSummary> {
    assert(this.#open, 'a snapshot file was finished after it was closed');
    if (!this.#checker.complete) throw damagedInTransit('the last part of the snapshot was not received');
    const records = this.#checker.recordsTotal;
    const trailer = Buffer.alloc(trailerStartBytes);
    trailer[0] = sectionKinds.trailer;
    writeSafeInteger(trailer, records, 1);
    await this.#write(trailer);
    await this.#write(this.#digest.copy().digest());
    const bytes = await this.#output.finish(records);
    await this.#file.sync();
    await this.#file.close();
    await rename(this.#temporary, this.#path);
    // Set only after the rename, so that `discard` still removes the temporary file after an earlier failure.
    this.#open = false;
    await syncDirectory(dirname(this.#path));
    const encryptedFor = this.#encryptedFor;
    return { ...this.#info, records, bytes, ...(encryptedFor.length > 0 && { encryptedFor }) };
  }

  /** Removes the temporary file, unless the writer has finished. */
  async discard(): Promise<void> {
    if (!this.#open) return;
    this.#open = false;
    await this.#output.discard();
    await this.#file.close();
    await rm(this.#temporary, { force: true });
  }

  async #write(bytes: Uint8Array): Promise<void> {
    await this.#output.write(bytes);
    this.#digest.update(bytes);
  }
}

/** The unencrypted content of a snapshot file. */
interface Content {
  readonly input: Input;
  readonly size: number;
}

/** The file as it is on disk. If it is encrypted, it is larger than its content. */
type StoredFile = Pick<SnapshotFileSummary, 'bytes' | 'encryptedFor'>;

/**
 * Reads a snapshot file part by part and checks every byte. The last part is returned only if the whole file is as it
 * was written. The reader holds one part at a time.
 */
export class SnapshotFileReader {
  readonly info: SnapshotFileInfo;
  readonly #content: Content;
  readonly #storedFile: StoredFile;
  readonly #damage: Damage;
  readonly #checker: PartChecker;
  readonly #digest = createHash('sha256');
  #at: number;

  private constructor(
    content: Content,
    damage: Damage,
    header: Buffer,
    info: SnapshotFileInfo,
    storedFile: StoredFile,
  ) {
    this.info = info;
    this.#content = content;
    this.#storedFile = storedFile;
    this.#damage = damage;
    this.#checker = new PartChecker(damage, info.index);
    this.#digest.update(header);
    this.#at = header.length;
  }

  /**
   * `secretKeys` is required for an encrypted file, and refused for a plain one. Throws CONFIGURATION_INVALID if the file cannot be read,
   * DATA_FOREIGN if a later version wrote it, and DATA_DAMAGED if its header is damaged.
   */
  static async open(path: string, secretKeys?: readonly string[]): Promise<SnapshotFileReader> {
    const damage: Damage = (what, cause) => damagedFile(path, what, cause);
    const file = await openToRead(path);
    let content: Content | undefined;
    try {
      const { size: bytes } = await file.stat();
      const encryption = await readAgeHeader(file, path);
      if (encryption === undefined) {
        if (secretKeys !== undefined)
          throw unusable(
            path,
            'decrypted',
            'it is not encrypted. If it should be, find out who wrote it; otherwise omit --key',
          );
        content = { input: file, size: bytes };
      } else {
        if (secretKeys === undefined)
          throw unusable(path, 'read', 'it is encrypted: pass its secret key file with --key');
        content = await decryptedInput(file, path, encryption, secretKeys);
      }

      const start = await readAt(content, 0, headerStartBytes, damage);
      const rest = await readAt(content, headerStartBytes, remainingHeaderBytes(start, damage), damage);
      const header = Buffer.concat([start, rest]);
      const info = decodeHeader(header, path, damage);

      const encryptedFor = encryption?.section?.encryptedFor;
      const storedFile = encryptedFor ? { bytes, encryptedFor } : { bytes };
      return new SnapshotFileReader(content, damage, header, info, storedFile);
    } catch (error) {
      await (content?.input ?? file).close();
      throw error;
    }
  }

  /** The file's metadata and totals. Available after the last part has been read. */
  get summary(): SnapshotFileSummary {
    assert(this.#checker.complete, 'a snapshot file was summarised before it was read to its end');
    return { ...this.info, records: this.#checker.recordsTotal, ...this.#storedFile };
  }

  /** The share of the file that has been read, from 0 to 1. */
  get shareRead(): number {
    return this.#at / this.#content.size;
  }

  /** The next part, or undefined after the last one. Throws DATA_DAMAGED, naming what and where. */
  async next(): Promise<SnapshotPart | undefined> {
    if (this.#checker.complete) return undefined;
    const at = this.#at;
    const header = await this.#read(partHeaderBytes);
    const { number, length, checksum, last } = decodePartHeader(header, at, this.#damage);
    const records = await this.#read(length);
    const recordsTotal = last ? await this.#readTrailer() : 0;
    const part = { number, records, checksum, last, recordsTotal };
    this.#checker.check(part);
    return part;
  }

  async close(): Promise<void> {
    await this.#content.input.close();
  }

  /** Returns the number of records in the file. */
  async #readTrailer(): Promise<number> {
    const at = this.#at;
    const start = await this.#read(trailerStartBytes);
    const expected = this.#digest.copy().digest();
    const digest = await this.#read(digestBytes);
    if (start[0] !== sectionKinds.trailer)
      throw this.#damage(`expected the trailer at byte ${at}, but found a block of kind ${start[0]}`);
    if (!digest.equals(expected)) throw this.#damage('its overall checksum is wrong');
    if (this.#at !== this.#content.size)
      throw this.#damage(`it has ${this.#content.size - this.#at} trailing bytes after byte ${this.#at}`);
    return readSafeInteger(start, 1);
  }

  async #read(length: number): Promise<Buffer> {
    const bytes = await readAt(this.#content, this.#at, length, this.#damage);
    this.#digest.update(bytes);
    this.#at += length;
    return bytes;
  }
}

const openToRead = async (path: string): Promise<FileHandle> => {
  try {
    return await open(path, 'r');
  } catch (error) {
    throw unusable(path, 'read', error);
  }
};

const readAt = async (
  { input, size }: Content,
  from: number,
  length: number,
  damage: Damage,
): Promise<Buffer> => {
  if (from + length > size)
    throw damage(
      `it is truncated: it has ${size} bytes, but ${length} more were expected after byte ${from}`,
    );
  const bytes = Buffer.alloc(length);
  for (let at = 0; at < length;) {
    const { bytesRead } = await input.read(bytes, at, length - at, from + at);
    if (bytesRead === 0) throw damage(`it ends unexpectedly at byte ${from + at}`);
    at += bytesRead;
  }
  return bytes;
};

/** Reads only the header of an encrypted snapshot. Undefined for any other file. Throws as `verifySnapshotFile` does. */
export const encryptedSnapshotInfo = async (path: string): Promise<SnapshotFileInfo | undefined> => {
  const file = await openToRead(path);
  try {
    return (await readAgeHeader(file, path))?.section;
  } finally {
    await file.close();
  }
};

/**
 * Checks every byte of a snapshot file. An encrypted file is decrypted if `secretKeys` is given, and otherwise checked in encrypted form.
 *
 * Throws DATA_DAMAGED, naming what and where; CONFIGURATION_INVALID if there is no such file to read, DATA_FOREIGN if a
 * later version wrote it.
 */
export const verifySnapshotFile = async (
  path: string,
  onRead: (share: number) => void = () => undefined,
  secretKeys?: readonly string[],
): Promise<SnapshotFileSummary> => {
  if (secretKeys === undefined) {
    const file = await openToRead(path);
    try {
      const encrypted = await readAgeHeader(file, path);
      if (encrypted !== undefined) return await verifyEncrypted(file, path, encrypted, onRead);
    } finally {
      await file.close();
    }
  }
  const reader = await SnapshotFileReader.open(path, secretKeys);
  try {
    while ((await reader.next()) !== undefined) onRead(reader.shareRead);
    return reader.summary;
  } finally {
    await reader.close();
  }
};
