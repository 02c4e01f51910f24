/**
 * Tells the log which sessions are connected to this server. A session is attached to the connection that the log last recorded for it.
 * A subject is a client's principal together with its credential.
 */
import type { CommandBody, Store, Subject } from '../../state/index.ts';
import type { ConnectionId, GatewayRequest } from '../port.ts';
import { connectionIdOf, connectionNumber, gatewayOf } from './connection-numbers.ts';
import type { AttachedSession, InFlight, Requests } from './in-flight.ts';

export interface SessionAttachmentsOptions {
  readonly self: number;
  readonly store: () => Store;
  readonly clusterMs: () => number;
  readonly submitCommand: (command: CommandBody, waiter?: InFlight) => void;
}

export class SessionAttachments {
  readonly #requests: Requests;
  readonly #options: SessionAttachmentsOptions;

  constructor(requests: Requests, options: SessionAttachmentsOptions) {
    this.#requests = requests;
    this.#options = options;
  }

  open(inFlight: InFlight, request: GatewayRequest & { readonly kind: 'session_open' }): void {
    const { gateway } = inFlight;
    const { session, principal, graceMs, resume, subject } = request;
    this.#requests.setSession(gateway, request.connection, { id: session, principal, graceMs, subject });
    const connection = connectionNumber(gateway, request.connection);
    const subjectField = this.#subjectField(subject);
    const askedAtMs = Math.max(0, Math.floor(this.#options.clusterMs()));
    this.#options.submitCommand(
      { kind: 'session_open', session, principal, graceMs, resume, connection, askedAtMs, ...subjectField },
      inFlight,
    );
  }

  close(inFlight: InFlight, request: GatewayRequest & { readonly kind: 'session_close' }): void {
    const { connection, session, principal } = request;
    this.#requests.setSession(inFlight.gateway, connection, undefined);
    this.#options.submitCommand({ kind: 'session_close', session, principal }, inFlight);
  }

  /** Records a client's new credential in its session, and in the log if that needs it. */
  credentialRenewed(gateway: number, connection: ConnectionId, subject: Subject): void {
    const current = this.#requests.session(gateway, connection);
    if (current === undefined) return;
    const session = { ...current, subject };
    this.#requests.setSession(gateway, connection, session);
    if (this.#logNeedsSubjects()) this.#reattach(session, connectionNumber(gateway, connection));
  }

  /** Only policies and revocations use a session's subject, so the log omits it while the replicated state has neither. */
  #logNeedsSubjects(): boolean {
    return this.#options.store().access !== undefined;
  }

  #subjectField(subject: Subject): { readonly subject?: Subject } {
    return this.#logNeedsSubjects() ? { subject } : {};
  }

  /**
   * Tells the cluster again which sessions are connected here. It is needed if the cluster may have taken this server for
   * lost.
   */
  attachAgain(): void {
    const store = this.#options.store();
    for (const { gateway, connection, session } of this.#requests.sessions()) {
      // Skip a session whose agent has moved to another server: the connection here is dead, but not closed yet.
      if (store.hasMovedAway(session.id, this.#options.self)) continue;
      this.#reattach(session, connectionNumber(gateway, connection));
    }
  }

  #reattach({ id, principal, graceMs, subject }: AttachedSession, connection: number): void {
    const subjectField = this.#subjectField(subject);
    this.#options.submitCommand({
      kind: 'session_open',
      session: id,
      principal,
      graceMs,
      resume: true,
      connection,
      ...subjectField,
    });
  }

  /** Takes an applied `session_open` command, and detaches its session if the connection has closed meanwhile. */
  detachIfGone({ session, connection }: { readonly session: string; readonly connection: number }): void {
    const currentSession = this.#requests.session(gatewayOf(connection), connectionIdOf(connection));
    if (currentSession?.id === session) return;
    // The session may have moved to another connection of this server.
    for (const other of this.#requests.sessions()) if (other.session.id === session) return;
    this.#options.submitCommand({ kind: 'session_detach', session, connection });
  }

  /** The sessions that are connected here. */
  *all(): IterableIterator<{
    readonly gateway: number;
    readonly session: string;
    readonly principal: string;
    /** The connection's number in the log. */
    readonly connection: number;
  }> {
    for (const { gateway, connection, session } of this.#requests.sessions()) {
      const { id, principal } = session;
      yield { gateway, session: id, principal, connection: connectionNumber(gateway, connection) };
    }
  }
}
