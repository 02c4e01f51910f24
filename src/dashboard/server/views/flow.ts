/**
 * The view of how values flow from producers to consumers, computed from the inputs of Puppet runs and the keys that clients await.
 *
 * Nodes whose names differ only in their numbers form a group, such as `web*`. One flow is one value of such a group.
 */
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import {
  isNodeStatusKey,
  nodeOfKey,
  replaceNode,
  parsePlanOrOrderKey,
  valueNameOf,
} from '../../../protocol/keys/index.ts';
import { keyProblem } from '../../../protocol/scopes/index.ts';
import type { Flow, NodeGroup, ViewOf, RowRange } from '../../models/index.ts';
import { usesByKey } from './future.ts';
import { inputsOf, mergedByLabel, type SharedInput } from './rerun-inputs.ts';
import { rowsInRange } from './rows.ts';
import type { Snapshot } from './snapshot.ts';

const flowsInDiagramMax = 12;
const consumerGroupsMax = 4;

const severities = { delivered: 0, outdated: 1, awaited: 2, stuck: 3 } as const;
const tones = { delivered: 'good', outdated: 'waiting', awaited: 'waiting', stuck: 'bad' } as const;

type Status = Flow['status'];

/** The corresponding keys of a group of nodes, such as `nodes/web1/out/url` and `nodes/web2/out/url`. */
interface KeyGroup {
  readonly id: string;
  readonly keys: Set<string>;
  /** Set for a pattern, exported resources or a query, whose name is then the only key. */
  readonly input: SharedInput | undefined;
  /** The worst status of each consumer, by its name. */
  readonly consumers: Map<string, Status>;
  status: Status;
}

/** The clients that have received one key's value, or that wait for it. */
interface KeyUse {
  readonly key: string;
  readonly input?: SharedInput;
  readonly consumers: readonly string[];
  readonly status: Status;
}

interface ConsumerGroup extends NodeGroup {
  /** The worst status of its nodes. */
  readonly status: Status;
}

const worse = (one: Status, other: Status = 'delivered'): Status =>
  severities[one] > severities[other] ? one : other;
const groupIdOf = (node: string): string => node.replaceAll(/\d+/g, '*');
/** False for patterns, and for Futurestore's own records of nodes and runs. */
const isValueKey = (key: string): boolean =>
  keyProblem(key) === undefined && !isNodeStatusKey(key) && parsePlanOrOrderKey(key) === undefined;

/** The keys that Puppet runs have used, the inputs of their catalogs, and the keys that clients await. */
const keyUsesOf = ({ nodes, waits, facts }: Snapshot): readonly KeyUse[] => {
  const keyUses: KeyUse[] = [];
  const everyKey = (): boolean => true;
  for (const [key, uses] of usesByKey(nodes, everyKey))
    keyUses.push({ key, consumers: uses.map(({ node }) => node), status: 'delivered' });
  for (const input of mergedByLabel(inputsOf(facts).all))
    for (const status of ['delivered', 'outdated'] as const) {
      const consumers = input.consumers
        .filter(({ state }) => (state === 'changed') === (status === 'outdated'))
        .map(({ report }) => report.node);
      keyUses.push({ key: input.name, ...(input.kind !== 'key' && { input }), consumers, status });
    }
  for (const { key, waiters, isStalled } of waits.missing) {
    const consumers = waiters.map(({ principal }) => principalDisplayName(principal));
    keyUses.push({ key, consumers, status: isStalled ? 'stuck' : 'awaited' });
  }
  return keyUses;
};

/** Groups the keys that are in use. The worst status comes first, then the most consumers. */
const keyGroupsOf = (snapshot: Snapshot, filter: string): readonly KeyGroup[] => {
  const keyGroups = new Map<string, KeyGroup>();
  const matchesFilter = (text: string): boolean => text.toLowerCase().includes(filter);
  for (const { key, input, consumers: allConsumers, status } of keyUsesOf(snapshot)) {
    // The filter selects either a key with all its consumers, or single consumers.
    const isSelected = [key, ...(input?.producers ?? [])].some(matchesFilter);
    const consumers = isSelected ? allConsumers : allConsumers.filter(matchesFilter);
    if (consumers.length === 0 || (input === undefined && !isValueKey(key))) continue;
    const id = input === undefined ? replaceNode(key, groupIdOf) : `${input.kind} ${key}`;
    const keyGroup: KeyGroup = keyGroups.get(id) ?? {
      id,
      input,
      keys: new Set(),
      consumers: new Map(),
      status,
    };
    keyGroups.set(id, keyGroup);
    keyGroup.keys.add(key);
    keyGroup.status = worse(status, keyGroup.status);
    for (const node of consumers) keyGroup.consumers.set(node, worse(status, keyGroup.consumers.get(node)));
  }
  return [...keyGroups.values()].sort(
    (a, b) =>
      severities[b.status] - severities[a.status] ||
      b.consumers.size - a.consumers.size ||
      (a.id < b.id ? -1 : 1),
  );
};

/** The group of `count` nodes to which `node` belongs. */
const nodeGroupOf = (node: string, count: number): NodeGroup => {
  const id = groupIdOf(node);
  return { id, name: count === 1 ? node : id, count };
};

/** The worst status comes first, then the largest group. */
const consumerGroupsOf = (consumers: ReadonlyMap<string, Status>): readonly ConsumerGroup[] => {
  const groups = new Map<string, ConsumerGroup>();
  for (const [node, status] of consumers) {
    const id = groupIdOf(node);
    const groupSoFar = groups.get(id);
    const count = (groupSoFar?.count ?? 0) + 1;
    groups.set(id, { ...nodeGroupOf(node, count), status: worse(status, groupSoFar?.status) });
  }
  return [...groups.values()].sort(
    (a, b) => severities[b.status] - severities[a.status] || b.count - a.count || (a.id < b.id ? -1 : 1),
  );
};

/** The nodes that publish a group of keys. A key that belongs to no node is shown as coming from its top-level folder. */
const producerGroupOf = (sampleKey: string, keyCount: number): NodeGroup => {
  const node = nodeOfKey(sampleKey);
  if (node !== undefined) return nodeGroupOf(node, keyCount);
  const [firstSegment = ''] = sampleKey.split('/', 1);
  const folder = `${firstSegment}/`;
  return { id: folder, name: folder, count: 0 };
};

const producersOfInput = ({ kind, producers, producerCount: count }: SharedInput): NodeGroup => {
  const [first] = producers;
  if (first !== undefined && producers.every((node) => groupIdOf(node) === groupIdOf(first)))
    return nodeGroupOf(first, count);
  const source = kind === 'pattern' ? 'no node' : 'PuppetDB';
  const name = first === undefined ? source : 'various';
  return { id: name, name, count };
};

/** What flows, and from where. */
const sourceOf = ({ keys, input }: KeyGroup): Pick<Flow, 'value' | 'keys' | 'from'> => {
  if (input !== undefined)
    return {
      value: input.name,
      ...(input.kind === 'pattern' && { keys: input.name }),
      from: producersOfInput(input),
    };
  // Any key of the group can represent it.
  const [sampleKey = ''] = keys;
  return {
    value: valueNameOf(sampleKey),
    keys: keys.size === 1 ? sampleKey : replaceNode(sampleKey, () => '*'),
    from: producerGroupOf(sampleKey, keys.size),
  };
};

const flowOf = (keyGroup: KeyGroup): Flow => {
  const { id, consumers, status } = keyGroup;
  const shownGroups = consumerGroupsOf(consumers).slice(0, consumerGroupsMax);
  const shownConsumerCount = shownGroups.reduce((sum, { count }) => sum + count, 0);
  return {
    id,
    ...sourceOf(keyGroup),
    to: shownGroups.map(({ status: groupStatus, ...group }) => ({ ...group, tone: tones[groupStatus] })),
    others: consumers.size - shownConsumerCount,
    tone: tones[status],
    status,
  };
};

export const flowView = (
  snapshot: Snapshot,
  { filter, window }: { readonly filter: string; readonly window: RowRange },
): ViewOf<'flow'> => {
  const keyGroups = keyGroupsOf(snapshot, filter.toLowerCase());
  return {
    kind: 'flow',
    flows: rowsInRange(keyGroups, window, flowOf),
    drawn: keyGroups.slice(0, flowsInDiagramMax).map(flowOf),
    unseen: snapshot.facts.missingDataWarnings,
  };
};
