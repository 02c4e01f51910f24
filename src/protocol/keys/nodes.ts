/** The keys under which a node publishes its own status. */

/** Matches all keys of a node: its records, its orders and its values. */
export const nodeKeysPattern = (node: string): string => `nodes/${node}/**`;

export const nodeKey = (node: string, path: string): string => `nodes/${node}/${path}`;

/** Matches the values that a node publishes. */
export const nodeValuesPattern = (node: string): string => nodeKey(node, 'out/**');

const valueKey = /^nodes\/[^/]+\/out\//;

/** Whether the future is a value that a node has published, and that other nodes can use. */
export const isPublishedValue = ({ key, state }: { readonly key: string; readonly state: string }): boolean =>
  state === 'resolved' && valueKey.test(key);

/** Removes the node's folder and `out/`: 'nodes/db1/out/port' becomes 'port'. Other keys stay as they are. */
export const valueNameOf = (key: string): string => key.replace(/^nodes\/[^/]+\/(out\/)?/, '');

/** Replaces NODE in 'nodes/NODE/…'. Keys outside of `nodes/` stay as they are. */
export const replaceNode = (key: string, newNodeFor: (node: string) => string): string =>
  key.replace(/(?<=^nodes\/)[^/]+/, newNodeFor);

/** The node to which a key belongs, whatever the key is for. Undefined for keys outside of `nodes/`. */
export const nodeOfKey = (key: string): string | undefined => {
  const [root, node] = key.split('/', 2);
  return root === 'nodes' ? node : undefined;
};

/** What the default policies let a node write. */
const ownKeys =
  /^nodes\/[^/]+\/(?:(?:out|runs?|waiting|turns|classes|relay)(?:\/|$)|orders\/[^/]+\/[^/]+\/result$)/;

/** The node that is expected to publish a key. Undefined for keys that others write for the node, such as `nodes/web1/config/workers`. */
export const publisherOfKey = (key: string): string | undefined =>
  ownKeys.test(key) ? nodeOfKey(key) : undefined;

/** Narrows a pattern for all nodes to one node, by replacing the `*` after `nodes/`. Other patterns stay as they are. */
export const withNode = (pattern: string, node: string): string =>
  pattern.replace(/^nodes\/\*(?=\/)/, () => `nodes/${node}`);

/** The node record, which the node's relay publishes. */
export const nodeRecordKey = (node: string): string => `nodes/${node}/relay`;

/** After this long offline, a node is gone: selectors such as `web*` no longer match it, until it reconnects. */
export const nodeGoneAfterMs = 7 * 24 * 3600 * 1000;

/** The node's Puppet classes, which the module publishes after each regular run. */
export const nodeClassesKey = (node: string): string => `nodes/${node}/classes`;

/**
 * Declared by the node's relay and tied to its session. It stays pending until the session expires. It is then rejected, which
 * shows since when the node has been offline.
 */
export const connectionKey = (node: string): string => `nodes/${node}/relay/connection`;

/** Matches the connections of all nodes, and nothing else. */
export const connectionsPattern = connectionKey('*');

/**
 * For how many milliseconds the servers have been running without this node. They write it with the node's permissions, which cover this
 * folder in stored policies too. Nothing takes a key of this depth for a waiting record.
 */
export const offlineTimeKey = (node: string): string => `nodes/${node}/waiting/relay/offline`;

/** The certificate that the node's relay publishes. */
export const certificateKey = (node: string): string => `nodes/${node}/relay/certificate`;

/** One Puppet run of the node: pending while it is running, then its outcome. */
export const nodeRunKey = (node: string, run: string): string => `nodes/${node}/runs/${run}`;

/** Matches the runs of all nodes, and nothing else. */
export const puppetRunsPattern = nodeRunKey('*', '*');

export type ParsedNodeKey =
  | {
      readonly kind: 'nodeRecord' | 'classes' | 'connection' | 'certificate' | 'last_run';
      readonly node: string;
    }
  | { readonly kind: 'run'; readonly node: string; readonly run: string };

/** Recognises the keys of a node's record, classes, connection, certificate and Puppet runs. Undefined for all other keys. */
export const parseNodeKey = (key: string): ParsedNodeKey | undefined => {
  const [root, node = '', folder, name, extraSegment] = key.split('/', 5);
  if (root !== 'nodes' || extraSegment !== undefined) return undefined;
  if (name === undefined) {
    if (folder === 'relay') return { kind: 'nodeRecord', node };
    if (folder === 'classes') return { kind: 'classes', node };
    // The Puppet module writes `nodes/NODE/run`.
    if (folder === 'run') return { kind: 'last_run', node };
    return undefined;
  }
  if (folder === 'runs') return { kind: 'run', node, run: name };
  if (folder === 'relay' && (name === 'connection' || name === 'certificate')) return { kind: name, node };
  return undefined;
};

const bookkeeping = /^nodes\/[^/]+\/(?:waiting|runs|relay)\//;

/** Keys that a node declares to report on itself, and not as values for others. */
export const isBookkeepingKey = (key: string): boolean => bookkeeping.test(key);

const waitOrTurn = /^nodes\/[^/]+\/(?:waiting|turns)\/./;

/**
 * Whether the key describes the node itself: its record, connection, certificate, runs, turns or waits, but not its published
 * values. Forgetting a node deletes these keys.
 */
export const isNodeStatusKey = (key: string): boolean =>
  parseNodeKey(key) !== undefined || waitOrTurn.test(key);
