/** Fetches what nodes are chosen by beside their cards, as soon as somebody chooses by it. */
import { randomBytes } from 'node:crypto';
import { deleteOperation, resolveOperation } from '../../client/index.ts';
import {
  classesIn,
  groupKey,
  groupsIn,
  nodeClassesKey,
  puppetDbAnswerKey,
  puppetDbQueryKey,
  readChosenNodes,
  selectNodes,
} from '../../orchestration/plans/index.ts';
import type { FurtherFacts, KnownNode, Wanted } from '../../orchestration/plans/index.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { hasErrorCode } from '../member-changes.ts';
import { visible } from '../output.ts';
import { listAll } from '../wait-facts.ts';
import { knownNodes } from './known-nodes.ts';
import { readNodeFile } from './node-files.ts';

export const readGroups = async (
  client: VerbClient,
  timeoutMs: number,
): Promise<ReadonlyMap<string, readonly string[]>> => {
  return groupsIn(await listAll(client, groupKey('*'), { timeoutMs, values: true }));
};

interface Asking {
  readonly client: VerbClient;
  readonly workingDirectory: string;
  readonly timeoutMs: number;
}

/** The nodes that PuppetDB names, or why it has named none. `futurestore puppetdb` asks it, because only that has a certificate for it. */
const askPuppetDb = async (
  client: VerbClient,
  query: string,
  timeoutMs: number,
): Promise<readonly string[] | string> => {
  const key = puppetDbQueryKey(randomBytes(6).toString('hex'));
  const answerKey = puppetDbAnswerKey(key) ?? '';
  await client.batch([resolveOperation(key, query, { ttlMs: timeoutMs })], { timeoutMs });
  try {
    const { futures } = await client.await({ anyOf: [[answerKey]] }, { timeoutMs });
    const read = readChosenNodes(futures[0]?.value ?? new Uint8Array());
    return read.ok ? (read.value.nodes ?? read.value.problem ?? []) : read.problem;
  } catch (error) {
    if (!hasErrorCode(error, 'TIMED_OUT')) throw error;
    return 'nobody has asked PuppetDB: that is done by futurestore puppetdb, which does not answer or is of an older version';
  } finally {
    for (const done of [answerKey, key])
      await client.batch([deleteOperation(done)], { timeoutMs }).catch(() => undefined);
  }
};

/** `before`, with what is wanted. The paths of files begin in the working directory. */
export const withWanted = async (
  { client, timeoutMs, workingDirectory }: Asking,
  before: FurtherFacts,
  wanted: readonly Wanted[],
): Promise<FurtherFacts> => {
  const kinds = new Set(wanted.map(({ kind }) => kind));
  const answers = new Map(before.answers);
  const files = new Map(before.files);
  for (const one of wanted)
    if (one.kind === 'answer') answers.set(one.query, await askPuppetDb(client, one.query, timeoutMs));
    else if (one.kind === 'file') files.set(one.path, readNodeFile(one.path, workingDirectory));
  return {
    ...before,
    answers,
    files,
    ...(kinds.has('groups') && { groups: await readGroups(client, timeoutMs) }),
    ...(kinds.has('classes') && {
      classes: classesIn(await listAll(client, nodeClassesKey('*'), { timeoutMs, values: true })),
    }),
  };
};

type Surroundings = Pick<CommandEnvironment, 'workingDirectory' | 'stderr'>;

interface Choice {
  readonly nodes: readonly KnownNode[];
  readonly timeoutMs: number;
  /** What is known already. */
  readonly further?: FurtherFacts;
}

/** The nodes that somebody has typed: at least one, in the order in which they are named. Throws a UsageError with all mistakes. */
export const selectedNodes = async (
  { workingDirectory, stderr }: Surroundings,
  client: VerbClient,
  specs: readonly string[],
  { nodes, timeoutMs, further = {} }: Choice,
): Promise<readonly string[]> => {
  for (let known = further; ;) {
    const selected = selectNodes(specs, nodes, known);
    if (selected.ok && selected.warning !== undefined)
      stderr.write(`futurestore: ${visible(selected.warning)}\n`);
    if (selected.ok) return selected.nodes;
    if (selected.wanted.length === 0) throw new UsageError(selected.problems.join('; '));
    known = await withWanted({ client, timeoutMs, workingDirectory }, known, selected.wanted);
  }
};

export const chosenAmongAll = async (
  surroundings: Surroundings,
  client: VerbClient,
  specs: readonly string[],
  timeoutMs: number,
): Promise<readonly string[]> => {
  const nodes = await knownNodes(client, timeoutMs);
  return selectedNodes(surroundings, client, specs, { nodes, timeoutMs });
};
