/** The files of a script or a task: those sent with the order, and those in the node's modules. The order has their checksums. */
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import {
  jsonText,
  knownTaskOf,
  patchTask,
  readSent,
  readSentModes,
  sentModesName,
  taskValues,
  taskWorkOf,
} from '../../orchestration/plans/index.ts';
import type { KnownTask, Order, ScriptWork, Sent, TaskWork } from '../../orchestration/plans/index.ts';
import { inOwnModule, checksumOf } from '../../orchestration/work/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { NodeTasks } from './node-tasks.ts';
import type { ModuleFile } from './puppet-server.ts';

export interface OrderFiles {
  /** By name, or by the path from the module on. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** The permission bits of those files whose bits are known. */
  readonly modes: ReadonlyMap<string, number>;
  readonly secrets: NonNullable<Sent['parameters']>;
}

export const noFiles: OrderFiles = { files: new Map(), modes: new Map(), secrets: {} };

const fileAt = async (path: string): Promise<readonly ModuleFile[]> => {
  try {
    return [{ content: await readFile(path), mode: (await stat(path)).mode }];
  } catch {
    return [];
  }
};

const modesIn = (sent: Sent['files']): Readonly<Record<string, number>> => {
  const encoded = sent[sentModesName];
  if (encoded === undefined) return {};
  const read = readSentModes(Buffer.from(encoded, 'base64'));
  if (!read.ok) throw new FuturestoreError('DATA_DAMAGED', read.problem);
  return read.value;
};

interface Sources {
  /** What was sent, decrypted. */
  readonly text: string | undefined;
  /** Whether a task may bring its files. Otherwise they must be in the modules of the node, or of its Puppet server. */
  readonly takesFiles: boolean;
  /** Directories with modules. */
  readonly modulepath: readonly string[];
  readonly tasks: Pick<NodeTasks, 'answer' | 'files'>;
}

const inOrder = (sums: TaskWork['sums']): readonly (readonly [string, string])[] =>
  Object.entries(sums).toSorted(([a], [b]) => (a < b ? -1 : 1));

/**
 * Without the right to bring code, an order can only name a task as the node itself knows it. Otherwise it could run another file of the
 * modules under that name, or give it what the types of its parameters keep out.
 */
const refuseOther = (work: TaskWork, secrets: TaskWork['parameters'], own: KnownTask): void => {
  const { facts, sums } = own;
  const { programs, supportsNoop } = taskWorkOf(own, {});
  const isSame =
    jsonText([programs, supportsNoop, inOrder(sums)]) ===
    jsonText([work.programs, work.supportsNoop, inOrder(work.sums)]);
  if (!isSame)
    throw new FuturestoreError(
      'NOT_FOUND',
      `this node has a different version of the task ${work.name} than the order specifies, and its relay accepts no unsigned scripts: deploy the same version here, or publish the plan again if it is a published one`,
    );
  // The operator's machine may know that a type is optional whose definition this node lacks.
  const unknown = [...(facts.parameters ?? [])].flatMap(([name, one]) =>
    one.unchecked === undefined ? [] : [name],
  );
  const { problems } = taskValues(facts, { ...work.parameters, ...secrets }, unknown);
  if (problems.length > 0) throw new FuturestoreError('INVALID_ARGUMENT', problems.join('; '));
};

export const filesOf = async (
  work: ScriptWork | TaskWork,
  { text, takesFiles, modulepath, tasks }: Sources,
  signal: AbortSignal,
): Promise<OrderFiles> => {
  const sent = text === undefined ? undefined : readSent(text);
  if (sent?.ok === false) throw new FuturestoreError('DATA_DAMAGED', sent.problem);
  const { files: packed = {}, parameters: secrets = {} } = sent?.value ?? {};
  const given = takesFiles ? packed : {};
  let sums = work.kind === 'script' ? { [work.name]: work.sum } : work.sums;
  // Otherwise every upgrade would break the schedules that were made before it.
  const isOwnPatch = work.name === patchTask && Object.keys(given).length === 0;
  if (work.kind === 'task' && (!takesFiles || isOwnPatch)) {
    const { task, problem = '' } = await tasks.answer(work.name, signal);
    const own = task === undefined ? problem : knownTaskOf(work.name, task);
    if (typeof own === 'string') throw new FuturestoreError('NOT_FOUND', own);
    if (isOwnPatch) ({ sums } = own);
    refuseOther({ ...work, sums }, secrets, own);
  }
  const files = new Map<string, Uint8Array>();
  const modes = new Map<string, number>();
  const keep = (name: string, { content, mode }: ModuleFile): void => {
    files.set(name, content);
    if (mode !== undefined) modes.set(name, mode & 0o777);
  };
  const givenModes = modesIn(given);
  const missing = new Set<string>();
  const problems: string[] = [];
  for (const [name, sum] of Object.entries(sums)) {
    const paths = [...modulepath.map((directory) => join(directory, name)), ...inOwnModule(name)];
    const found = Object.hasOwn(given, name)
      ? [
          {
            content: Buffer.from(given[name] ?? '', 'base64'),
            mode: work.kind === 'task' ? givenModes[name] : undefined,
          },
        ]
      : (await Promise.all(paths.map(fileAt))).flat();
    const right = found.find(({ content }) => checksumOf(content) === sum);
    if (right !== undefined) keep(name, right);
    else {
      missing.add(name);
      problems.push(
        found.length === 0
          ? `${name} is not in this node's modules`
          : `${name} does not match the checksum in the order`,
      );
    }
  }
  if (work.kind === 'task' && missing.size > 0)
    for (const [name, file] of await tasks.files(work.name, missing, signal))
      if (checksumOf(file.content) === sums[name]) {
        keep(name, file);
        missing.delete(name);
      }
  if (missing.size > 0) throw new FuturestoreError('NOT_FOUND', problems.join('; '));
  return { files, modes, secrets };
};

/** What the order's work has of these. */
export const hasFiles = (work: Order['work'] | undefined): work is ScriptWork | TaskWork =>
  (work?.kind === 'script' && work.attached?.line === undefined) || work?.kind === 'task';
