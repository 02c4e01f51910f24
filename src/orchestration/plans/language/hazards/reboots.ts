/** Finds a limited step whose command reboots. The command returns before the machine goes down, so the limit does not cover the reboot. */
import { shellLineReboots } from '../../../../lib/text/index.ts';
import type { Item } from '../outline.ts';
import type { StepDraft } from '../step.ts';
import type { NodesOfTarget } from './entries.ts';
import { isLimited, onRealNodes } from './limited-steps.ts';

const returnsBeforeReboot = ({ work, reboot, noop }: StepDraft): boolean => {
  const waitsForBoot = reboot !== undefined && reboot.ifRequired !== true;
  return !noop && !waitsForBoot && work.kind === 'command' && shellLineReboots(work.command) !== 'never';
};

/** `nodesOf` expands the targets of a loop, which are selectors if the plan is compiled without a cluster. */
export const reportRebootCommands = (
  items: readonly Item[],
  nodesOf: NodesOfTarget,
  isInLimitedLoop = false,
): void => {
  for (const { part, content } of items) {
    if (content?.kind === 'plan') reportRebootCommands(content.group.items, nodesOf, isInLimitedLoop);
    if (content?.kind === 'loop') {
      const { draft, groups } = content.loop;
      const hasLimit = isLimited(onRealNodes(draft, part, nodesOf));
      reportRebootCommands(groups[0]?.items ?? [], nodesOf, isInLimitedLoop || hasLimit);
    }
    if (content?.kind !== 'step' || !returnsBeforeReboot(content.draft)) continue;
    // A turn also limits a step with one node, because other programs share it.
    const { turn } = content.draft;
    if (turn === undefined && !isInLimitedLoop && !isLimited(content.draft)) continue;
    const tooEarly = turn === undefined ? 'the next node starts' : `turn ${turn.name} is released`;
    part
      .field('command')
      ?.hazard(
        `returns before the machine has rebooted, so ${tooEarly} too early and several nodes can be down at once: use the action reboot instead (reboot: true, or reboot: if_required), which waits until the node is back`,
      );
  }
};
