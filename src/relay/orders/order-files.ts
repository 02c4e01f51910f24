/** The files of a script or a task: those sent with the order, and those in the node's modules. The order has their checksums. */
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import {
  jsonText,
  sentModesName,
  type Order,
  type ScriptWork,
  type Sent,
  type TaskWork,
} from '../../orchestration/plans/model/index.ts';
import {
  knownTaskOf,
  patchTask,
  readSentPackage,
  readSentModes,
  taskValues,
  taskWorkOf,
  type KnownTask,
  type TaskAnswer,
} from '../../orchestration/plans/records/index.ts';
import { pathsInBundledModule, checksumOf } from '../../orchestration/work/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { NodeTasks } from './node-tasks.ts';
import type { ModuleFile } from './puppet-server.ts';

export interface OrderFiles {
  /** Keyed by a script's name, or by a path that starts with the module's name. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** The permission bits of those files whose bits are known. */
  readonly modes: ReadonlyMap<string, number>;
  /** A task's sensitive parameters. */
  readonly secrets: NonNullable<Sent['parameters']>;
}

export const noFiles: OrderFiles = { files: new Map(), modes: new Map(), secrets: {} };

const readIfPossible = async (path: string): Promise<readonly ModuleFile[]> => {
  try {
    return [{ content: await readFile(path), mode: (await stat(path)).mode }];
  } catch {
    return [];
  }
};

/** The permission bits of the sent files. They arrive as one extra file, `sentModesName`. */
const modesIn = (sent: Sent['files']): Readonly<Record<string, number>> => {
  const encoded = sent[sentModesName];
  if (encoded === undefined) return {};
  const read = readSentModes(Buffer.from(encoded, 'base64'));
  if (!read.ok) throw new FuturestoreError('DATA_DAMAGED', read.problem);
  return read.value;
};

interface Sources {
  /** The decrypted package that came with the order, if any: JSON with files and sensitive parameters. */
  readonly text: string | undefined;
  /** Whether a task may bring its files. Otherwise they must be in the modules of the node, or of its Puppet server. */
  readonly takesFiles: boolean;
  /** Directories with modules. */
  readonly modulepath: readonly string[];
  /** `answer` returns the node's own definition of a task, and `files` fetches a task's files from the Puppet server. */
  readonly tasks: Pick<NodeTasks, 'answer' | 'files'>;
}

const sortedEntries = (sums: TaskWork['sums']): readonly (readonly [string, string])[] =>
  Object.entries(sums).toSorted(([a], [b]) => (a < b ? -1 : 1));

/** What defines a version of a task, as a string that can be compared. */
const definitionText = ({ programs, supportsNoop, sums }: TaskWork): string =>
  jsonText([programs, supportsNoop, sortedEntries(sums)]);

/**
 * Throws unless the order matches the node's own definition of the task. An order that may not bring code could otherwise run another
 * module file under the task's name, or pass parameters that the task's types forbid.
 */
const checkMatchesLocalTask = (
  work: TaskWork,
  secrets: TaskWork['parameters'],
  localTask: KnownTask,
): void => {
  const { facts: metadata } = localTask;
  const localWork = taskWorkOf(localTask, {});
  if (definitionText(work) !== definitionText(localWork))
    throw new FuturestoreError(
      'NOT_FOUND',
      `this node has a different version of the task ${work.name} than the order specifies, and its relay accepts no unsigned scripts: deploy the same version here, or publish the plan again if it is a published one`,
    );
  // Don't require parameters whose type this node cannot check: the operator's machine may know that the type is optional.
  const uncheckedNames = [...(metadata.parameters ?? [])]
    .filter(([, parameter]) => parameter.unchecked !== undefined)
    .map(([name]) => name);
  const { problems } = taskValues(metadata, { ...work.parameters, ...secrets }, uncheckedNames);
  if (problems.length > 0) throw new FuturestoreError('INVALID_ARGUMENT', problems.join('; '));
};

/** Throws if the node has no usable task of this name. */
const parseLocalTask = (name: string, { task, problem = '' }: TaskAnswer): KnownTask => {
  if (task === undefined) throw new FuturestoreError('NOT_FOUND', problem);
  const taskOrProblem = knownTaskOf(name, task);
  if (typeof taskOrProblem === 'string') throw new FuturestoreError('NOT_FOUND', taskOrProblem);
  return taskOrProblem;
};

const parsePackage = (text: string | undefined): Sent => {
  if (text === undefined) return { files: {} };
  const read = readSentPackage(text);
  if (!read.ok) throw new FuturestoreError('DATA_DAMAGED', read.problem);
  return read.value;
};

/** Collects the files whose content has the expected checksum. */
class FileCollector {
  readonly files = new Map<string, Uint8Array>();
  readonly modes = new Map<string, number>();
  readonly #checksums: TaskWork['sums'];

  constructor(checksums: TaskWork['sums']) {
    this.#checksums = checksums;
  }

  addFirstMatching(name: string, candidates: readonly ModuleFile[]): void {
    const file = candidates.find(({ content }) => checksumOf(content) === this.#checksums[name]);
    if (file === undefined) return;
    this.files.set(name, file.content);
    if (file.mode !== undefined) this.modes.set(name, file.mode & 0o777);
  }

  missingNames(): Set<string> {
    return new Set(Object.keys(this.#checksums).filter((name) => !this.files.has(name)));
  }
}

/**
 * Finds each file whose checksum the order lists: among the sent files, or else in the node's modules, or else on its Puppet server. Throws
 * if a file is missing or differs.
 */
export const filesOf = async (
  work: ScriptWork | TaskWork,
  { text, takesFiles, modulepath, tasks }: Sources,
  signal: AbortSignal,
): Promise<OrderFiles> => {
  const sentPackage = parsePackage(text);
  const secrets = sentPackage.parameters ?? {};
  const sentFiles = takesFiles ? sentPackage.files : {};

  let checksums = work.kind === 'script' ? { [work.name]: work.sum } : work.sums;
  const isBuiltInPatchTask = work.name === patchTask && Object.keys(sentFiles).length === 0;
  const mustMatchLocalTask = isBuiltInPatchTask || !takesFiles;
  if (work.kind === 'task' && mustMatchLocalTask) {
    const localTask = parseLocalTask(work.name, await tasks.answer(work.name, signal));
    // The patch task changes with the relay's version. With the order's checksums, every upgrade would break existing schedules.
    if (isBuiltInPatchTask) checksums = localTask.sums;
    checkMatchesLocalTask({ ...work, sums: checksums }, secrets, localTask);
  }

  // Look among the sent files and the node's modules.
  const collector = new FileCollector(checksums);
  const sentModes = modesIn(sentFiles);
  const problems = new Map<string, string>();
  for (const name of Object.keys(checksums)) {
    let candidates: readonly ModuleFile[];
    if (Object.hasOwn(sentFiles, name)) {
      const content = Buffer.from(sentFiles[name] ?? '', 'base64');
      candidates = [{ content, mode: work.kind === 'task' ? sentModes[name] : undefined }];
    } else {
      const paths = [...modulepath.map((directory) => join(directory, name)), ...pathsInBundledModule(name)];
      candidates = (await Promise.all(paths.map(readIfPossible))).flat();
    }
    collector.addFirstMatching(name, candidates);
    if (candidates.length === 0) problems.set(name, `${name} is not in this node's modules`);
    else if (!collector.files.has(name))
      problems.set(name, `${name} does not match the checksum in the order`);
  }

  // Ask the Puppet server for the rest.
  const missingLocally = collector.missingNames();
  if (work.kind === 'task' && missingLocally.size > 0) {
    const serverFiles = await tasks.files(work.name, missingLocally, signal);
    for (const [name, file] of serverFiles) collector.addFirstMatching(name, [file]);
  }
  const missing = [...collector.missingNames()];
  if (missing.length > 0)
    throw new FuturestoreError('NOT_FOUND', missing.map((name) => problems.get(name)).join('; '));
  return { files: collector.files, modes: collector.modes, secrets };
};

/** Tasks and scripts need files, except a script that is only a command line, which the caller sends through a stream. */
export const hasFiles = (work: Order['work'] | undefined): work is ScriptWork | TaskWork =>
  (work?.kind === 'script' && work.attached?.line === undefined) || work?.kind === 'task';
