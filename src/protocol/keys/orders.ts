/** The keys of orders, and of the packages that they refer to. */

/** `runId` identifies the plan run or the command that gave the order. `name` is unique in that run. */
export const orderKey = (node: string, runId: string, name: string): string =>
  `nodes/${node}/orders/${runId}/${name}`;

/**
 * The node declares this when it starts the order, and resolves it with the result. The first write wins, so an order is cancelled
 * by resolving it. A node executes only orders without a result.
 */
export const orderResultKey = (keyOfOrder: string): string => `${keyOfOrder}/result`;

/** The inverse of `orderResultKey`, without checking the rest of the key. Undefined for a key that is no result. */
export const keyBeforeResult = (key: string): string | undefined =>
  key.endsWith('/result') ? key.slice(0, -'/result'.length) : undefined;

/** Cheaper than `parseOrderKey`, for a key that is known to be an order's. */
export const nameOfOrder = (keyOfOrder: string): string => keyOfOrder.slice(keyOfOrder.lastIndexOf('/') + 1);

/** Matches all orders of one run, and their results. */
export const ordersOfRunPattern = (run: string): string => `nodes/*/orders/${run}/**`;

/** Matches all orders of one node, and their results. */
export const ordersOfNodePattern = (node: string): string => `nodes/${node}/orders/**`;

export interface ParsedOrderKey {
  readonly kind: 'order' | 'order_result';
  readonly node: string;
  readonly run: string;
  /** Unique in the run. */
  readonly name: string;
  /** The key of the order, also for its result. */
  readonly order: string;
}

/** The reverse of `orderKey` and `orderResultKey`. Undefined for all other keys. */
export const parseOrderKey = (key: string): ParsedOrderKey | undefined => {
  const [root, node = '', folder, run = '', name, last, extraSegment] = key.split('/', 7);
  if (root !== 'nodes' || folder !== 'orders' || name === undefined || extraSegment !== undefined)
    return undefined;
  if (last === undefined) return { kind: 'order', node, run, name, order: key };
  if (last !== 'result') return undefined;
  return { kind: 'order_result', node, run, name, order: key.slice(0, -'/result'.length) };
};

/**
 * One chunk of a package, such as a script that is stored apart from its order. Chunks are numbered from 0. The default policies let all
 * agents read `shared/**`.
 */
export const packagePartKey = (digest: string, part: number): string =>
  `shared/futurestore/packages/${digest}/${part}`;
