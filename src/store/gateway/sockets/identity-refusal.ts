/** Logs that a connection was refused or closed because of its identity, or its principal's connection limit. */
import { closeCodes } from '../../../protocol/index.ts';
import type { ConnectionId } from '../../server/index.ts';
import type { RefusalStage } from '../settings.ts';
import type { GatewaySetup } from '../setup.ts';

interface ClosedConnection {
  readonly id: ConnectionId;
  /** Whether the client's first message, the hello, was accepted. */
  readonly greeted: boolean;
  /** Set once the client is authenticated. Only then is `principal` meaningful. */
  readonly identity: object | undefined;
  readonly principal: string;
}

export class IdentityRefusal {
  readonly #setup: GatewaySetup;
  readonly #connection: ClosedConnection;
  readonly #remoteAddress: string | undefined;
  #wasRefused = false;

  constructor(setup: GatewaySetup, connection: ClosedConnection, remote: string | undefined) {
    this.#setup = setup;
    this.#connection = connection;
    this.#remoteAddress = remote;
  }

  /** Whether a refusal is already in the metrics, so that the connection's end must not be counted again. */
  get wasRefused(): boolean {
    return this.#wasRefused;
  }

  /**
   * Logs a closure if the connection was established, and otherwise a refusal. Pass `provenPrincipal` ('realm:name') if a credential has
   * proved who the client is, but the connection has no identity yet.
   */
  report(code: number, problem: string, provenPrincipal?: string): void {
    const { greeted, identity } = this.#connection;
    if (greeted) {
      this.#logClosed(code, problem);
      return;
    }
    const connectionPrincipal = identity === undefined ? undefined : this.#connection.principal;
    this.refuse('identity', code, problem, provenPrincipal ?? connectionPrincipal);
  }

  /** Logs a refusal before the hello. `stage`: how far the connection had come. `code`: the WebSocket close code. */
  refuse(stage: RefusalStage, code: number, problem: string, principal: string | undefined): void {
    this.#wasRefused = true;
    const { id: connection } = this.#connection;
    const remote = this.#remoteAddress;
    this.#setup.refusalLog.identityRefused({ stage, connection, principal, problem, remote, code });
  }

  /** Logs the end of an established connection whose identity is no longer valid. */
  #logClosed(code: number, problem: string): void {
    const { id: connection, principal } = this.#connection;
    const fields = { connection, principal, remote: this.#remoteAddress, problem, code };
    if (code === closeCodes.revoked)
      this.#setup.logger.warn(
        { audit: 'revoked', ...fields },
        'closed a connection with a revoked credential',
      );
    else
      this.#setup.logger.warn(
        { audit: 'ended', ...fields },
        'closed a connection whose identity is no longer valid',
      );
  }
}
