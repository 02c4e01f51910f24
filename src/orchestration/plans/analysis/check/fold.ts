/**
 * Folds a plan: reduces it to fewer targets with the same possible problems, so that `plan check` has fewer states to explore.
 *
 * Targets are interchangeable if they have the same steps, and their Puppet catalogs await and publish the same keys, apart from the node's
 * own name. Only two or three of each such group are kept, and limits and waits are scaled down to match. For example, a step for 100 web
 * servers with concurrency 10 becomes a step for 3 with concurrency 2. A loop keeps the iterations of the remaining nodes.
 */
import { matches, parsePattern } from '../../../../protocol/scopes/index.ts';
import type { Wait } from '../../../../protocol/waiting/index.ts';
import { limitsOf, withLimits } from '../../engine/index.ts';
import { sharedNameOf, isLoop, type Plan, type Step, type CatalogValues } from '../../model/index.ts';
import { PlanValues, type KnownValues } from './values.ts';

export interface FoldedPlan {
  readonly plan: Plan;
  /** By step and node: the catalog's `waits`, and the keys that it publishes (`owes`). Empty if no catalogs are available. */
  readonly catalogValues: KnownValues;
  /** For the first target of each reduced group: how many other targets the group originally had. */
  readonly others: ReadonlyMap<string, number>;
}

export const foldedPlan = (plan: Plan, catalogs: KnownValues): FoldedPlan => {
  const groups = interchangeableGroups(plan, catalogs);
  const exactLoops = loopsWithRelevantOrder(plan, catalogs, groups);
  // Two targets let one succeed and one fail. With limits or waits, a third is needed that starts after both.
  const usualCount = plan.steps.some(isLimited) || catalogs.size > 0 ? 3 : 2;
  const keptPerGroup = Math.max(usualCount, ...exactLoops.map(({ concurrency = 1 }) => concurrency + 1));
  const reducedGroups = groups.filter((nodes) => nodes.length > keptPerGroup);
  if (reducedGroups.length === 0) return { plan, catalogValues: catalogs, others: new Map() };
  const keptNodes = keptOf(groups, keptPerGroup, exactLoops.length > 0);
  const steps = stepsFor(plan, keptNodes).map((step) => ({
    ...foldedStep(step, keptNodes),
    ...(exactLoops.includes(step) && { concurrency: step.concurrency ?? 1 }),
  }));
  return {
    plan: { ...plan, steps },
    catalogValues: foldedCatalogs(catalogs, steps),
    others: new Map(reducedGroups.map(([first = '', ...others]) => [first, others.length])),
  };
};

type Groups = readonly (readonly string[])[];

/** The first nodes of each group. A wait for a whole group ends only with its last node. */
const keptOf = (groups: Groups, count: number, keepsLast: boolean): ReadonlySet<string> =>
  new Set(groups.flatMap((nodes) => [...nodes.slice(0, count), ...(keepsLast ? nodes.slice(-1) : [])]));

/** Removes the iterations of the other nodes. */
const stepsFor = ({ steps }: Plan, keptNodes: ReadonlySet<string>): readonly Step[] =>
  steps.filter(({ iteration }) => iteration === undefined || keptNodes.has(iteration.node));

/**
 * The loops in which some kinds of node may wait for others. Such a loop gets stuck if the waiting nodes take all its slots, so neither
 * its concurrency nor the positions of its groups may change.
 */
const loopsWithRelevantOrder = (plan: Plan, catalogs: KnownValues, groups: Groups): readonly Step[] => {
  if (catalogs.size === 0 || !plan.steps.some(isLoop)) return [];
  const values = new PlanValues(plan, catalogs);
  return plan.steps.filter(isLoop).filter((loop) => {
    const jobs = plan.steps
      .filter(({ iteration }) => iteration?.loop === loop.name)
      .flatMap(({ name, targets }) => targets.map((node) => values.ofTarget(name, node)));
    return (
      jobs.some(({ needs }) => needs.length > 0) &&
      jobs.some(({ publishes }) => publishes.length > 0) &&
      groups.filter(([first = '']) => loop.targets.includes(first)).length > 1
    );
  });
};

const isLimited = (step: Step): boolean => {
  const { atOnce, failuresMaxToContinue } = limitsOf(step);
  return atOnce < Infinity || failuresMaxToContinue < Infinity;
};

/** A step on one target, as part of a node's signature. */
interface Role {
  readonly label: string;
  readonly catalog: CatalogValues | undefined;
}

/** The nodes of a loop are in the loop's order. */
const interchangeableGroups = (plan: Plan, catalogs: KnownValues): Groups => {
  const loopNodes = plan.steps.filter(isLoop).flatMap(({ targets }) => targets);
  const rolesByNode = new Map<string, Role[]>(loopNodes.map((node) => [node, []]));
  for (const { name, line, targets, iteration } of plan.steps)
    for (const node of targets) {
      const catalog = catalogs.get(name)?.get(node);
      if (node !== iteration?.node) append(rolesByNode, node, { label: name, catalog });
      if (iteration === undefined) continue;
      // The whole iteration belongs to its node, including what other nodes do for it.
      const target = node === iteration.node ? '*' : node;
      append(rolesByNode, iteration.node, {
        label: `${sharedNameOf(name)}:${line} on ${target}`,
        catalog,
      });
    }
  const keys = { quorumKeys: quorumKeysOf(catalogs), waitersByKey: waitersByKeyOf(catalogs) };
  const nodesBySignature = new Map<string, string[]>();
  for (const [node, roles] of rolesByNode) append(nodesBySignature, signatureOf(node, roles, keys), node);
  return [...nodesBySignature.values()];
};

/** For each key that a wait names: the waiting targets. Its publisher cannot be replaced by one whose key they do not wait for. */
const waitersByKeyOf = (catalogs: KnownValues): ReadonlyMap<string, readonly string[]> => {
  const waitersByKey = new Map<string, string[]>();
  for (const [step, byNode] of catalogs)
    for (const [node, { waits }] of byNode) {
      // The spaces make each node a word that `signatureOf` can mask.
      const waiter = `${step.replace('@', ' ')} ${node}`;
      for (const wait of waits)
        if (wait.kind === 'sets') for (const key of wait.sets.flat()) append(waitersByKey, key, waiter);
    }
  return waitersByKey;
};

const append = <T>(lists: Map<string, T[]>, key: string, item: T): void => {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
};

/** The keys of waits that need several of their keys but not all, such as 3 of 5. Removing a publisher could change their outcome. */
const quorumKeysOf = (catalogs: KnownValues): ReadonlySet<string> => {
  const publishedKeys = publishedKeysOf(catalogs);
  const quorumKeys = new Set<string>();
  for (const wait of distinctWaitsForSeveral(catalogs)) {
    const { atLeast = 1 } = wait;
    const keys = keysMatchingWait(wait, publishedKeys);
    if (atLeast < keys.length) for (const key of keys) quorumKeys.add(key);
  }
  return quorumKeys;
};

/** The waits with `atLeast` above 1. A wait that many targets share is listed once. */
const distinctWaitsForSeveral = (catalogs: KnownValues): readonly Wait[] => {
  const waitsByJson = new Map<string, Wait>();
  for (const byNode of catalogs.values())
    for (const { waits } of byNode.values())
      for (const wait of waits) {
        const { atLeast = 1 } = wait;
        const awaited = wait.kind === 'sets' ? wait.sets : wait.pattern;
        if (atLeast > 1) waitsByJson.set(JSON.stringify([awaited, atLeast]), wait);
      }
  return [...waitsByJson.values()];
};

/** The text between slashes, quotes, spaces, brackets and commas. */
const wordPattern = /[^/"\s[\]',]+/g;

/** A string that is equal for interchangeable targets. */
const signatureOf = (
  node: string,
  roles: readonly Role[],
  {
    quorumKeys,
    waitersByKey,
  }: {
    readonly quorumKeys: ReadonlySet<string>;
    readonly waitersByKey: ReadonlyMap<string, readonly string[]>;
  },
): string => {
  // Without catalogs, only the steps distinguish targets.
  if (roles.every(({ catalog }) => catalog === undefined)) return roles.map(({ label }) => label).join();
  const publishedKeys = roles.flatMap(({ catalog }) => catalog?.owes.map(({ key }) => key) ?? []);
  const publishesQuorumKey = publishedKeys.some((key) => quorumKeys.has(key));
  // A unique signature ensures that the target is kept.
  if (publishesQuorumKey) return `only ${node}`;
  // Mask the node's own name: nodes/web1/out/url becomes nodes/*/out/url.
  return JSON.stringify([roles, publishedKeys.map((key) => waitersByKey.get(key))]).replaceAll(
    wordPattern,
    (word) => (word === node ? '*' : word),
  );
};

/** Scales the step's limits down, so that they admit and block the reduced targets in the same ways. */
const foldedStep = (step: Step, keptNodes: ReadonlySet<string>): Step => {
  const targets = step.targets.filter((node) => keptNodes.has(node));
  const originalCount = step.targets.length;
  const foldedCount = targets.length;
  if (foldedCount === originalCount) return step;
  return withLimits({ ...step, targets }, (limit, limitKind) => {
    // A limit that could never be exceeded stays that way.
    if (limit >= originalCount) return foldedCount;
    if (limitKind === 'failures') return foldedFailureLimit(limit, originalCount, foldedCount);
    // The concurrency limit must still keep one target waiting, and let at least one run.
    const concurrencyMax = Math.max(foldedCount - 1, 1);
    return Math.min(limit, concurrencyMax);
  });
};

/** `limit` is the number of failed targets that the step tolerates. */
const foldedFailureLimit = (limit: number, originalCount: number, foldedCount: number): number => {
  const toleratesAllButOne = limit === originalCount - 1;
  if (toleratesAllButOne) return foldedCount - 1;
  // A lower limit can be exceeded before the last target starts, and that must remain possible. To tolerate one failure therefore takes
  // three targets: two that fail, and one that then does not start.
  return foldedCount >= 3 ? Math.min(limit, 1) : 0;
};

/** The catalogs of the targets that are kept. A wait for all the original targets' keys becomes a wait for all the remaining ones. */
const foldedCatalogs = (catalogs: KnownValues, keptSteps: readonly Step[]): KnownValues => {
  const kept = new Map<string, ReadonlyMap<string, CatalogValues>>();
  for (const { name, targets } of keptSteps) {
    const byNode = catalogs.get(name);
    if (byNode !== undefined) kept.set(name, new Map([...byNode].filter(([node]) => targets.includes(node))));
  }
  const originalKeys = publishedKeysOf(catalogs);
  const remainingKeys = publishedKeysOf(kept);
  const foldedWait = (wait: Wait): Wait => {
    const { atLeast = 1 } = wait;
    if (atLeast === 1) return wait;
    const needsAllKeys = atLeast === keysMatchingWait(wait, originalKeys).length;
    return needsAllKeys ? { ...wait, atLeast: keysMatchingWait(wait, remainingKeys).length } : wait;
  };
  const byStep = new Map<string, ReadonlyMap<string, CatalogValues>>();
  for (const [step, byNode] of kept) {
    const byKeptNode = new Map<string, CatalogValues>();
    for (const [node, catalog] of byNode)
      byKeptNode.set(node, { ...catalog, waits: catalog.waits.map(foldedWait) });
    byStep.set(step, byKeptNode);
  }
  return byStep;
};

const publishedKeysOf = (catalogs: KnownValues): ReadonlySet<string> => {
  const keys = new Set<string>();
  for (const byNode of catalogs.values())
    for (const { owes } of byNode.values()) for (const { key } of owes) keys.add(key);
  return keys;
};

/** Those of `keys` that the wait lists in its sets, or that match its pattern. */
const keysMatchingWait = (wait: Wait, keys: ReadonlySet<string>): readonly string[] => {
  if (wait.kind === 'sets') return wait.sets.flat().filter((key) => keys.has(key));
  const parsed = parsePattern(wait.pattern);
  return parsed.ok ? [...keys].filter((key) => matches(parsed.pattern, key)) : [];
};
