/**
 * Finds a peer that would lead better than this server. The others do not replace a leader whose heartbeats arrive, so it has to notice
 * that itself. Being slow is not enough: if all servers are, now or from time to time, an election only adds to the delay.
 */
import type { PeerHealth } from '../../peers/index.ts';
import type { MemberId, RaftStatus } from '../../raft/index.ts';
import type { PeerStatuses } from '../members/peer-statuses.ts';
import type { Contacts } from './contacts.ts';
import { Streak, type Timing } from './health.ts';
import { IndexTimes } from './index-times.ts';
import { betterFactor, statusIntervalMs, type HealthLimits } from './limits.ts';

type Peer = RaftStatus['progress'][number];

export interface Successor {
  readonly id: MemberId;
  /** What it has better. */
  readonly advantage: 'delay' | 'connections';
}

export interface BetterLeaderOptions {
  readonly contacts: Contacts;
  readonly statuses: PeerStatuses;
  readonly ownHealth: () => PeerHealth;
  /** Whether a crowd of agents is connecting. */
  readonly isInStorm: () => boolean;
  readonly limits: HealthLimits;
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

  /** Call it at each tick. `peers` are the voters that are in contact, the preferred one first. */
  find(nowMs: number, timing: Timing, status: RaftStatus, peers: readonly Peer[]): Successor | undefined {
    const { statuses, limits } = this.#options;
    const { commit, lastIndex } = status;
    this.#appended.record(lastIndex, nowMs);
    for (const { match } of peers) this.#storedByPeer.record(match, nowMs);
    const isWaiting = commit === this.#commit && peers.some(({ match }) => match > commit);
    const isStuck = this.#withoutCommit.durationMs(isWaiting, nowMs) > limits.slowMs;
    this.#commit = commit;
    // A drained peer would hand the leadership back, so it is only the last resort.
    const candidates = peers.filter(({ id }) => statuses.serves(id) && (isStuck || !statuses.isDraining(id)));
    const faster = this.#faster(nowMs, timing, status, candidates);
    const connected = this.#betterConnected(nowMs, status, candidates, isStuck);
    if (faster !== undefined) return { id: faster.id, advantage: 'delay' };
    return connected && { id: connected.id, advantage: 'connections' };
  }

  /**
   * Compares this server's present delay with each peer's smoothed one. The delay counts only against a peer that has shown that it does not
   * share it: by storing the same entry much sooner, or by a report from after the pause.
   */
  #faster(
    nowMs: number,
    { diskBusyMs, lateMs }: Timing,
    { durable }: RaftStatus,
    candidates: readonly Peer[],
  ): Peer | undefined {
    const { contacts, statuses, isInStorm, limits } = this.#options;
    const appendedMs = this.#appended.firstAfter(durable) ?? nowMs;
    const peerWriteMs = (this.#storedByPeer.firstAfter(durable) ?? Infinity) - appendedMs;
    // The write may have finished while the event loop was paused.
    const writeMs = Math.min(diskBusyMs, nowMs - appendedMs) - lateMs;
    if (nowMs - (this.#pause?.endedMs ?? nowMs) > limits.comparisonMs) this.#pause = undefined;
    if (lateMs > limits.slowMs) this.#pause ??= { ms: lateMs, endedMs: nowMs };
    // A storm pauses each server in turn.
    const pause = isInStorm() ? undefined : this.#pause;
    return candidates.find(({ id, match }) => {
      const diskMs = match > durable && writeMs > betterFactor * peerWriteMs ? writeMs : 0;
      // The first reports may have been sent before the peer's own pause.
      const loopMs =
        pause && statuses.statusOf(id, pause.endedMs + statusIntervalMs / 4)?.health ? pause.ms : 0;
      return Math.max(diskMs, loopMs) > Math.max(limits.slowMs, betterFactor * contacts.delayMsOf(id));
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
    isStuck: boolean,
  ): Peer | undefined {
    const { contacts, statuses, ownHealth, limits } = this.#options;
    const own = ownHealth();
    const votersReached = (member: number, reaches: readonly number[]): readonly number[] =>
      configuration.voters.filter((voter) => voter === member || reaches.includes(voter));
    // A link that is still open may only be congested by the log, and the next leader would congest its own.
    const linked = own.hears.filter((peer) => contacts.isAlive(peer, nowMs));
    const ownVoters = votersReached(self, linked);
    const better = candidates.find(({ id, match }) => {
      const health = statuses.statusOf(id)?.health;
      // A slower peer would hand the leadership back.
      if (health === undefined || health.delayMs > Math.max(limits.slowMs, own.delayMs)) return false;
      const voters = votersReached(id, health.reaches);
      if (voters.length > ownVoters.length) return true;
      return isStuck && match > commit && voters.some((voter) => !ownVoters.includes(voter));
    });
    const durationMs = this.#worseConnected.durationMs(better !== undefined, nowMs);
    return durationMs > limits.comparisonMs ? better : undefined;
  }
}
