/**
 * Finds consecutive limited steps that read as if each node went through all of them before the next node starts. A step is limited if
 * `concurrency` or a turn lets only some of its nodes work at once. An `Item` is one entry in a list of steps.
 */
import { concurrencyOf } from '../../model/index.ts';
import { failuresByItem } from '../lockstep.ts';
import { isSkipped } from '../outline.ts';
import type { Item } from '../outline.ts';
import type { YamlPart } from '../parts.ts';
import { concurrencyIn, type StepDraft } from '../step.ts';
import { areAlternatives, awaitedByItem } from './conditions.ts';
import type { NodesOfTarget } from './entries.ts';

/** The step with the nodes that its targets stand for. A `concurrency` such as `25%` is a share of those nodes. */
export const onRealNodes = (draft: StepDraft, part: YamlPart, nodesOf: NodesOfTarget): StepDraft => {
  const targets = draft.targets.flatMap(nodesOf);
  const concurrency = concurrencyIn(part.field('concurrency'), targets.length);
  return { ...draft, targets, ...(concurrency !== undefined && { concurrency }) };
};

export const isLimited = (step: StepDraft): boolean =>
  !step.noop && concurrencyOf(step) < step.targets.length;

interface LimitedItem {
  readonly item: Item;
  readonly draft: StepDraft;
}

const limitedItem = (item: Item): LimitedItem | undefined =>
  item.content?.kind === 'step' && isLimited(item.content.draft)
    ? { item, draft: item.content.draft }
    : undefined;

const nodesAndLimit = ({ item, draft }: LimitedItem): string =>
  JSON.stringify([concurrencyOf(draft), item.comparisons, draft.targets.toSorted()]);

/** The sequences of limited steps that follow each other on the same nodes, with the same limit. */
const sequencesIn = (items: readonly Item[]): readonly (readonly LimitedItem[])[] => {
  const listed = items.filter((item) => !isSkipped(item)).toSorted((a, b) => a.index - b.index);
  const limited = listed.map(limitedItem);
  if (limited.filter((each) => each !== undefined).length < 2) return [];
  const awaited = awaitedByItem(items);
  const failures = failuresByItem(items);
  const continues = (previous: LimitedItem, next: LimitedItem): boolean =>
    // With its own `wait_for_all`, a step says that the author knows when it starts.
    next.item.part.field('wait_for_all') === undefined &&
    awaited.get(next.item.name)?.has(previous.item.name) === true &&
    failures.get(next.item.name)?.size === failures.get(previous.item.name)?.size &&
    !areAlternatives(previous.item, next.item) &&
    nodesAndLimit(previous) === nodesAndLimit(next);
  const sequences: LimitedItem[][] = [];
  for (const [index, current] of limited.entries()) {
    if (current === undefined) continue;
    const previous = limited[index - 1];
    if (previous !== undefined && continues(previous, current)) sequences.at(-1)?.push(current);
    else sequences.push([current]);
  }
  return sequences.filter(({ length }) => length > 1);
};

/** Whether a node is back in service at the end of the step. */
const isComplete = ({ draft: { work, reboot, check } }: LimitedItem): boolean =>
  check !== undefined || reboot !== undefined || work.kind === 'reboot' || work.kind === 'restart';

/** Such as an update with a check, and then a reboot. Three steps are more likely to drain, update and enable, even with checks. */
const areSeparateRollouts = (sequence: readonly LimitedItem[]): boolean => {
  const [first, second] = sequence.map(({ draft }) => draft);
  const shareTurn = first?.turn !== undefined && first.turn.name === second?.turn?.name;
  return sequence.length === 2 && sequence.every(isComplete) && (second?.waitForAll === true || shareTurn);
};

export const reportLimitedSequences = (items: readonly Item[]): void => {
  for (const sequence of sequencesIn(items)) {
    const [first] = sequence;
    if (first === undefined || areSeparateRollouts(sequence)) continue;
    const last = sequence.at(-1)?.item.name;
    first.item.part.hazard(
      `its limit of ${concurrencyOf(first.draft)} at a time covers only this step, so all nodes can be past it before the first has finished step ${last}: move these steps into a sub-plan with for_each, or confirm this with wait_for_all: true on the later ones`,
    );
  }
};
