/**
 * Decides whether this server makes progress. Readiness, the redirection of agents and the status for operators all follow from that.
 *
 * A server has a *stall* if it cannot serve for longer than an election explains. Slowness is judged against the peers, so servers that are
 * all equally slow have none. A server's *delay* is its longest recent disk write, event loop pause or transfer of one message.
 */
import assert from 'node:assert/strict';
import type { PeerBatch, PeerHealth } from '../../peers/index.ts';
import type { Raft, RaftStatus } from '../../raft/index.ts';
import type { Logger } from '../environment.ts';
import type { Membership } from '../members/membership.ts';
import type { PeerStatuses } from '../members/peer-statuses.ts';
import type { Contacts } from './contacts.ts';
import { IndexTimes } from './index-times.ts';
import { betterFactor, type HealthLimits } from './limits.ts';

export interface Stall {
  /** Completes "the server …". */
  readonly problem: string;
  readonly advice: string;
  /** Whether agents may be better off on another server. */
  readonly redirects: boolean;
}

const stalls = {
  cutOff: {
    problem: 'cannot reach a majority of the servers',
    advice: 'check that they are running, and look for "cannot reach a peer" in its log',
    redirects: true,
  },
  leftOut: {
    problem: 'cannot reach the leader',
    advice: 'look for "cannot reach a peer" in the logs of both',
    redirects: true,
  },
  behind: {
    problem: 'has fallen behind the other servers',
    advice: 'unless it is catching up, check its disk, CPU and network',
    redirects: true,
  },
  stuck: {
    problem: 'has writes that do not complete',
    advice: 'check the disks of all servers',
    redirects: false,
  },
} as const satisfies Record<string, Stall>;

export interface Timing {
  /** How late the tick is. */
  readonly lateMs: number;
  /** The duration of the current disk write so far. */
  readonly diskBusyMs: number;
  readonly lastSyncMs: number;
}

export interface HealthOptions {
  readonly self: number;
  readonly raft: Raft;
  readonly membership: Membership;
  readonly statuses: PeerStatuses;
  readonly contacts: Contacts;
  readonly limits: HealthLimits;
  readonly logger: Logger;
}

/** Measures how long a condition has held without a break. */
export class Streak {
  #sinceMs: number | undefined;

  durationMs(holds: boolean, nowMs: number): number {
    this.#sinceMs = holds ? (this.#sinceMs ?? nowMs) : undefined;
    return nowMs - (this.#sinceMs ?? nowMs);
  }
}

export class Health {
  readonly #options: HealthOptions;
  readonly #limits: HealthLimits;
  readonly #contacts: Contacts;
  #stall: Stall | undefined;
  #reachesLeader = false;
  #hadLeader = false;
  #delay = { ms: 0, atMs: 0 };
  /** By peer: when its large message began to arrive, and when the last part did. */
  readonly #transfers = new Map<number, { readonly sinceMs: number; readonly lastMs: number }>();
  #reported = '';

  #lastTickMs: number | undefined;
  /** A clock that omits this process's suspensions, after which it must first read the messages that have arrived. */
  #runningMs = 0;
  /** Like `#runningMs`, but it also stops during elections, when no server can catch up. */
  #ledMs = 0;
  readonly #withoutLeader = new Streak();
  readonly #keepingUp = new Streak();
  readonly #leftOut = new Streak();
  readonly #withoutApplying = new Streak();
  /** Also covers commands that wait for the disk before they become an entry. */
  readonly #withoutCommitting = new Streak();
  #commitWaitMs = 0;
  /** The longest recent wait that has ended. */
  #slowestCommit = { ms: 0, atMs: 0 };
  /** By `#ledMs`. */
  readonly #appliedByPeers = new IndexTimes();
  #applied = 0;
  /** The leader has received this server's acknowledgements up to here. */
  #acknowledged = 0;

  constructor(options: HealthOptions) {
    this.#options = options;
    this.#limits = options.limits;
    this.#contacts = options.contacts;
  }

  get stall(): Stall | undefined {
    return this.#stall;
  }

  /** Whether writes have been waiting for much longer than they have lately. Steadily slow disks are not an outage. */
  get isCommitOverdue(): boolean {
    return this.#commitWaitMs > Math.min(2 * this.#slowestCommit.ms, this.#limits.slowCommitMsMax);
  }

  get report(): PeerHealth {
    const { hears, reaches } = this.#contacts;
    const serves = this.#reachesLeader && this.#stall === undefined;
    return { serves, hears, reaches, delayMs: Math.round(this.#delay.ms) };
  }

  heard(peer: number, { raft }: PeerBatch, nowMs: number): void {
    this.#contacts.heard(peer, nowMs);
    this.#transfers.delete(peer);
    // A heartbeat's commit index never exceeds what its receiver has acknowledged.
    for (const message of raft)
      if (message.kind === 'heartbeat_request')
        this.#acknowledged = Math.max(this.#acknowledged, message.commit);
  }

  /** A large message from the peer is arriving, with its reports behind it. */
  receiving(peer: number, nowMs: number): void {
    this.#contacts.heard(peer, nowMs);
    const earlier = this.#transfers.get(peer);
    // After a gap, the link has broken within the earlier message.
    const sinceMs =
      earlier !== undefined && nowMs - earlier.lastMs < this.#limits.timeoutMs ? earlier.sinceMs : nowMs;
    this.#transfers.set(peer, { sinceMs, lastMs: nowMs });
    this.#recordDelay(nowMs - sinceMs, nowMs);
  }

  /** A large message is crossing a link, in either direction. This server's acknowledgements, or the heartbeats that confirm them, are behind it. */
  transferring(): void {
    this.#acknowledged = Math.max(this.#acknowledged, this.#applied);
  }

  /** Returns true if the report has news that the peers should get at once. */
  tick(nowMs: number, { lateMs, diskBusyMs, lastSyncMs }: Timing): boolean {
    const status = this.#options.raft.status();
    const suspendedMs = Math.max(0, lateMs - this.#limits.timeoutMs / 2);
    const elapsedMs = Math.max(0, nowMs - (this.#lastTickMs ?? nowMs) - suspendedMs);
    this.#lastTickMs = nowMs;
    this.#runningMs += elapsedMs;
    if (status.leader !== undefined) this.#ledMs += elapsedMs;
    this.#contacts.update(nowMs, suspendedMs);
    this.#recordDelay(Math.max(lateMs, diskBusyMs, lastSyncMs), nowMs);
    this.#timeCommits(status, diskBusyMs);
    // Both keep their timers, so both must run.
    const ofContact = this.#contactStall(status);
    const ofLog = this.#logStall(status);
    this.#setStall(ofContact ?? ofLog);

    const before = this.#reported;
    const { serves, hears, reaches, delayMs } = this.report;
    this.#reported = `${serves} ${hears.join()} ${reaches.join()} ${delayMs > this.#limits.slowMs}`;
    return this.#reported !== before;
  }

  #recordDelay(ms: number, nowMs: number): void {
    const isForgotten = nowMs - this.#delay.atMs > this.#limits.delayReportedMs;
    if (ms >= this.#delay.ms || isForgotten) this.#delay = { ms, atMs: nowMs };
  }

  #timeCommits({ applied, lastIndex }: RaftStatus, diskBusyMs: number): void {
    const isWaiting = applied === this.#applied && (lastIndex > applied || diskBusyMs > 0);
    const isForgotten = this.#ledMs - this.#slowestCommit.atMs > this.#limits.delayReportedMs;
    if (!isWaiting && (this.#commitWaitMs >= this.#slowestCommit.ms || isForgotten))
      this.#slowestCommit = { ms: this.#commitWaitMs, atMs: this.#ledMs };
    this.#commitWaitMs = this.#withoutCommitting.durationMs(isWaiting, this.#ledMs);
  }

  #contactStall({ leader, configuration }: RaftStatus): Stall | undefined {
    const { self, membership, statuses, limits } = this.#options;
    const { reaches } = this.#contacts;
    const isReached = (member: number): boolean => member === self || reaches.includes(member);
    this.#reachesLeader = leader !== undefined && isReached(leader);
    this.#hadLeader ||= this.#reachesLeader;
    const withoutLeaderMs = this.#withoutLeader.durationMs(!this.#reachesLeader, this.#runningMs);
    const isLeftOut = !this.#reachesLeader && reaches.some((peer) => statuses.serves(peer));
    const leftOutMs = this.#leftOut.durationMs(isLeftOut, this.#runningMs);

    if (withoutLeaderMs < (this.#hadLeader ? limits.cutOffMs : limits.cutOffAtStartMs)) return undefined;
    if (configuration.voters.length === 0 || !membership.isMajority(isReached)) return stalls.cutOff;
    // If nobody in this majority serves, no other majority does either. An election is running, however slowly.
    return leftOutMs >= limits.leftOutMs ? stalls.leftOut : undefined;
  }

  #logStall({ role, leader, applied, lastIndex }: RaftStatus): Stall | undefined {
    const isWaiting = lastIndex > applied && applied === this.#applied;
    const waitingMs = this.#withoutApplying.durationMs(isWaiting, this.#ledMs);
    this.#applied = applied;
    if (role === 'leader' || leader === undefined) this.#acknowledged = Math.max(this.#acknowledged, applied);
    // Without its acknowledgements, the leader does not get this server's requests either.
    if (this.#isBehind(Math.min(applied, this.#acknowledged))) return stalls.behind;
    return waitingMs > this.#limits.stuckMs ? stalls.stuck : undefined;
  }

  /** Whether a peer applied the entry after `index` longer ago than that peer's own slowness would explain. */
  #isBehind(index: number): boolean {
    let bestDelayMs = Infinity;
    for (const peer of this.#contacts.hears) {
      const status = this.#options.statuses.statusOf(peer);
      if (status === undefined || status.appliedIndex <= index) continue;
      this.#appliedByPeers.record(status.appliedIndex, this.#ledMs);
      bestDelayMs = Math.min(bestDelayMs, status.health?.delayMs ?? 0);
    }
    const behindMs = this.#ledMs - (this.#appliedByPeers.firstAfter(index) ?? this.#ledMs);
    assert(behindMs >= 0, `a peer applied entry ${index + 1} in the future, ${-behindMs} ms from now`);
    const limitMs = Math.max(this.#limits.behindMs, betterFactor * bestDelayMs);
    // A slow disk catches up for a moment after each write. Its server must not attract agents and send them away in turn.
    const keptUpMs = this.#keepingUp.durationMs(behindMs <= limitMs / 2, this.#runningMs);
    return this.#stall === stalls.behind ? keptUpMs < this.#limits.behindMs : behindMs > limitMs;
  }

  #setStall(stall: Stall | undefined): void {
    if (stall === this.#stall) return;
    this.#stall = stall;
    const { logger } = this.#options;
    if (stall === undefined) logger.info({}, 'this server is no longer stalled');
    else logger.warn({ problem: stall.problem, advice: stall.advice }, 'this server cannot serve agents');
  }
}
