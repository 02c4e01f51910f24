/** The keys that orchestration needs even when the store is full. */
import { parseNodeKey } from './nodes.ts';
import { parseOrderKey } from './orders.ts';
import { rerunServiceKey } from './reruns.ts';

/** Whether the key's expiry is a fact that others rely on, so that it must not be deleted to make room: a node or service has gone silent. */
export const isKeptWhenExpired = (key: string): boolean =>
  key === rerunServiceKey || parseNodeKey(key)?.kind === 'nodeRecord';

/**
 * Whether the node must write this key to take orders: its record, connection or certificate, or the result of an order that exists. A node
 * cannot make more such keys by itself.
 */
export const isNeededForOrders = (key: string, node: string, exists: (key: string) => boolean): boolean => {
  const parsed = parseOrderKey(key) ?? parseNodeKey(key);
  if (parsed?.node !== node) return false;
  if (parsed.kind === 'order_result') return exists(parsed.order);
  return parsed.kind === 'nodeRecord' || parsed.kind === 'connection' || parsed.kind === 'certificate';
};
