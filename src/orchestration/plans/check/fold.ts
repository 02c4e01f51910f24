/**
 * Folds a plan: reduces it to fewer targets with the same possible problems, so that `plan check` has fewer states to explore.
 *
 * Targets are interchangeable if they have the same steps, and their Puppet catalogs await and publish the same keys, apart from the node's
 * own name. Only two or three of each such group are kept, and limits and waits are scaled down to match. For example, a step for 100 web
 * servers with concurrency 10 becomes a step for 3 with concurrency 2.
 */
import { matches, parsePattern } from '../../../protocol/scopes/index.ts';
import type { Wait } from '../../../protocol/waiting/index.ts';
import { limitsOf, withLimits } from '../engine/rules.ts';
import type { Plan, Step } from '../plan.ts';
import type { CatalogValues } from './catalog-values.ts';
import type { KnownValues } from './values.ts';

export interface FoldedPlan {
  readonly plan: Plan;
  /** By step and node: the catalog's `waits`, and the keys that it publishes (`owes`). Empty if no catalogs are available. */
  readonly catalogValues: KnownValues;
  /** For the first target of each reduced group: how many other targets the group originally had. */
  readonly others: ReadonlyMap<string, number>;
}

export const foldedPlan = (plan: Plan, catalogs: KnownValues): FoldedPlan => {
  const groups = interchangeableGroups(plan, catalogs);
  // Two targets let one succeed and one fail. With limits or waits, a third is needed that starts after both.
  const keptPerGroup = plan.steps.some(isLimited) || catalogs.size > 0 ? 3 : 2;
  const reducedGroups = groups.filter((nodes) => nodes.length > keptPerGroup);
  if (reducedGroups.length === 0) return { plan, catalogValues: catalogs, others: new Map() };
  const keptNodes = new Set(groups.flatMap((nodes) => nodes.slice(0, keptPerGroup)));
  return {
    plan: { ...plan, steps: plan.steps.map((step) => foldedStep(step, keptNodes)) },
    catalogValues: foldedCatalogs(catalogs, keptNodes),
    others: new Map(reducedGroups.map(([first = '', ...others]) => [first, others.length])),
  };
};

/** How many targets of a group it takes to fail a step while its slots are in use, and to leave more unstarted than a later step tolerates. */
const targetsToExceedLimits = (steps: readonly Step[]): number => {
  const limits = steps.map(limitsOf);
  const largest = (numbers: readonly number[]): number => Math.max(0, ...numbers.filter(Number.isFinite));
  const tolerated = largest(limits.map(({ failuresMaxToSucceed }) => failuresMaxToSucceed));
  const atOnce = largest(
    limits.filter((one) => one.failuresMaxToContinue < Infinity).map((one) => one.atOnce),
  );
  return 2 * (tolerated + 1) + Math.max(atOnce, 1);
};

/** The cost of a simulated run grows with the square of its targets. */
const keptPerGroupMax = 256;

/** Reduces the step's limits in proportion to its targets. A limit that could be reached stays that way. */
const thinnedStep = (step: Step, keptNodes: ReadonlySet<string>): Step => {
  const targets = step.targets.filter((node) => keptNodes.has(node));
  const share = targets.length / step.targets.length;
  return withLimits({ ...step, targets }, (limit, kind) => {
    if (limit >= step.targets.length) return limit;
    return Math.max(Math.min(Math.ceil(limit * share), targets.length - 1), kind === 'work' ? 1 : 0);
  });
};

/**
 * Like `foldedPlan`, but keeps enough targets of each group to exceed every limit as it is, so that a number of failures has the same
 * effect as in the whole plan. Only limits of more than about a hundred are first reduced, in proportion to the groups. `doneTargets` has,
 * by step, the targets that a resumed run does not repeat.
 */
export const trimmedPlan = (
  plan: Plan,
  catalogs: KnownValues,
  doneTargets: ReadonlyMap<string, ReadonlySet<string>>,
): Pick<FoldedPlan, 'plan' | 'catalogValues'> => {
  const share = Math.min(1, keptPerGroupMax / targetsToExceedLimits(plan.steps));
  const groups = interchangeableGroups(plan, catalogs, doneTargets).map((nodes) =>
    nodes.slice(0, Math.max(Math.ceil(nodes.length * share), 3)),
  );
  const thinnedNodes = new Set(groups.flat());
  const thinnedSteps = share === 1 ? plan.steps : plan.steps.map((step) => thinnedStep(step, thinnedNodes));
  const keptPerGroup = targetsToExceedLimits(thinnedSteps);
  const keptNodes = new Set(groups.flatMap((nodes) => nodes.slice(0, keptPerGroup)));
  const steps = thinnedSteps.map((step) => {
    const targets = step.targets.filter((node) => keptNodes.has(node));
    const { atOnce, failuresMaxToContinue } = limitsOf(step);
    // Without a failure limit, concurrency matters only because it keeps a target waiting.
    if (atOnce === Infinity || failuresMaxToContinue < Infinity) return { ...step, targets };
    return { ...step, targets, concurrency: Math.min(atOnce, Math.max(targets.length - 1, 1)) };
  });
  return { plan: { ...plan, steps }, catalogValues: foldedCatalogs(catalogs, keptNodes) };
};

const isLimited = (step: Step): boolean => {
  const { atOnce, failuresMaxToContinue } = limitsOf(step);
  return atOnce < Infinity || failuresMaxToContinue < Infinity;
};

const interchangeableGroups = (
  plan: Plan,
  catalogs: KnownValues,
  doneTargets?: ReadonlyMap<string, ReadonlySet<string>>,
): readonly (readonly string[])[] => {
  const stepsByNode = new Map<string, string[]>();
  for (const { name, targets } of plan.steps)
    for (const node of targets)
      append(stepsByNode, node, doneTargets?.get(name)?.has(node) === true ? `${name} (done)` : name);
  const quorumKeys = quorumKeysOf(catalogs);
  const nodesBySignature = new Map<string, string[]>();
  for (const [node, steps] of stepsByNode)
    append(nodesBySignature, signatureOf(node, steps, catalogs, quorumKeys), node);
  return [...nodesBySignature.values()];
};

const append = (lists: Map<string, string[]>, key: string, item: string): void => {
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
  steps: readonly string[],
  catalogs: KnownValues,
  quorumKeys: ReadonlySet<string>,
): string => {
  const nodeCatalogs = steps.map((step) => catalogs.get(step)?.get(node));
  // Without catalogs, only the steps distinguish targets.
  if (nodeCatalogs.every((catalog) => catalog === undefined)) return steps.join();
  const publishesQuorumKey = nodeCatalogs.some((catalog) =>
    catalog?.owes.some(({ key }) => quorumKeys.has(key)),
  );
  // A unique signature ensures that the target is kept.
  if (publishesQuorumKey) return `only ${node}`;
  // Mask the node's own name: nodes/web1/out/url becomes nodes/*/out/url.
  return JSON.stringify([steps, nodeCatalogs]).replaceAll(wordPattern, (word) =>
    word === node ? '*' : word,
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
const foldedCatalogs = (catalogs: KnownValues, keptNodes: ReadonlySet<string>): KnownValues => {
  const originalKeys = publishedKeysOf(catalogs);
  const remainingKeys = publishedKeysOf(catalogs, keptNodes);
  const foldedWait = (wait: Wait): Wait => {
    const { atLeast = 1 } = wait;
    if (atLeast === 1) return wait;
    const needsAllKeys = atLeast === keysMatchingWait(wait, originalKeys).length;
    return needsAllKeys ? { ...wait, atLeast: keysMatchingWait(wait, remainingKeys).length } : wait;
  };
  const byStep = new Map<string, ReadonlyMap<string, CatalogValues>>();
  for (const [step, byNode] of catalogs) {
    const byKeptNode = new Map<string, CatalogValues>();
    for (const [node, catalog] of byNode)
      if (keptNodes.has(node)) byKeptNode.set(node, { ...catalog, waits: catalog.waits.map(foldedWait) });
    byStep.set(step, byKeptNode);
  }
  return byStep;
};

const publishedKeysOf = (catalogs: KnownValues, onlyNodes?: ReadonlySet<string>): ReadonlySet<string> => {
  const keys = new Set<string>();
  for (const byNode of catalogs.values())
    for (const [node, { owes }] of byNode) {
      const isIncluded = onlyNodes === undefined || onlyNodes.has(node);
      if (isIncluded) for (const { key } of owes) keys.add(key);
    }
  return keys;
};

/** Those of `keys` that the wait lists in its sets, or that match its pattern. */
const keysMatchingWait = (wait: Wait, keys: ReadonlySet<string>): readonly string[] => {
  if (wait.kind === 'sets') return wait.sets.flat().filter((key) => keys.has(key));
  const parsed = parsePattern(wait.pattern);
  return parsed.ok ? [...keys].filter((key) => matches(parsed.pattern, key)) : [];
};
