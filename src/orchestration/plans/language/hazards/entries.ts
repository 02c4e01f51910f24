/** A plan as its author wrote it, with what the checks of failures and resumed runs need to know of each step, sub-plan and loop. */
import { failuresByItem } from '../lockstep.ts';
import { draftIn, isSkipped } from '../outline.ts';
import type { Item } from '../outline.ts';

/** The nodes that a target stands for, if a plan is compiled without its real nodes. */
export type NodesOfTarget = (target: string) => readonly string[];

/** One bit for each node, because hundreds of steps with thousands of nodes are compared in pairs. */
type NodeSet = bigint;

export interface Entry {
  readonly name: string;
  readonly item: Item;
  /** All items of its file, sorted by dependency. */
  readonly siblings: readonly Item[];
  /** The steps of a sub-plan, or of a loop's sub-plan for one node, in the order of their file. */
  readonly inside: readonly Entry[];
  /** Its own `when` makes it a step for a failure. */
  readonly isRollback: boolean;
  /** Another step uses its result, so a resumed run repeats it. */
  readonly isUsed: boolean;
  readonly isNoop: boolean;
  /** All nodes that it works on. Inside a loop, the loop's node stands for all of the loop's nodes. */
  readonly nodes: () => NodeSet;
  /** Whether a step has several targets, and so can succeed on only some. */
  readonly hasSeveralTargets: () => boolean;
}

export const isLoopEntry = ({ item }: Entry): boolean => item.content?.kind === 'loop';

export const isCleanup = ({ item }: Entry): boolean => item.always === true;

/** Whether it belongs to the plan's normal course, and can change a node. */
export const isWork = (entry: Entry): boolean =>
  !entry.isRollback &&
  !isCleanup(entry) &&
  !entry.isNoop &&
  (entry.inside.length > 0 || (draftIn(entry.item)?.targets.length ?? 0) > 0);

export const shareNodes = (one: Entry, other: Entry): boolean => (one.nodes() & other.nodes()) !== 0n;

/** The value of `repeat_on_resume`. Either value shows that the author has thought of a resumed run. */
export const repeatOf = ({ item }: Entry): boolean | undefined => item.part.field('repeat_on_resume')?.flag();

/** Replaces sub-plans with their steps. Loops remain, and so do the sub-plans that are rollbacks or cleanups. */
export const courseOf = (entries: readonly Entry[]): readonly Entry[] =>
  entries.flatMap((entry) =>
    entry.item.content?.kind === 'plan' && isWork(entry) ? courseOf(entry.inside) : [entry],
  );

/** The entry and all entries inside it, at any depth. */
export const withInner = (entry: Entry): readonly Entry[] => [entry, ...entry.inside.flatMap(withInner)];

const once = <T>(compute: () => T): (() => T) => {
  let value: T | undefined;
  return () => (value ??= compute());
};

export const entriesOf = (rootItems: readonly Item[], nodesOf: NodesOfTarget): readonly Entry[] => {
  const bitByNode = new Map<string, number>();
  const setOf = (nodes: readonly string[]): NodeSet => {
    const bytes = new Uint8Array(Math.ceil((bitByNode.size + nodes.length) / 8));
    for (const node of nodes) {
      const bit = bitByNode.get(node) ?? bitByNode.size;
      bitByNode.set(node, bit);
      bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) | (1 << (bit & 7));
    }
    const digits = Array.from(bytes.toReversed(), (byte) => byte.toString(16).padStart(2, '0'));
    return BigInt(`0x0${digits.join('')}`);
  };

  const read = (items: readonly Item[], isNoopAround: boolean, loopTargets: readonly string[]): Entry[] => {
    const failures = failuresByItem(items);
    const used = new Set(items.flatMap(({ valueSources }) => valueSources));
    const isLoopNode = (target: string): boolean =>
      loopTargets.length > 0 && [target, nodesOf(target).join()].includes(loopTargets[0] ?? '');
    const entryOf = (item: Item): Entry => {
      const { name, content } = item;
      const loop = content?.kind === 'loop' ? content.loop : undefined;
      const group = content?.kind === 'plan' ? content.group : loop?.groups[0];
      const draft = draftIn(item);
      const targets = draft?.targets ?? [];
      const isNoop = isNoopAround || group?.noop === true || draft?.noop === true;
      const inside = read(group?.items ?? [], isNoop, loop?.draft.targets ?? loopTargets);
      const ownNodes = (): readonly string[] =>
        (targets.some(isLoopNode) ? [...targets, ...loopTargets] : targets).flatMap(nodesOf);
      return {
        name,
        item,
        siblings: items,
        inside,
        isRollback: (failures.get(name)?.size ?? 0) > 0,
        isUsed: used.has(name),
        isNoop,
        nodes: once(() => inside.reduce((all, entry) => all | entry.nodes(), setOf(ownNodes()))),
        hasSeveralTargets: () =>
          targets.length > 1 || targets.some((target) => !isLoopNode(target) && nodesOf(target).length > 1),
      };
    };
    return items
      .filter((item) => !isSkipped(item))
      .toSorted((a, b) => a.index - b.index)
      .map(entryOf);
  };
  return read(rootItems, false, []);
};
