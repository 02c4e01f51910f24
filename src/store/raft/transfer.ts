/**
 * Handing leadership over (dissertation §3.10). Meanwhile the leader refuses proposals and reads. It gives up after an election
 * timeout.
 */

import type { Core } from './core.ts';
import { dropLeaderReads } from './read-index.ts';
import type { MemberId } from './types.ts';

/**
 * Does nothing unless this member leads, and the target is another member that votes and is not about to stop voting. A new
 * target replaces the old one.
 */
export const startTransfer = (core: Core, target: MemberId): void => {
  const { leadership } = core;
  if (leadership === undefined || leadership.transfer?.target === target) return;
  if (target === core.id || !core.configuration.voters.includes(target)) return;
  leadership.transfer = { target, elapsedTicks: 0, asked: false };
  dropLeaderReads(core, leadership.reads, 'transferring');
  askTransferTarget(core);
};

/** Asks the target to campaign once it has this leader's whole log on disk. Before that it would lose the election. */
export const askTransferTarget = (core: Core): void => {
  const transfer = core.leadership?.transfer;
  if (transfer === undefined || transfer.asked) return;
  if (core.progressOf(transfer.target)?.match !== core.log.last) return;
  transfer.asked = true;
  core.send(transfer.target, { kind: 'timeout_now' });
};

/** After an election timeout the leader takes the target for dead, and accepts proposals and reads again. */
export const tickTransfer = (core: Core): void => {
  const { leadership } = core;
  if (leadership?.transfer === undefined) return;
  leadership.transfer.elapsedTicks += 1;
  if (leadership.transfer.elapsedTicks >= core.settings.electionTicks) leadership.transfer = undefined;
};
