/**
 * Lists nodes and their groups as an inventory for tools such as Bolt. These tools send their work as scripts, so nodes that accept no
 * scripts are omitted.
 */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { selectGroup, type SelectorData, type SelectedNodes } from '../../plans/language/index.ts';
import type { NodeRecord } from '../../plans/model/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { knownNodes } from './known-nodes.ts';
import { readGroups, selectFetchingData } from './selection.ts';

export interface Inventory {
  readonly nodes: ReadonlyMap<string, NodeRecord>;
  /** Each with its members among `nodes`. */
  readonly groups: ReadonlyMap<string, readonly string[]>;
}

export interface InventoryRequest {
  /** None: all nodes. */
  readonly selectors: readonly string[];
  readonly withGroups: boolean;
}

/**
 * A selector that matches no node is an error, except within a group. An inventory may be empty, so the request's selectors are evaluated
 * as a temporary group of this name, which no stored group can have.
 */
const selectionName = 'the selection';

/** Tools read the inventory before each of their commands. So that they keep working, a broken group is omitted with a warning. */
export const readInventory = async (
  context: OperationContext,
  { selectors, withGroups }: InventoryRequest,
): Promise<Inventory> => {
  const { client, timeoutMs } = context;
  const [allNodes, storedGroups] = await Promise.all([
    knownNodes(client, timeoutMs),
    readGroups(client, timeoutMs),
  ]);
  let selectorData: SelectorData = {
    groups: new Map(storedGroups).set(selectionName, selectors.length === 0 ? ['*'] : selectors),
  };
  const membersOf = async (name: string): Promise<SelectedNodes> => {
    if (allNodes.length === 0) return { ok: true, nodes: [] };
    const selection = await selectFetchingData(context, selectorData, (data) =>
      selectGroup(name, allNodes, data),
    );
    // Keep what this group needed, such as PuppetDB's answers, for the next groups.
    selectorData = selection.further;
    return selection.selected;
  };
  const selected = await membersOf(selectionName);
  if (!selected.ok) throw new OrchestrationError('invalid_request', selected.problems.join('; '));
  const records = new Map(allNodes.map(({ name, nodeRecord }) => [name, nodeRecord]));
  const nodes = new Map<string, NodeRecord>();
  for (const name of selected.nodes) {
    const record = records.get(name);
    if (record?.takes.includes('script') === true) nodes.set(name, record);
  }
  const groups = new Map<string, readonly string[]>();
  if (!withGroups) return { nodes, groups };
  for (const name of storedGroups.keys()) {
    const members = await membersOf(name);
    if (members.ok)
      groups.set(
        name,
        members.nodes.filter((node) => nodes.has(node)),
      );
    else warn(context, `the group ${escapeForTerminal(name)} is omitted: ${members.problems.join('; ')}`);
  }
  return { nodes, groups };
};
