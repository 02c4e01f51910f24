/** Work that needs its caller, the program that gave the order, to stay connected: file transfers, and programs with input or raw output. */
import { isUserName } from './names.ts';
import type { SignedText } from './signed-text.ts';

/** The `kind` with which the caller opens its stream to the node. Work that has such a stream is called attached. */
export const attachStream = 'attach';

/** A file, or a directory with all that is in it. */
export interface FileContent {
  /** SHA-256, in hexadecimal digits. For a directory, it also covers the paths and modes. */
  readonly sum: string;
  readonly bytes: number;
  /** Permission bits. */
  readonly mode: number;
  readonly isDirectory?: true;
}

/** Where an upload goes. As with `mv`: to `destination/name` if `destination` is a directory, and otherwise to `destination`. */
export interface Placement {
  readonly name: string;
  readonly destination: string;
  readonly content: FileContent;
}

/** What travels between the caller and the node in an encrypted stream, and is never stored. */
export interface Attachment {
  /** The public key that identifies the caller. It is part of the work, so that a signature also covers who may supply the input. */
  readonly caller: string;
  /** The program reads the caller's input. */
  readonly input?: true;
  /** The program's stdout and stderr go to the caller alone. */
  readonly raw?: true;
  /** The caller sends a shell command line instead of a script file. This and the following fields apply only to scripts. */
  readonly line?: true;
  /** A file that is uploaded before the script runs. */
  readonly upload?: Placement;
  /** A path whose content is sent after the script has succeeded. */
  readonly download?: string;
}

interface Transfer {
  readonly kind: 'file';
  readonly source: string;
  readonly destination: string;
  /** Runs beside the node's other orders instead of waiting for them. */
  readonly parallel?: true;
  /** Absent until the run starts, and with `noop`. */
  readonly attached?: Pick<Attachment, 'caller'>;
  /** An operator's signature for this work. */
  readonly signed?: SignedText;
}

/** `source` is on the caller's machine. In a plan, it is relative to the plan source's directory. */
export interface UploadWork extends Transfer {
  readonly action: 'upload';
  /** It may replace a directory that is not empty. */
  readonly replace?: true;
  /** Octal digits. Absent: the modes of what it replaces, or else the source's. */
  readonly mode?: string;
  /** USER or USER:GROUP. Absent: the owners of what it replaces, or else the relay's user. */
  readonly owner?: string;
  /** Present together with `attached`. */
  readonly content?: FileContent;
}

/** `destination` is a directory on the caller's machine, with a subdirectory per node. In a plan, it is relative to `downloads`. */
interface DownloadWork extends Transfer {
  readonly action: 'download';
}

export type FileWork = UploadWork | DownloadWork;

/** The last component of a path, ignoring trailing slashes. */
export const lastPathSegment = (path: string): string =>
  path.split('/').findLast((name) => name !== '') ?? '';

const hasNoDotSegmentOrNul = (path: string): boolean =>
  !path.includes('\0') && path.split('/').every((name) => name !== '.' && name !== '..');

export const isNodePath = (path: string): boolean => path.startsWith('/') && hasNoDotSegmentOrNul(path);
export const nodePathDescription = 'an absolute path without . or ..';

export const isFileMode = (text: string): boolean => /^0?[0-7]{3}$/.test(text);
export const fileModeDescription = 'an octal mode from 0000 to 0777, such as 0640';

export const isFileOwner = (text: string): boolean =>
  text.split(':').length <= 2 && text.split(':').every(isUserName);
export const fileOwnerDescription = 'USER or USER:GROUP';

export const isDownloadDirectory = (path: string): boolean =>
  path.trim() !== '' && !path.startsWith('/') && hasNoDotSegmentOrNul(path);

/** Whether the work fails without its caller. */
export const needsCaller = (work: { readonly kind: string; readonly attached?: unknown }): boolean =>
  work.kind === 'file' || work.attached !== undefined;

export const transferText = ({ action, source, destination }: FileWork): string =>
  `${action} ${source} to ${destination}`;
