/**
 * Groups: lists of node selectors that are stored under a name.
 *
 * A selector can need data beyond the node records, such as other groups or a file. `selectNodes` and `selectGroup` are pure, and fail with
 * a list of the data that is `wanted`. `selectFetchingData` and `selectAmong` fetch that data and try again.
 */
import { deleteOperation, resolveOperation } from '../../../client/index.ts';
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import { groupKey } from '../../../protocol/keys/index.ts';
import { nearestName, type KnownNode } from '../../plans/model/index.ts';
import { recordContentType, writeGroup } from '../../plans/records/index.ts';
import { selectGroup, selectNodes, type SelectorData } from '../../plans/language/index.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { knownNodes } from './known-nodes.ts';
import { readGroups, selectAmong, selectFetchingData } from './selection.ts';

/** The selector that is stored for an empty group, because a stored group needs at least one. */
const noNodes = 'not *';

const invalid = (message: string): Error => new OrchestrationError('invalid_request', message);

const unknownGroupError = (name: string, groups: ReadonlyMap<string, unknown>): Error =>
  new OrchestrationError(
    'not_found',
    `there is no group ${escapeForTerminal(name)}: ${nearestName(name, [...groups.keys()])}`,
  );

export const checkGroupName = (name: string): void => {
  if (!isSegment(name)) throw invalid('a group name can contain only letters, digits and . _ ~ @ : = -');
};

export interface GroupRequest {
  readonly name: string;
  readonly selectors: readonly string[];
  readonly allowEmpty: boolean;
}

export interface Group {
  /** Its selectors. */
  readonly words: readonly string[];
  /** The nodes that they select now. */
  readonly nodes: readonly string[];
}

export const setGroup = async (
  context: OperationContext,
  { name, selectors, allowEmpty }: GroupRequest,
): Promise<Group> => {
  const { client, timeoutMs, source } = context;
  checkGroupName(name);
  // Replace each @FILE with the file's current lines.
  const expanded = selectors.flatMap((selector) =>
    selector.startsWith('@') ? source.nodeList(selector.slice(1)) : [selector],
  );
  if (expanded.length === 0 && !allowEmpty)
    throw invalid('no nodes were given: name at least one, or empty the group with --allow-empty');
  const storedSelectors = expanded.length === 0 ? [noNodes] : expanded;
  const allNodes = await knownNodes(client, timeoutMs);
  // Evaluate the group with its new selectors in place, so that a cycle is detected.
  const groups = new Map(await readGroups(client, timeoutMs));
  groups.set(name, storedSelectors);
  refuseFileReferences(storedSelectors, allNodes, { groups });
  // Both calls throw for invalid selectors. `selectAmong` also throws if they select no node.
  const nodes = allowEmpty
    ? await nodesOfGroup(context, name, allNodes, { groups })
    : await selectAmong(context, storedSelectors, allNodes, { groups });
  const value = writeGroup({ nodes: storedSelectors });
  const options = { contentType: recordContentType, supersede: true };
  await client.batch([resolveOperation(groupKey(name), value, options)], { timeoutMs });
  return { words: storedSelectors, nodes };
};

/** Throws if a file is named inside a longer selector, such as `web* and @FILE`, where it was not replaced with its lines. */
const refuseFileReferences = (
  selectors: readonly string[],
  allNodes: readonly KnownNode[],
  selectorData: SelectorData,
): void => {
  const selected = selectNodes(selectors, allNodes, selectorData);
  if (!selected.ok && selected.wanted.some(({ kind }) => kind === 'file'))
    throw invalid(
      'a group cannot refer to a file: pass @FILE as a separate argument to copy its lines into the group',
    );
};

/** The result can be empty. Throws if the group is invalid. */
const nodesOfGroup = async (
  context: OperationContext,
  name: string,
  allNodes: readonly KnownNode[],
  selectorData: SelectorData,
): Promise<readonly string[]> => {
  const { selected } = await selectFetchingData(context, selectorData, (data) =>
    selectGroup(name, allNodes, data),
  );
  if (!selected.ok) throw invalid(selected.problems.join('; '));
  return selected.nodes;
};

export interface GroupDetails extends Group {
  /** For each selector (`word`): the nodes that it contributes, or a message that says why there are none. */
  readonly members: readonly { readonly word: string; readonly nodes: readonly string[] | string }[];
}

export const showGroup = async (context: OperationContext, name: string): Promise<GroupDetails> => {
  const { client, timeoutMs } = context;
  const groups = await readGroups(client, timeoutMs);
  const selectors = groups.get(name);
  if (selectors === undefined) throw unknownGroupError(name, groups);
  const allNodes = await knownNodes(client, timeoutMs);
  const { selected: wholeGroup, further: selectorData } = await selectFetchingData(
    context,
    { groups },
    (data) => selectGroup(name, allNodes, data),
  );
  const groupNodes = new Set(wholeGroup.ok ? wholeGroup.nodes : []);
  const contributionOf = (selector: string): readonly string[] | string => {
    const selected = selectNodes(selector, allNodes, selectorData);
    if (!selected.ok) return selected.problems.join('; ');
    // Omit the nodes that another selector excludes. These are known only if the whole group could be evaluated.
    const included = wholeGroup.ok ? selected.nodes.filter((node) => groupNodes.has(node)) : selected.nodes;
    return included.length === 0 ? 'all are excluded' : included;
  };
  const members = selectors.map((selector) => ({ word: selector, nodes: contributionOf(selector) }));
  return { words: selectors, nodes: [...groupNodes], members };
};

export const deleteGroup = async ({ client, timeoutMs }: OperationContext, name: string): Promise<void> => {
  const groups = await readGroups(client, timeoutMs);
  if (!groups.has(name)) throw unknownGroupError(name, groups);
  await client.batch([deleteOperation(groupKey(name))], { timeoutMs });
};
