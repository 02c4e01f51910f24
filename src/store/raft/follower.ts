/**
 * The follower's side of replication (Raft paper §5.3, §7).
 *
 * `core` is this member's Raft state. Each handler first calls `follow`, which accepts the sender as leader.
 */

import type { Core } from './core.ts';
import { adoptFirstConfiguration } from './configuration-history.ts';
import { follow, switchConfiguration } from './roles.ts';
import { asLogIndex } from './types.ts';
import type { Entry, LogIndex, MemberId, MessageOf } from './types.ts';

const hasAcknowledged = (core: Core, index: LogIndex): boolean =>
  core.acknowledgedTerm === core.term && core.acknowledgedIndex >= index;

/** Tells the leader that the logs match up to `matchIndex`, once these entries are on disk, and remembers having done so. */
const acknowledgeUpTo = (core: Core, to: MemberId, matchIndex: LogIndex): void => {
  if (!hasAcknowledged(core, matchIndex)) {
    core.acknowledgedIndex = matchIndex;
    core.acknowledgedTerm = core.term;
  }
  core.sendWhenDurable(to, { kind: 'append_response', outcome: { accepted: true, matchIndex } }, matchIndex);
};

/** Takes back the acknowledgements of entries from `index` on, which will not be written after all. */
const withdrawAnswers = (core: Core, index: LogIndex): void => {
  core.outbox.withdrawAppendAnswers(index);
  // No leader has term 0, so nothing counts as acknowledged any more.
  core.acknowledgedTerm = 0;
};

/** Keeps entries that match: an old append that arrives late must not cut off entries that were acknowledged since. */
const mergeEntries = (core: Core, entries: readonly Entry[]): void => {
  const { log } = core;
  for (const entry of entries) {
    if (entry.index <= log.last) {
      if (log.matches(entry.index, entry.term)) continue;
      log.truncateFrom(entry.index);
      withdrawAnswers(core, entry.index);
    }
    log.append(entry);
  }
};

/** The rejection has a hint for the leader: the last index at which the logs may still agree. */
const rejectAppend = (core: Core, message: MessageOf<'append_request'>): void => {
  const { log } = core;
  const hintIndex = log.lastIndexOfTerm(message.previousIndex, message.previousTerm);
  const hintTerm = log.termAt(hintIndex) ?? message.previousTerm;
  const outcome = { accepted: false, rejectedIndex: message.previousIndex, hintIndex, hintTerm } as const;
  core.send(message.from, { kind: 'append_response', outcome });
};

export const handleAppendRequest = (core: Core, message: MessageOf<'append_request'>): void => {
  follow(core, message.from);
  // A snapshot is about to replace the log, so none of its entries may be acknowledged.
  if (core.pendingSnapshot !== undefined) return;
  const { log } = core;
  const { entries } = message;
  const lastNew = asLogIndex(message.previousIndex + entries.length);
  if (lastNew <= log.commit) return acknowledgeUpTo(core, message.from, log.commit);
  // `known` is how many of the message's entries are already committed here. They are skipped, because they may have been compacted.
  // Committed entries are the same on every member, so if there are any, the logs match without a check.
  const known = Math.max(log.commit - message.previousIndex, 0);
  if (known === 0 && !log.matches(message.previousIndex, message.previousTerm)) {
    return rejectAppend(core, message);
  }
  mergeEntries(core, known === 0 ? entries : entries.slice(known));
  // A server that has just joined learns the cluster's members from these entries.
  adoptFirstConfiguration(core);
  const commitBefore = log.commit;
  log.commitTo(asLogIndex(Math.min(message.commit, lastNew)));
  // A message that only moves the commit index needs no second acknowledgement. This is safe even if the first one was lost: the leader
  // then sends another request, which no longer moves the commit index and so is answered.
  const onlyMovedCommit = entries.length === 0 && log.commit > commitBefore;
  if (onlyMovedCommit && hasAcknowledged(core, lastNew)) return;
  acknowledgeUpTo(core, message.from, lastNew);
};

export const handleHeartbeatRequest = (core: Core, message: MessageOf<'heartbeat_request'>): void => {
  follow(core, message.from);
  // The leader reports up to which index membership changes are final.
  if (message.settledTo > core.settledTo) core.settledTo = message.settledTo;
  // A commit index beyond the log's end is ignored: it refers to entries that this member had before it lost its disk.
  if (core.pendingSnapshot === undefined && message.commit <= core.log.last)
    core.log.commitTo(message.commit);
  if (message.needsNoAnswer) return;
  core.send(message.from, { kind: 'heartbeat_response', readRound: message.readRound });
};

/** Installs the snapshot only if the log lacks its last entry. It is then acknowledged after the write that installs it. */
export const handleInstallSnapshot = (core: Core, message: MessageOf<'install_snapshot'>): void => {
  follow(core, message.from);
  if (core.pendingSnapshot !== undefined) return;
  const { log } = core;
  const { index, term } = message.snapshot;
  if (index <= log.commit) return acknowledgeUpTo(core, message.from, log.commit);
  if (log.matches(index, term)) {
    log.commitTo(index);
    return acknowledgeUpTo(core, message.from, index);
  }
  // The next disk write installs the snapshot. `sequence` gets that write's number when it is submitted.
  core.pendingSnapshot = { snapshot: message.snapshot, sequence: undefined };
  // Entries that have not been submitted to the disk yet will never be written.
  withdrawAnswers(core, asLogIndex(log.submittedToDisk + 1));
  core.sendAfterWrite(
    message.from,
    { kind: 'append_response', outcome: { accepted: true, matchIndex: index } },
    core.outbox.nextSequence,
  );
};

/** Call after a write. If a snapshot was in it, the snapshot replaces the log. */
export const finishInstall = (core: Core): void => {
  const { pendingSnapshot } = core;
  if (pendingSnapshot === undefined) return;
  const { sequence } = pendingSnapshot;
  const isOnDisk = sequence !== undefined && sequence <= core.outbox.persistedSequence;
  if (!isOnDisk) return;
  core.pendingSnapshot = undefined;
  core.log.restore(pendingSnapshot.snapshot);
  core.baseConfiguration = pendingSnapshot.snapshot.configuration;
  switchConfiguration(core, pendingSnapshot.snapshot.configuration);
};
