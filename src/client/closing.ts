/** The last steps of `close`: waits for the unsettled requests, then closes the session, and then the connection. */
import { CallbackTimer, clientClosed } from './base/index.ts';
import type { ClientEnvironment, Timers } from './base/index.ts';
import type { Connection } from './connection/index.ts';
import type { Pending } from './requests.ts';

/** How long `close` waits for the answer to `close_session`. */
const closeSessionTimeoutMs = 1_000;

interface ClosingParts {
  readonly environment: ClientEnvironment;
  readonly timers: Timers;
  readonly connection: Connection;
  readonly pending: ReadonlySet<Pending>;
  /** Sends `close_session` and returns its id, unless there is no session to close. */
  closeSession(): number | undefined;
}

export class Closing {
  readonly #parts: ClosingParts;
  readonly #deadline = new CallbackTimer(() => this.#parts.connection.close(clientClosed()));
  /** Resolves the promise of each call to `close`. Empty unless one is in progress. */
  readonly #resolvers: (() => void)[] = [];
  /** The id of the `close_session` request on the current link. */
  #request: number | undefined;

  constructor(parts: ClosingParts) {
    this.#parts = parts;
  }

  /** Whether `close` is still waiting for unsettled requests. */
  get isWaiting(): boolean {
    const { connection, pending } = this.#parts;
    return this.#resolvers.length > 0 && pending.size > 0 && connection.state.kind !== 'closed';
  }

  start(graceMs: number): Promise<void> {
    const { environment, timers, connection } = this.#parts;
    if (connection.state.kind === 'closed') return Promise.resolve();
    return new Promise((resolve) => {
      if (this.#resolvers.length === 0) timers.set(this.#deadline, environment.now() + graceMs);
      this.#resolvers.push(resolve);
      this.continueIfIdle();
    });
  }

  /** Call it when requests have settled. */
  continueIfIdle(): void {
    const { environment, timers, connection, pending } = this.#parts;
    if (this.#resolvers.length === 0 || pending.size > 0 || this.#request !== undefined) return;
    this.#request = this.#parts.closeSession();
    if (this.#request === undefined) connection.close(clientClosed());
    else timers.set(this.#deadline, environment.now() + closeSessionTimeoutMs);
  }

  answered(id: number): void {
    if (id === this.#request) this.#parts.connection.close(clientClosed());
  }

  linkLost(): void {
    this.#request = undefined;
  }

  connectionClosed(): void {
    this.#parts.timers.clear(this.#deadline);
    for (const resolve of this.#resolvers.splice(0)) resolve();
  }
}
