/**
 * Admits an identified connection if its credential is not revoked, and its principal is within its connection limit.
 *
 * `setup.principals` counts each principal's connections across all gateway threads of the server. A limit of 1 is special: a new
 * connection is always admitted, and replaces the older one.
 */
import { closeCodes } from '../../protocol/index.ts';
import type { Scope } from '../../protocol/scopes/index.ts';
import type { OpenedSession } from '../server/index.ts';
import type { AccessInForce } from './access/access.ts';
import { revokedProblemOf } from '../../protocol/scopes/index.ts';
import { revokedByClockProblem, type RevocationChecks } from './access/revocation-checks.ts';
import type { AgentConnection } from './connection/connection.ts';
import { principalText } from './identity/identity.ts';
import type { Identity } from './identity/identity.ts';
import { SoleConnections } from './quotas/sole-connections.ts';
import type { GatewaySetup } from './setup.ts';

const closeAsReplaced = (connection: AgentConnection): void =>
  connection.close(
    closeCodes.replaced,
    `${connection.principal} may have only one connection, and a newer one replaced this one`,
  );

const closeAsChallenged = (connection: AgentConnection): void =>
  connection.close(
    closeCodes.inDoubt,
    `${connection.principal} may have only one connection, and an older one was registered late: connect again`,
  );

export class ConnectionAdmission {
  readonly #setup: GatewaySetup;
  readonly #currentAccess: () => AccessInForce;
  readonly #revocationChecks: RevocationChecks;
  /** This gateway's connections of principals with a limit of 1. */
  readonly #soleConnections = new SoleConnections();

  constructor(setup: GatewaySetup, currentAccess: () => AccessInForce, revocationChecks: RevocationChecks) {
    this.#revocationChecks = revocationChecks;
    this.#setup = setup;
    this.#currentAccess = currentAccess;
  }

  #refuseRevoked(connection: AgentConnection, identity: Identity, isNew: boolean): void {
    const certain = this.#currentAccess().certainRevocations.find(identity.credential);
    const principal = principalText(identity);
    if (certain && isNew) this.#revocationChecks.start(connection, principal, revokedProblemOf(certain));
    else if (certain) connection.revoke(closeCodes.revoked, revokedProblemOf(certain));
    else if (!isNew) connection.revoke(closeCodes.unauthenticated, revokedByClockProblem);
    else connection.closeForIdentity(closeCodes.unauthenticated, revokedByClockProblem, principal);
  }

  /** Applies the current policies and revocations: starts the admission of a new connection, or updates the rights of an existing one. */
  applyAccess(connection: AgentConnection, identity: Identity): void {
    const { policies, revocations } = this.#currentAccess();
    const isNew = connection.identity === undefined;
    const scope = policies.scopeFor(identity.principal);
    if (revocations.find(identity.credential) !== undefined) {
      this.#refuseRevoked(connection, identity, isNew);
      return;
    }
    if (isNew) {
      this.#requestAdmission(connection, identity, this.#connectionsMax(scope));
      return;
    }
    connection.setIdentity(identity, scope);
    // New policies may have changed the limit to or from 1.
    if (connection.admitted) this.#enforceSingleConnection(connection, scope, { notifyOtherGateways: true });
  }

  /** Stops counting a connection that has ended. */
  release(connection: AgentConnection): void {
    if (connection.admitted) this.#setup.principals.leave(connection.principal);
    this.#soleConnections.leave(connection);
    this.#revocationChecks.forget(connection);
  }

  /** These sessions were opened through any server. Closes the older connections of their principals, where the limit is 1. */
  closeReplacedBy(sessions: readonly OpenedSession[]): void {
    const rivalries = this.#soleConnections.challengedBy(sessions, this.#setup.clock.nowMs());
    for (const { connection, verdict } of rivalries) {
      if (verdict === 'replaced') closeAsReplaced(connection);
      else closeAsChallenged(connection);
    }
  }

  /** Another gateway has a connection of a principal with a limit of 1. Closes the one here, unless it is the newer of the two. */
  closeIfReplaced(principal: string, otherAgeMs: number): void {
    const connection = this.#soleConnections.of(principal);
    if (connection !== undefined && this.#ageMsOf(connection) >= otherAgeMs) closeAsReplaced(connection);
  }

  #requestAdmission(connection: AgentConnection, identity: Identity, max: number): void {
    // The callback runs at once in the main thread. In a gateway thread it runs later, and the connection must hold its frames until then.
    let isDecided = false;
    this.#setup.principals.enter(principalText(identity), max, (isWithinLimit) => {
      isDecided = true;
      this.#finishAdmission(connection, identity, max, isWithinLimit);
    });
    if (!isDecided) connection.awaitAdmission();
  }

  #finishAdmission(
    connection: AgentConnection,
    identity: Identity,
    maxAtRequest: number,
    isWithinLimit: boolean,
  ): void {
    const { principals } = this.#setup;
    const principal = principalText(identity);
    // Policies and revocations may have changed since the admission was requested.
    const { policies, revocations } = this.#currentAccess();
    const isRevoked = revocations.find(identity.credential) !== undefined;
    // `principals.enter` has counted a connection within the limit. Undo that if it will not be used.
    if (isWithinLimit && (isRevoked || connection.ended)) principals.leave(principal);
    if (connection.ended) return;
    if (isRevoked) {
      this.#refuseRevoked(connection, identity, /* isNew */ true);
      return;
    }
    const scope = policies.scopeFor(identity.principal);
    connection.setIdentity(identity, scope);
    if (!isWithinLimit) {
      connection.closeForConnectionLimit(
        `${principal} has ${maxAtRequest} connections, which is the maximum`,
      );
      return;
    }
    connection.admit(principals.memoryOf(principal));
    // With a limit of 1, `principals.enter` has already notified the other gateways.
    this.#enforceSingleConnection(connection, scope, { notifyOtherGateways: maxAtRequest !== 1 });
  }

  /** If the principal's limit is 1, keeps only its newest connection. */
  #enforceSingleConnection(
    connection: AgentConnection,
    scope: Scope,
    { notifyOtherGateways }: { readonly notifyOtherGateways: boolean },
  ): void {
    const { principal } = connection;
    if (this.#connectionsMax(scope) !== 1) {
      this.#soleConnections.leave(connection);
      return;
    }
    const isRegistered = this.#soleConnections.of(principal) === connection;
    if (connection.ended || isRegistered) return;
    // If the principal has another connection here, `enter` returns the older of the two, which can be this one.
    const older = this.#soleConnections.enter(connection);
    if (older !== undefined) closeAsReplaced(older);
    if (older === connection) return;
    if (notifyOtherGateways) this.#setup.principals.keepOnlyNewest(principal, this.#ageMsOf(connection));
  }

  #connectionsMax({ limits }: Scope): number {
    return Math.min(this.#setup.limits.connectionsPerPrincipalMax, limits.connections);
  }

  #ageMsOf(connection: AgentConnection): number {
    return this.#setup.clock.nowMs() - connection.acceptedAtMs;
  }
}
