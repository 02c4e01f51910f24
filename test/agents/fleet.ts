/** A fleet: the agents of one process, each with a certificate of its own, and a client of the library or a light one. */
import { createSecureContext } from 'node:tls';
import { connect, type Client, type ConnectOptions } from '../../src/client/index.ts';
import type { Credentials } from '../../src/lib/issuing/index.ts';
import { LightClient, type LightClientEvents } from '../support/light-client.ts';
import { Turnstile } from '../support/turnstile.ts';
import { AgentIssuer } from './certificates.ts';
import { patternOf, planAgents, type PlannedAgent } from './plan.ts';

export interface FleetOptions {
  /** The numbers of its agents, without `end`. */
  readonly first: number;
  readonly end: number;
  readonly endpoints: readonly string[];
  /** The servers' CA, in PEM. */
  readonly ca: string;
  /** Signs the agents' certificates. */
  readonly authority: Credentials;
  /** The address from which light clients connect. */
  readonly localAddress?: string;
}

export interface FleetMember {
  readonly plan: PlannedAgent;
  /** Starts a new client of the library, which has no TLS ticket yet. */
  connect(options?: Partial<ConnectOptions>): Client;
  /** Makes a client that costs far less, and subscribes to the agent's own keys once it is started. */
  lightClient(events: LightClientEvents): LightClient;
}

/** Issues the certificates. `handshakesAtOnce` limits the light clients, because a server gives up a handshake after five seconds. */
export const prepareFleet = async (options: FleetOptions, handshakesAtOnce = 16): Promise<FleetMember[]> => {
  const { first, end, endpoints, ca, authority, localAddress = '127.0.1.1' } = options;
  const issuer = await AgentIssuer.of(authority);
  const ports = endpoints.map((endpoint) => Number(new URL(endpoint).port));
  const shared = { ports, localAddress, turnstile: new Turnstile(handshakesAtOnce) };
  const members: FleetMember[] = [];
  for (const plan of planAgents(first, end)) {
    const { certificate: cert, privateKey: key } = await issuer.issue(plan);
    members.push({
      plan,
      connect: (own) => connect({ endpoints, ca, cert, key, ...own }),
      lightClient: (events) => {
        // OpenSSL's default curve. A system's openssl.cnf may prefer another, which changes the time and memory that an agent costs.
        const context = createSecureContext({ ca, cert, key, minVersion: 'TLSv1.3', ecdhCurve: 'X25519' });
        const server = plan.index % ports.length;
        return new LightClient(
          { ...shared, name: plan.name, pattern: patternOf(plan), context, server },
          events,
        );
      },
    });
  }
  return members;
};
