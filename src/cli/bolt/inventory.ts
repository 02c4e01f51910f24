/** Nodes and groups in the format of Bolt's inventory. */
import type { Inventory } from '../../orchestration/operations/index.ts';
import type { NodeRecord } from '../../orchestration/plans/model/index.ts';

interface Target {
  readonly name: string;
  readonly uri: string;
  readonly vars: unknown;
  readonly facts: unknown;
  readonly features: readonly string[];
}

interface Group {
  readonly name: string;
  readonly targets: readonly string[];
}

type Tree = Map<string, Tree | string>;

/** Removed from all facts and variables. Otherwise a node could use this key to make Bolt run a plugin on the operator's machine. */
const pluginKey = '_plugin';

/** Whether Bolt would treat the name as a remote host. It runs `localhost` locally, and parses names with other characters as URIs. */
const isHostName = (name: string): boolean => /^\w[\w.-]*$/.test(name) && name !== 'localhost';

/** Converts a tree to JSON data. A map whose keys are 0, 1, 2, … becomes an array. */
const toJson = (tree: Tree | string): unknown => {
  if (typeof tree === 'string') return tree;
  const isArray = tree.size > 0 && [...tree.keys()].every((_, index) => tree.has(String(index)));
  if (isArray) return Array.from({ length: tree.size }, (_, index) => toJson(tree.get(String(index)) ?? ''));
  return toJsonObject(tree);
};

const toJsonObject = (tree: Tree): unknown => {
  const safeEntries = [...tree].filter(([key]) => key !== pluginKey);
  return Object.fromEntries(safeEntries.map(([key, inner]) => [key, toJson(inner)]));
};

const depthMax = 32;

/** Expands a node record's flat fact names, such as `os.release.major` and `roles.0`, into the hashes and arrays that Bolt plans expect. */
const nestedFacts = ({ facts = {} }: NodeRecord): unknown => {
  const root: Tree = new Map();
  for (const [name, value] of Object.entries(facts)) {
    const parts = name.split('.');
    // Ruby refuses JSON that is nested too deeply, and one node must not break the whole inventory.
    if (parts.length > depthMax) continue;
    let tree = root;
    for (const part of parts.slice(0, -1)) {
      const found = tree.get(part);
      const inner: Tree = found instanceof Map ? found : new Map();
      tree.set(part, inner);
      tree = inner;
    }
    tree.set(parts.at(-1) ?? '', value);
  }
  return toJsonObject(root);
};

export const boltTargets = ({ nodes }: Inventory): readonly Target[] =>
  [...nodes]
    .filter(([name]) => isHostName(name))
    .map(([name, nodeRecord]) => ({
      name,
      uri: name,
      vars: toJsonObject(new Map(Object.entries(nodeRecord.variables))),
      facts: nestedFacts(nodeRecord),
      // Without this feature, apply_prep installs an agent.
      features: nodeRecord.hasPuppet === true ? ['puppet-agent'] : [],
    }));

/** Bolt refuses the whole inventory if a group is named `all` or like a target, so such a group gets a suffix. */
export const boltGroups = ({ nodes, groups }: Inventory, prefix: string): readonly Group[] => {
  const taken = new Set(['all', ...nodes.keys()]);
  const groupNames = new Set([...groups.keys()].map((group) => prefix + group));
  return [...groups].map(([group, members]) => {
    let name = prefix + group;
    if (taken.has(name)) {
      // The new name must also differ from the names of the groups that come later.
      while (taken.has(name) || groupNames.has(name)) name += '_group';
    }
    taken.add(name);
    return { name, targets: members.filter(isHostName) };
  });
};
