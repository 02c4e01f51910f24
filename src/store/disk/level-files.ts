/**
 * Checks LevelDB's files, before LevelDB opens them and while it runs. LevelDB checks the checksums of its tables only with an option that
 * its binding for Node.js does not have. Without the check, a flipped bit could change a sequence number or turn a value
 * into a deletion, and a record would be gone without a trace. A compaction would then give the damaged blocks new
 * checksums.
 */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  fileProblem,
  blockTrailerBytes,
  footerBytes,
  handlesIn,
  hasRightChecksum,
  manifestNamedIn,
  readFooter,
  tableName,
  tablesIn,
  type BlockHandle,
  type LiveTable,
} from '../../lib/leveldb/index.ts';
import { codeOf } from '../../lib/values/index.ts';
import { damaged, unusableFile } from './damage.ts';

/** Builds the DATA_DAMAGED error for the file being checked. `what` completes the sentence "the file NAME …". */
type DamageErrorFactory = (what: string) => Error;

/** Yields the size of each block after checking it. */
function* checkBlocks(file: Buffer, damageError: DamageErrorFactory): Generator<number, void, undefined> {
  const footer = readFooter(file.subarray(-footerBytes));
  if (footer === undefined) throw damageError('has no valid footer');
  const dataEnd = file.length - footerBytes;
  let checkedBytes = 0;
  const checkBlock = (handle: BlockHandle): number => {
    const { offset, size } = handle;
    if (offset + size + blockTrailerBytes > dataEnd)
      throw damageError(`has a block beyond its end at byte ${offset}`);
    if (!hasRightChecksum(file, handle))
      throw damageError(`has a block with a wrong checksum at byte ${offset}`);
    checkedBytes += size + blockTrailerBytes;
    return size;
  };
  // The footer locates the metaindex and index blocks, which together list all other blocks.
  for (const root of footer) {
    yield checkBlock(root);
    for (const handle of handlesIn(file, root)) yield checkBlock(handle);
  }
  if (checkedBytes !== dataEnd)
    throw damageError(`has ${dataEnd} bytes of blocks, ${checkedBytes} of them in use`);
}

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

/** One of the database's files. */
class LevelFile {
  readonly #directory: string;
  readonly #name: string;

  constructor(directory: string, name: string) {
    this.#directory = directory;
    this.#name = name;
  }

  readonly damageError = (what: string, cause?: unknown): Error =>
    damaged(this.#directory, `the file ${this.#name} ${what}`, cause);

  /** Undefined if the file is missing. */
  async read(reader: FileReader): Promise<Buffer | undefined> {
    const path = join(this.#directory, this.#name);
    try {
      return await reader.read(path);
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return undefined;
      throw unusableFile(await fileProblem(path, error));
    }
  }

  /** What to throw for an error of parsing. A RangeError means that a number points outside of the file. */
  errorFor(error: unknown): unknown {
    return error instanceof RangeError ? this.damageError(`is malformed (${error.message})`, error) : error;
  }

  async parse<Result>(parse: (content: Buffer, damageError: DamageErrorFactory) => Result): Promise<Result> {
    const content = await this.read(new FileReader());
    if (content === undefined) throw this.damageError('is missing');
    try {
      return parse(content, this.damageError);
    } catch (error) {
      throw this.errorFor(error);
    }
  }

  /** Checks the content of a table, and yields the size of each block. */
  *checkTable(content: Buffer | undefined, { bytes }: LiveTable): Generator<number, void, undefined> {
    if (content === undefined) throw this.damageError('is missing');
    if (content.length !== bytes) throw this.damageError(`has ${content.length} bytes instead of ${bytes}`);
    try {
      yield* checkBlocks(content, this.damageError);
    } catch (error) {
      throw this.errorFor(error);
    }
  }
}

/** CURRENT names the manifest, and the manifest lists the tables. */
const liveTables = async (directory: string): Promise<readonly LiveTable[]> => {
  const manifest = await new LevelFile(directory, 'CURRENT').parse(manifestNamedIn);
  return new LevelFile(directory, manifest).parse(tablesIn);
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
  // Both readers below take their tables from this one iterator.
  const unchecked = (await liveTables(directory)).values();
  const checkTables = async (reader: FileReader): Promise<void> => {
    for (const table of unchecked) {
      const file = new LevelFile(directory, tableName(table.number, names));
      Array.from(file.checkTable(await file.read(reader), table));
    }
  };
  // One file is read while another one is being checked.
  await Promise.all([checkTables(new FileReader()), checkTables(new FileReader())]);
};

/** The same checks for a database that is in use. Yields the size of each block. */
export async function* checkOpenLevelFiles(directory: string): AsyncGenerator<number, void, undefined> {
  const names = new Set(await readdir(directory));
  const reader = new FileReader();
  for (const table of await liveTables(directory)) {
    const file = new LevelFile(directory, tableName(table.number, names));
    const content = await file.read(reader);
    // A compaction takes a table off the manifest before it deletes the file.
    const isCompacted =
      content === undefined && (await liveTables(directory)).every(({ number }) => number !== table.number);
    if (!isCompacted) yield* file.checkTable(content, table);
  }
}
