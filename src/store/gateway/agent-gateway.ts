/** What a gateway offers to the rest of the server. An agent is any client. */
import type { RealmDocument } from '../../protocol/scopes/index.ts';
import type { AgentsMove, Gateway as DeliveryGateway } from '../server/index.ts';
import type { GatewayCredentials } from './identity/credentials-in-use.ts';
import type { CertificateAndKey, Listening, SharedSocket } from './sockets/listener.ts';

/** The gateway as the rest of the server sees it. It may run in the main thread or in threads of its own. */
export interface AgentGateway {
  /** Starts to accept agents. Rejects if the address is not available. */
  listen(): Promise<Listening>;
  /** Agents that are connected and have said hello. */
  readonly connections: number;
  /**
   * Stops accepting agents, asks all to go to other servers, and closes their connections one by one over the grace
   * period, so that the other servers do not get all handshakes at once. Resolves when all are gone, or when `admit`
   * ends the drain. A second call gives the remaining agents a new grace period.
   */
  drain(graceMs: number): Promise<void>;
  /**
   * Ends a drain and accepts agents again, on the same port. Agents that are still connected can stay. Rejects if the
   * port is not available any more; then the gateway stays drained.
   */
  admit(): Promise<void>;
  /**
   * Asks agents to connect to other servers, as many as the moves say, and closes no connection. Returns how many
   * agents are leaving, including those that were asked earlier and still have time left.
   */
  sendAway(moves: readonly AgentsMove[], graceMs: number): Promise<number>;
  /** Closes all connections at once, without a close frame. */
  close(): Promise<void>;
  /** For new connections. If the certificate cannot be used, it throws CONFIGURATION_INVALID and keeps the old one. */
  replaceCertificate(certificate: CertificateAndKey): void | Promise<void>;
  /**
   * Takes the realms of a policy file whose certificates or keys have changed, and checks all connected agents again
   * within a second. If the realms cannot be used, it rejects with CONFIGURATION_INVALID and keeps the old ones.
   */
  replaceFileRealms(realms: Readonly<Record<string, RealmDocument>>): Promise<void>;
  /** Reads changed revocation lists now. The gateway also does so every few seconds by itself. */
  lookForLists(): Promise<void>;
  /** Looks at every connection, so call it only every few seconds. */
  credentials(): Promise<GatewayCredentials>;
}

/** A gateway that runs in the thread of its caller. */
export interface LocalGateway extends AgentGateway, DeliveryGateway {
  readonly connections: number;
  /** `shared`: accept connections from a socket that another gateway of this process has opened. */
  listen(shared?: SharedSocket): Promise<Listening>;
  /**
   * Closes the listening socket. Connected agents stay. `keepDescriptor` skips the close, for when another thread has already closed the
   * shared descriptor and the system has reused its number.
   */
  stopAccepting(keepDescriptor?: boolean): void;
  /** Ends a drain, but accepts nobody new. */
  cancelDrain(): void;
  /** `shared`: as for `listen`. */
  admit(shared?: SharedSocket): Promise<void>;
  /** The address of the last `listen` or `admit`. */
  readonly listening: Listening | undefined;
  /** Another gateway has a newer connection of a principal that may have only one. Closes the one here if it is older. */
  closeIfReplaced(principal: string, newerAgeMs: number): void;
  replaceCertificate(certificate: CertificateAndKey): void;
}
