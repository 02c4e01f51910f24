/**
 * The caller's side of an attached order: an order that exchanges files, input or output with the process that started it.
 *
 * The channel to the node carries bytes, and control messages called notes. An order goes through those of these phases that it needs:
 * 1. The caller sends the shell `line`.
 * 2. The node reports `ready`, and the caller uploads its files, unless the node has them already.
 * 3. The caller sends stdin, while the node sends output, or announces a download with its `size`.
 * 4. The node reports the program's `exit`, and the caller replies with a `verdict`: its own part of the order's result.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import {
  checkNoMounts,
  expectNote,
  fileProblem,
  readNote,
  receiveTree,
  sendBytes,
  sendNote,
  sendTree,
  Staging,
} from '../../transfer/index.ts';
import type { Channel, Verdict } from '../../transfer/index.ts';

/** Awaited, so a slow writer slows the program down. */
type Sink = (bytes: Uint8Array) => Promise<void> | void;

export interface ProgramOutput {
  readonly stdout: Sink;
  readonly stderr: Sink;
  readonly close?: () => void;
}

/** What this machine supplies to the orders of one step, and what it receives from them. */
export interface LocalEnd {
  /** How long a node may be offline before it starts its order. By default, the same limit applies as during a transfer. */
  readonly offlineMsMax?: number | undefined;
  /** The shell command line to run. */
  readonly line?: string;
  readonly upload?: { readonly path: string; readonly bytes: number; readonly mode?: number | undefined };
  /** Opens the program's stdin. It is called once for each order. */
  readonly input?: () => AsyncIterable<Uint8Array>;
  readonly output?: (node: string) => ProgramOutput;
  readonly download?: { readonly name: string; readonly directoryOf: (node: string) => string };
  /** Derives the order's outcome from the program's exit code. */
  readonly judge?: (exitCode: number | undefined) => Omit<Verdict, 'path'> | undefined;
}

/** The connection to the node for one order. */
export interface Exchange {
  readonly node: string;
  readonly channel: Channel;
  /** Waits until this order may transfer files. */
  readonly waitForTransferSlot: () => Promise<void>;
  readonly reportProgress: (bytes: number, totalBytes: number) => void;
  /** Reports an error from background work, such as sending stdin. */
  readonly fail: (error: unknown) => void;
}

/** Removes write permission for group and others: a node must not decide who may change files on this machine. */
const downloadModeMask = 0o755;

const sendInput = async (
  input: AsyncIterable<Uint8Array>,
  channel: Channel,
  hasExited: () => boolean,
): Promise<void> => {
  for await (const bytes of input) {
    if (hasExited()) return;
    await sendBytes(channel, 'data', bytes);
  }
  if (!hasExited()) await sendNote(channel, { kind: 'input_end' });
};

/** Receives a download, and returns its local path. The file name comes from the request, never from the node. */
const receiveDownload = async (
  { name, directoryOf }: NonNullable<LocalEnd['download']>,
  totalBytes: number,
  { node, channel, waitForTransferSlot, reportProgress }: Exchange,
): Promise<string> => {
  const directory = directoryOf(node);
  const path = join(directory, name);
  const shownPath = `${path} on the caller's machine`;
  let staging: Staging | undefined;
  reportProgress(0, totalBytes);
  await waitForTransferSlot();
  try {
    mkdirSync(directory, { recursive: true });
    checkNoMounts(path, shownPath);
    // The files arrive in a temporary directory, and are moved into place only when they are complete.
    staging = new Staging(directory);
    staging.checkSpace(totalBytes, shownPath);
    await sendNote(channel, { kind: 'ready' });
    await receiveTree(channel, staging.path, {
      modeMask: downloadModeMask,
      progress: (bytes) => reportProgress(bytes, Math.max(bytes, totalBytes)),
    });
    const replaceExisting = true;
    await staging.commit(name, replaceExisting, shownPath);
    return path;
  } catch (error) {
    throw fileProblem(`cannot write ${shownPath}`, error);
  } finally {
    staging?.remove();
  }
};

/** Goes through the phases of one order. Afterwards, the caller must keep the channel open until the order has a result. */
export const exchangeWithNode = async (end: LocalEnd, exchange: Exchange): Promise<void> => {
  const { line, upload, input, download, judge } = end;
  const { node, channel, waitForTransferSlot, reportProgress, fail } = exchange;
  if (line !== undefined) await sendNote(channel, { kind: 'line', line });
  if (upload !== undefined) {
    const ready = await expectNote(channel, 'ready');
    const nodeHasFiles = ready.isUnchanged === true;
    if (!nodeHasFiles) {
      await waitForTransferSlot();
      await sendTree(channel, upload.path, {
        mode: upload.mode,
        progress: (bytes) => reportProgress(bytes, upload.bytes),
      });
    }
  }

  // Stdin is sent in the background, while the loop below receives.
  let hasExited = false;
  if (input !== undefined) sendInput(input(), channel, () => hasExited).catch(fail);
  // With nothing to receive, the node expects no verdict.
  if (end.output === undefined && download === undefined) return;

  const output = end.output?.(node);
  let downloadedPath: string | undefined;
  try {
    for (;;) {
      const message = await channel.receive();
      if (message.type !== 'note' && output !== undefined) {
        const stream = message.type === 'data' ? 'stdout' : 'stderr';
        for (const part of message.parts) await output[stream](part);
        continue;
      }
      const expectsDownload = download !== undefined && downloadedPath === undefined;
      // `readNote` throws unless the message is a note of one of the listed kinds.
      const note = expectsDownload ? readNote(message, 'exit', 'size') : readNote(message, 'exit');
      if (note.kind === 'exit') {
        hasExited = true;
        const outcome = judge?.(note.exitCode);
        const verdict = downloadedPath === undefined ? outcome : { ...outcome, path: downloadedPath };
        return await sendNote(channel, { kind: 'verdict', ...verdict });
      }
      if (download !== undefined) downloadedPath = await receiveDownload(download, note.bytes, exchange);
    }
  } finally {
    output?.close?.();
  }
};
