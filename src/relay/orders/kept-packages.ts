/**
 * The node's copies of packages: the encrypted files and parameters that were sent with scripts and tasks, named by their SHA-256 digest.
 * With these the node can repeat its work, so the servers need not keep a package after its run.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { StoredPackage } from '../../orchestration/plans/model/index.ts';
import type { Host } from '../host.ts';

/** The same as the lifetime of a package in the store. */
const keptMs = 24 * 3_600_000;
const bytesMax = 64 * 1024 * 1024;

export class KeptPackages {
  readonly #directory: string;
  readonly #host: Host;

  constructor(stateDirectory: string, host: Host) {
    this.#directory = join(stateDirectory, 'packages');
    this.#host = host;
  }

  has({ digest }: StoredPackage): boolean {
    return this.#host.files.list(this.#directory).includes(digest);
  }

  /** Undefined also if the copy is damaged. */
  read({ digest }: StoredPackage): Uint8Array | undefined {
    const bytes = this.#host.files.readPart(join(this.#directory, digest), 0, bytesMax)?.bytes;
    return bytes && createHash('sha256').update(bytes).digest('hex') === digest ? bytes : undefined;
  }

  /** Without space for the copy, the order still runs, and its package stays in the store. */
  write({ digest }: StoredPackage, bytes: Uint8Array): void {
    const { files } = this.#host;
    const path = join(this.#directory, digest);
    try {
      files.makeDirectory(this.#directory);
      files.write(path, bytes, { mode: 0o600 });
    } catch {
      files.remove(path);
    }
    this.removeOld();
  }

  removeOld(): void {
    const { files } = this.#host;
    const newestFirst = files
      .list(this.#directory)
      .map((name) => join(this.#directory, name))
      .map((path) => ({ path, stats: files.stat(path) }))
      .toSorted((one, other) => other.stats.mtimeMs - one.stats.mtimeMs);
    let bytes = 0;
    for (const { path, stats } of newestFirst) {
      bytes += stats.size;
      if (bytes > bytesMax || stats.mtimeMs < this.#host.wallMs() - keptMs) files.remove(path);
    }
  }
}
