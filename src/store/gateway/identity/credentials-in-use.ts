/** Which agent certificates and revocation lists a gateway relies on, so that operators can be warned before they expire. */
import { validityState } from '../../../lib/certificates/index.ts';
import { principalText } from './identity.ts';
import type { Identity, ListInUse } from './identity.ts';

/** Plain data, because it crosses threads. Times are milliseconds since 1970. */
export interface GatewayCredentials {
  /** The earliest expiry among the certificates of connected agents. Absent if none has presented one. */
  readonly agentsUntilMs?: number;
  /** The principals that are connected with a certificate that is due for renewal. Each is listed once, the earliest first. */
  readonly expiringAgents: readonly { readonly principal: string; readonly untilMs: number }[];
  readonly revocationLists: readonly ListInUse[];
}

const earliestOfEach = (
  agents: GatewayCredentials['expiringAgents'],
): GatewayCredentials['expiringAgents'] => {
  const seen = new Set<string>();
  return agents
    .toSorted((one, other) => one.untilMs - other.untilMs)
    .filter(({ principal }) => !seen.has(principal) && seen.add(principal));
};

export const credentialsOf = (
  connections: Iterable<{ readonly identity: Identity | undefined }>,
  revocationLists: readonly ListInUse[],
  wallMs: number,
): GatewayCredentials => {
  let agentsUntilMs = Infinity;
  const expiring = [];
  for (const { identity } of connections) {
    if (identity?.proof.certificate === undefined) continue;
    const { issuedAtMs: fromMs, expiresAtMs: untilMs } = identity.proof.certificate;
    agentsUntilMs = Math.min(agentsUntilMs, untilMs);
    const state = validityState({ fromMs, untilMs }, wallMs);
    if (state === 'ends soon' || state === 'expired')
      expiring.push({ principal: principalText(identity), untilMs });
  }
  return {
    ...(agentsUntilMs < Infinity && { agentsUntilMs }),
    expiringAgents: earliestOfEach(expiring),
    revocationLists,
  };
};

/** Combines the reports of gateway threads. Each reads the lists itself, so they can differ. */
export const combinedCredentials = (parts: readonly GatewayCredentials[]): GatewayCredentials => {
  const agentsUntilMs = Math.min(...parts.map((part) => part.agentsUntilMs ?? Infinity));
  const lists = parts.flatMap(({ revocationLists }) => revocationLists);
  return {
    ...(agentsUntilMs < Infinity && { agentsUntilMs }),
    expiringAgents: earliestOfEach(parts.flatMap(({ expiringAgents }) => expiringAgents)),
    revocationLists: [...new Map(lists.map((list) => [JSON.stringify(list), list])).values()],
  };
};
