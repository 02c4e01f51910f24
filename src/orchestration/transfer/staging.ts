/** A private directory beside a destination. Files are written there, and moved to the destination only when they are complete. */
import { randomBytes } from 'node:crypto';
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  renameSync,
  rmdirSync,
  statfsSync,
} from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { mountsIn, removeExceptMounts } from '../../lib/mounts/index.ts';
import { amountOfBytes } from '../../lib/text/index.ts';
import { TransferError } from './errors.ts';
import { flush } from './new-file.ts';

const mountsShownMax = 5;

/** Refuses to replace `target` if that would move a mount, or delete its files. `shownPath` names the target for the user. */
export const checkNoMounts = (target: string, shownPath: string): void => {
  const mounts = mountsIn(target);
  if (mounts.length === 0) return;
  const more = mounts.length > mountsShownMax ? ` and ${mounts.length - mountsShownMax} more places` : '';
  throw new TransferError(
    `${shownPath} cannot be replaced, because a file system is mounted at ${mounts.slice(0, mountsShownMax).join(', ')}${more}: unmount it first, or transfer the other entries one by one`,
  );
};

export class Staging {
  readonly name = `.futurestore-${randomBytes(8).toString('hex')}`;
  readonly #parent: string;
  readonly #descriptor: number;
  /** The staging directory's path. On Linux it goes through the descriptor, because the parent's owner could swap in a link. */
  readonly #directory: string;

  constructor(parent: string) {
    const path = join(parent, this.name);
    mkdirSync(path, 0o700);
    this.#parent = parent;
    this.#descriptor = openSync(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
    this.#directory = existsSync('/proc/self/fd') ? `/proc/self/fd/${this.#descriptor}` : path;
  }

  /** For a privileged writer. Throws if another user has put a directory in its place. */
  checkOwner(): void {
    const { uid, mode } = fstatSync(this.#descriptor);
    if (uid !== process.geteuid?.() || (mode & 0o022) !== 0)
      throw new TransferError('other users could change the temporary files in the destination directory');
  }

  /** Refuses a transfer that would only fill the disk. `what` names the destination. */
  checkSpace(bytes: number, what: string): void {
    const { blocks, bavail, bsize } = statfsSync(this.#directory);
    // Some file systems report no size at all.
    if (blocks > 0 && bavail * bsize < bytes)
      throw new TransferError(
        `not enough space for ${what}: it needs ${amountOfBytes(bytes)}, and ${amountOfBytes(bavail * bsize)} are free`,
      );
  }

  /** Where to write the new file or directory. */
  get path(): string {
    return join(this.#directory, 'new');
  }

  /**
   * Moves the new entry to `name` in the parent directory. A rename replaces a file with a file by itself, but not if either entry is a
   * directory. In that case, `replaces` allows moving the old entry aside first. `shownPath` names the target in errors.
   */
  async commit(name: string, replaces: boolean, shownPath = name): Promise<void> {
    const target = join(this.#parent, name);
    // Keep the old entry outside the staging directory, which is deleted if this process dies before the new entry is in place.
    const asidePath = join(this.#parent, `${this.name}.old`);
    const existing = replaces ? lstatSync(target, { throwIfNoEntry: false }) : undefined;
    const mustMoveAside =
      existing !== undefined && (existing.isDirectory() || lstatSync(this.path).isDirectory());
    if (mustMoveAside) {
      checkNoMounts(target, shownPath);
      renameSync(target, asidePath);
    }
    try {
      renameSync(this.path, target);
    } catch (error) {
      if (mustMoveAside) renameSync(asidePath, target);
      throw error;
    }
    const parent = openSync(this.#parent, 'r');
    await flush(parent).finally(() => closeSync(parent));
    // The new entry is durable, so move the old one into the staging directory, where `remove` deletes it.
    if (mustMoveAside) renameSync(asidePath, join(this.#directory, 'old'));
  }

  remove(): void {
    try {
      for (const name of ['new', 'old']) removeExceptMounts(join(this.#directory, name));
      rmdirSync(join(this.#parent, this.name));
    } catch {
      // What is left is hidden and private, and must not change the outcome of the transfer.
    } finally {
      closeSync(this.#descriptor);
    }
  }
}
