/**
 * Prepares attached work: work that exchanges files, input or output with this process (the caller), which must stay connected. It has two
 * halves: the `work` that goes into the order, and the local `end` that supplies and receives the data.
 */
import { existsSync, realpathSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import {
  nodePathDescription,
  isDownloadDirectory,
  isNodePath,
  lastPathSegment,
  type CommandWork,
  type FileContent,
  type FileWork,
  type ScriptWork,
  type Step,
  type UploadWork,
  type Work,
} from '../../plans/model/index.ts';
import { treeContentOf, EntryReport, isSameContent, TransferError } from '../../transfer/index.ts';
import { taskPlacesOf } from '../../work/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import type { LocalEnd } from './local-end.ts';

export interface AttachedWork<Kind extends Work = Work> {
  readonly work: Kind;
  readonly end: LocalEnd;
}

const invalid = (message: string): OrchestrationError => new OrchestrationError('invalid_request', message);

/** The key by which nodes recognise this process as the order's caller. Throws if the process cannot serve attached work. */
export const callerKeyOf = async ({ client, isDetached }: OperationContext): Promise<string> => {
  if (isDetached === true)
    throw invalid('files, input and raw output need this command to keep running: remove --no-wait');
  const key = await client.callerKey?.();
  if (key === undefined) throw invalid('files, input and raw output need a client that supports streams');
  return key;
};

export const checkNodePath = (what: string, path: string): void => {
  if (!isNodePath(path)) throw invalid(`the ${what} ${JSON.stringify(path)} must be ${nodePathDescription}`);
};

/** Reads a local file or directory in full, to compute its checksum and size. */
export const localContent = async (
  path: string,
  mode?: number,
): Promise<{ readonly content: FileContent; readonly skipped: EntryReport }> => {
  if (basename(path) === '') throw invalid('the root directory cannot be uploaded');
  const skipped = new EntryReport();
  const content = await treeContentOf(path, { skipped: skipped.add, mode }).catch((error: unknown) => {
    throw error instanceof TransferError ? invalid(error.message) : error;
  });
  return { content, skipped };
};

/** A node's subdirectory for downloads, as in Bolt. The name is escaped, so that it cannot be `..` or contain a slash. */
export const nodeDirectory = (directory: string, node: string): string =>
  join(directory, encodeURIComponent(node).replace(/^\./, '%2E'));

export const downloadName = (source: string): string => {
  const name = lastPathSegment(source);
  if (['', '.', '..'].includes(name))
    throw invalid(`the source ${JSON.stringify(source)} must end with a name`);
  return name;
};

/** Prepares an upload or a download. Local paths are resolved from `directory`. */
export const attachTransfer = async (
  context: OperationContext,
  work: FileWork,
  directory: string,
): Promise<AttachedWork<FileWork>> => {
  const attached = { caller: await callerKeyOf(context) };
  if (work.action === 'download') {
    checkNodePath('source', work.source);
    const directoryOf = (node: string): string => nodeDirectory(resolve(directory, work.destination), node);
    return {
      work: { ...work, attached },
      end: { download: { name: downloadName(work.source), directoryOf } },
    };
  }
  checkNodePath('destination', work.destination);
  const path = resolve(directory, work.source);
  const mode = work.mode === undefined ? undefined : Number.parseInt(work.mode, 8);
  const { content, skipped } = await localContent(path, mode);
  if (skipped.count > 0) warn(context, `skipped ${skipped.text}`);
  // Work from an earlier run already has the checksum that its source had then.
  if (work.content !== undefined && !isSameContent(work.content, content))
    throw invalid(`${work.source} has changed since the run started: start a new run`);
  return { work: { ...work, content, attached }, end: { upload: { path, bytes: content.bytes, mode } } };
};

/** Prepares a command or script whose stdin comes from this process (`input`), or whose output goes to it unchanged (`raw`). */
export const attachProgram = async <Kind extends CommandWork | ScriptWork>(
  context: OperationContext,
  work: Kind,
  end: Pick<LocalEnd, 'input' | 'output' | 'judge'>,
): Promise<AttachedWork<Kind>> => {
  const attached = {
    caller: await callerKeyOf(context),
    ...(end.input !== undefined && { input: true }),
    ...(end.output !== undefined && { raw: true }),
  };
  return { work: { ...work, attached }, end };
};

const isInside = (path: string, directory: string): boolean =>
  existsSync(directory) && `${realpathSync(path)}/`.startsWith(join(realpathSync(directory), '/'));

/** Refuses a stored upload source outside the project. Otherwise anyone who may write a run could make this machine send any file. */
const checkStoredSource = (step: string, { source, content }: UploadWork, directory: string): void => {
  const path = resolve(directory, source);
  if (content === undefined) throw invalid(`step ${step} has no checksum of its source: start a new run`);
  // A missing source is reported later, when it is read.
  if (!existsSync(path)) return;
  if (isInside(path, directory)) return;
  const { modulepath } = taskPlacesOf(/* modulepath */ undefined, directory);
  const isInModule = modulepath.some((modules) => isInside(path, modules));
  if (!isInModule)
    throw invalid(
      `step ${step} uploads ${JSON.stringify(source)}, which is outside the working directory and the module path: start a new run`,
    );
};

/** Attaches a file transfer step of a plan. With `isStored`, the step comes from an earlier run, so its local paths are not trusted. */
export const attachStep = (
  context: OperationContext,
  { name, line, work }: Step,
  isStored: boolean,
): Promise<AttachedWork> => {
  const { directory } = context.source;
  // An ad hoc step comes from no plan file, so it has no line number. Only a plan's file transfers can be attached from the step alone.
  const isAdHoc = line === 0;
  if (work.kind !== 'file' || isAdHoc)
    throw invalid(
      'work with files, input or raw output cannot be repeated from its run: enter the command again',
    );
  if (directory === undefined)
    throw invalid(
      `step ${name} needs the files of the machine that runs the plan: use futurestore plan run or plan resume in the plan's project`,
    );
  if (work.action === 'upload') {
    if (isStored) checkStoredSource(name, work, directory);
    return attachTransfer(context, work, directory);
  }
  if (!isDownloadDirectory(work.destination))
    throw invalid(`step ${name} would download outside of downloads/`);
  return attachTransfer(context, work, join(directory, 'downloads'));
};
