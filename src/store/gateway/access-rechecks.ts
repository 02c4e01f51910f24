/**
 * Rechecks a gateway's connections after policies, revocations or realms have changed.
 *
 * A connection rechecks its own access before its next message in either direction. This class covers the rest: sockets with unsent data
 * are checked at once, because they keep sending, and idle connections are checked in small batches.
 */
import type { AgentConnection } from './connection/connection.ts';
import type { GatewaySetup } from './setup.ts';

/** With these, 20,000 connections are checked again within half a second, in steps of about 2 ms. */
const recheckEveryMs = 5;
const recheckBatchSize = 256;

export class AccessRechecks {
  readonly #clock: GatewaySetup['clock'];
  readonly #toRecheck = new Set<AgentConnection>();
  readonly #closedWithUnsent = new Set<AgentConnection>();
  #stopTimer: (() => void) | undefined;

  constructor(clock: GatewaySetup['clock']) {
    this.#clock = clock;
  }

  /** Marks a connection for a recheck. Call `start` once all are added. */
  add(connection: AgentConnection): void {
    this.#toRecheck.add(connection);
  }

  remove(connection: AgentConnection): void {
    this.#toRecheck.delete(connection);
  }

  /** The connection is closed, but its socket is still sending buffered data. Every `start` checks it, until `unwatchClosed`. */
  watchClosed(connection: AgentConnection): void {
    this.#closedWithUnsent.add(connection);
  }

  unwatchClosed(connection: AgentConnection): void {
    this.#closedWithUnsent.delete(connection);
  }

  start(): void {
    // Open connections come first, because this check can close them, which adds them to `#closedWithUnsent`.
    for (const connection of this.#toRecheck) if (connection.unsent) connection.recheckAccess();
    for (const connection of this.#closedWithUnsent) {
      // This cuts the socket off if its client may no longer read the data.
      const isStillSending = connection.recheckUnsent();
      if (!isStillSending) this.#closedWithUnsent.delete(connection);
    }
    if (this.#toRecheck.size > 0)
      this.#stopTimer ??= this.#clock.every(recheckEveryMs, () => this.#recheckNextBatch());
  }

  stop(): void {
    this.#stopTimer?.();
    this.#stopTimer = undefined;
  }

  #recheckNextBatch(): void {
    let remaining = recheckBatchSize;
    for (const connection of this.#toRecheck) {
      if (remaining === 0) return;
      remaining -= 1;
      this.#toRecheck.delete(connection);
      // A flush starts by rechecking access, and then sends any resulting refusals.
      connection.flush();
    }
    this.stop();
  }
}
