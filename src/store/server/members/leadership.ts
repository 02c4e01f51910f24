/**
 * Hands leadership over to another server: when an operator asks for it, when this server stops or is drained, and when
 * another server is doing better.
 *
 * A drained server is one that is moving its agents elsewhere, for maintenance or a stop. It leads only if no other server can.
 */
import type { AnswerBody } from '../../../protocol/index.ts';
import { asMemberId, type MemberId, type Raft, type RaftStatus, type SoftState } from '../../raft/index.ts';
import { BetterLeader, type BetterLeaderOptions } from '../health/better-leader.ts';
import type { Timing } from '../health/health.ts';
import type { Environment, Logger } from '../environment.ts';
import { allVoters } from './member-directory.ts';
import type { Membership } from './membership.ts';
import type { Outgoing } from '../outgoing.ts';
import type { InFlight } from '../requests/in-flight.ts';

/** An operator's request fails after this many election timeouts. */
const electionTimeoutsMax = 3;

/** A server that has handed over to a better one does not do so again for this many election timeouts. */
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

type PeerProgress = RaftStatus['progress'][number];

export interface LeadershipOptions extends BetterLeaderOptions {
  readonly self: number;
  readonly membership: Membership;
  readonly electionTimeoutMs: number;
  readonly raft: Raft;
  /** Raft's "soft state": the current role, term and leader. */
  readonly raftState: () => SoftState;
  readonly outgoing: Outgoing;
  /** Whether a member is drained, and should lead only if no other one can. `member` may be this server. */
  readonly isDraining: (member: number) => boolean;
  readonly environment: Environment;
  readonly logger: Logger;
  readonly heartbeatIntervalMs: number;
  readonly answer: (inFlight: InFlight, body: AnswerBody) => void;
  /** Asks for another iteration, because raft was given something to do. */
  readonly schedule: () => void;
}

export class Leadership {
  readonly #options: LeadershipOptions;
  #requests: TransferRequest[] = [];
  #stepDownWaiters: (() => void)[] = [];
  #betterLeader: BetterLeader | undefined;
  #yieldedAtMs = -Infinity;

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
   * Starts a transfer to an undrained member that serves, and is nearly up to date. Returns false if there is none. Raft abandons the transfer
   * after an election timeout.
   */
  transferForDrain(): boolean {
    const { raftState, raft, schedule, isDraining, statuses } = this.#options;
    if (raftState().role !== 'leader') return false;
    const status = raft.status();
    const target = this.#rankedVoters(status).find(
      ({ id, recentlyActive }) => recentlyActive && statuses.serves(id) && !isDraining(id),
    );
    if (target === undefined || status.lastIndex - target.match > lagMax) return false;
    raft.step({ kind: 'transfer_leader', target: target.id });
    schedule();
    return true;
  }

  /** Advances operators' requests, and transfers leadership if another server is doing better. */
  tick(nowMs: number, timing: Timing): void {
    const { electionTimeoutMs, raft, logger } = this.#options;
    this.#advanceRequests(nowMs);
    if (this.#betterLeader === undefined) return;
    const status = raft.status();
    const successor = this.#betterLeader.find(nowMs, timing, status, this.#rankedVoters(status));
    if (successor === undefined || nowMs - this.#yieldedAtMs < cooldownElections * electionTimeoutMs) return;
    this.#yieldedAtMs = nowMs;
    logger.warn(
      { ...timing, to: successor.id, advantage: successor.advantage },
      successor.advantage === 'connections'
        ? 'this server reaches too few others to lead: transferring leadership'
        : 'this server is too slow to lead: transferring leadership',
    );
    raft.step({ kind: 'transfer_leader', target: successor.id });
  }

  roleChanged({ role }: SoftState): void {
    this.#betterLeader = role === 'leader' ? new BetterLeader(this.#options) : undefined;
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

  /** The leader's choice: the best of the responsive voters. */
  #mostUpToDateVoter(): PeerProgress | undefined {
    return this.#rankedVoters(this.#options.raft.status()).find(({ recentlyActive }) => recentlyActive);
  }

  /** The voters that are in contact and not being removed. An undrained one beats a drained one, and otherwise the longer log wins. */
  #rankedVoters({ progress }: RaftStatus): readonly PeerProgress[] {
    const voters = this.#stayingVoters();
    const { reaches } = this.#options.contacts;
    return progress
      .filter(({ id, recentlyActive }) => voters.includes(id) && (recentlyActive || reaches.includes(id)))
      .sort((a, b) => this.#drainPenalty(a.id) - this.#drainPenalty(b.id) || b.match - a.match);
  }

  /** A follower does not know the others' logs, so it compares the applied indexes that they have reported. */
  #bestCandidateKnownToFollower(): number | undefined {
    const { raftState, statuses, membership, self } = this.#options;
    const applied = (id: number): number =>
      id === self ? this.#options.raft.status().applied : statuses.appliedIndexOf(id);
    const [best] = this.#stayingVoters()
      .filter((id) => id !== raftState().leader && membership.isReachable(id))
      .sort((a, b) => this.#drainPenalty(a) - this.#drainPenalty(b) || applied(b) - applied(a));
    return best;
  }

  /** The voters that are not being removed. */
  #stayingVoters(): readonly number[] {
    const { configuration, desiredMembers } = this.#options.membership;
    return allVoters(configuration).filter((id) => desiredMembers.voters.some((voter) => voter === id));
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
