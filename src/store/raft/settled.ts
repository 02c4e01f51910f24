/**
 * Whether the last membership change is settled (step 4 in membership.ts).
 *
 * Heartbeats carry `settledTo`, the index up to which all configurations are settled. That stays true across elections,
 * so a follower learns it even after a snapshot or a compaction.
 */
import { isJoint } from './configuration.ts';
import type { Core } from './core.ts';

export const isChangeSettled = (core: Core): boolean => {
  const { leadership, configuration, log, settledTo } = core;
  if (isJoint(configuration)) return false;
  if (leadership !== undefined)
    return leadership.sealIndex !== undefined && leadership.sealIndex <= log.commit;
  // If the log begins after `settledTo`, a configuration entry between the two may be compacted: then nothing is known.
  return settledTo >= log.baseIndex && log.configurationsBetween(settledTo, log.applied).length === 0;
};
