/**
 * The versions of the protocol between servers.
 *
 * Each side of a link offers the versions that it speaks in the TLS handshake (ALPN), and the newest common one is used.
 * What a version adds is sent only on links of that version or a later one: a peer closes the link when it finds a field
 * that it does not know.
 */
import type { TLSSocket } from 'node:tls';

/** The version of the first release, and so the oldest that any server speaks. */
export const peerProtocolVersionLeast = 7;
export const peerProtocolVersion = 15;

/**
 * From this version on, a server tells its peers the time of its own clock, and the warnings for its operators, in its
 * status. A server that does not know cluster time also tells the time with each batch.
 */
export const wallTimeSince = 8;

/** From this version on, a server can ask another one for its open awaits. */
export const waitsSince = 8;

/** From this version on, a heartbeat may say that it needs no answer. */
export const unansweredHeartbeatsSince = 8;

/** From this version on, a server has an orchestrator. */
export const orchestratorSince = 8;

/** From this version on, a server keeps the authors of plan runs and schedules. */
export const authorsSince = 9;

/** From this version on, a server knows claims that are lists, and the settings for the names in tokens. */
export const listClaimsSince = 10;

/** From this version on, a server knows the policy rule `start`. */
export const startRuleSince = 10;

/** From this version on, a server records events. */
export const eventsSince = 10;

/** From this version on, a server confirms new policies, and accepts those that a server applies by itself. */
export const policyChecksSince = 9;

/** From this version on, a server's status has the time of its newest backup. */
export const backupsSince = 9;

/** From this version on, a server passes streams on. */
export const streamsSince = 10;

/** From this version on, a server knows the field `sensitive` of policy rules. */
export const sensitiveRuleSince = 11;

/** From this version on, a server reports its list of members, and its cluster's founders and founding id. */
export const foundingSince = 12;

/** From this version on, a server's status has the digest of its policy file. */
export const policyDigestSince = 13;

/** From this version on, an overloaded server can ask the leader to let no session expire. */
export const sessionHoldSince = 13;

/** From this version on, a server's status has the clock for grace periods. */
export const graceClockSince = 14;

/** From this version on, a server's status has its health. */
export const healthSince = 13;

/** From this version on, a server reports its limit on the store's size. */
export const sizeLimitSince = 13;

/** From this version on, the log has writes with limits or refusals, and deletes expired keys to make room. */
export const logDecidesSince = 14;

/** From this version on, the log has writes whose `supersede` also replaces a TTL, and writes that need no permission. */
export const revisedWritesSince = 15;

const prefix = 'futurestore-peer/';

/** The names that are offered in the TLS handshake, the newest first. */
export const applicationProtocols: readonly string[] = Array.from(
  { length: peerProtocolVersion - peerProtocolVersionLeast + 1 },
  (_, older) => `${prefix}${peerProtocolVersion - older}`,
);

/** The version of a link. `undefined`: both sides have none in common. Call it only after the handshake. */
export const agreedVersion = ({ alpnProtocol }: Pick<TLSSocket, 'alpnProtocol'>): number | undefined =>
  typeof alpnProtocol === 'string' && applicationProtocols.includes(alpnProtocol)
    ? Number(alpnProtocol.slice(prefix.length))
    : undefined;
