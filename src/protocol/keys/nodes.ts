/** The keys under which a node publishes its own status. */

/** Matches all keys of a node: its records, its orders and its values. */
export const nodeKeysPattern = (node: string): string => `nodes/${node}/**`;

/** The node to which a key belongs, whatever the key is for. Undefined for keys outside of `nodes/`. */
export const nodeOfKey = (key: string): string | undefined => {
  const [root, node] = key.split('/', 2);
  return root === 'nodes' ? node : undefined;
};

/** Narrows a pattern for all nodes to one node. Other patterns stay as they are. */
export const withNode = (pattern: string, node: string): string =>
  pattern.replace(/^nodes\/\*(?=\/)/, () => `nodes/${node}`);

/** What the relay of a node says about itself. */
export const nodeRecordKey = (node: string): string => `nodes/${node}/relay`;

/** The classes of its Puppet, as the module tells them after an ordinary run. */
export const nodeClassesKey = (node: string): string => `nodes/${node}/classes`;

/**
 * Declared by the relay of the node, and tied to its session. So it is pending as long as the relay is there, and for as long as its session
 * lasts after that. Then it is rejected, and says since when the node is away until the relay comes back.
 */
export const connectionKey = (node: string): string => `nodes/${node}/relay/connection`;

/** Matches the connections of all nodes, and nothing else. */
export const connectionsPattern = connectionKey('*');

/** Where the relay of a node says which certificate it has. */
export const certificateKey = (node: string): string => `nodes/${node}/relay/certificate`;

/** One Puppet run of the node: pending while it is running, then its outcome. */
export const nodeRunKey = (node: string, run: string): string => `nodes/${node}/runs/${run}`;

/** Matches the runs of all nodes, and nothing else. */
export const runsPattern = nodeRunKey('*', '*');

export type NodePart =
  | {
      readonly kind: 'nodeRecord' | 'classes' | 'connection' | 'certificate' | 'last_run';
      readonly node: string;
    }
  | { readonly kind: 'run'; readonly node: string; readonly run: string };

/** The reverse. `last_run` is `nodes/NODE/run`, which the Puppet module writes. Undefined for all other keys. */
export const nodePartOf = (key: string): NodePart | undefined => {
  const [root, node = '', folder, name, more] = key.split('/', 5);
  if (root !== 'nodes' || more !== undefined) return undefined;
  if (folder === 'runs') return name === undefined ? undefined : { kind: 'run', node, run: name };
  if (folder === 'relay' && (name === 'connection' || name === 'certificate')) return { kind: name, node };
  if (name !== undefined) return undefined;
  if (folder === 'relay') return { kind: 'nodeRecord', node };
  if (folder === 'run') return { kind: 'last_run', node };
  return folder === 'classes' ? { kind: 'classes', node } : undefined;
};

const bookkeeping = /^nodes\/[^/]+\/(?:waiting|runs|relay)\//;

/** Keys that a node declares to report on itself, and not as values for others. */
export const isBookkeepingKey = (key: string): boolean => bookkeeping.test(key);

const waitOrTurn = /^nodes\/[^/]+\/(?:waiting|turns)\/./;

/**
 * What a node says about itself: its node record, its connection, its certificate, its runs, its turns and what they wait for. Not the values that
 * it has published. If a node is gone for good, these keys are deleted, so that nobody misses it any more.
 */
export const isOwnRecord = (key: string): boolean => nodePartOf(key) !== undefined || waitOrTurn.test(key);
