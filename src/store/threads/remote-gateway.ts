/** A gateway in another thread, as its server sees it. */
import type { AnswerBody, Change, Future, SharedChange } from '../../protocol/index.ts';
import type { GatewayEvent, GatewayNotice, GatewayPort, GatewayRequest } from '../server/index.ts';
import { Channel, type ThreadPort } from './channel.ts';
import { toGateway, toServer, type Item } from './items.ts';

export class RemoteGateway {
  readonly #channel: Channel;

  /** `take` gets the items that are neither requests nor notices. */
  constructor(thread: ThreadPort, port: Pick<GatewayPort, 'submit' | 'notify'>, take: (item: Item) => void) {
    this.#channel = new Channel(thread);
    this.#channel.listen((item) => {
      if (item[0] === toServer.requests) port.submit(item[1] as readonly GatewayRequest[]);
      else if (item[0] === toServer.notices) {
        const notices = item[1] as readonly GatewayNotice[];
        port.notify(notices);
        this.#confirmCancels(notices);
      } else take(item);
    });
  }

  deliver(events: readonly GatewayEvent[]): void {
    this.send([toGateway.events, withOwnBytes(events)]);
    this.#channel.flush();
  }

  /** An item that is no event. It leaves at the end of this iteration. */
  send(item: Item): void {
    this.#channel.send(item);
  }

  /** From now on nothing is sent or received. */
  close(): void {
    this.#channel.close();
  }

  /** Sent after everything that the server has sent for the cancelled requests. */
  #confirmCancels(notices: readonly GatewayNotice[]): void {
    for (const notice of notices)
      if (notice.kind === 'cancel') this.send([toGateway.cancelled, notice.connection, notice.request]);
  }
}

const ofFuture = (future: Future): Future =>
  future.value === undefined ? future : { ...future, value: new Uint8Array(future.value) };

const ofBody = (body: AnswerBody): AnswerBody => {
  switch (body.kind) {
    case 'got':
      return body.future === undefined ? body : { ...body, future: ofFuture(body.future) };
    case 'listed':
    case 'awaited':
      return { ...body, futures: body.futures.map(ofFuture) };
    case 'snapshot_part':
      return { ...body, part: { ...body.part, records: new Uint8Array(body.part.records) } };
    default:
      return body;
  }
};

const ofChange = (change: Change): Change =>
  change.kind === 'deleted' ? change : { ...change, future: ofFuture(change.future) };

/**
 * Node.js copies what one thread sends to another one. Of a view it copies the whole buffer, and memory that is shared stays alive in both
 * threads. The bytes of futures are often views of large pieces, so they get buffers of their own before they leave. A change that several
 * subscriptions share is still one object.
 */
const withOwnBytes = (events: readonly GatewayEvent[]): readonly GatewayEvent[] => {
  const copies = new Map<SharedChange, SharedChange>();
  const ofShared = (shared: SharedChange): SharedChange => {
    const copy = copies.get(shared) ?? {
      change: ofChange(shared.change),
      encoded: new Uint8Array(shared.encoded),
    };
    copies.set(shared, copy);
    return copy;
  };
  return events.map((event) => {
    if (event.kind === 'answer') return { ...event, body: ofBody(event.body) };
    return event.kind === 'push' ? { ...event, changes: event.changes.map(ofShared) } : event;
  });
};
