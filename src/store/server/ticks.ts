/** The timer that drives Raft's ticks. An idle server batches them, so that it wakes up less often. */
import type { Environment, Timer } from './environment.ts';

/**
 * Raft counts its timeouts in ticks. They are short, so that two members rarely wait equally long and split the votes, and so that
 * an election begins soon after the leader's process has ended.
 */
const tickMsMax = 25;
const ticksPerHeartbeatMin = 4;

interface Heartbeats {
  readonly heartbeatIntervalMs: number;
}

export const ticksPerHeartbeatOf = ({ heartbeatIntervalMs }: Heartbeats): number =>
  Math.max(ticksPerHeartbeatMin, Math.ceil(heartbeatIntervalMs / tickMsMax));

export const tickMsOf = (heartbeats: Heartbeats): number =>
  heartbeats.heartbeatIntervalMs / ticksPerHeartbeatOf(heartbeats);

/**
 * How often the timer fires.
 * - `busy`: at each tick.
 * - `leading`: once per heartbeat interval, with all of its ticks. For an idle leader, and for a follower that is being drained.
 * - `following`: more rarely still. For an idle follower, which the leader's heartbeats wake up anyway. It calls `takeElapsed` then, so the
 *   timer delivers only the remaining ticks.
 */
export type Pace = 'busy' | 'leading' | 'following';

export interface TicksOptions {
  readonly environment: Environment;
  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  /** Chooses the pace until the timer next fires. */
  readonly choosePace: () => Pace;
  /** Passes the elapsed ticks to Raft, and does the server's periodic work. The timer was due at `dueMs`. */
  readonly tick: (ticks: number, dueMs: number) => void;
}

export class Ticks {
  readonly #options: TicksOptions;
  readonly #tickMs: number;
  readonly #ticksPerHeartbeat: number;
  /**
   * The most ticks that a follower batches: half the election timeout, and at most a second. A process that was suspended then still
   * has time to receive a heartbeat before it campaigns, and a follower still reports its status every second.
   */
  readonly #followerTicksMax: number;
  #timer: Timer | undefined;
  #pace: Pace = 'busy';
  /** All ticks up to this time have been passed to Raft, or dropped. */
  #countedUntilMs = 0;
  /** When the timer is due. */
  #dueMs = 0;
  /** `wake` has brought the timer forward to the next tick. */
  #isTimerBroughtForward = false;
  #isStopped = false;

  constructor(options: TicksOptions) {
    this.#options = options;
    this.#tickMs = tickMsOf(options);
    this.#ticksPerHeartbeat = ticksPerHeartbeatOf(options);
    const batchMs = Math.min(options.electionTimeoutMs / 2, 1000);
    this.#followerTicksMax = Math.max(this.#ticksPerHeartbeat, Math.floor(batchMs / this.#tickMs));
  }

  get pace(): Pace {
    return this.#pace;
  }

  start(): void {
    this.#countedUntilMs = this.#options.environment.monotonicMs();
    this.#arm(1);
  }

  /** There are no more ticks, whatever is called afterwards. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /**
   * Returns the ticks that an idle follower has accumulated, and marks them as counted. Call it before each input of raft. At the other
   * paces it returns 0, because only the timer delivers ticks.
   */
  takeElapsed(): number {
    if (this.#pace !== 'following') return 0;
    const nowMs = this.#options.environment.monotonicMs();
    const ticks = Math.floor((nowMs - this.#countedUntilMs) / this.#tickMs);
    if (ticks > this.#followerTicksMax) {
      // Drop the ticks beyond the maximum.
      this.#countedUntilMs = nowMs;
      return this.#followerTicksMax;
    }
    this.#countedUntilMs += ticks * this.#tickMs;
    return ticks;
  }

  /** Call it when there is work. If ticks are being batched, it brings the timer forward to the next tick. */
  wake(): void {
    if (this.#pace === 'busy' || this.#isTimerBroughtForward) return;
    this.#isTimerBroughtForward = true;
    this.#timer?.cancel();
    const passedMs = this.#options.environment.monotonicMs() - this.#countedUntilMs;
    const nextTick = Math.floor(passedMs / this.#tickMs) + 1;
    // If the timer was already overdue, it must not be postponed.
    this.#arm(Math.min(nextTick, this.#ticksPerWakeUp(this.#pace)));
  }

  /** Call it when a heartbeat has woken this follower. It fires the timer early if that saves a separate wake-up. */
  heardHeartbeat(): void {
    const { environment, heartbeatIntervalMs } = this.#options;
    if (this.#pace !== 'following' || this.#isTimerBroughtForward || this.#isStopped) return;
    const isDueAfterNextHeartbeat = this.#dueMs - environment.monotonicMs() > heartbeatIntervalMs;
    if (isDueAfterNextHeartbeat) return;
    this.#timer?.cancel();
    this.#rearmAndDeliver(this.takeElapsed());
  }

  /** The most ticks between two timer wake-ups. */
  #ticksPerWakeUp(pace: Pace): number {
    return { busy: 1, leading: this.#ticksPerHeartbeat, following: this.#followerTicksMax }[pace];
  }

  /** Sets the timer to this many ticks after `#countedUntilMs`. */
  #arm(ticks: number): void {
    if (this.#isStopped) return;
    const { environment } = this.#options;
    const nowMs = environment.monotonicMs();
    const delayMs = Math.max(0, this.#countedUntilMs + ticks * this.#tickMs - nowMs);
    this.#dueMs = nowMs + delayMs;
    this.#timer = environment.setTimer(delayMs, () => this.#onTimer(ticks));
  }

  #onTimer(scheduledTicks: number): void {
    if (this.#pace === 'following') {
      // The server may already have taken some of the scheduled ticks.
      this.#rearmAndDeliver(this.takeElapsed());
      return;
    }
    // If the timer is late, the extra ticks are dropped: a process that was suspended must first read the messages that have arrived.
    this.#countedUntilMs = this.#options.environment.monotonicMs();
    this.#rearmAndDeliver(scheduledTicks);
  }

  #rearmAndDeliver(elapsedTicks: number): void {
    const { choosePace, tick } = this.#options;
    const previousDueMs = this.#dueMs;
    this.#isTimerBroughtForward = false;
    this.#pace = choosePace();
    this.#arm(this.#ticksPerWakeUp(this.#pace));
    tick(elapsedTicks, previousDueMs);
  }
}
