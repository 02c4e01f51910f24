/**
 * Polls the connections of nodes that exchange data with this process, and reports orders whose node stays offline. The order's stream
 * would notice that too, but none is open before the node starts, or after it has finished.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectionKey } from '../../../protocol/keys/index.ts';
import type { OperationContext } from '../context.ts';

const pollMs = 2000;

interface WatchedOrder {
  readonly node: string;
  readonly offlineMsMax: number;
  /** Called once the node has been offline for `offlineMsMax`, and again at each poll until the order is forgotten. */
  readonly onOffline: () => Promise<void>;
}

export class OfflineNodes {
  readonly #context: OperationContext;
  readonly #orders = new Map<string, WatchedOrder & { offlineSinceMs?: number | undefined }>();

  constructor(context: OperationContext) {
    this.#context = context;
  }

  watch(orderKey: string, watched: WatchedOrder): void {
    this.#orders.set(orderKey, { ...watched });
  }

  forget(orderKey: string): void {
    this.#orders.delete(orderKey);
  }

  /** Resolves when the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      const isAborted = await sleep(pollMs, false, { signal }).catch(() => true);
      if (isAborted) return;
      for (const [orderKey, watched] of this.#orders) {
        const isOffline = await this.#isOffline(watched.node);
        if (signal.aborted) return;
        const nowMs = this.#context.now();
        if (!isOffline) {
          watched.offlineSinceMs = undefined;
          continue;
        }
        watched.offlineSinceMs ??= nowMs;
        const isOfflineTooLong = nowMs - watched.offlineSinceMs >= watched.offlineMsMax;
        const isStillWatched = this.#orders.get(orderKey) === watched;
        if (isOfflineTooLong && isStillWatched) await watched.onOffline();
      }
    }
  }

  /** Returns false if the connection's status cannot be read, as with older policies. The order's own time limits then apply. */
  async #isOffline(node: string): Promise<boolean> {
    const { client, timeoutMs } = this.#context;
    // A relay keeps this future pending for as long as its session lasts.
    const connection = await client.get(connectionKey(node), { timeoutMs }).catch(() => undefined);
    if (connection === undefined) return false;
    const hasSessionEnded = connection.state !== 'pending';
    const isDisconnected = connection.producerGoneSinceMs !== undefined;
    return hasSessionEnded || isDisconnected;
  }
}
