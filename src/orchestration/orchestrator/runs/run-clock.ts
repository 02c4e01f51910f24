/**
 * Tracks the cluster time at which runs are decided. Asking for it costs a round trip to the other servers, so the clock follows the
 * timestamps of changed futures instead, and asks only after an event without one.
 */
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';

/** If cluster time advances by this much more than the monotonic clock, the servers' clocks were set forward. */
const jumpMs = 10_000;

export class RunClock {
  readonly #context: JobContext;
  #nowMs = 0;
  #isStale = true;
  /**
   * Since when nodes have been able to report results to this leader. The engine gives nodes time to reconnect from then on, before it
   * lets their orders time out.
   */
  #reachableSinceMs: number | undefined;
  /** Cluster time minus monotonic time, at the last call of `updateReachableSince`. */
  #offsetMs = 0;

  constructor(context: JobContext) {
    this.#context = context;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Records when this leader became reachable, which may be long before its first decision. */
  *start(): Coroutine {
    this.updateReachableSince(yield* this.#context.store.clusterTimeMs());
  }

  advanceTo(clusterMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, clusterMs);
  }

  /** Call it for an event that carries no time, such as a deletion or a timer. */
  markStale(): void {
    this.#isStale = true;
  }

  *refreshIfStale(): Coroutine {
    if (!this.#isStale) return;
    this.advanceTo(yield* this.#context.store.clusterTimeMs());
    this.#isStale = false;
  }

  /**
   * Returns `#reachableSinceMs`, which the first call sets. A forward jump of cluster time resets it, because nodes had no chance to
   * report during the skipped time.
   */
  updateReachableSince(nowMs: number): number {
    const offsetMs = nowMs - this.#context.monotonicMs();
    const hasJumpedForward = offsetMs - this.#offsetMs > jumpMs;
    if (this.#reachableSinceMs === undefined || hasJumpedForward) this.#reachableSinceMs = nowMs;
    this.#offsetMs = offsetMs;
    return this.#reachableSinceMs;
  }
}
