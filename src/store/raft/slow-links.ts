/**
 * Tells a narrow link that is working on a large message from one that cannot even carry the small ones.
 *
 * One large message can take longer than an election timeout, and heartbeats or their answers are behind it. So the progress of that message
 * counts in their place. This only postpones elections: it confirms no entry and no read.
 *
 * A link can also be too slow for ordinary traffic. Its queue then grows, and each answer arrives later than the last.
 * Check-quorum still sees answers, although clients time out. So the leader also steps down unless a quorum has
 * answered the heartbeats that it sent two election timeouts ago.
 */

import type { Core, Leadership } from './core.ts';
import { voteResult } from './quorum.ts';
import type { MemberId } from './types.ts';

/** A quorum must answer a heartbeat within this many election timeouts. */
const answerTimeoutsMax = 2;

export const handleTransferring = (core: Core, id: MemberId, direction: 'in' | 'out'): void => {
  const peer = core.progressOf(id);
  if (peer !== undefined) {
    peer.recentlyActive = true;
    peer.excusedRound = core.leadership?.reads.round ?? 0;
  } else if (direction === 'in' && core.leader === id) {
    // A server that only receives may have stopped leading.
    core.electionElapsed = 0;
  }
};

/** Call it once per election timeout. It starts a round of heartbeats without reads, whose number dates the answers. */
export const isAnsweredInTime = (core: Core, { reads, checkedRounds }: Leadership): boolean => {
  reads.round += 1;
  checkedRounds.push(reads.round);
  const dueRound = checkedRounds.length > answerTimeoutsMax ? (checkedRounds.shift() ?? 0) : 0;
  const isInTime = (id: MemberId): boolean => {
    const peer = core.progressOf(id);
    return peer === undefined || Math.max(peer.readRound, peer.excusedRound) >= dueRound;
  };
  return voteResult(core.configuration, isInTime) === 'won';
};
