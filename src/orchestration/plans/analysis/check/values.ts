/**
 * For `plan check`: works out which targets wait for which values, and which other targets publish them.
 *
 * The input is each catalog's `waits`, and the keys that it publishes (`owes`). A wait needs `atLeast` keys that match its pattern, or
 * `atLeast` of its `sets` of keys to be complete.
 */
import type { Wait } from '../../../../protocol/waiting/index.ts';
import { matches, parsePattern } from '../../../../protocol/scopes/index.ts';
import { isLoop, type Plan, type CatalogValues } from '../../model/index.ts';

/** By step and node, as far as it is known: what the work waits for and publishes. */
export type KnownValues = ReadonlyMap<string, ReadonlyMap<string, CatalogValues>>;

/** What a wait still needs, given the keys that already have a value. A satisfied wait has no sets left. */
const remainingWait = (wait: Wait, existing: ReadonlySet<string>): Wait => {
  // Patterns stay unchanged. So do waits for a minimum generation, which an existing value may not satisfy.
  if (wait.kind !== 'sets' || wait.leastGeneration !== undefined) return wait;
  const incompleteSets = wait.sets
    .map((set) => set.filter((key) => !existing.has(key)))
    .filter((set) => set.length > 0);
  const completeCount = wait.sets.length - incompleteSets.length;
  const stillNeeded = (wait.atLeast ?? 1) - completeCount;
  return stillNeeded > 0 ? { ...wait, sets: incompleteSets, atLeast: stillNeeded } : { ...wait, sets: [] };
};

/** Removes the keys that already have a value from all waits. Satisfied waits stay listed, because `owes` refers to waits by index. */
export const withExistingValues = (valuesByStep: KnownValues, existing: ReadonlySet<string>): KnownValues => {
  const remainingByStep = new Map<string, ReadonlyMap<string, CatalogValues>>();
  for (const [step, valuesByNode] of valuesByStep) {
    const remainingByNode = new Map<string, CatalogValues>();
    for (const [node, { waits, ...rest }] of valuesByNode)
      remainingByNode.set(node, { ...rest, waits: waits.map((wait) => remainingWait(wait, existing)) });
    remainingByStep.set(step, remainingByNode);
  }
  return remainingByStep;
};

/** The keys that the plan publishes and that can satisfy a wait. Waits for the same keys share one supply. */
export interface Supply {
  /** What is awaited: a key, several keys separated by spaces, or a pattern. */
  readonly name: string;
  readonly keys: ReadonlySet<string>;
}

/** A wait, or a part of one, expressed as a number of keys from a supply. */
export interface SupplyNeed {
  readonly supply: Supply;
  /** How many of the values are enough. */
  readonly atLeast: number;
  readonly wait: Wait;
}

interface PublishedValue {
  readonly key: string;
  readonly supplies: readonly Supply[];
  /** The waits that must be satisfied before the key is published. */
  readonly after: readonly SupplyNeed[];
}

/** What one target awaits and publishes in one step. */
export interface TargetValues {
  readonly needs: readonly SupplyNeed[];
  readonly publishes: readonly PublishedValue[];
}

const noValues: TargetValues = { needs: [], publishes: [] };

export interface StepTarget {
  readonly step: string;
  readonly node: string;
}

interface TargetCatalog extends StepTarget {
  readonly values: CatalogValues;
}

/** The catalogs that are known, in the order of the plan's steps and targets. */
const catalogsOf = (plan: Plan, valuesByStep: KnownValues): readonly TargetCatalog[] => {
  const catalogs: TargetCatalog[] = [];
  for (const { name: step, targets } of plan.steps) {
    for (const node of targets) {
      const values = valuesByStep.get(step)?.get(node);
      if (values !== undefined) catalogs.push({ step, node, values });
    }
  }
  return catalogs;
};

/** Maps each key to the first target that publishes it. If there are several, `key-report.ts` reports the conflict. */
const firstPublishers = (catalogs: readonly TargetCatalog[]): ReadonlyMap<string, StepTarget> => {
  const publishers = new Map<string, StepTarget>();
  for (const { step, node, values } of catalogs) {
    for (const { key } of values.owes) if (!publishers.has(key)) publishers.set(key, { step, node });
  }
  return publishers;
};

/** Matches the waits of all targets with the keys that the plan publishes. Keys that no target waits for are dropped. */
export class PlanValues {
  readonly #byTarget = new Map<string, TargetValues>();
  readonly #publishers: ReadonlyMap<string, StepTarget>;
  readonly #suppliesByName = new Map<string, Supply>();
  readonly supplies: readonly Supply[];

  constructor(plan: Plan, valuesByStep: KnownValues) {
    const catalogs = catalogsOf(plan, valuesByStep);
    this.#publishers = firstPublishers(catalogs);

    // The waits create the supplies, so all waits are registered before published keys are matched with supplies.
    const catalogsWithNeeds = catalogs.map((catalog) => ({
      catalog,
      needsByWait: catalog.values.waits.map((wait) => this.#registerWait(wait)),
    }));
    this.supplies = [...this.#suppliesByName.values()];

    for (const { catalog, needsByWait } of catalogsWithNeeds) {
      this.#byTarget.set(targetId(catalog.step, catalog.node), {
        needs: needsByWait.flat(),
        publishes: this.#publishedValues(catalog, needsByWait),
      });
    }
  }

  /** Translates a wait into needs, and creates their supplies if they are new. */
  #registerWait(wait: Wait): readonly SupplyNeed[] {
    const needs: SupplyNeed[] = [];
    const addNeed = (name: string, awaitedKeys: readonly string[], atLeast: number): void => {
      const publishedKeys = awaitedKeys.filter((key) => this.#publishers.has(key));
      // If the plan publishes too few keys, they must come from elsewhere, so the need is not modelled.
      if (publishedKeys.length < atLeast) return;
      const supply = this.#suppliesByName.get(name) ?? { name, keys: new Set(publishedKeys) };
      this.#suppliesByName.set(name, supply);
      needs.push({ supply, atLeast, wait });
    };

    if (wait.kind === 'pattern') {
      addNeed(wait.pattern, this.#publishedKeysMatching(wait.pattern), wait.atLeast ?? 1);
    } else if (wait.sets.length === 1) {
      // A single set needs every one of its keys.
      for (const key of wait.sets.flat()) addNeed(key, [key], 1);
    } else {
      // Several sets are alternatives. As an approximation, any one of their keys counts as a complete set.
      const keys = wait.sets.flat();
      addNeed(keys.join(' '), keys, wait.atLeast ?? 1);
    }
    return needs;
  }

  #publishedKeysMatching(pattern: string): readonly string[] {
    const parsed = parsePattern(pattern);
    return parsed.ok ? [...this.#publishers.keys()].filter((key) => matches(parsed.pattern, key)) : [];
  }

  #publishedValues(
    { step, node, values }: TargetCatalog,
    needsByWait: readonly (readonly SupplyNeed[])[],
  ): readonly PublishedValue[] {
    const publishedValues: PublishedValue[] = [];
    for (const { key, after: waitIndexes } of values.owes) {
      const publisher = this.#publishers.get(key);
      const isFirstPublisher = publisher?.step === step && publisher.node === node;
      if (!isFirstPublisher) continue;
      const supplies = this.supplies.filter((supply) => supply.keys.has(key));
      if (supplies.length === 0) continue;
      const after = waitIndexes.flatMap((index) => needsByWait[index] ?? []);
      publishedValues.push({ key, supplies, after });
    }
    return publishedValues;
  }

  publisherOf(key: string): StepTarget | undefined {
    return this.#publishers.get(key);
  }

  ofTarget(step: string, node: string): TargetValues {
    return this.#byTarget.get(targetId(step, node)) ?? noValues;
  }

  /** The nodes that are in several steps and await a value in one. A node runs one order at a time, so that wait blocks the others. */
  nodesBlockedByWaits(plan: Plan): ReadonlySet<string> {
    const stepsByNode = new Map<string, string[]>();
    for (const { name, targets } of plan.steps.filter((step) => !isLoop(step)))
      for (const node of targets) stepsByNode.set(node, [...(stepsByNode.get(node) ?? []), name]);
    const blockedNodes = new Set<string>();
    for (const [node, steps] of stepsByNode) {
      const awaitsValue = steps.some((step) => this.ofTarget(step, node).needs.length > 0);
      if (steps.length > 1 && awaitsValue) blockedNodes.add(node);
    }
    return blockedNodes;
  }
}

const targetId = (step: string, node: string): string => `${step}/${node}`;
