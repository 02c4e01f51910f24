/**
 * Finds a peer that would lead better than this server. The others do not replace a leader whose heartbeats arrive, so it has to notice
 * that itself. Being slow is not enough: if all servers are, an election only adds to the delay.
 */
import type { PeerHealth } from '../../peers/index.ts';
import type { MemberId, RaftStatus } from '../../raft/index.ts';
import type { Membership } from '../members/membership.ts';
import type { PeerStatuses } from '../members/peer-statuses.ts';
import { betterFactor, Streak, type Timing } from './health.ts';
import { IndexTimes } from './index-times.ts';

/** For how many election timeouts a peer must reach more servers. A returning server's links open up to 2 s apart. */
const betterConnectedTimeouts = 3;

/** Reports from this long after a pause are compared with it. Earlier ones may have been sent before the peer's own pause. */
const reportsAfterPauseMs = { least: 250, most: 3000 } as const;

type Peer = RaftStatus['progress'][number];

export interface Successor {
  readonly id: MemberId;
  /** What it has better. */
  readonly advantage: 'disk' | 'event loop' | 'connections';
}

export interface BetterLeaderOptions {
  readonly membership: Membership;
  readonly statuses: PeerStatuses;
  readonly ownHealth: () => PeerHealth;
  /** Whether a crowd of agents is connecting. */
  readonly isInStorm: () => boolean;
  readonly electionTimeoutMs: number;
}

/** Lives for one term of leadership. */
export class BetterLeader {
  readonly #options: BetterLeaderOptions;
  readonly #appended = new IndexTimes();
  readonly #storedByPeer = new IndexTimes();
  readonly #withoutCommit = new Streak();
  readonly #worseConnected = new Streak();
  #commit = 0;
  /** A long pause of the event loop that is being compared with the peers' reports. */
  #pause: { readonly ms: number; readonly endedMs: number } | undefined;

  constructor(options: BetterLeaderOptions) {
    this.#options = options;
  }

  /** Call it at each tick. `candidates` are the peers that may lead, the preferred one first. */
  find(
    nowMs: number,
    timing: Timing,
    status: RaftStatus,
    candidates: readonly Peer[],
  ): Successor | undefined {
    const byDisk = this.#withFasterDisk(nowMs, timing, status, candidates);
    const byLoop = this.#withFasterLoop(nowMs, timing, candidates);
    const byConnections = this.#betterConnected(nowMs, status, candidates);
    if (byDisk !== undefined) return { id: byDisk.id, advantage: 'disk' };
    if (byLoop !== undefined) return { id: byLoop.id, advantage: 'event loop' };
    return byConnections && { id: byConnections.id, advantage: 'connections' };
  }

  get #slowMs(): number {
    return this.#options.electionTimeoutMs / 2;
  }

  /** Compares how long the disks take for the same entry: the oldest that this server has not stored. */
  #withFasterDisk(
    nowMs: number,
    { diskBusyMs, lateMs }: Timing,
    { lastIndex, durable }: RaftStatus,
    candidates: readonly Peer[],
  ): Peer | undefined {
    this.#appended.record(lastIndex, nowMs);
    for (const { match } of candidates) this.#storedByPeer.record(match, nowMs);
    const appendedMs = this.#appended.firstAfter(durable);
    const storedMs = this.#storedByPeer.firstAfter(durable);
    if (appendedMs === undefined || storedMs === undefined) return undefined;
    // The write may have finished while the event loop was paused.
    const ownMs = Math.min(diskBusyMs, nowMs - appendedMs) - lateMs;
    if (ownMs <= Math.max(this.#slowMs, betterFactor * (storedMs - appendedMs))) return undefined;
    return candidates.find(({ match }) => match > durable);
  }

  #withFasterLoop(nowMs: number, { lateMs }: Timing, candidates: readonly Peer[]): Peer | undefined {
    const { statuses } = this.#options;
    if (this.#pause !== undefined && nowMs - this.#pause.endedMs > reportsAfterPauseMs.most)
      this.#pause = undefined;
    if (lateMs > this.#slowMs) this.#pause ??= { ms: lateMs, endedMs: nowMs };
    // A storm pauses each server in turn.
    if (this.#pause === undefined || this.#options.isInStorm()) return undefined;
    const { ms, endedMs } = this.#pause;
    return candidates.find(({ id }) => {
      const health = statuses.statusOf(id, endedMs + reportsAfterPauseMs.least)?.health;
      return health?.serves === true && betterFactor * health.delayMs < ms;
    });
  }

  /**
   * A voter that the leader does not reach serves no agent, so a peer that reaches more voters is better. So is one that reaches other
   * voters, if those that answer this leader's heartbeats store nothing.
   */
  #betterConnected(
    nowMs: number,
    { id: self, commit, configuration }: RaftStatus,
    candidates: readonly Peer[],
  ): Peer | undefined {
    const { membership, statuses, ownHealth, electionTimeoutMs } = this.#options;
    const own = ownHealth();
    const votersReached = (member: number, reaches: readonly number[]): readonly number[] =>
      configuration.voters.filter((voter) => voter === member || reaches.includes(voter));
    // A link that is still open may only be congested by the log, and the next leader would congest its own.
    const linked = own.hears.filter((peer) => membership.isReachable(peer));
    const ownVoters = votersReached(self, linked);
    const isWaiting = commit === this.#commit && candidates.some(({ match }) => match > commit);
    const isStuck = this.#withoutCommit.durationMs(isWaiting, nowMs) > this.#slowMs;
    this.#commit = commit;
    const better = candidates.find(({ id, match }) => {
      const { health, draining } = statuses.statusOf(id) ?? {};
      // A slower or drained peer would hand the leadership back.
      if (health?.serves !== true || draining || health.delayMs > Math.max(this.#slowMs, own.delayMs))
        return false;
      const voters = votersReached(id, health.reaches);
      if (voters.length > ownVoters.length) return true;
      return isStuck && match > commit && voters.some((voter) => !ownVoters.includes(voter));
    });
    const durationMs = this.#worseConnected.durationMs(better !== undefined, nowMs);
    return durationMs > betterConnectedTimeouts * Math.max(1000, electionTimeoutMs) ? better : undefined;
  }
}
