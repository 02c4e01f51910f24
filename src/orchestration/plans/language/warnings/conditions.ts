/** Warns where a `when` drops a dependency that it would keep in lockstep. An `Item` is one entry in a list of steps. */
import { failuresByItem } from '../lockstep.ts';
import { isSkipped, prerequisitesOf } from '../outline.ts';
import type { Item } from '../outline.ts';

/** By item name. */
type NameSets = ReadonlyMap<string, ReadonlySet<string>>;

/** The items that each item waits for, directly or not. `items` are sorted by dependency. */
export const awaitedByItem = (items: readonly Item[]): NameSets => {
  const awaitedByName = new Map<string, ReadonlySet<string>>();
  for (const item of items) {
    const awaited = new Set<string>();
    const direct = [...prerequisitesOf(item, items), ...item.when.map(({ step }) => step)];
    // The last one usually waits for all others.
    for (const name of direct.toReversed())
      if (!awaited.has(name))
        for (const each of [name, ...(awaitedByName.get(name) ?? [])]) awaited.add(each);
    awaitedByName.set(item.name, awaited);
  }
  return awaitedByName;
};

const oppositeOutcomes = [
  ['changed', 'unchanged'],
  ['failed', 'ok'],
  ['failed', 'changed'],
  ['failed', 'unchanged'],
  ['skipped', 'ok'],
  ['skipped', 'changed'],
  ['skipped', 'unchanged'],
].flatMap(([one, other]) => [`${one} ${other}`, `${other} ${one}`]);

/** Whether at most one of the two items is meant to run. */
export const areAlternatives = (one: Item, other: Item): boolean =>
  one.when.some(({ step, is }) =>
    other.when.some((test) => test.step === step && oppositeOutcomes.includes(`${is} ${test.is}`)),
  );

const isApproval = ({ content }: Item): boolean =>
  content?.kind === 'step' && content.draft.work.kind === 'approve' && !content.draft.catchErrors;

const asks = (item: Item): boolean =>
  item.content?.kind === 'plan' ? item.content.group.items.some(asks) : isApproval(item);

const startsWithApproval = (item: Item): boolean => {
  const first = item.content?.kind === 'plan' ? item.content.group.items[0] : undefined;
  return first === undefined ? isApproval(item) : startsWithApproval(first);
};

const nodesOf = ({ content }: Item): readonly string[] => {
  if (content?.kind === 'plan') return content.group.items.flatMap(nodesOf);
  return content?.kind === 'step' ? content.draft.targets : [];
};

const shareNodes = (one: Item, other: Item): boolean => {
  const nodes = new Set(nodesOf(one));
  return nodesOf(other).some((node) => nodes.has(node));
};

interface Relations {
  readonly awaited: NameSets;
  /** The items whose failure each item is for. */
  readonly failures: NameSets;
}

const waitsFor = ({ awaited }: Relations, item: Item, name: string): boolean =>
  awaited.get(item.name)?.has(name) === true;

const isForFailure = ({ failures }: Relations, { name }: Item): boolean =>
  (failures.get(name)?.size ?? 0) > 0;

/** For a step in the plan's normal course. A step above the tested ones is passed only if a `require` says so, which is deliberate. */
const droppedBy = (item: Item, above: readonly Item[], relations: Relations): readonly Item[] => {
  const firstTested = above.findIndex(({ name }) => item.when.some(({ step }) => step === name));
  return above.filter(
    (other, index) =>
      (index > firstTested || asks(other)) &&
      !waitsFor(relations, item, other.name) &&
      !isForFailure(relations, other),
  );
};

/** A step for a failure is meant to pass the normal steps, but not an approval, or another step for a failure on the same nodes. */
const droppedAfterFailure = (item: Item, above: readonly Item[], relations: Relations): readonly Item[] => {
  const tested = [...(relations.failures.get(item.name) ?? [])];
  const hasOwnApproval =
    startsWithApproval(item) ||
    above.some(
      (other) => asks(other) && isForFailure(relations, other) && waitsFor(relations, item, other.name),
    );
  return above.filter((other) => {
    if (isForFailure(relations, other))
      return !waitsFor(relations, item, other.name) && (asks(other) || shareNodes(item, other));
    const isStoppedByFailure = tested.some((name) => name === other.name || waitsFor(relations, other, name));
    return isApproval(other) && !isStoppedByFailure && !hasOwnApproval;
  });
};

export const warnOfDroppedDependencies = (items: readonly Item[]): void => {
  const conditional = items.filter((item) => item.when.length > 0 && item.require === undefined);
  if (conditional.length === 0) return;
  const relations = { awaited: awaitedByItem(items), failures: failuresByItem(items) };
  const listed = items.filter((item) => !isSkipped(item)).toSorted((a, b) => a.index - b.index);
  for (const item of conditional.filter((each) => !isSkipped(each))) {
    const above = listed.filter((other) => other.index < item.index && !areAlternatives(item, other));
    const find = isForFailure(relations, item) ? droppedAfterFailure : droppedBy;
    const dropped = find(item, above, relations);
    const worst = dropped.findLast(asks) ?? dropped.at(-1);
    if (worst === undefined) continue;
    const names = dropped
      .filter(({ name }) => !dropped.some((other) => waitsFor(relations, other, name)))
      .map(({ name }) => name);
    const danger = isApproval(worst)
      ? `although ${worst.name} has not been approved`
      : `before step ${worst.name} has succeeded`;
    const required = names.length === 1 ? names.join() : `[${names.join(', ')}]`;
    item.part
      .field('when')
      ?.reportWarning(
        `replaces the dependency on the steps above, so this step can run ${danger}: set lockstep: true at the top of the plan, or add require: ${required}`,
      );
  }
};
