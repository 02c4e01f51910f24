/**
 * The server, as a gateway in another thread sees it.
 *
 * Forwards the gateway's requests and notices as items (tagged messages), and passes the server's events back.
 */
import type { GatewayEvent, GatewayNotice, GatewayPort, GatewayRequest } from '../server/index.ts';
import { CancelledRequests } from './cancelled-requests.ts';
import { Channel, type ThreadPort } from './channel.ts';
import { toGateway, toServer, type Item } from './items.ts';
import { unpackEvents, type PackedEvents } from './packed-events.ts';

export class RemoteServer implements Pick<GatewayPort, 'submit' | 'notify'> {
  readonly #channel: Channel;
  /** Until the server confirms a cancel, it may still send events for the request, whose number the client may already have reused. */
  readonly #cancelled = new CancelledRequests();

  constructor(thread: ThreadPort) {
    this.#channel = new Channel(thread);
  }

  /** `onOtherItem` receives the items that are not events. Call this once, when the receivers are ready. */
  listen(deliver: (events: readonly GatewayEvent[]) => void, onOtherItem: (item: Item) => void): void {
    this.#channel.listen((item) => {
      const tag = item[0];
      if (tag === toGateway.events) {
        this.#deliver(unpackEvents(item[1] as PackedEvents), deliver);
      } else if (tag === toGateway.cancelled) {
        const connection = Number(item[1]);
        const request = Number(item[2]);
        this.#cancelled.confirmed(connection, request);
      } else {
        onOtherItem(item);
      }
    });
  }

  submit(requests: readonly GatewayRequest[]): void {
    this.send([toServer.requests, requests]);
  }

  notify(notices: readonly GatewayNotice[]): void {
    for (const notice of notices) if (notice.kind === 'cancel') this.#cancelled.add(notice);
    this.send([toServer.notices, notices]);
  }

  /** Sends any item. For requests and notices, callers use `submit` and `notify` instead. */
  send(item: Item): void {
    this.#channel.send(item);
  }

  /** Drops the events of cancelled requests. A dropped push is reported as delivered, which frees its bytes for flow control. */
  #deliver(events: readonly GatewayEvent[], deliver: (events: readonly GatewayEvent[]) => void): void {
    const deliverable: GatewayEvent[] = [];
    for (const event of events) {
      if (!this.#cancelled.has(event)) deliverable.push(event);
      else if (event.kind === 'push')
        this.notify([{ kind: 'delivered', connection: event.connection, bytes: event.bytes }]);
    }
    if (deliverable.length > 0) deliver(deliverable);
  }
}
