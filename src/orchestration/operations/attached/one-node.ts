/**
 * Runs a shell line or a download on one node, and waits for the result. The work is attached: its files, input and output are streamed
 * between the node and this process. A `LocalEnd` is this process's side: its local paths and streams.
 */
import { randomBytes } from 'node:crypto';
import { basename, resolve } from 'node:path';
import { FuturestoreError } from '../../../protocol/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import { nodeRecordKey } from '../../../protocol/keys/index.ts';
import { nodesIn } from '../../plans/records/index.ts';
import type { Attachment, FileContent, ProgramWork, ScriptWork } from '../../plans/model/index.ts';
import type { WorkLimits } from '../../plans/engine/index.ts';
import { checksumOf } from '../../work/index.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { cancelRun } from '../runs/cancel.ts';
import type { RunAddress } from '../runs/followed-run.ts';
import { startWork } from '../runs/start.ts';
import { signedProgram } from '../work/signed-work.ts';
import type { Signer } from '../work/signed-work.ts';
import { callerKeyOf, checkNodePath, downloadName, localContent } from './attached-work.ts';
import type { AttachedWork } from './attached-work.ts';
import type { LocalEnd, ProgramOutput } from './local-end.ts';
import type { OrderEnding } from './served-run.ts';

export interface NodeRequest extends Pick<LocalEnd, 'offlineMsMax'> {
  /** The exact name. */
  readonly node: string;
  /** The run's name in the history. */
  readonly name?: string;
  readonly description?: string;
  /** The order may run alongside the node's other orders. */
  readonly parallel?: boolean;
  readonly limits?: WorkLimits;
  readonly signer?: Signer;
  /** Cancels the run. */
  readonly signal?: AbortSignal;
}

/** `exitCode` is absent unless a program has run to its end. */
export interface NodeOutcome extends RunAddress, OrderEnding {}

const cancelled = (): FuturestoreError => new FuturestoreError('CANCELLED', 'the order was cancelled');

/** Starts a run with one order, and resolves as soon as the store has its result. */
export const runOnNode = async (
  context: OperationContext,
  { work, end: localEnd }: AttachedWork<ProgramWork>,
  request: NodeRequest,
): Promise<NodeOutcome> => {
  const { client, timeoutMs } = context;
  const {
    node,
    name = work.kind,
    description,
    parallel,
    limits = {},
    signer,
    signal,
    offlineMsMax,
  } = request;
  // Read only this node's record. A name that is not a valid key segment cannot have one.
  const nodeRecord = isSegment(node) ? await client.get(nodeRecordKey(node), { timeoutMs }) : undefined;
  const unsignedWork = parallel ? { ...work, parallel } : work;
  const orderedWork = signer === undefined ? unsignedWork : await signedProgram(unsignedWork, [node], signer);
  if (signal?.aborted === true) throw cancelled();

  const knownNodes = nodesIn(nodeRecord === undefined ? [] : [nodeRecord]);
  const targets = { nodes: [node], known: knownNodes };
  const startedRun = await startWork(context, targets, {
    name,
    description,
    work: orderedWork,
    limits,
    end: { ...localEnd, offlineMsMax },
  });
  const { plan, run, served: streamServer } = startedRun;
  if (streamServer === undefined) throw new OrchestrationError('invalid_request', 'the work is not attached');

  // On abort, stopping the stream server rejects `firstOrderEnding`. The catch block then cancels the run.
  const stop = (): void => void streamServer.stop();
  signal?.addEventListener('abort', stop);
  try {
    signal?.throwIfAborted();
    const { outcome, cause, exitCode } = await streamServer.firstOrderEnding;
    return {
      plan,
      run,
      outcome,
      ...(cause !== undefined && { cause }),
      ...(exitCode !== undefined && { exitCode }),
    };
  } catch (error) {
    if (!signal?.aborted) throw error;
    await cancelRun(context, { plan, run });
    throw cancelled();
  } finally {
    signal?.removeEventListener('abort', stop);
    await streamServer.stop();
  }
};

export interface ShellRequest extends NodeRequest, Omit<ProgramOutput, 'close'> {
  /** Describes the line. It is the run's title, and everyone who may read the run sees it. */
  readonly label: string;
  /** For /bin/sh. It travels only in the encrypted stream, so it may hold secrets. */
  readonly line: string;
  /** A file or directory to upload before the line runs. It will be owned by `runAs`. */
  readonly files?: { readonly source: string; readonly destination: string };
  /** It may stay open after the program has exited. */
  readonly stdin?: AsyncIterable<Uint8Array>;
  /** Derives the order's outcome from the program's exit code. */
  readonly judge?: LocalEnd['judge'];
  readonly runAs?: string;
}

/**
 * Wraps the line as a script. `work` goes into the order, and has only the script's checksum. `saltedLine` is the text to stream: it starts
 * with a random comment, so that the checksum reveals no secrets.
 */
const shellWork = (
  { label, line, runAs }: Pick<ShellRequest, 'label' | 'line' | 'runAs'>,
  attachment: Attachment,
): { readonly work: ScriptWork; readonly saltedLine: string } => {
  if (line.includes('\0'))
    throw new OrchestrationError('invalid_request', 'the shell line has a NUL character');
  const saltedLine = `# ${randomBytes(16).toString('hex')}\n${line}`;
  const work: ScriptWork = {
    kind: 'script',
    name: 'shell',
    arguments: [],
    sum: checksumOf(Buffer.from(saltedLine)),
    label,
    ...(runAs !== undefined && { runAs }),
    // The flag `line` makes the node expect the script's text on the stream.
    attached: { ...attachment, line: true },
  };
  return { work, saltedLine };
};

/** The upload's checksum and size. Like scp, it fails if an entry cannot be copied, because Bolt would not show a warning. */
const describeUpload = async (path: string): Promise<FileContent> => {
  const { content, skipped } = await localContent(path);
  if (skipped.count > 0) throw new OrchestrationError('invalid_request', `cannot upload ${skipped.text}`);
  return content;
};

/** Runs a shell line. The node must accept orders of kind `script`. The line, its input and its output are never stored. */
export const runShell = async (context: OperationContext, request: ShellRequest): Promise<NodeOutcome> => {
  const { files, stdin, stdout, stderr, judge } = request;
  if (files !== undefined) checkNodePath('destination', files.destination);
  const uploadPath = resolve(files?.source ?? '');
  const upload = files && {
    name: basename(uploadPath),
    destination: files.destination,
    content: await describeUpload(uploadPath),
  };
  // The order announces which streams the node should use. With `raw`, the output goes only to this process.
  const { work, saltedLine } = shellWork(request, {
    caller: await callerKeyOf(context),
    raw: true,
    ...(stdin && { input: true }),
    ...(upload && { upload }),
  });
  // The local end supplies those streams.
  const end: LocalEnd = {
    line: saltedLine,
    output: () => ({ stdout, stderr }),
    ...(stdin && { input: () => stdin }),
    ...(upload && { upload: { path: uploadPath, bytes: upload.content.bytes } }),
    ...(judge && { judge }),
  };
  return runOnNode(context, { work, end }, request);
};

export interface DownloadRequest extends NodeRequest, Pick<ShellRequest, 'label' | 'runAs'> {
  /** A relative path starts at the user's home directory. */
  readonly source: string;
  readonly directory: string;
}

/** Saves the source under its own name in `directory`. Like `runShell`, it sends an order of kind `script`, not `file`. */
export const downloadFrom = async (
  context: OperationContext,
  request: DownloadRequest,
): Promise<NodeOutcome> => {
  const { source, directory } = request;
  const download = { name: downloadName(source), directoryOf: () => resolve(directory) };
  const attached = { caller: await callerKeyOf(context), download: source };
  // The download is attached to an empty script.
  const { work, saltedLine } = shellWork({ ...request, line: '' }, attached);
  return runOnNode(context, { work, end: { line: saltedLine, download } }, request);
};
