/**
 * The server's proxy for a gateway in another thread.
 *
 * The threads exchange items: arrays of a tag and its arguments. The gateway sends requests, and notices such as cancellations. The server
 * sends events, such as answers and the changes for subscriptions.
 */
import type { GatewayEvent, GatewayNotice, GatewayPort, GatewayRequest } from '../server/index.ts';
import { Channel, type ThreadPort } from './channel.ts';
import { toGateway, toServer, type Item } from './items.ts';
import { packEvents } from './packed-events.ts';

export class RemoteGateway {
  readonly #channel: Channel;

  /** `onOtherItem` receives the items (tagged messages) that are neither requests nor notices. */
  constructor(
    thread: ThreadPort,
    port: Pick<GatewayPort, 'submit' | 'notify'>,
    onOtherItem: (item: Item) => void,
  ) {
    this.#channel = new Channel(thread);
    this.#channel.listen((item) => {
      if (item[0] === toServer.requests) port.submit(item[1] as readonly GatewayRequest[]);
      else if (item[0] === toServer.notices) {
        const notices = item[1] as readonly GatewayNotice[];
        port.notify(notices);
        this.#confirmCancels(notices);
      } else onOtherItem(item);
    });
  }

  deliver(events: readonly GatewayEvent[]): void {
    this.send([toGateway.events, packEvents(events)]);
    this.#channel.flush();
  }

  /** Queues an item, which is sent at the end of this iteration. Use `deliver` for events. */
  send(item: Item): void {
    this.#channel.send(item);
  }

  /** From now on nothing is sent or received. */
  close(): void {
    this.#channel.close();
  }

  /** Confirms each cancellation. Items keep their order, so the gateway then knows that nothing more arrives for that request. */
  #confirmCancels(notices: readonly GatewayNotice[]): void {
    for (const notice of notices)
      if (notice.kind === 'cancel') this.send([toGateway.cancelled, notice.connection, notice.request]);
  }
}
