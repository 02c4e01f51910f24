/**
 * Checks LevelDB's files before LevelDB opens them. LevelDB checks the checksums of its tables only with an option that
 * its binding for Node.js does not have. Without the check, a flipped bit could change a sequence number or turn a value
 * into a deletion, and a record would be gone without a trace. A compaction would then give the damaged blocks new
 * checksums.
 */
import { open, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { maskedCrc32c } from './crc32c.ts';
import { damaged } from './damage.ts';
import {
  blockTrailerBytes,
  footerBytes,
  handlesIn,
  readFooter,
  tableName,
  tablesIn,
  type BlockHandle,
} from './level-format.ts';

/** Builds the DATA_DAMAGED error for the file being checked. `what` completes the sentence "the file NAME …". */
type DamageErrorFactory = (what: string) => Error;

const checkTable = (file: Buffer, damageError: DamageErrorFactory): void => {
  const footer = readFooter(file.subarray(-footerBytes));
  if (footer === undefined) throw damageError('has no valid footer');
  const dataEnd = file.length - footerBytes;
  let checkedBytes = 0;
  const checkBlock = (handle: BlockHandle): void => {
    const { offset, size } = handle;
    const end = offset + size;
    if (end + blockTrailerBytes > dataEnd) throw damageError(`has a block beyond its end at byte ${offset}`);
    // The checksum covers the block and the byte that says how it is compressed.
    if (file.readUInt32LE(end + 1) !== maskedCrc32c(file, offset, end + 1)) {
      throw damageError(`has a block with a wrong checksum at byte ${offset}`);
    }
    checkedBytes += size + blockTrailerBytes;
  };
  // The footer locates the metaindex and index blocks, which together list all other blocks.
  for (const root of footer) {
    checkBlock(root);
    for (const handle of handlesIn(file, root)) checkBlock(handle);
  }
  if (checkedBytes !== dataEnd)
    throw damageError(`has ${dataEnd} bytes of blocks, ${checkedBytes} of them in use`);
};

/** Most tables have about 2 MiB. */
const bufferBytesMin = 4 * 1024 * 1024;

/**
 * Reads whole files, one after the other, into the same buffer. New buffers for hundreds of files would cost more time,
 * in V8's garbage collection and in fresh pages from the kernel, than reading and checking them.
 */
class FileReader {
  #buffer = Buffer.alloc(0);

  /** The result is valid until the next call. */
  async read(path: string): Promise<Buffer> {
    const file = await open(path);
    try {
      const { size } = await file.stat();
      if (size > this.#buffer.length) this.#buffer = Buffer.allocUnsafeSlow(Math.max(size, bufferBytesMin));
      let length = 0;
      while (length < size) {
        const { bytesRead } = await file.read(this.#buffer, length, size - length, length);
        // The file was shortened after its size was read.
        if (bytesRead === 0) break;
        length += bytesRead;
      }
      return this.#buffer.subarray(0, length);
    } finally {
      await file.close();
    }
  }
}

/** Reads a file and returns the result of `check`. An unreadable or malformed file is reported as damaged. */
const checkFile = async <Result>(
  reader: FileReader,
  directory: string,
  name: string,
  check: (file: Buffer, damageError: DamageErrorFactory) => Result,
): Promise<Result> => {
  const path = join(directory, name);
  const damageError = (what: string, cause?: unknown): Error =>
    damaged(directory, `the file ${name} ${what}`, cause);
  let file: Buffer;
  try {
    file = await reader.read(path);
  } catch (error) {
    throw damageError('cannot be read', error);
  }
  try {
    return check(file, damageError);
  } catch (error) {
    // A RangeError means that a number points outside of the file.
    throw error instanceof RangeError ? damageError(`is malformed (${error.message})`, error) : error;
  }
};

const firstManifest = 'MANIFEST-000001';

/**
 * Lets LevelDB start afresh if the power failed while it created the database. LevelDB does not sync its first manifest, which may then be
 * empty or all zeros. No data is lost, because LevelDB switches to a second manifest before it accepts the first write.
 */
export const discardHalfCreatedDatabase = async (directory: string): Promise<void> => {
  const contentOf = (name: string): Promise<Buffer | undefined> =>
    readFile(join(directory, name)).catch(() => undefined);
  const current = await contentOf('CURRENT');
  if (current?.toString('latin1') !== `${firstManifest}\n`) return;
  const manifest = await contentOf(firstManifest);
  if (manifest?.every((byte) => byte === 0) === true) await rm(join(directory, 'CURRENT'));
};

/**
 * Throws DATA_DAMAGED if the manifest or one of its tables is not as it was written. LevelDB's log is not checked here,
 * because batch-chain.ts detects lost batches. `hadData` says whether something was stored here before.
 */
export const checkLevelFiles = async (directory: string, hadData: boolean): Promise<void> => {
  const names = new Set(await readdir(directory));
  if (!names.has('CURRENT')) {
    const hasTables = [...names].some((name) => /\.(ldb|sst)$/.test(name));
    // Without CURRENT, LevelDB would start a new, empty database.
    if (hadData || hasTables) throw damaged(directory, "LevelDB's file CURRENT is missing");
    return;
  }
  const reader = new FileReader();
  // CURRENT names the manifest, and the manifest lists the tables.
  const manifest = await checkFile(reader, directory, 'CURRENT', (file, damageError) => {
    const match = /^(MANIFEST-\d+)\n$/.exec(file.toString('latin1'));
    if (match?.[1] === undefined) throw damageError('names no manifest');
    return match[1];
  });
  const tables = await checkFile(reader, directory, manifest, tablesIn);
  // Both readers below take their tables from this one iterator.
  const unchecked = tables.values();
  const checkTables = async (tableReader: FileReader): Promise<void> => {
    for (const { number, bytes } of unchecked) {
      await checkFile(tableReader, directory, tableName(number, names), (file, damageError) => {
        if (file.length !== bytes) throw damageError(`has ${file.length} bytes instead of ${bytes}`);
        checkTable(file, damageError);
      });
    }
  };
  // One file is read while another one is being checked.
  await Promise.all([checkTables(reader), checkTables(new FileReader())]);
};
