/**
 * Places uploaded files on the node, and reads files for a download. `channel` leads to the command that sent the order, and carries file
 * data and control messages, called notes.
 *
 * The relay's profile can restrict transfers to certain directories. To keep symbolic links from leading outside them, a path is opened
 * first, and its real location is then checked through /proc/self/fd. Later steps use that descriptor instead of the path.
 */
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  statSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { amountOfBytes } from '../../../lib/text/index.ts';
import type { FileContent, OrderResult, Placement } from '../../../orchestration/plans/model/index.ts';
import {
  checkNoMounts,
  treeContentOf,
  EntryReport,
  fileProblem,
  isSameContent,
  receiveTree,
  sendNote,
  sendTree,
  treeSizeOf,
  Staging,
  TransferError,
} from '../../../orchestration/transfer/index.ts';
import type { Channel, ReadOptions } from '../../../orchestration/transfer/index.ts';
import { isWithin, notInDirectories } from '../allowed-directories.ts';
import { accessKeeper } from './existing-access.ts';
import type { UploadedDirectories } from './uploaded-directories.ts';

export interface TransferContext {
  readonly channel: Channel;
  readonly signal: AbortSignal;
  /** The directories to which transfers are limited. Undefined: no limit. */
  readonly directories: readonly string[] | undefined;
}

export interface Transferred extends Pick<OrderResult, 'outcome' | 'data'> {
  /** A summary for the user. */
  readonly text: string;
}

const descriptorPath = (descriptor: number): string => `/proc/self/fd/${descriptor}`;

/** Returns the reason to refuse an open file, or undefined to accept it. */
type FileCheck = (descriptor: number) => string | undefined;

/** A check that refuses files outside `directories`. */
const locationCheckFor = (directories: readonly string[] | undefined): FileCheck => {
  if (directories === undefined) return () => undefined;
  const realDirectories = directories.flatMap((directory) => {
    try {
      return [realpathSync(directory)];
    } catch {
      return [];
    }
  });
  return (descriptor) =>
    isWithin(readlinkSync(descriptorPath(descriptor)), realDirectories) ? undefined : notInDirectories;
};

export interface Upload extends Placement {
  /** Allows the upload to replace a directory that has other contents. */
  readonly replace?: true;
  /** The order specifies the mode, so an existing entry does not keep its own. */
  readonly setsMode?: true;
}

interface UploadContext extends TransferContext {
  readonly owner: { readonly uid: number; readonly gid: number } | undefined;
  /**
   * The directories that earlier uploads have created. Undefined for files that accompany a shell command, which are placed as by scp:
   * always inside an existing directory, and with a umask.
   */
  readonly uploaded: UploadedDirectories | undefined;
  /** Called with the path of the staging directory, so that it can be removed if this process dies. */
  readonly recordStagingPath: (path: string) => void;
}

const accompaniesShellCommand = ({ uploaded }: UploadContext): boolean => uploaded === undefined;

const isDirectory = (path: string): boolean => {
  try {
    return statSync(path).isDirectory();
  } catch {
    return false;
  }
};

const ownerProblemOf = (descriptor: number, owner: UploadContext['owner']): string | undefined => {
  const { uid, gid } = fstatSync(descriptor);
  return owner === undefined || (uid === owner.uid && gid === owner.gid) ? undefined : 'has another owner';
};

/** The file or tree at `path`, if it could have this content, has the requested owner, and lies within the allowed directories. */
const comparableContentAt = async (
  path: string,
  content: FileContent,
  { owner, signal }: UploadContext,
  locationProblemOf: FileCheck,
): Promise<FileContent | undefined> => {
  const existing = lstatSync(path, { throwIfNoEntry: false });
  const couldMatch =
    content.isDirectory === true
      ? existing?.isDirectory()
      : existing?.isFile() && existing.size === content.bytes;
  if (couldMatch !== true) return undefined;
  let isFullyRead = true;
  const options: ReadOptions = {
    refusal: (descriptor) => locationProblemOf(descriptor) ?? ownerProblemOf(descriptor, owner),
    signal,
    skipped: () => {
      isFullyRead = false;
    },
  };
  // An entry that is refused, skipped or unreadable counts as a difference.
  const existingContent = await treeContentOf(path, options).catch(() => undefined);
  return isFullyRead ? existingContent : undefined;
};

/** Why the upload must not replace what is there. */
const obstacleAt = (path: string, { content, replace }: Upload): string | undefined => {
  const existing = lstatSync(path, { throwIfNoEntry: false });
  if (existing === undefined) return undefined;
  if (!existing.isDirectory() && !existing.isFile() && !existing.isSymbolicLink()) return 'is a special file';
  if (existing.isDirectory() !== (content.isDirectory === true))
    return existing.isDirectory()
      ? 'is a directory, but the source is a file'
      : 'is not a directory, but the source is one';
  if (existing.isDirectory() && replace === undefined && readdirSync(path).length > 0)
    return 'is a directory with other contents: to delete these, upload with --replace, or replace: true in a plan';
  return undefined;
};

/**
 * Where the files go. For an upload of `build` to `/srv/site`, `inside` is /srv/site/build, and `destination` is /srv/site itself.
 * An upload of `build` to an existing `/srv/build` is `ambiguous`: that directory could be an earlier copy, or the intended parent.
 */
const placeOf = (upload: Upload, context: UploadContext): 'inside' | 'destination' | 'ambiguous' => {
  const { name, destination, content } = upload;
  if (destination.endsWith('/')) return 'inside';
  if (!isDirectory(destination)) return 'destination';
  if (accompaniesShellCommand(context) || content.isDirectory !== true) return 'inside';
  // Repeating an upload updates the directory that it created, instead of nesting a copy in it.
  if (context.uploaded?.has(upload) === true) return 'destination';
  return basename(destination) === name ? 'ambiguous' : 'inside';
};

const ambiguityProblem = ({ name, destination }: Upload): string =>
  `already exists, and has the source's name: to replace it, upload to ${join(dirname(destination), '/')} with --replace, or replace: true in a plan; to create ${join(destination, name)}, upload to ${destination}/`;

/** Receives the files into a staging directory beside the target, then moves them into place. Skips a target that is up to date. */
export const receiveUpload = async (upload: Upload, context: UploadContext): Promise<Transferred> => {
  const { channel, signal, directories, owner, uploaded, recordStagingPath } = context;
  const { destination, content } = upload;
  const setsMode = upload.setsMode === true;
  const place = placeOf(upload, context);
  const path = place === 'inside' ? join(destination, upload.name) : destination;
  const data = { path, bytes: content.bytes, sum: content.sum };
  const locationProblemOf = locationCheckFor(directories);
  let parentDescriptor: number | undefined;
  let staging: Staging | undefined;
  try {
    parentDescriptor = openSync(dirname(path), constants.O_RDONLY | constants.O_DIRECTORY);
    const locationProblem = locationProblemOf(parentDescriptor);
    if (locationProblem !== undefined) throw new TransferError(`${path} ${locationProblem}`);
    // From here on, files are accessed through the checked descriptor, and `path` only names them.
    const checkedParent = descriptorPath(parentDescriptor);
    const target = join(checkedParent, basename(path));

    const upToDate: Transferred = { outcome: 'unchanged', text: `${path} is up to date`, data };
    const existing = await comparableContentAt(target, content, context, locationProblemOf);
    if (
      existing !== undefined &&
      isSameContent(existing, setsMode ? content : { ...content, mode: existing.mode })
    ) {
      await sendNote(channel, { kind: 'ready', isUnchanged: true });
      return upToDate;
    }
    const refuseObstacles = (): void => {
      if (place === 'ambiguous') throw new TransferError(`${path} ${ambiguityProblem(upload)}`);
      // This comes first, so that the user is not advised to try --replace.
      checkNoMounts(target, path);
      const obstacle = obstacleAt(target, upload);
      if (obstacle !== undefined) throw new TransferError(`${path} ${obstacle}`);
    };
    // A directory's checksum covers the source's modes. Only the received copy shows whether those are the sole difference.
    const mayBeUpToDate = !setsMode && existing?.isDirectory === true && existing.bytes === content.bytes;
    if (!mayBeUpToDate) refuseObstacles();
    const accessOf = accessKeeper(target, path, { setsMode, owner });

    staging = new Staging(checkedParent);
    recordStagingPath(join(readlinkSync(checkedParent), staging.name));
    // Another user could have swapped in a staging directory of their own.
    if (directories !== undefined) staging.checkOwner();
    staging.checkSpace(content.bytes, path);
    await sendNote(channel, { kind: 'ready' });
    await receiveTree(channel, staging.path, {
      modeMask: accompaniesShellCommand(context) ? 0o755 : 0o777,
      accessOf,
      expected: content,
    });
    signal.throwIfAborted();
    if (mayBeUpToDate) {
      if (isSameContent(existing, await treeContentOf(staging.path, { signal }))) return upToDate;
      refuseObstacles();
    }

    // Record the directory before it appears, so that `placeOf` recognises a repeated upload even after a crash.
    if (place === 'destination' && content.isDirectory === true) uploaded?.add(upload);
    await staging.commit(basename(path), upload.replace === true, path);
    return { outcome: 'changed', text: `uploaded ${amountOfBytes(content.bytes)} to ${path}`, data };
  } catch (error) {
    throw fileProblem(`cannot write ${path}`, error);
  } finally {
    staging?.remove();
    if (parentDescriptor !== undefined) closeSync(parentDescriptor);
  }
};

/** Announces the size, waits until the receiver is ready, and sends the files. */
export const sendDownload = async (
  source: string,
  { channel, signal, directories }: TransferContext,
  whenReady: () => Promise<unknown>,
): Promise<Transferred> => {
  const options = { refusal: locationCheckFor(directories), signal };
  const size = { kind: 'size', bytes: await treeSizeOf(source, options) } as const;
  await Promise.all([whenReady(), sendNote(channel, size)]);
  const skipped = new EntryReport();
  const bytes = await sendTree(channel, source, { ...options, skipped: skipped.add, withSum: true });
  return {
    outcome: 'changed',
    text: `downloaded ${amountOfBytes(bytes)} from ${source}${skipped.count === 0 ? '' : `; skipped ${skipped.text}`}`,
    data: { bytes, skipped: skipped.count },
  };
};
