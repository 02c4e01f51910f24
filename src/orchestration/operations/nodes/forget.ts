/** Deletes the records of decommissioned nodes. Other nodes keep using a node's values, so the caller must decide about them. */
import { deleteOperation } from '../../../client/index.ts';
import { escapeForTerminal } from '../../../lib/text/index.ts';
import { hasErrorCode, type Future } from '../../../protocol/index.ts';
import {
  isNodeStatusKey,
  isPublishedValue,
  nodeKeysPattern,
  parseTurnKey,
} from '../../../protocol/keys/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import { warn, type OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { inParallel, listAllOrThrow } from '../reads.ts';
import { isPlainName, listNodes, type NodeList } from './list-nodes.ts';
import { nodeStates } from './node-states.ts';

/** What happens to the values that the nodes have published. */
export type ValuesChoice = 'delete' | 'keep';

const keysShownMax = 20;

/** The nodes have values, and the caller has not chosen what happens to them. */
export class NodeHasValuesError extends OrchestrationError {
  /** The first keys, and the number of the others. */
  readonly keysText: string;

  constructor(keys: readonly string[]) {
    const more = keys.length > keysShownMax ? ` and ${keys.length - keysShownMax} more` : '';
    const keysText = escapeForTerminal(keys.slice(0, keysShownMax).join(', ')) + more;
    super(
      'node_has_values',
      `nothing was forgotten, because other nodes would keep using ${keysText}: add --delete-values or --keep-values`,
    );
    this.keysText = keysText;
  }
}

const futuresOf = async (
  { client, timeoutMs }: OperationContext,
  node: string,
): Promise<readonly Future[]> => {
  // A wildcard would match the keys of other nodes.
  if (!isSegment(node))
    throw new OrchestrationError('invalid_request', `${escapeForTerminal(node)} is not a valid node name`);
  try {
    return await listAllOrThrow(client, nodeKeysPattern(node), { timeoutMs });
  } catch (error) {
    if (!hasErrorCode(error, 'PERMISSION_DENIED')) throw error;
    throw new OrchestrationError(
      'not_permitted',
      `cannot tell which values and records ${escapeForTerminal(node)} has, because you may not list ${escapeForTerminal(nodeKeysPattern(node))}: use an administrator's profile`,
    );
  }
};

const turnsHeldIn = (futures: readonly Future[]): readonly string[] =>
  futures.flatMap(({ key, state }) => {
    const parsed = parseTurnKey(key);
    return parsed?.kind === 'granted' && state === 'resolved' ? parsed.turn : [];
  });

/** The turns that forgetting the node would release. */
export const turnsHeldBy = async (context: OperationContext, node: string): Promise<readonly string[]> =>
  turnsHeldIn(await futuresOf(context, node));

export const forgottenTurnWarning = (node: string, turn: string): string =>
  `forgetting ${node} releases its turn ${turn}, so the next node starts immediately, although ${node} is offline`;

/** Also accepts the name of a node that is not listed, because only its values are left. Such a node is in `names`, but not in `states`. */
export const selectToForget = async (
  context: OperationContext,
  selectors: readonly string[],
): Promise<NodeList & { readonly names: readonly string[] }> => {
  const all = await listNodes(context, []);
  const listed = new Set(all.states.map(({ node }) => node));
  const unlisted: string[] = [];
  if (selectors.every(isPlainName))
    for (const name of selectors)
      if (!listed.has(name) && (await futuresOf(context, name)).some(isPublishedValue)) unlisted.push(name);
  const others = selectors.filter((selector) => !unlisted.includes(selector));
  const { states, nowMs } = others.length === 0 ? { ...all, states: [] } : await listNodes(context, others);
  return { states, nowMs, names: [...states.map(({ node }) => node), ...unlisted] };
};

/** Returns the keys of the nodes' values. Deletes nothing if one of the nodes is connected, or has values and `values` is undefined. */
export const forgetNodes = async (
  context: OperationContext,
  nodes: readonly string[],
  values?: ValuesChoice,
): Promise<readonly string[]> => {
  const { client, timeoutMs } = context;
  const futuresByNode = new Map<string, readonly Future[]>();
  const connected: string[] = [];
  await inParallel(nodes, async (node) => {
    futuresByNode.set(node, await futuresOf(context, node));
    // Only the connection matters here, so no waiting records are passed.
    const states = await nodeStates(client, node, { timeoutMs, nowMs: context.now(), records: [] });
    if (states.get(node)?.connection.kind === 'connected') connected.push(node);
  });
  if (connected.length > 0)
    throw new OrchestrationError(
      'node_connected',
      `${connected.sort().map(escapeForTerminal).join(', ')} would register again immediately: stop the relay first`,
    );
  const futures = nodes.flatMap((node) => futuresByNode.get(node) ?? []);
  const valueKeys = futures.filter(isPublishedValue).map(({ key }) => key);
  if (valueKeys.length > 0 && values === undefined) throw new NodeHasValuesError(valueKeys);
  for (const [node, own] of futuresByNode)
    for (const turn of turnsHeldIn(own)) warn(context, forgottenTurnWarning(node, turn));
  context.beforeStart?.();
  const recordKeys = futures.map(({ key }) => key).filter(isNodeStatusKey);
  // The values go first, so that a node stays listed if one cannot be deleted. One by one, because a relay accepts no batches.
  for (const key of [...(values === 'delete' ? valueKeys : []), ...recordKeys])
    await client.batch([deleteOperation(key)], { timeoutMs });
  return valueKeys;
};
