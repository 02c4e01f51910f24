/**
 * Linearizable reads without a log entry (dissertation §6.4).
 *
 * The leader gathers the reads of one iteration, notes its commit index, and sends heartbeats with a new round number. Once a
 * quorum has answered this round or a later one, the leader knows that it still led after the reads had arrived. So no newer
 * leader can have committed anything that these reads would miss. The leader numbers the rounds, so an answer cannot be
 * mistaken for the answer to a round that began later. A follower also gathers its reads, and asks the leader once for all.
 */

import type { Core } from './core.ts';
import { broadcastHeartbeat } from './heartbeat.ts';
import { reachedByQuorum } from './quorum.ts';
import type { DropReason, LogIndex, MemberId, Token } from './types.ts';
import type { Reader, LeaderReads } from './pending-reads.ts';

const finish = (core: Core, reader: Reader, index: LogIndex): void => {
  if (reader.kind === 'local') core.outbox.confirmRead(reader.token, index);
  else core.send(reader.peer, { kind: 'read_response', context: reader.context, index });
};

const refuse = (core: Core, reader: Reader, reason: DropReason): void => {
  if (reader.kind === 'local') core.outbox.drop('read', reader.token, reason);
  else core.send(reader.peer, { kind: 'read_response', context: reader.context, index: undefined });
};

const acceptAsLeader = (core: Core, reader: Reader): void => {
  const { leadership, settings } = core;
  if (leadership === undefined) return refuse(core, reader, 'not_leader');
  if (leadership.transfer !== undefined) return refuse(core, reader, 'transferring');
  if (leadership.reads.count >= settings.pendingReadsMax) return refuse(core, reader, 'too_many_reads');
  leadership.reads.waiting.push(reader);
  leadership.reads.count += 1;
};

export const startRead = (core: Core, token: Token): void => {
  if (core.leadership !== undefined) return acceptAsLeader(core, { kind: 'local', token });
  if (core.leader === undefined) return core.outbox.drop('read', token, 'no_leader');
  const reads = core.forwardedReads;
  if (reads.count >= core.settings.pendingReadsMax) return core.outbox.drop('read', token, 'too_many_reads');
  reads.waiting.push(token);
  reads.count += 1;
};

export const handleReadRequest = (core: Core, peer: MemberId, context: number): void => {
  acceptAsLeader(core, { kind: 'peer', peer, context });
};

/** `context` is the id of this follower's request. `index` is undefined if the leader has refused it. */
export const handleReadResponse = (core: Core, context: number, index: LogIndex | undefined): void => {
  const reads = core.forwardedReads;
  // The answer also serves all earlier requests, because their reads had arrived before this one was sent.
  const answeredCount = reads.sentRequests.findIndex((request) => request.context === context) + 1;
  const tokens = reads.sentRequests.splice(0, answeredCount).flatMap((request) => request.tokens);
  reads.count -= tokens.length;
  for (const token of tokens) {
    if (index === undefined) core.outbox.drop('read', token, 'lost_leadership');
    else core.outbox.confirmRead(token, index);
  }
};

/** Answers every read whose round a quorum has answered. */
export const confirmReads = (core: Core): void => {
  const { leadership } = core;
  if (leadership === undefined || leadership.reads.unconfirmed.length === 0) return;
  const { reads } = leadership;
  const confirmed = reachedByQuorum(core.configuration, (id) =>
    id === core.id ? reads.round : (core.progressOf(id)?.readRound ?? 0),
  );
  let done = 0;
  for (const round of reads.unconfirmed) {
    if (round.number > confirmed) break;
    done += 1;
    reads.count -= round.readers.length;
    for (const reader of round.readers) finish(core, reader, round.index);
  }
  reads.unconfirmed.splice(0, done);
};

/**
 * Begins a round for the reads that arrived since the last one. Until an entry of its own term is committed, a leader does
 * not know how far its predecessors had committed, so the reads wait.
 */
const beginRound = (core: Core): void => {
  const { leadership, log } = core;
  if (leadership === undefined || leadership.reads.waiting.length === 0) return;
  if (log.termAt(log.commit) !== core.term) return;
  const { reads } = leadership;
  reads.round += 1;
  reads.unconfirmed.push({ number: reads.round, index: log.commit, readers: reads.waiting });
  reads.waiting = [];
  broadcastHeartbeat(core, leadership);
  confirmReads(core);
};

const askLeader = (core: Core): void => {
  const reads = core.forwardedReads;
  // A request or its answer may be lost. It may also be queued behind large entries, so the earlier requests stay valid.
  const isOverdue =
    reads.count > 0 && (reads.sentRequests.at(-1)?.elapsedTicks ?? 0) >= core.settings.electionTicks;
  if ((reads.waiting.length === 0 && !isOverdue) || core.leader === undefined) return;
  const context = reads.nextContext();
  reads.sentRequests.push({ context, tokens: reads.waiting, elapsedTicks: 0 });
  reads.waiting = [];
  core.send(core.leader, { kind: 'read_request', context });
};

/** At the end of an iteration: begins a round for the reads of the iteration, or asks the leader. */
export const flushReads = (core: Core): void => {
  if (core.leadership !== undefined) beginRound(core);
  else askLeader(core);
};

const unansweredTimeoutsMax = 60;

/** Gives up on old requests, so that the caller can forget the reads that nobody waits for. */
export const tickForwardedReads = (core: Core): void => {
  const reads = core.forwardedReads;
  let overdue = 0;
  for (const request of reads.sentRequests) {
    request.elapsedTicks += 1;
    if (request.elapsedTicks < unansweredTimeoutsMax * core.settings.electionTicks) continue;
    overdue += 1;
    reads.count -= request.tokens.length;
    for (const token of request.tokens) core.outbox.drop('read', token, 'no_leader');
  }
  // Requests are kept in the order in which they were sent, so the overdue ones come first.
  if (overdue > 0) reads.sentRequests.splice(0, overdue);
};

export const dropForwardedReads = (core: Core, reason: DropReason): void => {
  const reads = core.forwardedReads;
  for (const request of reads.sentRequests)
    for (const token of request.tokens) core.outbox.drop('read', token, reason);
  for (const token of reads.waiting) core.outbox.drop('read', token, reason);
  reads.sentRequests = [];
  reads.waiting = [];
  reads.count = 0;
};

export const dropLeaderReads = (core: Core, reads: LeaderReads, reason: DropReason): void => {
  for (const round of reads.unconfirmed) for (const reader of round.readers) refuse(core, reader, reason);
  for (const reader of reads.waiting) refuse(core, reader, reason);
  reads.unconfirmed = [];
  reads.waiting = [];
  reads.count = 0;
};
