/**
 * Tells an outage from a reconnect. An outage starts when no server has been reachable for `reconnectMsMax`, and only then may reads use
 * cached values. The period belongs to the relay, not to a read, so reads during an outage do not wait.
 */
import { Notifier } from './notifier.ts';
import type { Cancel, Timers } from './timers.ts';
import type { Uplink } from './uplink.ts';

type Connection = Pick<Uplink, 'connected' | 'unreachable' | 'changed' | 'check'>;

export class Outage {
  readonly #uplink: Connection;
  readonly #timers: Timers;
  readonly #reconnectMsMax: number;
  /** Set from the loss of the connection until the cluster has answered again. */
  #cancelTimer: Cancel | undefined;
  #hasLasted = false;
  /** Notifies when `isOngoing` or `isReconnecting` may have changed. */
  readonly changed = new Notifier();

  constructor(uplink: Connection, timers: Timers, reconnectMsMax: number) {
    this.#uplink = uplink;
    this.#timers = timers;
    this.#reconnectMsMax = reconnectMsMax;
    uplink.changed.listen(() => this.#onUplinkChange());
    this.#onUplinkChange();
  }

  get isOngoing(): boolean {
    return this.#uplink.unreachable && this.#hasLasted;
  }

  /** No server is reachable, but that is not an outage yet. */
  get isReconnecting(): boolean {
    return this.#uplink.unreachable && !this.#hasLasted;
  }

  #onUplinkChange(): void {
    if (this.#uplink.connected === undefined) {
      this.#cancelTimer ??= this.#timers.after(this.#reconnectMsMax, () => {
        this.#hasLasted = true;
        this.changed.notify();
      });
    } else if (this.#cancelTimer !== undefined) void this.#endIfAnswered();
    this.changed.notify();
  }

  /** A connection alone ends nothing: a server without a majority could accept and drop it repeatedly, and keep the cache from being used. */
  async #endIfAnswered(): Promise<void> {
    await this.#uplink.check();
    if (this.#uplink.connected === undefined) return;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#hasLasted = false;
  }
}
