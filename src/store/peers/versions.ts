/**
 * The versions of the protocol between servers.
 *
 * Each side of a link offers the versions that it speaks in the TLS handshake (ALPN), and the newest common one is used.
 * What a version adds is sent only on links of that version or a later one: a peer closes the link when it finds a field
 * that it does not know.
 */
import type { TLSSocket } from 'node:tls';

/** The version of 0.5, the oldest release that may run beside this one. */
export const peerProtocolVersionLeast = 15;
export const peerProtocolVersion = 15;

/** Versions from this one on complete the handshake, but only to be refused with a reason. */
const recognisedLeast = 7;

export const tooOldReason = (subject: string): string =>
  `${subject} runs a release before 0.5, which cannot work beside this one: upgrade all servers to 0.5 first, or stop them all and start this release on each`;

const prefix = 'futurestore-peer/';

/** The names that are offered in the TLS handshake, the newest first. */
export const applicationProtocols: readonly string[] = Array.from(
  { length: peerProtocolVersion - recognisedLeast + 1 },
  (_, older) => `${prefix}${peerProtocolVersion - older}`,
);

/** The version of a link. `undefined`: both sides have none in common. Call it only after the handshake. */
export const agreedVersion = ({ alpnProtocol }: Pick<TLSSocket, 'alpnProtocol'>): number | undefined =>
  typeof alpnProtocol === 'string' && applicationProtocols.includes(alpnProtocol)
    ? Number(alpnProtocol.slice(prefix.length))
    : undefined;
