/**
 * On a narrow link, one large message can take longer than an election timeout, and heartbeats or their answers are behind it. So the
 * progress of that message counts in their place. This only postpones elections: it confirms no entry and no read.
 */

import type { Core } from './core.ts';
import type { MemberId } from './types.ts';

export const handleTransferring = (core: Core, id: MemberId, direction: 'in' | 'out'): void => {
  const peer = core.progressOf(id);
  if (peer !== undefined) peer.recentlyActive = true;
  // A server that only receives may have stopped leading.
  else if (direction === 'in' && core.leader === id) core.electionElapsed = 0;
};
