/**
 * Heartbeats keep followers from campaigning, and tell them the commit index. They also confirm reads: each batch of reads starts a
 * numbered round, heartbeats carry the latest number, and followers echo it.
 */

import { violated } from './assert.ts';
import type { Core, Leadership } from './core.ts';
import type { Progress } from './progress.ts';
import { isChangeSettled } from './settled.ts';
import { asLogIndex } from './types.ts';
import type { Message } from './types.ts';

type HeartbeatResponse = Extract<Message, { readonly kind: 'heartbeat_response' }>;

/**
 * Whether the leader would learn anything from this peer's answer to a heartbeat: that the peer is alive, for the next quorum check; that
 * it has lost an append; or that it has seen the latest round of reads. Idle peers thus answer once per election timeout. Answering every
 * heartbeat would be a third of an idle cluster's work.
 */
const needsAnswer = ({ log }: Core, { reads }: Leadership, peer: Progress): boolean =>
  !peer.recentlyActive || peer.state !== 'replicate' || peer.match < log.last || peer.readRound < reads.round;

export const broadcastHeartbeat = (core: Core, leadership: Leadership): void => {
  // Tells followers that the membership changes up to this index are final. 0: the last change is not final yet.
  const settledTo = isChangeSettled(core) ? core.log.applied : asLogIndex(0);
  for (const peer of leadership.peers) {
    // Beyond its match index the peer's log may differ from this one, so the peer must not commit entries there.
    const commit = asLogIndex(Math.min(peer.match, core.log.commit));
    if (commit > peer.commitSent) peer.commitSent = commit;
    core.send(peer.id, {
      kind: 'heartbeat_request',
      commit,
      readRound: leadership.reads.round,
      settledTo,
      needsNoAnswer: !needsAnswer(core, leadership, peer),
    });
  }
};

export const tickHeartbeat = (core: Core): void => {
  const { leadership } = core;
  if (leadership === undefined) return;
  leadership.heartbeatElapsed += 1;
  if (leadership.heartbeatElapsed < core.settings.heartbeatTicks) return;
  leadership.heartbeatElapsed = 0;
  for (const peer of leadership.peers) peer.heartbeatSent();
  broadcastHeartbeat(core, leadership);
};

/** This may complete a quorum of answers, so the caller has to call `confirmReads` next. */
export const handleHeartbeatResponse = (core: Core, message: HeartbeatResponse): void => {
  const { leadership } = core;
  const peer = core.progressOf(message.from);
  if (leadership === undefined || peer === undefined) return;
  if (message.readRound > leadership.reads.round) {
    violated(
      `member ${peer.id} answered read round ${message.readRound}, but the latest is ${leadership.reads.round}`,
    );
  }
  peer.recentlyActive = true;
  peer.heartbeatAnswered(core.log.last);
  if (message.readRound > peer.readRound) peer.readRound = message.readRound;
};
