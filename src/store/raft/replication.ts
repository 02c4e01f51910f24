/**
 * The leader's side of replication (Raft paper §5.3): sending appends within each peer's window, and the rule for committing.
 *
 * Inputs only record what has changed. `replicate` then sends, once at the end of an iteration. So the proposals of an iteration share
 * messages, and a new commit index travels with the next entries, or alone if there are none.
 *
 * progress.ts explains the states of a peer.
 */

import { violated } from './assert.ts';
import type { Core } from './core.ts';
import type { Progress } from './progress.ts';
import { reachedByQuorum } from './quorum.ts';
import { appendAsLeader } from './roles.ts';
import { askTransferTarget } from './transfer.ts';
import { asLogIndex } from './types.ts';
import type { DropReason, Entry, LogIndex, MemberId, MessageOf, Proposal } from './types.ts';

const noEntries: readonly Entry[] = [];

const refusalOf = (core: Core): DropReason | undefined => {
  if (core.leadership === undefined) return core.leader === undefined ? 'no_leader' : 'not_leader';
  return core.isHandingOver ? 'transferring' : undefined;
};

/** If nothing is uncommitted, a proposal of any size fits. */
const exceedsUncommittedLimit = ({ log, settings }: Core, bytes: number): boolean =>
  log.uncommittedBytes > 0 && log.uncommittedBytes + bytes > settings.uncommittedBytesMax;

/**
 * Appends the proposals to the log, or reports them as dropped, by their `token`. If one does not fit, later ones are dropped too, so
 * that none overtakes it.
 */
export const propose = (core: Core, proposals: readonly Proposal[]): void => {
  let refusal = refusalOf(core);
  for (const { token, payload } of proposals) {
    if (refusal === undefined && exceedsUncommittedLimit(core, payload.byteLength))
      refusal = 'too_much_uncommitted';
    if (refusal === undefined) appendAsLeader(core, 'commands', payload);
    else core.outbox.drop('proposal', token, refusal);
  }
};

/**
 * Commits what a quorum has on disk; the leader's own log counts only as far as it is on disk, too. Entries of earlier terms
 * are only committed together with an entry of the leader's own term (Raft paper §5.4.2).
 */
export const advanceCommit = (core: Core): void => {
  if (core.leadership === undefined) return;
  const reached = reachedByQuorum(core.configuration, (id) =>
    id === core.id ? core.log.durable : (core.progressOf(id)?.match ?? 0),
  );
  const index = asLogIndex(reached);
  if (index > core.log.commit && core.log.termAt(index) === core.term) core.log.commitTo(index);
};

/** Returns false if the peer needs entries that are compacted. It then gets a snapshot. */
const sendAppend = (core: Core, peer: Progress, withEntries: boolean): boolean => {
  const { log, settings } = core;
  const previousIndex = asLogIndex(peer.next - 1);
  const previousTerm = log.termAt(previousIndex);
  if (previousTerm === undefined) {
    if (previousIndex >= log.baseIndex) {
      violated(`peer ${peer.id} needs entries after ${previousIndex}, but the last one here is ${log.last}`);
    }
    peer.becomeSnapshot();
    core.outbox.streamSnapshot(peer.id, core.term);
    return false;
  }
  const entries = withEntries ? log.slice(peer.next, log.last, settings.appendBytesMax) : noEntries;
  const lastSent = asLogIndex(previousIndex + entries.length);
  const append = {
    kind: 'append_request',
    previousIndex,
    previousTerm,
    commit: log.commit,
    entries,
  } as const;
  core.send(peer.id, previousIndex === 0 ? { ...append, founders: core.baseConfiguration.voters } : append);
  const commitSent = asLogIndex(Math.min(log.commit, lastSent));
  if (commitSent > peer.commitSent) peer.commitSent = commitSent;
  if (peer.state === 'probe') {
    peer.probeSent = true;
    peer.probedWithEntries ||= entries.length > 0;
  } else if (entries.length > 0) {
    let bytes = 0;
    for (const entry of entries) bytes += entry.payload.byteLength;
    peer.sentPipelined(lastSent, bytes);
  }
  return true;
};

const sendPipelined = (core: Core, peer: Progress): void => {
  const { log } = core;
  let sentEntries = false;
  while (!peer.inflights.full && peer.next <= log.last) {
    if (!sendAppend(core, peer, /* withEntries */ true)) return;
    sentEntries = true;
  }
  // An append without entries has two uses. First, it delivers a new commit index when no entries are left to carry it.
  const lacksCommit = peer.next > log.last && peer.commitSent < log.commit && !peer.inflights.full;
  // Second, a peer that answers a heartbeat while it is behind may have lost an append. If so, it rejects the next one, even if empty.
  const mustCheckForLoss = peer.needsLossCheck && !sentEntries;
  peer.needsLossCheck = false;
  if (lacksCommit || mustCheckForLoss) sendAppend(core, peer, /* withEntries */ false);
};

/** At the end of an iteration: sends each peer the entries that it lacks, as far as its state and window allow. */
export const replicate = (core: Core): void => {
  const { leadership } = core;
  if (leadership === undefined) return;
  for (const peer of leadership.peers) {
    switch (peer.state) {
      case 'probe':
        if (!peer.probeSent) sendAppend(core, peer, /* withEntries */ !peer.probedWithEntries);
        break;
      case 'replicate':
        sendPipelined(core, peer);
        break;
      case 'snapshot':
        break;
      default:
        peer.state satisfies never;
    }
  }
};

const handleAccepted = (core: Core, peer: Progress, index: LogIndex): void => {
  if (index > core.log.last) {
    violated(
      `member ${peer.id} acknowledged entry ${index} of term ${core.term}, ` +
        `but the leader's last entry is ${core.log.last}: was a member id given twice?`,
    );
  }
  const advanced = peer.acknowledge(index);
  switch (peer.state) {
    case 'probe':
      // Even if nothing new was acknowledged: a peer that has caught up must leave this state too.
      if (index === peer.match) peer.becomeReplicate();
      break;
    case 'replicate':
      peer.inflights.freeTo(index);
      break;
    case 'snapshot':
      if (peer.match >= core.log.baseIndex) peer.becomeReplicate();
      break;
    default:
      peer.state satisfies never;
  }
  if (!advanced) return;
  advanceCommit(core);
  // If leadership is being transferred, the target may have caught up now.
  askTransferTarget(core);
};

export const handleAppendResponse = (core: Core, message: MessageOf<'append_response'>): void => {
  const peer = core.progressOf(message.from);
  if (peer === undefined) return;
  peer.recentlyActive = true;
  const { outcome } = message;
  if (outcome.accepted) {
    handleAccepted(core, peer, outcome.matchIndex);
    return;
  }
  // The hint is the peer's last entry that may agree with the leader's log. The leader's entries of later terms cannot agree,
  // so they are skipped at once, instead of one per round trip.
  const lastPossibleMatch = core.log.lastIndexOfTerm(outcome.hintIndex, outcome.hintTerm);
  peer.reject(outcome.rejectedIndex, lastPossibleMatch);
};

/** Puts the peer in state `probe`, but paused, as if the probe had been sent. Its next answer to a heartbeat ends the pause. */
const probeAfterHeartbeat = (peer: Progress, next: number): void => {
  peer.becomeProbe(asLogIndex(next));
  peer.probeSent = true;
};

/** Appends in flight may be lost, so find out how far the peer's log goes before sending more. */
export const handleUnreachable = (core: Core, id: MemberId): void => {
  const peer = core.progressOf(id);
  if (peer === undefined || peer.state !== 'replicate') return;
  probeAfterHeartbeat(peer, peer.match + 1);
};

/**
 * Returns the peer to `probe`. If the snapshot was sent, the probe starts at this log's oldest entry: a peer that has the snapshot accepts
 * it, and any other rejects it and gets another snapshot. Waiting for a heartbeat keeps a failing transfer from being repeated at once.
 */
export const handleSnapshotSent = (core: Core, id: MemberId, ok: boolean): void => {
  const peer = core.progressOf(id);
  if (peer === undefined || peer.state !== 'snapshot') return;
  const firstUnacknowledged = peer.match + 1;
  probeAfterHeartbeat(peer, ok ? Math.max(firstUnacknowledged, core.log.first) : firstUnacknowledged);
};
