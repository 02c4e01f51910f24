/**
 * Selects nodes. Groups, classes, PuppetDB answers and files are fetched only if a selector needs them.
 *
 * A selection that lacks such data fails with a list of what is `wanted`. That is fetched into `SelectorData`, and the selection is
 * retried.
 */
import { randomBytes } from 'node:crypto';
import { deleteOperation, resolveOperation } from '../../../client/index.ts';
import { hasErrorCode } from '../../../protocol/index.ts';
import { classesIn, groupsIn, readChosenNodes } from '../../plans/records/index.ts';
import {
  groupKey,
  nodeClassesKey,
  puppetDbAnswerKey,
  puppetDbQueryKey,
} from '../../../protocol/keys/index.ts';
import {
  selectNodes,
  type SelectorData,
  type SelectedNodes,
  type MissingSelectorData,
} from '../../plans/language/index.ts';
import type { KnownNode } from '../../plans/model/index.ts';
import { warn } from '../context.ts';
import type { OperationContext, StoreClient } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { listAll } from '../reads.ts';
import { knownNodes } from './known-nodes.ts';

export const readGroups = async (
  client: StoreClient,
  timeoutMs: number,
): Promise<ReadonlyMap<string, readonly string[]>> => {
  return groupsIn(await listAll(client, groupKey('*'), { timeoutMs, values: true }));
};

/**
 * Returns the nodes that match a PuppetDB query, or an error message. The query goes through the store to the `futurestore puppetdb`
 * process, because only that process has a certificate for PuppetDB.
 */
const askPuppetDb = async (
  client: StoreClient,
  query: string,
  timeoutMs: number,
): Promise<readonly string[] | string> => {
  const key = puppetDbQueryKey(randomBytes(6).toString('hex'));
  const answerKey = puppetDbAnswerKey(key) ?? '';
  await client.batch([resolveOperation(key, query, { ttlMs: timeoutMs })], { timeoutMs });
  try {
    const { futures } = await client.await({ anyOf: [[answerKey]] }, { timeoutMs });
    const read = readChosenNodes(futures[0]?.value ?? new Uint8Array());
    if (!read.ok) return read.problem;
    const { nodes, problem } = read.value;
    return nodes ?? problem ?? [];
  } catch (error) {
    if (!hasErrorCode(error, 'TIMED_OUT')) throw error;
    return 'the PuppetDB query was not answered: futurestore puppetdb is not responding';
  } finally {
    for (const usedKey of [answerKey, key])
      await client.batch([deleteOperation(usedKey)], { timeoutMs }).catch(() => undefined);
  }
};

/** Fetches the `wanted` data, and returns it merged with `before`. */
export const fetchSelectorData = async (
  { client, timeoutMs, source }: OperationContext,
  before: SelectorData,
  wanted: readonly MissingSelectorData[],
): Promise<SelectorData> => {
  const kinds = new Set(wanted.map(({ kind }) => kind));
  const answers = new Map(before.answers);
  const files = new Map(before.files);
  for (const item of wanted)
    if (item.kind === 'answer') answers.set(item.query, await askPuppetDb(client, item.query, timeoutMs));
    else if (item.kind === 'file') files.set(item.path, source.nodeList(item.path));
  let data: SelectorData = { ...before, answers, files };
  if (kinds.has('groups')) data = { ...data, groups: await readGroups(client, timeoutMs) };
  if (kinds.has('classes')) {
    const classLists = await listAll(client, nodeClassesKey('*'), { timeoutMs, values: true });
    data = { ...data, classes: classesIn(classLists) };
  }
  return data;
};

export interface Selection {
  readonly selected: SelectedNodes;
  /** All data that the selection has used, which later selections can reuse. */
  readonly further: SelectorData;
}

/** Fetches what `select` needs, until it has an answer. */
export const selectFetchingData = async (
  context: OperationContext,
  data: SelectorData,
  select: (data: SelectorData) => SelectedNodes,
): Promise<Selection> => {
  const selected = select(data);
  if (selected.ok || selected.wanted.length === 0) return { selected, further: data };
  const extendedData = await fetchSelectorData(context, data, selected.wanted);
  return selectFetchingData(context, extendedData, select);
};

/** Returns at least one node, in the order of the selectors, or throws an error that lists all problems. */
export const selectAmong = async (
  context: OperationContext,
  selectors: readonly string[],
  nodes: readonly KnownNode[],
  initialData: SelectorData = {},
): Promise<readonly string[]> => {
  const { selected } = await selectFetchingData(context, initialData, (data) =>
    selectNodes(selectors, nodes, data),
  );
  if (!selected.ok) throw new OrchestrationError('invalid_request', selected.problems.join('; '));
  if (selected.warning !== undefined) warn(context, selected.warning);
  return selected.nodes;
};

export const selectAmongAll = async (
  context: OperationContext,
  selectors: readonly string[],
): Promise<readonly string[]> =>
  selectAmong(context, selectors, await knownNodes(context.client, context.timeoutMs));
