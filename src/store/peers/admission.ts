/**
 * Decides, from a peer's certificate and hello, whether the peer may use a link that it has opened.
 *
 * The hello is the link's first frame, with the member ids of its sender and receiver.
 */
import type { LinkOptions } from './options.ts';
import type { Members } from './members.ts';
import type { PeerHello } from './peer-codec.ts';
import type { PeerAddress, PeerPresence, PeerRefusal } from './types.ts';
import { peerProtocolVersion, peerProtocolVersionLeast, tooOldReason } from './versions.ts';

export type Admission =
  | { readonly kind: 'peer'; readonly peer: PeerAddress }
  /** The peer is told the reason. */
  | { readonly kind: 'refused'; readonly refusal: PeerRefusal }
  /** The certificate belongs to no member, so the link is closed without a reason. */
  | { readonly kind: 'stranger'; readonly reason: string };

/** What the peer says about its process and disk. The server's `acceptPeer` uses it, for example to refuse an outdated disk. */
const presenceOf = (
  certificateName: string,
  { incarnation, diskId, status, lineage, address }: PeerHello,
): PeerPresence => ({
  incarnation,
  diskId,
  status,
  lineage,
  introduction: { name: certificateName, address },
});

/** `certificateName` has been verified. The hello is only a claim, and is checked against it. */
export const admissionOf = (
  options: LinkOptions,
  members: Members,
  certificateName: string,
  hello: PeerHello,
): Admission => {
  const { clusterId, memberId, memberName, acceptPeer } = options;
  const { version, from, to } = hello;
  const refuse = (reason: string, more: Pick<PeerRefusal, 'isTooOld'> = {}): Admission =>
    members.named(certificateName).length === 0
      ? { kind: 'stranger', reason: 'no member has this name' }
      : { kind: 'refused', refusal: { reason, removed: false, ...more } };
  if (version < peerProtocolVersionLeast) return refuse(tooOldReason(certificateName), { isTooOld: true });
  if (version > peerProtocolVersion) {
    const supportedRange = `${peerProtocolVersionLeast} to ${peerProtocolVersion}`;
    return refuse(`this server supports protocol versions ${supportedRange}, not ${version}`);
  }
  if (hello.clusterId !== clusterId)
    return refuse(`this is cluster "${clusterId}", not "${hello.clusterId}"`);
  if (to !== memberId) return refuse(`this is member ${memberId} ("${memberName}"), not ${to}`);

  const idsWithThisName = members.named(certificateName).map(({ id }) => id);
  const wrongIdReason = `the certificate belongs to "${certificateName}", which is member ${idsWithThisName.join(' and ')}, not ${from}`;
  // An unknown id passes here, because it may be a new member that `acceptPeer` lets in.
  const claimedMember = members.get(from);
  const claimsAnotherMembersId = claimedMember !== undefined && claimedMember.name !== certificateName;
  const claimsThisServersId = from === memberId;
  if (claimsThisServersId || claimsAnotherMembersId) return refuse(wrongIdReason);
  const refusal = acceptPeer?.(from, presenceOf(certificateName, hello));
  if (refusal !== undefined) return { kind: 'refused', refusal };
  // `acceptPeer` may have added the peer to the members.
  const peer = members.get(from);
  return peer?.name === certificateName ? { kind: 'peer', peer } : refuse(wrongIdReason);
};

/** Returns a refusal if the peer may no longer use its open link. The server may have learned more about its disk since the hello. */
export const recheckPeer = (
  { acceptPeer }: LinkOptions,
  peer: PeerAddress,
  hello: PeerHello,
): PeerRefusal | undefined => acceptPeer?.(peer.id, presenceOf(peer.name, hello));
