/**
 * Cluster time: the one clock by which TTLs and deadlines are measured.
 *
 * The leader's value is authoritative, and the other servers estimate it. Each server advances its estimate with its monotonic clock, so
 * a jump of a wall clock has no effect. A new leader continues from its own estimate. Servers attach cluster time to their messages, so a
 * restarted server learns it again before it can be elected.
 *
 * Cluster time never goes backwards. Its lower bound, `floorMs` in all methods, is the time of the last applied log entry. A follower's
 * estimate goes back only if a round trip proves it far ahead, as after a pause of the other machines (`onRoundTrip`).
 *
 * Wall clocks matter in two cases:
 * - The leader's time drifts towards its wall clock by at most one part in a thousand. That keeps it near the time of day.
 * - After all servers have restarted, none knows cluster time, so the new leader starts from the median of their wall clocks. If the
 *   outage was short and cluster time was behind the clocks before it, it stays behind by as much (`clock-offset.ts`). A start that
 *   differs from the clocks is only a guess. `correctGuess` moves it forward once if a majority of the clocks turns out to be ahead.
 */
import type { PeerBatch } from '../../peers/index.ts';
import type { Environment } from '../environment.ts';
import type { SavedLag } from './clock-offset.ts';

/** How fast cluster time may drift towards the leader's wall clock, in milliseconds per millisecond. */
const driftRateMax = 1 / 1000;

/** For how long a follower measures how far it is ahead of the leader, before it corrects its estimate. */
const comparisonMs = 5000;

/** An estimate that is further ahead is set back at once, because it makes live keys look expired. A smaller error stands still. */
const farAheadMs = 1000;

/** Clocks that differ by no more than this agree. */
const agreementMs = 5000;

/** How long a guess can be corrected. A correction shortens the TTLs that were set since the guess. */
const correctableMs = 600_000;

/**
 * After a longer outage, cluster time catches up with the wall clocks. A clock that is late at each boot leaves the same lag as a pause, and
 * keeping that lag would add it up. The price is that catching up shortens the TTLs that have outlasted the outage.
 */
const shortOutageMsMax = 3_600_000;

/** The time that servers attach to their messages. */
export type TimeMessage = Pick<PeerBatch, 'clusterTimeMs' | 'wallTimeMs'>;

/** A start of cluster time with which not all wall clocks agreed. */
interface Guess {
  /** When it was made, by the monotonic clock. */
  readonly atMs: number;
  /** How far a correction may move cluster time forward. */
  readonly correctionMsMax: number;
}

export class ClusterClock {
  readonly #environment: Environment;
  /** The estimate of cluster time when the monotonic clock was at `#estimatedAtMs`; undefined if it is not known. */
  #timeMs: number | undefined;
  #estimatedAtMs = 0;
  #leading = false;
  /** Whether the estimate stems from a leader, possibly this server. From then on, the times that followers send are ignored. */
  #isFromLeader = false;
  /** The latest result of `nowMs`. If the estimate is corrected backwards, `nowMs` stays at this value until the estimate catches up. */
  #lastReturnedMs = 0;
  /** The smallest amount by which the estimate was ahead of the leader's messages, measured since `sinceMs`. */
  #aheadOfLeader: { leastMs: number; readonly sinceMs: number } | undefined;
  /** The latest time that the present leader has sent. */
  #leader = { peer: 0, timeMs: 0 };
  #isInDoubt = false;
  /** For each peer that has sent its wall clock: that clock minus this server's monotonic clock. */
  readonly #wallClockOffsetsMs = new Map<number, number>();
  #guess: Guess | undefined;
  /** The corrected time that this leader proposes. No server uses it before an entry with it is committed. */
  #proposedCorrectionMs = 0;
  readonly #savedLag: SavedLag;
  /** How far behind the wall clocks this server has started cluster time. */
  #behindMs = 0;

  constructor(environment: Environment, savedLag: SavedLag) {
    this.#savedLag = savedLag;
    this.#environment = environment;
  }

  /** False from the start of this server until a peer reports cluster time, or this server leads. */
  get isKnown(): boolean {
    return this.#timeMs !== undefined;
  }

  /** The estimate of cluster time, in whole milliseconds. Unless `isKnown`, it is only the lower bound. */
  nowMs(floorMs: number): number {
    this.#advance();
    // If the log is far ahead of the estimate, a leader has corrected a guess. Jump to the log's time.
    if (this.#timeMs !== undefined && floorMs - this.#timeMs > agreementMs) this.#set(floorMs);
    this.#lastReturnedMs = Math.max(this.#lastReturnedMs, floorMs, Math.floor(this.#timeMs ?? floorMs));
    return this.#lastReturnedMs;
  }

  /** The time for a new log entry. */
  entryTimeMs(floorMs: number): number {
    return Math.max(this.nowMs(floorMs), this.#proposedCorrectionMs);
  }

  /** Cluster time, or the wall clock while this server does not know cluster time. */
  timeForPeers(floorMs: number): TimeMessage {
    return this.#timeMs === undefined
      ? { wallTimeMs: Math.floor(this.#environment.wallMs()) }
      : { clusterTimeMs: this.nowMs(floorMs) };
  }

  /** Handles the time in a peer's message. */
  onPeerTime(peer: number, { clusterTimeMs, wallTimeMs }: TimeMessage, isPeerLeader: boolean): void {
    if (this.#leading) return;
    if (wallTimeMs !== undefined)
      this.#wallClockOffsetsMs.set(peer, wallTimeMs - this.#environment.monotonicMs());
    if (clusterTimeMs === undefined) return;
    if (isPeerLeader) this.#heardFromLeader(peer, clusterTimeMs);
    else if (!this.#isFromLeader) this.#heardFromFollower(clusterTimeMs);
  }

  /** Adopts a later time than the estimate. Network delay can make a message's time too early, but never too late. */
  #heardFromFollower(timeMs: number): void {
    this.#advance();
    if (this.#timeMs === undefined || timeMs > this.#timeMs) this.#set(timeMs);
  }

  #heardFromLeader(peer: number, timeMs: number): void {
    this.#isFromLeader = true;
    this.#advance();
    if (this.#timeMs === undefined || timeMs > this.#timeMs) {
      this.#set(timeMs);
      this.#aheadOfLeader = undefined;
    } else this.#correctRunningAhead(this.#timeMs, timeMs);
    if (peer !== this.#leader.peer || timeMs > this.#leader.timeMs) this.#leader = { peer, timeMs };
    this.#isInDoubt = this.#estimateMs - this.#leader.timeMs > farAheadMs;
  }

  get #estimateMs(): number {
    return Math.max(this.#timeMs ?? 0, this.#lastReturnedMs);
  }

  /** Either the estimate is far ahead, or the leader's messages are late. Only a round trip can tell. */
  get isInDoubt(): boolean {
    return this.#isInDoubt;
  }

  /**
   * The leader has answered a request that was sent at the monotonic time `askedAtMs`. It read its clock after that, which gives an upper
   * bound for cluster time. Returns by how much the estimate was set back.
   */
  onRoundTrip(askedAtMs: number): number {
    if (!this.#isInDoubt) return 0;
    this.#isInDoubt = false;
    this.#advance();
    const estimateMs = this.#estimateMs;
    const atMostMs = this.#leader.timeMs + (this.#estimatedAtMs - askedAtMs);
    if (estimateMs - atMostMs <= farAheadMs) return 0;
    this.#set(atMostMs);
    this.#lastReturnedMs = 0;
    this.#aheadOfLeader = undefined;
    return Math.round(estimateMs - atMostMs);
  }

  /**
   * The estimate is usually ahead of the leader's message, mostly because of network delay. The smallest difference within `comparisonMs`
   * contains the least delay, so the estimate is set back by that much at the end of each such period.
   */
  #correctRunningAhead(estimateMs: number, leaderTimeMs: number): void {
    const nowMs = this.#environment.monotonicMs();
    const aheadMs = estimateMs - leaderTimeMs;
    if (this.#aheadOfLeader === undefined) this.#aheadOfLeader = { leastMs: aheadMs, sinceMs: nowMs };
    else if (aheadMs < this.#aheadOfLeader.leastMs) this.#aheadOfLeader.leastMs = aheadMs;
    if (nowMs - this.#aheadOfLeader.sinceMs < comparisonMs) return;
    this.#timeMs = estimateMs - this.#aheadOfLeader.leastMs;
    this.#aheadOfLeader = undefined;
  }

  /** This server leads from now on, and keeps cluster time. Returns by how much more than the outage that time has advanced. */
  lead(floorMs: number): number {
    this.#advance();
    this.#leading = true;
    this.#isInDoubt = false;
    this.#isFromLeader = true;
    const startsFromWallClocks = this.#timeMs === undefined;
    if (startsFromWallClocks) this.#behindMs = this.#lagToKeepMs(floorMs);
    this.#set(Math.max(floorMs, this.#timeMs ?? this.#medianOfWallClocks() - this.#behindMs));
    if (!startsFromWallClocks) return 0;
    this.#recordGuessIfClocksDisagree(floorMs);
    // If the wall clocks have been set back, there is less to catch up with.
    const jumpMs = Math.min(this.#savedLag.behindMs - this.#behindMs, this.#medianOfWallClocks() - floorMs);
    return Math.max(0, Math.round(jumpMs));
  }

  follow(): void {
    this.#advance();
    this.#leading = false;
    this.#proposedCorrectionMs = 0;
  }

  #lagToKeepMs(floorMs: number): number {
    const { behindMs, atMs, mustCatchUp } = this.#savedLag;
    if (mustCatchUp === true) return 0;
    const outageMs = this.#medianOfWallClocks() - behindMs - Math.max(floorMs, atMs);
    // If the wall clocks have been set back by most of the lag, it was they that were wrong.
    return outageMs >= -behindMs / 2 && outageMs <= shortOutageMsMax ? behindMs : 0;
  }

  #recordGuessIfClocksDisagree(floorMs: number): void {
    const latestClockAheadMs = Math.max(...this.#sortedWallClocks()) - this.nowMs(floorMs);
    if (latestClockAheadMs - this.#behindMs < -agreementMs) {
      // All wall clocks are behind the log, so cluster time has started at `floorMs`, and no clock gives an upper bound.
      this.#guess = { atMs: this.#estimatedAtMs, correctionMsMax: Infinity };
    } else if (latestClockAheadMs > agreementMs) {
      // The latest wall clock may be the right one, or the outage was longer than it seemed. A correction may go as far as that clock.
      this.#guess = { atMs: this.#estimatedAtMs, correctionMsMax: latestClockAheadMs };
    }
  }

  /** Whether this server has started cluster time from clocks that disagreed or were ahead of it, and may still correct it. */
  get isGuess(): boolean {
    return this.#guess !== undefined;
  }

  /**
   * Moves a guessed cluster time forward if a majority of the wall clocks is ahead of it. The step takes effect through the time of the
   * next log entry, so either all servers make it or none does. Returns the size of the step, or 0 if there is none.
   *
   * `othersAheadMs`: how far the other members' wall clocks are ahead of this server's. `memberCount` includes this server and those that
   * are down.
   */
  correctGuess(othersAheadMs: readonly number[], memberCount: number): number {
    this.#advance();
    const guess = this.#guess;
    const timeMs = this.#timeMs;
    if (guess === undefined || timeMs === undefined || !this.#leading) return 0;
    const wallMs = this.#environment.wallMs();
    const wallClocksMs = [wallMs, ...othersAheadMs.map((aheadMs) => wallMs + aheadMs)];
    // How far each wall clock is ahead of cluster time, furthest first.
    const clocksAheadMs = wallClocksMs.map((clockMs) => clockMs - timeMs).sort((a, b) => b - a);
    const majority = Math.floor(memberCount / 2) + 1;
    const isConfirmed = clocksAheadMs.filter((ms) => Math.abs(ms) <= agreementMs).length >= majority;
    // `#advance` has just set `#estimatedAtMs` to the present.
    const guessAgeMs = this.#estimatedAtMs - guess.atMs;
    if (isConfirmed || guessAgeMs > correctableMs) {
      this.#guess = undefined;
      return 0;
    }
    // A majority of the clocks is at least this much further ahead than was meant at the start.
    const majorityAheadMs = (clocksAheadMs[majority - 1] ?? 0) - this.#behindMs;
    const stepMs = Math.min(majorityAheadMs, guess.correctionMsMax);
    if (stepMs <= agreementMs) return 0;
    this.#guess = undefined;
    this.#proposedCorrectionMs = Math.floor(timeMs + stepMs);
    return stepMs;
  }

  /**
   * The median of the known wall clocks. Of two middle clocks, the earlier one is safer: a time that is too early only delays expiries,
   * whereas one that is too late destroys values.
   */
  #medianOfWallClocks(): number {
    const sorted = this.#sortedWallClocks();
    return sorted[Math.floor((sorted.length - 1) / 2)] ?? this.#environment.wallMs();
  }

  #sortedWallClocks(): readonly number[] {
    const nowMs = this.#environment.monotonicMs();
    const peerClocks = [...this.#wallClockOffsetsMs.values()].map((offsetMs) => nowMs + offsetMs);
    return [this.#environment.wallMs(), ...peerClocks].sort((a, b) => a - b);
  }

  #set(timeMs: number): void {
    this.#timeMs = timeMs;
    this.#estimatedAtMs = this.#environment.monotonicMs();
  }

  /** Adds the elapsed monotonic time to the estimate. On a leader, also lets it drift towards the wall clock. */
  #advance(): void {
    if (this.#timeMs === undefined) return;
    const now = this.#environment.monotonicMs();
    const elapsedMs = now - this.#estimatedAtMs;
    if (elapsedMs <= 0) return;
    this.#estimatedAtMs = now;
    this.#timeMs += elapsedMs;
    if (this.#leading) {
      const wallAheadMs = this.#environment.wallMs() - this.#timeMs;
      const driftMsMax = elapsedMs * driftRateMax;
      this.#timeMs += Math.max(-driftMsMax, Math.min(driftMsMax, wallAheadMs));
    }
  }
}
