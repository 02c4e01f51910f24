/**
 * Reads the cluster time at intervals. A server answers that only after a leader has confirmed that the server is up to date, so each
 * answer also shows that the data from this connection is current.
 */
import type { Client } from '../../../client/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { pause } from '../../../lib/waiting/index.ts';
import { hasErrorCode } from '../../../protocol/index.ts';

/** Together, these let a page report an outage within ten seconds, but not an election. */
const pauseMs = 2000;
export const confirmTimeoutMs = 5000;

interface ConfirmedClockOptions {
  readonly client: Pick<Client, 'clock'>;
  /** Reads the polled data again after an outage. Until it has finished, nothing counts as confirmed. */
  readonly reload: () => Promise<void>;
  readonly changed: () => void;
  readonly signal: AbortSignal;
}

export class ConfirmedClock {
  /** Cluster time minus the local clock. */
  #aheadMs = 0;
  /** Undefined until a leader has confirmed anything. */
  confirmedAtMs: number | undefined;
  /** Why the last attempt failed, if it did. */
  problem: string | undefined;

  constructor(options: ConfirmedClockOptions) {
    void this.#confirmUntilAborted(options);
  }

  get nowMs(): number {
    return Date.now() + this.#aheadMs;
  }

  async #confirmUntilAborted({ client, reload, changed, signal }: ConfirmedClockOptions): Promise<void> {
    while (!signal.aborted) {
      try {
        const clusterTimeMs = await client.clock({ timeoutMs: confirmTimeoutMs });
        this.#aheadMs = clusterTimeMs - Date.now();
        if (this.problem !== undefined) await reload();
        this.confirmedAtMs = clusterTimeMs;
        this.problem = undefined;
      } catch (error) {
        const cause = hasErrorCode(error, 'TIMED_OUT')
          ? 'the servers are unreachable, or have no majority'
          : errorMessage(error);
        this.problem = `No leader answers: ${cause}.`;
      }
      changed();
      await pause(pauseMs, signal);
    }
  }
}
