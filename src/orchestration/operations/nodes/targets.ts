/** Selects the target nodes of an ad hoc run. */
import type { KnownNode } from '../../plans/model/index.ts';
import type { OperationContext, StoreClient } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { knownNodes } from './known-nodes.ts';
import { readPuppetRuns, outdatedValuesByNode } from './node-runs.ts';
import { selectAmong } from './selection.ts';

export interface Targets {
  readonly nodes: readonly string[];
  /** All nodes of the cluster, with what their relays accept. */
  readonly known: readonly KnownNode[];
  /** The selectors as the user typed them. Absent if the nodes were chosen or filtered in another way. */
  readonly selectors?: readonly string[];
}

export interface TargetsRequest {
  readonly selectors: readonly string[];
  /** Only nodes that use an old value of one of these keys. */
  readonly outdated?: readonly string[] | undefined;
}

/** Exactly these nodes: the names are not read as selectors. */
export const namedTargets = async (
  { client, timeoutMs }: OperationContext,
  nodes: readonly string[],
): Promise<Targets> => ({
  nodes,
  known: await knownNodes(client, timeoutMs),
});

const nodesWithOutdatedValues = async (
  client: StoreClient,
  keys: readonly string[],
  timeoutMs: number,
): Promise<ReadonlySet<string>> => {
  const replaced = await outdatedValuesByNode(client, await readPuppetRuns(client, timeoutMs), timeoutMs);
  return new Set(
    [...replaced].filter(([, values]) => values.some(({ key }) => keys.includes(key))).map(([node]) => node),
  );
};

/** Returns at least one node, in the order of the selectors, or throws. */
export const selectTargets = async (
  context: OperationContext,
  { selectors, outdated = [] }: TargetsRequest,
): Promise<Targets> => {
  const { client, timeoutMs } = context;
  const known = await knownNodes(client, timeoutMs);
  const effectiveSelectors = selectors.length === 0 && outdated.length > 0 ? ['*'] : selectors;
  const selected = await selectAmong(context, effectiveSelectors, known);
  if (outdated.length === 0) return { nodes: selected, known, selectors };
  const outdatedNodes = await nodesWithOutdatedValues(client, outdated, timeoutMs);
  const nodes = selected.filter((node) => outdatedNodes.has(node));
  if (nodes.length > 0) return { nodes, known };
  throw new OrchestrationError(
    'not_found',
    `none of these nodes uses an outdated value of ${outdated.join(' or ')}: there is nothing to do`,
  );
};
