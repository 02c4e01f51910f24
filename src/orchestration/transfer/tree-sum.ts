/** The checksum of a file is its SHA-256. That of a directory covers the path, mode and content of all its entries. */
import { createHash } from 'node:crypto';
import type { Hash } from 'node:crypto';
import type { FileContent } from '../plans/model/index.ts';
import { TransferError } from './errors.ts';
import type { Entry } from './notes.ts';

const entriesMax = 100_000;
/** The limit on the total length of all paths. The receiver keeps the paths of directories in memory. */
const pathBytesMax = 16 * 1024 * 1024;

/** Both ends count the entries of a tree with this. */
export class TreeLimits {
  #entries = 0;
  #pathBytes = 0;

  count(path: string): void {
    this.#entries += 1;
    this.#pathBytes += path.length;
    if (this.#entries > entriesMax || this.#pathBytes > pathBytesMax)
      throw new TransferError(
        `the directory has more than ${entriesMax} entries, or more than 16 MiB of paths: transfer an archive instead`,
      );
  }
}

/** Computes the checksum incrementally: call `entry` for each entry, `data` with a file's content, and finally `end`. */
export class TreeChecksum {
  readonly #treeHash = createHash('sha256');
  #currentFileHash: Hash | undefined;
  /** The first entry: the file or directory that is transferred. */
  #root: Entry | undefined;
  bytes = 0;

  entry(entry: Entry): void {
    this.#root ??= entry;
    // A file's checksum is complete only when the next entry starts. After a directory, there is none to add.
    const previousFileChecksum = this.#currentFileHash?.digest('hex') ?? '';
    this.#treeHash.update(`${previousFileChecksum}\n${JSON.stringify([entry.path, entry.mode])}`);
    this.#currentFileHash = entry.isDirectory === true ? undefined : createHash('sha256');
  }

  data(bytes: Uint8Array): void {
    this.#currentFileHash?.update(bytes);
    this.bytes += bytes.length;
  }

  lastFileChecksum(): string | undefined {
    return this.#currentFileHash?.copy().digest('hex');
  }

  end(): FileContent {
    const fileChecksum = this.#currentFileHash?.digest('hex') ?? '';
    const { mode = 0, isDirectory } = this.#root ?? {};
    const { bytes } = this;
    // `isDirectory` is either true or absent.
    if (isDirectory === undefined) return { sum: fileChecksum, bytes, mode };
    return { sum: this.#treeHash.update(fileChecksum).digest('hex'), bytes, mode, isDirectory };
  }
}

export const isSameContent = (one: FileContent, other: FileContent): boolean =>
  one.sum === other.sum && one.mode === other.mode && one.isDirectory === other.isDirectory;
