/**
 * Writes a received file or directory. The sender is not trusted: it can create only new files and directories below the root.
 *
 * The sender's notes (JSON messages) drive it: an `entry` for each directory and file, starting with the root, whose path is empty. A
 * file's data follows its entry, `discard` withdraws the last file, and `tree_end` finishes the transfer.
 */
import { fchmodSync, fchownSync, mkdirSync, openSync, unlinkSync } from 'node:fs';
import type { FileContent } from '../plans/model/index.ts';
import type { Channel, Message } from './channel.ts';
import { TransferError } from './errors.ts';
import { NewFile } from './new-file.ts';
import { readNote } from './notes.ts';
import type { Entry } from './notes.ts';
import { pathIn } from './read-tree.ts';
import { isSameContent, TreeLimits, TreeChecksum } from './tree-sum.ts';

const rootPath = '';

/** Paths have one byte per character (latin1), and no NUL. */
const validCharacters = /^[^\0\u0100-\uFFFF]+$/;

const isSafeSegment = (name: string): boolean => name !== '.' && name !== '..' && validCharacters.test(name);

const checkPath = ({ path }: Entry, isRoot: boolean): void => {
  const isValid = isRoot ? path === rootPath : path.split('/').every(isSafeSegment);
  if (isValid) return;
  throw new TransferError(`the other end sent the invalid path ${JSON.stringify(path.slice(0, 200))}`);
};

export interface Access {
  readonly mode: number;
  /** Absent: this process's user. */
  readonly owner?: { readonly uid: number; readonly gid: number } | undefined;
}

interface ReceiveOptions {
  /** The permission bits that an entry may have. */
  readonly modeMask: number;
  /** What an entry gets instead of its own mode and this process's user. */
  readonly accessOf?: (entry: Entry) => Partial<Access>;
  /** The tree's checksum and size, if the order specifies them. Otherwise the checksum in `tree_end` is used. */
  readonly expected?: FileContent;
  readonly progress?: (bytes: number) => void;
}

const mismatch = (): TransferError =>
  new TransferError('the received files do not match their checksum: the source changed during the transfer');

class TreeReceiver {
  readonly #root: string;
  readonly #options: ReceiveOptions;
  readonly #checksum = new TreeChecksum();
  readonly #limits = new TreeLimits();
  readonly #directories: Entry[] = [];
  #hasRoot = false;
  #lastPath = rootPath;
  #openFile: NewFile | undefined;

  constructor(root: string, options: ReceiveOptions) {
    this.#root = root;
    this.#options = options;
  }

  async receive(channel: Channel): Promise<FileContent> {
    try {
      for (;;) {
        const message = await channel.receive();
        if (message.type === 'data' && this.#openFile !== undefined) {
          this.#checkSize(message);
          for (const part of message.parts) {
            await this.#openFile.write(part);
            this.#checksum.data(part);
          }
          this.#options.progress?.(this.#checksum.bytes);
          continue;
        }
        // This throws for any other message, including data that belongs to no file.
        const note = readNote(message, ...this.#allowedNotes());
        await this.#syncAndClose();
        if (note.kind === 'entry') this.#create(note);
        else if (note.kind === 'discard') unlinkSync(pathIn(this.#root, this.#lastPath));
        else {
          const content = this.#verifyChecksum(note.sum);
          for (const directory of this.#directories) {
            this.#openDirectoryAndSetAccess(directory);
            await this.#syncAndClose();
          }
          return content;
        }
      }
    } finally {
      await this.#openFile?.close();
    }
  }

  #allowedNotes(): readonly ('entry' | 'tree_end' | 'discard')[] {
    if (!this.#hasRoot) return ['entry'];
    const isInFileBelowRoot = this.#openFile !== undefined && this.#lastPath !== rootPath;
    // A checksum in the order covers all files, so none may be withdrawn.
    const mayDiscard = isInFileBelowRoot && this.#options.expected === undefined;
    return mayDiscard ? ['entry', 'tree_end', 'discard'] : ['entry', 'tree_end'];
  }

  #checkSize(data: Message): void {
    const { expected } = this.#options;
    if (expected !== undefined && this.#checksum.bytes + data.length > expected.bytes) throw mismatch();
  }

  #verifyChecksum(sendersChecksum: string | undefined): FileContent {
    const { expected } = this.#options;
    const content = this.#checksum.end();
    const isIntact =
      expected === undefined ? content.sum === sendersChecksum : isSameContent(content, expected);
    if (!isIntact) throw mismatch();
    return content;
  }

  /** A new file stays open for its data. A new directory stays private until the whole tree is verified. */
  #create(entry: Entry): void {
    checkPath(entry, /* isRoot */ !this.#hasRoot);
    this.#limits.count(entry.path);
    this.#checksum.entry(entry);
    this.#hasRoot = true;
    this.#lastPath = entry.path;
    const path = pathIn(this.#root, entry.path);
    if (entry.isDirectory === true) {
      mkdirSync(path, 0o700);
      this.#directories.push(entry);
    } else {
      this.#openFile = new NewFile(openSync(path, 'wx', 0o600));
      this.#setAccess(this.#openFile, entry);
    }
  }

  /** The directory is opened as a file, so that it can be synced like one. */
  #openDirectoryAndSetAccess(directory: Entry): void {
    this.#openFile = new NewFile(openSync(pathIn(this.#root, directory.path), 'r'));
    this.#setAccess(this.#openFile, directory);
  }

  /** A directory's owner always keeps full access. */
  #setAccess({ descriptor }: NewFile, entry: Entry): void {
    const { modeMask, accessOf } = this.#options;
    const { mode = entry.mode & modeMask, owner } = accessOf?.(entry) ?? {};
    if (owner !== undefined) fchownSync(descriptor, owner.uid, owner.gid);
    fchmodSync(descriptor, entry.isDirectory === true ? mode | 0o700 : mode);
  }

  async #syncAndClose(): Promise<void> {
    const file = this.#openFile;
    await file?.finish();
    // Cleared between the two steps, so that the file is closed exactly once if either fails.
    this.#openFile = undefined;
    await file?.close();
  }
}

/** `root` must not exist, and its parent directory must be private. Resolves when the whole tree is verified and on disk. */
export const receiveTree = (channel: Channel, root: string, options: ReceiveOptions): Promise<FileContent> =>
  new TreeReceiver(root, options).receive(channel);
