/**
 * Confirms a revocation before a new connection is refused for it.
 *
 * A client never reconnects after `closeCodes.revoked`, and a server that lags may still hold a revocation that was lifted. So the
 * connection is held back while the gateway reads the cluster's clock. Like any read, that is answered only once the server has applied
 * every acknowledged write, and a change of access arrives before the answer.
 */
import { closeCodes } from '../../../protocol/index.ts';
import type { ConnectionEvent, GatewayPort, StreamMessage } from '../../server/index.ts';
import type { AgentConnection } from '../connection/connection.ts';

/** Leaves the client time to try another server within its own limit for connecting. */
const confirmWithinMs = 2_000;

export const unconfirmedRevocationProblem =
  'the credential was revoked, but this server may be behind the cluster: connect again';

/** Sent with `closeCodes.unauthenticated`, like other refusals that a wrong clock can cause, so that a running client keeps trying. */
export const revokedByClockProblem =
  "the credential's revocation has ended by cluster time, but not by this server's clock: check the clock";

export class RevocationChecks {
  readonly #port: GatewayPort;
  /** The connections that are held back, with their principals and the reasons for refusing them. */
  readonly #held = new Map<AgentConnection, { readonly principal: string; readonly problem: string }>();

  constructor(port: GatewayPort) {
    this.#port = port;
  }

  /** The connection is never admitted. What remains open is only its close code. */
  start(connection: AgentConnection, principal: string, problem: string): void {
    connection.awaitAdmission();
    this.#held.set(connection, { principal, problem });
    this.#port.submit([{ kind: 'clock', connection: connection.id, request: 0, timeoutMs: confirmWithinMs }]);
  }

  /** Returns whether the event was the answer to a check. */
  takeAnswer(connection: AgentConnection, event: ConnectionEvent | StreamMessage): boolean {
    if (!this.#held.has(connection)) return false;
    this.#refuse(connection, event.kind === 'answer' && event.body.kind === 'clock');
    return true;
  }

  /** The checks in progress are about revocations that no longer apply. */
  accessChanged(): void {
    for (const connection of this.#held.keys()) this.#refuse(connection, false);
  }

  forget(connection: AgentConnection): void {
    this.#held.delete(connection);
  }

  #refuse(connection: AgentConnection, isConfirmed: boolean): void {
    const held = this.#held.get(connection);
    if (held === undefined) return;
    const { principal, problem } = held;
    if (isConfirmed) connection.closeForIdentity(closeCodes.revoked, problem, principal);
    else connection.closeForIdentity(closeCodes.inDoubt, unconfirmedRevocationProblem, principal);
  }
}
