/**
 * Requests that were cancelled in this thread, until the server has confirmed the cancel. A client may use the number
 * again before that. What the server sends for the number until then belongs to the cancelled request, and must be
 * dropped.
 */
import { Counts } from '../../lib/collections/index.ts';
import type { ConnectionId, GatewayEvent } from '../server/index.ts';

interface Cancelled {
  readonly connection: ConnectionId;
  readonly request: number;
}

const nameOf = (connection: ConnectionId, request: number): string => `${connection} ${request}`;

export class CancelledRequests {
  /** How many cancels are not confirmed: the number may have been used and cancelled several times. */
  readonly #unconfirmed = new Counts<string>();

  add({ connection, request }: Cancelled): void {
    this.#unconfirmed.add(nameOf(connection, request));
  }

  /** The server has confirmed one cancel. */
  confirmed(connection: ConnectionId, request: number): void {
    this.#unconfirmed.add(nameOf(connection, request), -1);
  }

  /** Whether the event belongs to a cancelled request. */
  has(event: GatewayEvent): boolean {
    if (this.#unconfirmed.size === 0) return false;
    switch (event.kind) {
      case 'answer':
        return this.#unconfirmed.of(nameOf(event.connection, event.request)) > 0;
      case 'push':
      case 'ended':
        return this.#unconfirmed.of(nameOf(event.connection, event.subscription)) > 0;
      case 'access':
      case 'progress':
      case 'sessions_opened':
      case 'session_detached':
      case 'status':
      case 'stream':
      case 'names_wanted':
      case 'ticket_keys':
        return false;
      default:
        return event satisfies never;
    }
  }
}
