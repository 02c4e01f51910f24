/**
 * The node's end of streams: the handlers for their kinds, and the caller keys that came with the orders.
 *
 * A stream carries an order's output or files between the node and a client. A caller key identifies the client that sent the order.
 */
import type { StreamAcceptor, StreamHandler, SubscriptionEvent } from '../../client/index.ts';
import { callerKeyOf } from '../../orchestration/plans/model/index.ts';
import { parseOrderKey } from '../../protocol/keys/index.ts';
import { Notifier, until } from '../notifier.ts';
import type { ReadingClient, Uplink } from '../uplink.ts';

export class StreamEndpoint implements StreamAcceptor {
  readonly #handlers = new Map<string, StreamHandler>();
  /** The caller key of each order in the store, by the order's own key. The value is undefined for an order without a caller key. */
  readonly #callerKeys = new Map<string, string | undefined>();
  readonly #changed = new Notifier();
  readonly #callerKeyAtClaim: (order: string) => string | undefined;

  /** `callerKeyAtClaim` returns the caller key that the relay recorded when it claimed an order. No server can replace that key. */
  constructor(callerKeyAtClaim: (order: string) => string | undefined) {
    this.#callerKeyAtClaim = callerKeyAtClaim;
  }

  register(kind: string, handler: StreamHandler): void {
    this.#handlers.set(kind, handler);
  }

  /** Accepts streams on the relay's present client, and on each later one. */
  start(uplink: Uplink, stopping: AbortSignal): void {
    let acceptingClient: ReadingClient | undefined;
    const accept = (): void => {
      if (stopping.aborted || uplink.client === acceptingClient) return;
      acceptingClient = uplink.client;
      acceptingClient.acceptStreams(this);
    };
    uplink.changed.listen(accept);
    accept();
  }

  /** Tracks the caller keys from the subscription to the node's orders. An order carries its caller key in its content type. */
  handleEvent(event: SubscriptionEvent): void {
    if (event.kind === 'reset') this.#callerKeys.clear();
    else if (event.kind === 'deleted') this.#callerKeys.delete(event.key);
    else if (event.kind === 'future' && parseOrderKey(event.key)?.kind === 'order') {
      this.#callerKeys.set(event.key, callerKeyOf(event.future.contentType));
      this.#changed.notify();
    }
  }

  /** The order's caller key as the store shows it now. */
  callerKeyInStore(order: string): string | undefined {
    return this.#callerKeys.get(order);
  }

  handlerOf(kind: string): StreamHandler | undefined {
    return this.#handlers.get(kind);
  }

  /** Prefers the key recorded at the claim. Otherwise waits until the store shows the order, because a stream can arrive first. */
  async callerKey(order: string, signal: AbortSignal): Promise<string | undefined> {
    const recorded = this.#callerKeyAtClaim(order);
    if (recorded !== undefined) return recorded;
    // `until` waits for as long as the callback returns undefined.
    await until([this.#changed], () => (this.#callerKeys.has(order) ? true : undefined), signal);
    return this.callerKeyInStore(order);
  }
}
