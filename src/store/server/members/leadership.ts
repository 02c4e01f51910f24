/**
 * Hands leadership over to another server: when an operator asks for it, when this server stops or is drained, and when its
 * disk or its loop is too slow to lead.
 *
 * A drained server is one that is moving its agents elsewhere, for maintenance or a stop. It leads only if no other server can.
 */
import type { AnswerBody } from '../../../protocol/index.ts';
import { asMemberId, type MemberId, type Raft, type SoftState } from '../../raft/index.ts';
import type { Environment, Logger } from '../environment.ts';
import { allVoters } from './member-directory.ts';
import type { Membership } from './membership.ts';
import type { Outgoing } from '../outgoing.ts';
import type { InFlight } from '../requests/in-flight.ts';
import type { PeerStatuses } from './peer-statuses.ts';

/** An operator's request fails after this many election timeouts. */
const electionTimeoutsMax = 3;

/** A server that has handed over because it was slow does not do so again for this many election timeouts. */
const cooldownElections = 5;

/** A drained server hands over only to a member that lacks at most this many entries, so that writes wait only for a moment. */
const lagMax = 1000;

interface TransferRequest {
  /** The operator's open request. */
  readonly inFlight: InFlight;
  /** The member that should lead. Undefined means any member but the current leader. */
  readonly target: number | undefined;
  readonly oldLeader: number | undefined;
  readonly untilMs: number;
  /** When to retry, because Raft abandons a transfer after an election timeout. */
  retryAtMs: number;
}

interface PeerProgress {
  readonly id: MemberId;
  /** The last log index that the peer is known to have. */
  readonly match: number;
}

export interface LeadershipOptions {
  readonly self: number;
  readonly raft: Raft;
  /** Raft's "soft state": the current role, term and leader. */
  readonly raftState: () => SoftState;
  readonly membership: Membership;
  readonly statuses: PeerStatuses;
  readonly outgoing: Outgoing;
  /** Whether a member is drained, and should lead only if no other one can. `member` may be this server. */
  readonly isDraining: (member: number) => boolean;
  readonly environment: Environment;
  readonly logger: Logger;
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly answer: (inFlight: InFlight, body: AnswerBody) => void;
  /** Asks for another iteration, because raft was given something to do. */
  readonly schedule: () => void;
}

export class Leadership {
  readonly #options: LeadershipOptions;
  #requests: TransferRequest[] = [];
  #stepDownWaiters: (() => void)[] = [];
  #slowTransferAtMs = -Infinity;

  constructor(options: LeadershipOptions) {
    this.#options = options;
  }

  // ---- for operators ----

  /** An operator asks for a transfer. If `member` is undefined, the most up-to-date member leads next. */
  request(inFlight: InFlight, member: number | undefined): void {
    const { membership, environment, electionTimeoutMs, raftState } = this.#options;
    if (member !== undefined && !allVoters(membership.configuration).includes(member)) {
      const message = `member ${member} is not a voter, so it cannot lead: see futurestore member list`;
      this.#options.answer(inFlight, { kind: 'failed', failure: { code: 'MEMBERSHIP_REFUSED', message } });
      return;
    }
    if (member !== undefined && this.#options.isDraining(member)) {
      const message = `member ${member} is drained, and would give up leadership again: end its drain first`;
      this.#options.answer(inFlight, { kind: 'failed', failure: { code: 'MEMBERSHIP_REFUSED', message } });
      return;
    }
    const nowMs = environment.monotonicMs();
    this.#requests.push({
      inFlight,
      target: member,
      oldLeader: raftState().leader,
      untilMs: nowMs + electionTimeoutsMax * electionTimeoutMs,
      retryAtMs: nowMs,
    });
    this.#advanceRequests(nowMs);
  }

  /** An operator has asked another server, which passes the request on to this leader. */
  requestedByPeer(target: MemberId): void {
    const { raftState, raft } = this.#options;
    if (raftState().role === 'leader') raft.step({ kind: 'transfer_leader', target });
  }

  /** Answers and removes the requests that have succeeded or timed out, and retries the others. */
  #advanceRequests(nowMs: number): void {
    const { raftState, answer } = this.#options;
    const { leader } = raftState();
    const stillOpen: TransferRequest[] = [];
    for (const transfer of this.#requests) {
      if (transfer.inFlight.isFinished) continue;
      if (leader !== undefined && hasSucceeded(transfer, leader)) {
        answer(transfer.inFlight, { kind: 'leader_transferred', member: leader });
      } else if (nowMs >= transfer.untilMs) {
        answer(transfer.inFlight, timeoutAnswer(transfer));
      } else {
        if (nowMs >= transfer.retryAtMs) this.#startTransfer(transfer, nowMs);
        stillOpen.push(transfer);
      }
    }
    this.#requests = stillOpen;
  }

  /** A leader starts the transfer, and a follower asks the leader. If that is not possible now, the next tick tries again. */
  #startTransfer(transfer: TransferRequest, nowMs: number): void {
    const { raftState, raft, outgoing, schedule, electionTimeoutMs } = this.#options;
    const { role, leader } = raftState();
    const target =
      transfer.target ??
      (role === 'leader' ? this.#mostUpToDateVoter()?.id : this.#bestCandidateKnownToFollower());
    if (leader === undefined || target === undefined) return;
    if (role === 'leader') {
      raft.step({ kind: 'transfer_leader', target: asMemberId(target) });
      schedule();
    } else {
      const isSentToLeader = outgoing.transferTo(target);
      if (!isSentToLeader) return;
    }
    transfer.retryAtMs = nowMs + electionTimeoutMs;
  }

  get isIdle(): boolean {
    return this.#requests.length === 0;
  }

  // ---- without a request ----

  /**
   * Starts a transfer to an undrained member that is nearly up to date. Returns false if there is none. Raft abandons the transfer
   * after an election timeout.
   */
  transferForDrain(): boolean {
    const { raftState, raft, schedule, isDraining } = this.#options;
    if (raftState().role !== 'leader') return false;
    const target = this.#mostUpToDateVoter();
    if (target === undefined || isDraining(target.id)) return false;
    if (raft.status().lastIndex - target.match > lagMax) return false;
    raft.step({ kind: 'transfer_leader', target: target.id });
    schedule();
    return true;
  }

  /**
   * Advances operators' requests, and transfers leadership if this server is too slow. `lateMs` is the tick's delay, and `diskBusyMs`
   * the duration of the current write so far.
   */
  tick(
    nowMs: number,
    { lateMs, diskBusyMs }: { readonly lateMs: number; readonly diskBusyMs: number },
  ): void {
    const { electionTimeoutMs, raftState, raft, logger } = this.#options;
    this.#advanceRequests(nowMs);
    const isTooSlow = Math.max(lateMs, diskBusyMs) > electionTimeoutMs / 2;
    if (raftState().role !== 'leader' || !isTooSlow) return;
    // The others would not replace a slow leader while its heartbeats arrive, so it hands over, once per cooldown.
    if (nowMs - this.#slowTransferAtMs < cooldownElections * electionTimeoutMs) return;
    const target = this.#mostUpToDateVoter()?.id;
    if (target === undefined) return;
    this.#slowTransferAtMs = nowMs;
    logger.warn(
      { lateMs, diskBusyMs, to: target },
      'this server is too slow to lead: transferring leadership',
    );
    raft.step({ kind: 'transfer_leader', target });
  }

  roleChanged({ role }: SoftState): void {
    if (role !== 'leader') {
      const waiting = this.#stepDownWaiters;
      this.#stepDownWaiters = [];
      for (const resolve of waiting) resolve();
    }
    this.#advanceRequests(this.#options.environment.monotonicMs());
  }

  /** Hands over before a stop. Resolves when another server leads, or after an election timeout. */
  async transferBeforeStop(): Promise<void> {
    const { raftState, raft, environment, electionTimeoutMs, heartbeatIntervalMs, schedule } = this.#options;
    if (raftState().role !== 'leader') return;
    const target = this.#mostUpToDateVoter()?.id;
    if (target === undefined) return;
    await new Promise<void>((resolve) => {
      this.#stepDownWaiters.push(resolve);
      environment.setTimer(electionTimeoutMs, resolve);
      raft.step({ kind: 'transfer_leader', target });
      schedule();
    });
    // Stays for a moment to answer the new leader's first messages, so that the new leader is not kept waiting.
    await new Promise<void>((resolve) => {
      environment.setTimer(heartbeatIntervalMs, resolve);
    });
  }

  // ---- choosing the next leader ----

  /** The leader's choice: the best of the responsive voters that are not being removed. */
  #mostUpToDateVoter(): PeerProgress | undefined {
    const { membership, raft } = this.#options;
    const voters = allVoters(membership.configuration);
    const desiredVoters = membership.desiredMembers.voters;
    let best: PeerProgress | undefined;
    for (const peer of raft.status().progress) {
      const isEligible = peer.recentlyActive && voters.includes(peer.id) && desiredVoters.includes(peer.id);
      if (isEligible && (best === undefined || this.#isBetterLeader(peer, best))) best = peer;
    }
    return best;
  }

  /** An undrained member beats a drained one. Otherwise the longer log wins. */
  #isBetterLeader(peer: PeerProgress, rival: PeerProgress): boolean {
    const isRivalDrained = this.#options.isDraining(rival.id);
    const isPeerDrained = this.#options.isDraining(peer.id);
    if (isPeerDrained === isRivalDrained) return peer.match > rival.match;
    return isRivalDrained;
  }

  /** A follower does not know the others' logs, so it compares the applied indexes that they have reported. */
  #bestCandidateKnownToFollower(): number | undefined {
    const { raftState, statuses, self } = this.#options;
    const applied = (id: number): number =>
      id === self ? this.#options.raft.status().applied : statuses.appliedIndexOf(id);
    const [best] = this.#candidates()
      .filter((id) => id !== raftState().leader)
      .sort((a, b) => this.#drainPenalty(a) - this.#drainPenalty(b) || applied(b) - applied(a));
    return best;
  }

  /** The reachable voters that are not being removed. */
  #candidates(): number[] {
    const { membership } = this.#options;
    const { desiredMembers } = membership;
    return allVoters(membership.configuration).filter(
      (id) => desiredMembers.voters.some((voter) => voter === id) && membership.isReachable(id),
    );
  }

  /** A sort key that puts drained members last. */
  #drainPenalty(member: number): number {
    return this.#options.isDraining(member) ? 1 : 0;
  }
}

/** Whether the requested member leads or, if none was named, the leader has changed. */
const hasSucceeded = ({ target, oldLeader }: TransferRequest, leader: number): boolean =>
  target === undefined ? leader !== oldLeader : leader === target;

const timeoutAnswer = ({ target }: TransferRequest): AnswerBody => {
  const targetName = target === undefined ? 'another member' : `member ${target}`;
  const message = `leadership did not move to ${targetName} within ${electionTimeoutsMax} election timeouts: it may be behind or unreachable`;
  return { kind: 'failed', failure: { code: 'UNAVAILABLE', message } };
};
