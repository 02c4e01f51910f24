/**
 * Enforces the quota of principals that may have only one connection. The newest connection wins, because the older one may be dead without
 * its server knowing. The older one's client is told not to reconnect, so that two agents do not replace each other for ever.
 *
 * On one server, the connection with the higher id is the newer. Between servers the log decides: a connection is replaced by one that
 * opens or resumes a session later in the log.
 *
 * A session can reach the log long after it was requested, when its process has already died and been restarted. So a connection that
 * began after the request is only asked to reconnect. That puts it last in the log, and ends the other connection instead.
 */
import type { OpenedSession } from '../../server/index.ts';
import type { AgentConnection } from '../connection/connection.ts';

type Verdict = 'stays' | 'replaced' | 'reconnects';

interface Challenge {
  readonly connection: AgentConnection;
  readonly verdict: Exclude<Verdict, 'stays'>;
}

export class SoleConnections {
  /** By principal. */
  readonly #connections = new Map<string, AgentConnection>();

  /** Registers a connection. If its principal already has one, returns the older of the two (the lower id), which the caller must close. */
  enter(connection: AgentConnection): AgentConnection | undefined {
    const other = this.#connections.get(connection.principal);
    if (other === connection) return undefined;
    if (other !== undefined && other.id >= connection.id) return connection;
    this.#connections.set(connection.principal, connection);
    return other;
  }

  of(principal: string): AgentConnection | undefined {
    return this.#connections.get(principal);
  }

  /** The connection has ended, or its principal may now have several. */
  leave(connection: AgentConnection): void {
    const { principal } = connection;
    if (this.#connections.get(principal) === connection) this.#connections.delete(principal);
  }

  /** Sessions were opened, through any server. Returns the connections that must be closed. */
  challengedBy(opened: readonly OpenedSession[], nowMs: number): readonly Challenge[] {
    if (this.#connections.size === 0) return [];
    return opened.flatMap((session) => {
      const connection = this.#connections.get(session.principal);
      if (connection === undefined) return [];
      const verdict = verdictOn(connection, session, nowMs);
      return verdict === 'stays' ? [] : [{ connection, verdict }];
    });
  }
}

/**
 * What becomes of the connection, now that another one has opened `session`. The server reports an opened session in two ways:
 * - In the order of the log, without `newerThan`. The session was requested `agoMs` ago.
 * - Again later, with `newerThan`, which names the one session that is known to be older. `agoMs` is then meaningless.
 */
const verdictOn = (
  { status, acceptedAtMs }: AgentConnection,
  { session, agoMs, newerThan }: OpenedSession,
  nowMs: number,
): Verdict => {
  const askedAtMs = nowMs - agoMs;
  switch (status.kind) {
    // The connection's own session will be opened later in the log.
    case 'opening':
      return 'stays';
    case 'opened':
      // A connection is not replaced by its own session: that is the same agent, which has reconnected.
      if (status.session === session) return 'stays';
      if (newerThan !== undefined) return status.session === newerThan ? 'replaced' : 'stays';
      return acceptedAtMs <= askedAtMs ? 'replaced' : 'reconnects';
    // Without a session, the log gives no order, so only the times count.
    case 'none':
      return newerThan === undefined && acceptedAtMs < askedAtMs ? 'replaced' : 'stays';
    default:
      return status satisfies never;
  }
};
