/**
 * Reads a file or a directory, to send it or to compute its checksum. Links are followed, as in Bolt, so a tree has only regular
 * files and directories. Reads are synchronous, which costs far less than the thread pool; the event loop runs between them.
 */
import { createHash } from 'node:crypto';
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readSync,
  statSync,
} from 'node:fs';
import type { Stats } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { codeOf } from '../../lib/values/index.ts';
import type { FileContent } from '../plans/model/index.ts';
import { newFrame, payloadBytesMax } from './channel.ts';
import type { Channel } from './channel.ts';
import { fileProblem, TransferError } from './errors.ts';
import { sendNote } from './notes.ts';
import type { Entry } from './notes.ts';
import { TreeLimits, TreeChecksum } from './tree-sum.ts';

export interface ReadOptions {
  /** Returns why a file must not be read, if so. It gets the open file, so that nobody can swap in a link after the check. */
  readonly refusal?: (descriptor: number) => string | undefined;
  /** Gets each entry that is omitted, with the reason: '/run/x.sock is not a regular file'. */
  readonly skipped?: (text: string) => void;
  /** Replaces the permission bits of all files. As in Puppet, a directory also gets `x` wherever it has `r`. */
  readonly mode?: number | undefined;
  readonly signal?: AbortSignal;
}

interface OpenedEntry {
  readonly entry: Entry;
  readonly descriptor: number;
  readonly stats: Stats;
  /** For messages. */
  readonly name: string;
}

/** An entry's path is relative to the tree's root. */
const rootPath = '';

/** Joins the root and an entry's path, as bytes. That path is latin1, because names need not be UTF-8. */
export const pathIn = (root: string, path: string): Buffer =>
  Buffer.concat([Buffer.from(root), Buffer.from(path === rootPath ? '' : `/${path}`, 'latin1')]);

const isTransferable = (stats: Stats): boolean => stats.isFile() || stats.isDirectory();
const notRegular = 'is not a regular file or a directory';

type OpenResult = { readonly descriptor: number } | { readonly skipReason: string };

const open = (location: Buffer, isRoot: boolean): OpenResult => {
  try {
    // Opening a device can have effects, and opening a FIFO can block.
    if (!isTransferable(statSync(location))) return { skipReason: notRegular };
    return { descriptor: openSync(location, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY) };
  } catch (error) {
    const isGone = ['ENOENT', 'ELOOP', 'ENOTDIR'].includes(String(codeOf(error)));
    if (isGone && !isRoot) return { skipReason: 'is a broken link, or was deleted' };
    throw fileProblem(`cannot read ${location.toString()}`, error);
  }
};

const inodeOf = ({ dev, ino }: Stats): string => `${dev}:${ino}`;

/** Why an entry is skipped although it could be opened. Its type is checked again, because it may have been replaced before the open. */
const skipReasonOf = (
  { descriptor, stats }: OpenedEntry,
  ancestorInodes: readonly string[],
  { refusal }: ReadOptions,
): string | undefined => {
  if (!isTransferable(stats)) return notRegular;
  const refusalReason = refusal?.(descriptor);
  if (refusalReason !== undefined) return refusalReason;
  if (ancestorInodes.includes(inodeOf(stats))) return 'is a link to a directory that contains it';
  return undefined;
};

/** For example, 0o640 becomes 0o750. */
const withExecuteWhereReadable = (mode: number): number => mode | ((mode & 0o444) >> 2);

const entryOf = (path: string, stats: Stats, forcedMode: number | undefined): Entry => {
  const actualMode = stats.mode & 0o777;
  if (stats.isFile()) return { path, mode: forcedMode ?? actualMode };
  const mode = forcedMode === undefined ? actualMode : withExecuteWhereReadable(forcedMode);
  // The owner must be able to fill and to remove a directory.
  return { path, mode: mode | 0o700, isDirectory: true };
};

/** On Linux, lists the directory through its descriptor, because its path may since have become a link to a forbidden directory. */
const sortedNamesIn = (descriptor: number, location: Buffer): readonly string[] => {
  const directory = existsSync('/proc/self/fd') ? `/proc/self/fd/${descriptor}` : location;
  return readdirSync(directory, 'latin1').toSorted();
};

/** Each directory comes before its entries, which are sorted. A descriptor is valid until the next entry is requested. */
function* walk(root: string, options: ReadOptions): Generator<OpenedEntry> {
  const limits = new TreeLimits();
  const stack = [{ path: rootPath, ancestorInodes: [] as readonly string[] }];
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    options.signal?.throwIfAborted();
    const { path, ancestorInodes } = next;
    const isRoot = path === rootPath;
    const location = pathIn(root, path);
    const name = location.toString();
    const reportSkipped = (reason: string): void => {
      if (isRoot) throw new TransferError(`${name} ${reason}`);
      options.skipped?.(`${name} ${reason}`);
    };
    limits.count(path);
    const openResult = open(location, isRoot);
    if ('skipReason' in openResult) {
      reportSkipped(openResult.skipReason);
      continue;
    }
    const { descriptor } = openResult;
    try {
      const stats = fstatSync(descriptor);
      const opened: OpenedEntry = { entry: entryOf(path, stats, options.mode), descriptor, stats, name };
      const skipReason = skipReasonOf(opened, ancestorInodes, options);
      if (skipReason !== undefined) {
        reportSkipped(skipReason);
        continue;
      }
      yield opened;
      if (stats.isFile()) continue;
      const childAncestors = [...ancestorInodes, inodeOf(stats)];
      // Push in reverse, so that the first name is popped first.
      for (const child of sortedNamesIn(descriptor, location).toReversed())
        stack.push({ path: isRoot ? child : `${path}/${child}`, ancestorInodes: childAncestors });
    } catch (error) {
      throw fileProblem(`cannot read ${name}`, error);
    } finally {
      closeSync(descriptor);
    }
  }
}

/**
 * Reads a file in chunks, each into a buffer from `bufferFor`, and yields the number of bytes read. A file that grows, such as a log,
 * is read up to the size that it had when it was opened. Files of /proc have no size, and are read to their end.
 */
function* readChunks(
  { descriptor, stats, name }: OpenedEntry,
  bufferFor: (lengthMax: number) => Buffer,
): Generator<number> {
  if (!stats.isFile()) return;
  const hasSize = stats.size > 0;
  const chunkBytesMax = hasSize ? payloadBytesMax : 4096;
  let remainingBytes = hasSize ? stats.size : Infinity;
  try {
    while (remainingBytes > 0) {
      const length = readSync(descriptor, bufferFor(Math.min(remainingBytes, chunkBytesMax)));
      if (length === 0) break;
      remainingBytes -= length;
      yield length;
    }
  } catch (error) {
    throw fileProblem(`cannot read ${name}`, error);
  }
}

/** The loops below yield to the event loop after this many chunks or entries. */
const stepsPerPause = 64;

/**
 * Whether the bytes that were just read from this file, and added to `checksum`, have changed since. A harmless append also changes the
 * file's size and times, so if these differ, the same bytes are read again and compared.
 */
const wasOverwritten = async (
  opened: OpenedEntry,
  checksum: TreeChecksum,
  { signal }: ReadOptions,
): Promise<boolean> => {
  const { descriptor, stats, name } = opened;
  if (!stats.isFile() || stats.size === 0) return false;
  const { size, mtimeMs, ctimeMs } = fstatSync(descriptor);
  if (size === stats.size && mtimeMs === stats.mtimeMs && ctimeMs === stats.ctimeMs) return false;
  const hash = createHash('sha256');
  const buffer = Buffer.allocUnsafe(payloadBytesMax);
  try {
    for (let at = 0, steps = 1; at < stats.size; steps += 1) {
      const length = readSync(descriptor, buffer, 0, Math.min(buffer.length, stats.size - at), at);
      const wasTruncated = length === 0;
      if (wasTruncated) return true;
      hash.update(buffer.subarray(0, length));
      at += length;
      if (steps % stepsPerPause === 0) await setImmediate(undefined, { signal });
    }
  } catch (error) {
    throw fileProblem(`cannot read ${name}`, error);
  }
  return hash.digest('hex') !== checksum.lastFileChecksum();
};

const changedText = ({ name }: OpenedEntry): string => `${name} changed while it was being read`;
const changedError = (opened: OpenedEntry): TransferError =>
  new TransferError(`${changedText(opened)}: try again`);

/** The bytes of all files, without reading them. */
export const treeSizeOf = async (root: string, options: ReadOptions = {}): Promise<number> => {
  let bytes = 0;
  let steps = 0;
  for (const { stats } of walk(root, options)) {
    if (stats.isFile()) bytes += stats.size;
    steps += 1;
    if (steps % stepsPerPause === 0) await setImmediate();
  }
  return bytes;
};

/** Computes the tree's checksum, size and mode. Throws if a file is overwritten meanwhile. */
export const treeContentOf = async (root: string, options: ReadOptions = {}): Promise<FileContent> => {
  const checksum = new TreeChecksum();
  const buffer = Buffer.allocUnsafe(payloadBytesMax);
  let steps = 0;
  for (const opened of walk(root, options)) {
    checksum.entry(opened.entry);
    for (const length of readChunks(opened, (lengthMax) => buffer.subarray(0, lengthMax))) {
      checksum.data(buffer.subarray(0, length));
      steps += 1;
      if (steps % stepsPerPause === 0) await setImmediate(undefined, { signal: options.signal });
    }
    if (await wasOverwritten(opened, checksum, options)) throw changedError(opened);
  }
  return checksum.end();
};

interface SendOptions extends ReadOptions {
  /** Also send the tree's checksum, for a receiver that does not know it from the order. */
  readonly withSum?: boolean;
  readonly progress?: (bytes: number) => void;
}

/** Sends each entry as a note (a JSON message), followed by the file's data. Returns the number of bytes in the files. */
export const sendTree = async (channel: Channel, root: string, options: SendOptions): Promise<number> => {
  const checksum = options.withSum === true ? new TreeChecksum() : undefined;
  let bytes = 0;
  // Each chunk is read directly into the payload of a new frame, which saves a copy.
  let currentFrame = newFrame(0);
  const startFrame = (payloadLength: number): Buffer => {
    currentFrame = newFrame(payloadLength);
    return currentFrame.payload;
  };
  for (const opened of walk(root, options)) {
    const bytesBefore = bytes;
    checksum?.entry(opened.entry);
    await sendNote(channel, { kind: 'entry', ...opened.entry });
    for (const length of readChunks(opened, startFrame)) {
      const { frame, payload } = currentFrame;
      checksum?.data(payload.subarray(0, length));
      const headerLength = frame.length - payload.length;
      await channel.send('data', frame.subarray(0, headerLength + length));
      bytes += length;
      options.progress?.(bytes);
    }
    // If no checksum is sent, the receiver has one from the order, and detects an overwritten file itself.
    if (checksum !== undefined && (await wasOverwritten(opened, checksum, options))) {
      const isOnlyFile = opened.entry.path === rootPath;
      if (isOnlyFile) throw changedError(opened);
      await sendNote(channel, { kind: 'discard' });
      options.skipped?.(changedText(opened));
      bytes = bytesBefore;
    }
  }
  await sendNote(channel, { kind: 'tree_end', ...(checksum !== undefined && { sum: checksum.end().sum }) });
  return bytes;
};
