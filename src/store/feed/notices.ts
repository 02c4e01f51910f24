/**
 * The feed's queue of notices that wait to be sent to clients: answers to requests, and the ends of subscriptions.
 *
 * Each notice belongs to a request that is registered with its connection. A cancellation or a disconnect marks that request as `over`, and
 * its notices are then dropped.
 */
import { Queue } from '../../lib/collections/index.ts';
import type { Connections } from './connections.ts';
import type { FeedEvent } from './types.ts';
import type { Work } from './work.ts';
import type { Connection, FeedRequest } from './subscription.ts';

/**
 * A finished request is no longer registered, but its last notice may still be queued. This placeholder is registered instead, so that a
 * cancellation or a disconnect drops that notice too.
 */
class PlaceholderRequest implements FeedRequest {
  readonly connection: Connection;
  /** The request's id. */
  readonly request: number;
  over = false;

  constructor(connection: Connection, requestId: number) {
    this.connection = connection;
    this.request = requestId;
  }

  end(): void {
    this.over = true;
  }
}

/** Answers, and the ends of subscriptions, in the order in which the next `take` returns them. */
export class Notices {
  readonly #connections: Connections;
  readonly #queue = new Queue<{ readonly request: FeedRequest; readonly event: FeedEvent }>();

  constructor(connections: Connections) {
    this.#connections = connections;
  }

  get pending(): boolean {
    return this.#queue.length > 0;
  }

  /** Whether a request of the connection has finished, but its client has not been notified yet. */
  hasFinal(connection: Connection): boolean {
    if (!this.pending) return false;
    for (const request of connection.requests()) if (request instanceof PlaceholderRequest) return true;
    return false;
  }

  /** Queues an event of an open request. The event is dropped if the request ends first. */
  add(request: FeedRequest, event: FeedEvent): void {
    this.#queue.push({ request, event });
  }

  /** Adds the last event of a request that was refused, or that has just been removed. */
  addFinal(connection: Connection, requestId: number, event: FeedEvent): void {
    const placeholder = new PlaceholderRequest(connection, requestId);
    connection.add(placeholder);
    this.add(placeholder, event);
  }

  /** Moves queued events to `work`, which collects the output of one iteration of the server, until its budget is spent. */
  take(work: Work): void {
    while (!work.exhausted) {
      const notice = this.#queue.shift();
      if (notice === undefined) return;
      const { request, event } = notice;
      if (request.over) continue;
      work.events.push(event);
      work.spend(/* visits */ 1, /* bytes */ 0);
      if (request instanceof PlaceholderRequest) this.#unregister(request);
    }
  }

  #unregister(placeholder: PlaceholderRequest): void {
    placeholder.connection.finish(placeholder);
    this.#connections.removeIfIdle(placeholder.connection);
  }
}
