/**
 * Executes an attached order on the node: an order that exchanges input, output or files with its caller, the CLI process that sent it.
 *
 * `link` is the byte stream to the caller, and its `failed` signal aborts if the caller is gone or the order is stopped. `channel` divides
 * that stream into data and control messages, called notes. The caller's last note is its verdict, which can override the order's outcome.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { isOk, type OrderResult } from '../../../orchestration/plans/model/index.ts';
import {
  Channel,
  expectNote,
  readNote,
  sendBytes,
  sendNote,
  TransferError,
} from '../../../orchestration/transfer/index.ts';
import type { Verdict } from '../../../orchestration/transfer/index.ts';
import { accountOf, asUser, ownerOf } from '../other-user.ts';
import { fifos, makeFifos } from '../pipe.ts';
import { failedResultOf, runnerFiles } from '../task.ts';
import type { RunnerAttachment, Command, ProgramStreams } from '../task.ts';
import { CallerLink } from './caller-link.ts';
import { InputPipe } from './input-pipe.ts';
import { receiveUpload, sendDownload } from './node-files.ts';
import type { Transferred } from './node-files.ts';
import { UploadedDirectories } from './uploaded-directories.ts';

interface AttachedOrder {
  /** The order's working directory, `orders/ID` in the relay's state directory. */
  readonly directory: string;
  /** What the order exchanges with its caller. */
  readonly attached: RunnerAttachment;
  /** The program to run. Undefined if the order only transfers files. */
  readonly command: Command | undefined;
  readonly run: (command: Command, streams: ProgramStreams, stop: AbortSignal) => Promise<OrderResult>;
  /** Adds to the order's own output. */
  readonly print: (bytes: Uint8Array) => void;
}

export const carryOutAttached = async (order: AttachedOrder, stop: AbortSignal): Promise<OrderResult> => {
  const link = new CallerLink(order.directory, stop);
  try {
    if (order.command !== undefined) makeFifos(order.directory, order.command, order.attached.input);
    await link.connected();
    return await exchange(order, link);
  } catch (error) {
    return failedResultOf(error);
  } finally {
    await link.close();
  }
};

/** Appends the shell line that the caller sends to the command's arguments. The order contains only the line's checksum. */
const withShellLine = async (command: Command, sum: string, channel: Channel): Promise<Command> => {
  const { line } = await expectNote(channel, 'line');
  if (createHash('sha256').update(line).digest('hex') !== sum)
    throw new TransferError('the shell line does not match the checksum in the order');
  // The caller puts a comment and a newline before the shell line, only to salt the checksum.
  const withoutSalt = line.slice(line.indexOf('\n') + 1);
  return { ...command, arguments: [...command.arguments, withoutSalt] };
};

/**
 * Reads the caller's messages up to the verdict, and passes data to the program's input. Input that the program does not read is discarded.
 * `onReady` is called when the caller can receive a download.
 */
const readUntilVerdict = async (
  channel: Channel,
  input: InputPipe | undefined,
  onReady: () => void,
): Promise<Verdict> => {
  for (;;) {
    const message = await channel.receive();
    if (message.type === 'data') {
      for (const part of message.parts) await input?.write(part);
      continue;
    }
    const note = readNote(message, 'input_end', 'ready', 'verdict');
    if (note.kind === 'verdict') return note;
    if (note.kind === 'ready') onReady();
    if (note.kind === 'input_end') input?.end();
  }
};

/** Reads the caller's messages in the background. `whenReady` resolves when the caller can receive a download, or has sent its verdict. */
const listenToCaller = (
  channel: Channel,
  input: InputPipe | undefined,
  link: CallerLink,
): { readonly verdict: Promise<Verdict>; readonly whenReady: () => Promise<unknown> } => {
  // The controller cancels nothing. It serves as an event that fires once.
  const readyEvent = new AbortController();
  const announceReady = (): void => readyEvent.abort();
  const verdict = readUntilVerdict(channel, input, announceReady);
  const whenReady = (): Promise<unknown> => Promise.race([once(readyEvent.signal, 'abort'), verdict]);
  verdict.catch((error: unknown) => link.fail(error));
  return { verdict, whenReady };
};

/** Sends the program's output to the caller. Send errors are ignored, because a failed link already stops the program. */
const outputToCaller = (channel: Channel): ProgramStreams['raw'] => {
  const senderOf = (type: 'data' | 'stderr') => (bytes: Uint8Array) =>
    sendBytes(channel, type, bytes).catch(() => undefined);
  return { stdout: senderOf('data'), stderr: senderOf('stderr') };
};

/** What an upload records on disk, for `receiveUpload`. */
const uploadBookkeeping = ({ directory: orderDirectory, command }: AttachedOrder) => {
  const relayStateDirectory = join(orderDirectory, '..', '..');
  return {
    // Records the upload's temporary directory, so that the relay can remove it if this process dies.
    recordStagingPath: (path: string): void =>
      writeFileSync(join(orderDirectory, runnerFiles.staging), path, { flush: true }),
    // An upload without a program remembers the directories that it creates, so that repeating it updates them.
    uploaded: command === undefined ? new UploadedDirectories(relayStateDirectory) : undefined,
  };
};

/** The account whose files the order transfers, if its program runs as another user than the relay. */
const accountForTransfer = ({
  attached,
  command,
}: AttachedOrder): ReturnType<typeof accountOf> | undefined => {
  const hasTransfer = attached.upload !== undefined || attached.download !== undefined;
  const user = command?.runAs?.user;
  return hasTransfer && user !== undefined ? accountOf(user) : undefined;
};

/** An order is a plain upload, a plain download, or a program that may have both. Each skips the phases below that it does not need. */
const exchange = async (order: AttachedOrder, link: CallerLink): Promise<OrderResult> => {
  const { attached } = order;
  const { lineSum, upload, download, directories: allowedDirectories } = attached;
  const channel = new Channel(link);
  const context = { channel, signal: link.failed, directories: allowedDirectories };

  // 1. Receive the shell line.
  let { command } = order;
  if (command !== undefined && lineSum !== undefined)
    command = await withShellLine(command, lineSum, channel);

  // 2. Receive the upload.
  const programUser = accountForTransfer(order);
  let lastTransfer: Transferred | undefined;
  if (upload !== undefined) {
    const bookkeeping = uploadBookkeeping(order);
    const owner = upload.owner === undefined ? programUser : ownerOf(upload.owner);
    lastTransfer = await receiveUpload(upload, { ...context, owner, ...bookkeeping });
    // A plain upload is complete once the files are in place, so it needs no verdict.
    if (command === undefined) return reportTransfer(lastTransfer, order);
  }

  // 3. Run the program. With `raw`, its output goes to the caller instead of the node's disk.
  const input = attached.input ? new InputPipe(join(order.directory, fifos.stdin)) : undefined;
  const { verdict, whenReady } = listenToCaller(channel, input, link);
  let programResult: OrderResult | undefined;
  if (command !== undefined) {
    const raw = attached.raw ? outputToCaller(channel) : undefined;
    const streams = { input: input?.readDescriptor, raw };
    programResult = await order.run(command, streams, link.failed).finally(() => input?.close());
    // A caller that receives nothing sends no verdict. If the link has failed, continue to phase 5, which reports that failure.
    const callerReceivesNothing = raw === undefined && download === undefined;
    if (callerReceivesNothing && !link.failed.aborted) return programResult;
  }

  // 4. Send the download.
  const hasProgramFailed = programResult !== undefined && !isOk(programResult.outcome);
  if (download !== undefined && !hasProgramFailed)
    lastTransfer = await asUser(programUser, () => {
      const source = resolve(programUser?.home ?? homedir(), download);
      return sendDownload(source, context, whenReady);
    });

  // 5. Report the exit, to which the caller replies with its verdict.
  const exitCode = programResult?.exitCode;
  try {
    await sendNote(channel, { kind: 'exit', ...(exitCode !== undefined && { exitCode }) });
    const callerVerdict = await verdict;
    if (programResult !== undefined) return finalProgramResult(programResult, lastTransfer, callerVerdict);
    if (lastTransfer === undefined) throw new TransferError('the order has no work');
    return reportTransfer(withSavedPath(lastTransfer, callerVerdict), order);
  } catch (error) {
    return { ...programResult, ...failedResultOf(error) };
  }
};

/** Applies the transfer's problems and the caller's verdict to the program's result. A verdict cannot turn a failure into a success. */
const finalProgramResult = (
  programResult: OrderResult,
  transfer: Transferred | undefined,
  { outcome, cause }: Verdict,
): OrderResult => {
  // A download that has skipped files fails the order, as with scp. Bolt shows no output of a successful copy, so nobody would notice.
  const skippedFiles = Number(transfer?.data?.['skipped'] ?? 0);
  if (transfer !== undefined && skippedFiles > 0)
    return { ...programResult, outcome: 'failed', cause: transfer.text };
  const result = { ...programResult };
  if (outcome !== undefined && isOk(programResult.outcome)) result.outcome = outcome;
  if (cause !== undefined) result.cause = cause;
  return result;
};

/** Adds the path at which the caller has saved the download. */
const withSavedPath = (download: Transferred, { path }: Verdict): Transferred => ({
  ...download,
  data: { ...download.data, ...(path !== undefined && { path }) },
});

/** Prints the summary of a plain upload or download as the order's output, and returns the order's result. */
const reportTransfer = ({ text, ...result }: Transferred, { print }: AttachedOrder): OrderResult => {
  const line = Buffer.from(`${text}\n`);
  print(line);
  return { ...result, runs: [], output: { text: line.toString(), bytes: line.length } };
};
