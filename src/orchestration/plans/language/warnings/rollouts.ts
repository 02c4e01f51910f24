/**
 * Warns where a plan probably does not do what its author expects of a rollout. The warnings are reported at the steps' places in their
 * files. A safe plan must get none, because people stop reading false alarms.
 *
 * An `Item` is one entry in a list of steps: a step or a sub-plan.
 */
import type { Step } from '../../plan.ts';
import { flatten } from '../flatten.ts';
import type { Item, Loop } from '../outline.ts';
import { warnOfCleanups } from './cleanups.ts';
import { warnOfDroppedDependencies } from './conditions.ts';
import { entriesOf, type NodesOfTarget } from './entries.ts';
import { warnOfLimitedSequences } from './limited-steps.ts';
import { warnOfPace, type WrittenStep } from './pace.ts';
import { warnOfRebootCommands } from './reboots.ts';
import { warnOfRepeats } from './repeats.ts';
import { warnOfRollbacks } from './rollbacks.ts';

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
      // One node's sub-plan stands for all. `warnOfRollouts` visits it by itself.
      const groups = content.loop.groups.slice(0, 1);
      return { ...item, content: { ...content, loop: { ...content.loop, groups } } };
    }
    if (content?.kind !== 'step') return item;
    const draft = { ...content.draft, targets: content.draft.targets.flatMap(nodesOf) };
    return { ...item, content: { ...content, draft } };
  });

/** `rootItems` have been through `withLockstep`, and `rootLockstep` is the keyword of their plan. `steps` are what they compile to. */
export const warnOfRollouts = (
  rootItems: readonly Item[],
  rootLockstep: boolean | undefined,
  steps: readonly Step[],
  nodesOf: NodesOfTarget | undefined,
): void => {
  const entries = entriesOf(rootItems, nodesOf ?? ((target) => [target]));
  warnOfCleanups(entries);
  warnOfRepeats(entries);
  warnOfRollbacks(entries);
  if (nodesOf === undefined) warnOfPlan(rootItems, rootLockstep, (target) => [target], steps);
  else warnOfPlan(rootItems, rootLockstep, nodesOf);
};

const warnOfPlan = (
  rootItems: readonly Item[],
  rootLockstep: boolean | undefined,
  nodesOf: NodesOfTarget,
  stepsWithRealNodes?: readonly Step[],
): void => {
  const places = new Map<string, Omit<WrittenStep, 'step'>>();
  const visitLoop = ({ draft, groups: [group] }: Loop, lockstep: boolean | undefined): void => {
    // The loop's node is one node, even if a selector stands for it.
    const nodesInside: NodesOfTarget = (target) => (target === draft.targets[0] ? [target] : nodesOf(target));
    if (group !== undefined) warnOfPlan(group.items, group.lockstep ?? lockstep, nodesInside);
  };
  const visit = (items: readonly Item[], lockstep: boolean | undefined, prefix: string): void => {
    if (lockstep === undefined) warnOfDroppedDependencies(items);
    if (lockstep !== false) warnOfLimitedSequences(items);
    for (const { name, part, content } of items)
      if (content?.kind === 'plan')
        visit(content.group.items, content.group.lockstep ?? lockstep, `${prefix}${name}.`);
      else if (content?.kind === 'loop') {
        visitLoop(content.loop, lockstep);
        places.set(prefix + name, { part, lockstep: false });
      } else places.set(prefix + name, { part, lockstep });
  };
  const items = withNodes(rootItems, nodesOf);
  visit(items, rootLockstep, '');
  warnOfRebootCommands(items, nodesOf);
  // Which needs the compiler omits depends on the steps' nodes.
  const written = (stepsWithRealNodes ?? flatten(items)).flatMap((step) => {
    const place = places.get(step.name);
    return place === undefined ? [] : { step, ...place };
  });
  warnOfPace(written);
};
