/**
 * Finds the hazards of a plan: places where it could run, but probably does not do what its author expects of a rollout. A hazard refuses
 * the plan, so its message must give a remedy, or the spelling with which the author confirms the plan.
 *
 * An `Item` is one entry in a list of steps: a step or a sub-plan.
 */
import type { Item, Loop } from '../outline.ts';
import { reportCleanups } from './cleanups.ts';
import { entriesOf, type NodesOfTarget } from './entries.ts';
import { onRealNodes, reportLimitedSequences } from './limited-steps.ts';
import { reportRebootCommands } from './reboots.ts';
import { reportRepeats } from './repeats.ts';
import { reportRollbacks } from './rollbacks.ts';

/** Without a cluster, a selector such as `web*` is a step's target. It is assumed to match several nodes. */
export const nodesOfSelector: NodesOfTarget = (target) =>
  /^[\w.-]+$/.test(target) ? [target] : [1, 2, 3].map((number) => `${target} ${number}`);

const withNodes = (items: readonly Item[], nodesOf: NodesOfTarget): readonly Item[] =>
  items.map((item) => {
    const { content } = item;
    if (content?.kind === 'plan') {
      const group = { ...content.group, items: withNodes(content.group.items, nodesOf) };
      return { ...item, content: { ...content, group } };
    }
    if (content?.kind === 'loop') {
      // One node's sub-plan stands for all. `reportLimits` visits it by itself.
      const groups = content.loop.groups.slice(0, 1);
      return { ...item, content: { ...content, loop: { ...content.loop, groups } } };
    }
    if (content?.kind !== 'step') return item;
    return { ...item, content: { ...content, draft: onRealNodes(content.draft, item.part, nodesOf) } };
  });

const reportLimits = (rootItems: readonly Item[], rootLockstep: boolean, nodesOf: NodesOfTarget): void => {
  const visitLoop = ({ draft, groups: [group] }: Loop, lockstep: boolean): void => {
    // The loop's node is one node, even if a selector stands for it.
    const nodesInside: NodesOfTarget = (target) => (target === draft.targets[0] ? [target] : nodesOf(target));
    if (group !== undefined) reportLimits(group.items, group.lockstep ?? lockstep, nodesInside);
  };
  const visit = (items: readonly Item[], lockstep: boolean): void => {
    if (lockstep) reportLimitedSequences(items);
    for (const { content } of items)
      if (content?.kind === 'plan') visit(content.group.items, content.group.lockstep ?? lockstep);
      else if (content?.kind === 'loop') visitLoop(content.loop, lockstep);
  };
  const items = withNodes(rootItems, nodesOf);
  visit(items, rootLockstep);
  reportRebootCommands(items, nodesOf);
};

/** `rootItems` have been through `withLockstep`, and `rootLockstep` is the keyword of their plan. */
export const reportHazards = (
  rootItems: readonly Item[],
  rootLockstep: boolean | undefined,
  nodesBehind: NodesOfTarget | undefined,
): void => {
  // A target that stands for nothing else is a real node, as in a loop of a plan that is being published.
  const nodesOf: NodesOfTarget = (target) => {
    const nodes = nodesBehind?.(target) ?? [];
    return nodes.length > 0 ? nodes : [target];
  };
  const entries = entriesOf(rootItems, nodesOf);
  reportCleanups(entries);
  reportRepeats(entries);
  reportRollbacks(entries);
  reportLimits(rootItems, rootLockstep !== false, nodesOf);
};
