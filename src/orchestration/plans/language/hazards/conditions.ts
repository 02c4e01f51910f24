/** How the items of one file relate through their dependencies and conditions. An `Item` is one entry in a list of steps. */
import { cleanedUpBy, prerequisitesOf } from '../outline.ts';
import type { Item } from '../outline.ts';

/** By item name. */
type NameSets = ReadonlyMap<string, ReadonlySet<string>>;

/** The items that each item waits for, directly or not. `items` are sorted by dependency. */
export const awaitedByItem = (items: readonly Item[]): NameSets => {
  const awaitedByName = new Map<string, ReadonlySet<string>>();
  for (const item of items) {
    const awaited = new Set<string>();
    const direct = [
      ...prerequisitesOf(item, items),
      ...cleanedUpBy(item, items),
      ...item.when.map(({ step }) => step),
    ];
    // The last one usually waits for all others.
    for (const name of direct.toReversed())
      if (!awaited.has(name))
        for (const each of [name, ...(awaitedByName.get(name) ?? [])]) awaited.add(each);
    awaitedByName.set(item.name, awaited);
  }
  return awaitedByName;
};

const oppositeOutcomes = new Set(
  [
    ['changed', 'unchanged'],
    ['failed', 'ok'],
    ['failed', 'changed'],
    ['failed', 'unchanged'],
    ['skipped', 'ok'],
    ['skipped', 'changed'],
    ['skipped', 'unchanged'],
  ].flatMap(([one, other]) => [`${one} ${other}`, `${other} ${one}`]),
);

/** Whether at most one of the two items is meant to run. */
export const areAlternatives = (one: Item, other: Item): boolean =>
  one.when.some(({ step, is }) =>
    other.when.some((test) => test.step === step && oppositeOutcomes.has(`${is} ${test.is}`)),
  );
