/** Helpers for the indexes of a history. */

export const append = <Key, Item>(lists: Map<Key, Item[]>, key: Key, item: Item): void => {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
};

/** The number of leading items for which `holds` is true. It must be false for all items after them. */
export const countLeading = <Item>(items: readonly Item[], holds: (item: Item) => boolean): number => {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(items[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
};

/** The highest number that was reported before a given time. */
export class HighWater {
  readonly #steps: { readonly atMs: number; readonly value: number }[] = [];

  constructor(reports: readonly { readonly atMs: number; readonly value: number }[]) {
    for (const report of reports.toSorted((a, b) => a.atMs - b.atMs))
      if (report.value > (this.#steps.at(-1)?.value ?? -Infinity)) this.#steps.push(report);
  }

  before(atMs: number): number {
    return this.#steps[countLeading(this.#steps, (step) => step.atMs < atMs) - 1]?.value ?? -Infinity;
  }
}
