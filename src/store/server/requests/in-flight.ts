/**
 * The table of requests that have not been answered yet, with their connections and deadlines.
 *
 * Connections belong to gateways, which are numbered. The feed (`store/feed`) takes over awaits and subscriptions.
 */
import type { Waiting } from '../../feed/index.ts';
import { Deadlines, TransientMap } from '../../../lib/collections/index.ts';
import type { Subject } from '../../state/index.ts';
import type { GatewayRequest, ConnectionId } from '../port.ts';

/** A request that has not been answered yet. */
export interface InFlight {
  readonly gateway: number;
  readonly request: GatewayRequest;
  /** Nobody waits for an answer: the request was answered, cancelled, passed to the feed, or its connection has closed. */
  isFinished: boolean;
  /** For a list that has found nothing yet: the key after which it continues. */
  resumeAfter: string | undefined;
  /** For a read that has met an undecided key: the cluster time of that attempt. */
  postponedAtMs: number | undefined;
  /** The number of the log command that was made from this request, if any. */
  commandNumber: number | undefined;
  /** By the monotonic clock. `Infinity` means no deadline. */
  readonly deadlineMs: number;
}

/** A connection's session. `graceMs` is how long it outlives the connection, and `subject` the client's principal and credential. */
export interface AttachedSession {
  readonly id: string;
  readonly principal: string;
  readonly graceMs: number;
  readonly subject: Subject;
}

/** A connection that has a session or an open request. The server knows nothing about other connections. */
interface Connection {
  readonly requests: TransientMap<number, InFlight>;
  session: AttachedSession | undefined;
}

export class Requests {
  /** By gateway number. */
  readonly #connectionsByGateway: TransientMap<ConnectionId, Connection>[] = [];
  /** The callback tells whether a deadline still applies. Those of finished requests are dropped lazily. */
  readonly #deadlines = new Deadlines<InFlight>((inFlight) => !inFlight.isFinished);
  /** The deadlines of awaits that the feed has taken over. Nothing else is kept about these, to save memory. */
  readonly #waitDeadlines = new Deadlines<Waiting>((waiting) => !waiting.over);
  #count = 0;

  addGateway(): number {
    this.#connectionsByGateway.push(new TransientMap());
    return this.#connectionsByGateway.length - 1;
  }

  add(gateway: number, request: GatewayRequest, nowMs: number): InFlight {
    const timeoutMs = 'timeoutMs' in request ? request.timeoutMs : undefined;
    const inFlight: InFlight = {
      gateway,
      request,
      isFinished: false,
      resumeAfter: undefined,
      postponedAtMs: undefined,
      commandNumber: undefined,
      deadlineMs: timeoutMs === undefined ? Infinity : nowMs + timeoutMs,
    };
    // `request.request` is the client's id for the request.
    this.#getOrAddConnection(gateway, request.connection).requests.set(request.request, inFlight);
    this.#count += 1;
    if (timeoutMs !== undefined) this.#deadlines.add(inFlight, inFlight.deadlineMs);
    return inFlight;
  }

  find(gateway: number, id: ConnectionId, request: number): InFlight | undefined {
    return this.#connectionsOf(gateway).get(id)?.requests.get(request);
  }

  /** Removes a request that needs no answer any more. */
  finish(inFlight: InFlight): void {
    if (inFlight.isFinished) return;
    inFlight.isFinished = true;
    this.#count -= 1;
    const { connection: id, request: requestId } = inFlight.request;
    const connections = this.#connectionsOf(inFlight.gateway);
    const connection = connections.get(id);
    if (connection === undefined) return;
    connection.requests.delete(requestId);
    if (connection.requests.size === 0 && connection.session === undefined) connections.delete(id);
  }

  /** The feed answers the request from now on. Only its deadline is still watched here. */
  handToFeed(inFlight: InFlight, waiting: Waiting): void {
    this.finish(inFlight);
    if (inFlight.deadlineMs !== Infinity) this.#waitDeadlines.add(waiting, inFlight.deadlineMs);
  }

  /** Removes the connection and all its requests, and returns these. */
  close(gateway: number, id: ConnectionId): InFlight[] {
    const connections = this.#connectionsOf(gateway);
    const requests = [...(connections.get(id)?.requests.values() ?? [])];
    for (const inFlight of requests) this.finish(inFlight);
    connections.delete(id);
    return requests;
  }

  timedOut(nowMs: number): InFlight[] {
    return this.#deadlines.takeAllPassed(nowMs);
  }

  waitsTimedOut(nowMs: number): Waiting[] {
    return this.#waitDeadlines.takeAllPassed(nowMs);
  }

  /** When the next request times out, by the monotonic clock. `Infinity` means never. */
  nextDeadlineMs(): number {
    return Math.min(this.#deadlines.next(), this.#waitDeadlines.next());
  }

  /** Forgets the deadlines of requests that are over. `waits` is the number of awaits that the feed has. */
  dropFinishedDeadlines(waits: number): void {
    this.#deadlines.dropObsolete(this.#count);
    this.#waitDeadlines.dropObsolete(waits);
  }

  session(gateway: number, id: ConnectionId): AttachedSession | undefined {
    return this.#connectionsOf(gateway).get(id)?.session;
  }

  /** `undefined` means that the session is being closed. */
  setSession(gateway: number, id: ConnectionId, session: AttachedSession | undefined): void {
    this.#getOrAddConnection(gateway, id).session = session;
  }

  *sessions(): IterableIterator<{
    gateway: number;
    connection: ConnectionId;
    session: AttachedSession;
  }> {
    for (const [gateway, connections] of this.#connectionsByGateway.entries()) {
      for (const [connection, { session }] of connections)
        if (session) yield { gateway, connection, session };
    }
  }

  #getOrAddConnection(gateway: number, id: ConnectionId): Connection {
    const connections = this.#connectionsOf(gateway);
    let connection = connections.get(id);
    if (connection === undefined) {
      connection = { requests: new TransientMap(), session: undefined };
      connections.set(id, connection);
    }
    return connection;
  }

  #connectionsOf(gateway: number): TransientMap<ConnectionId, Connection> {
    const connections = this.#connectionsByGateway[gateway];
    if (connections === undefined) throw new RangeError(`no gateway number ${gateway} is attached`);
    return connections;
  }
}
