/**
 * Checks that a restarted peer's disk still has everything that the peer acknowledged in its earlier incarnations (process lifetimes).
 * An `Acknowledged` record has the peer's latest term, the last log index that it acknowledged in that term, and its last applied index.
 */
import type { PeerPresence } from '../../peers/index.ts';
import type { Acknowledged, RememberedPeer } from './peer-records.ts';

export const nothingAcknowledged = (): Acknowledged => ({ term: 0, indexInTerm: 0, applied: 0 });

/** The record to update for a message from this incarnation. The current one has `now`, and all earlier ones share `before`. */
export const acknowledgedBy = (incarnation: number, peer: RememberedPeer): Acknowledged =>
  peer.incarnation === incarnation ? peer.now : peer.before;

const mergeInto = (total: Acknowledged, { term, indexInTerm, applied }: Acknowledged): void => {
  if (term > total.term) {
    total.term = term;
    total.indexInTerm = indexInTerm;
  } else if (term === total.term) {
    total.indexInTerm = Math.max(total.indexInTerm, indexInTerm);
  }
  total.applied = Math.max(total.applied, applied);
};

export const acknowledgedByAllIncarnations = (peer: RememberedPeer): Acknowledged => {
  const total = nothingAcknowledged();
  mergeInto(total, peer.before);
  mergeInto(total, peer.now);
  return total;
};

/** What a disk lacks of what its server has acknowledged; undefined if nothing is missing. */
export const missingFrom = (
  { term, lastIndex }: PeerPresence['status'],
  acknowledged: Acknowledged,
): string | undefined => {
  if (term < acknowledged.term)
    return `its term is ${term}, but it has sent messages in term ${acknowledged.term}`;
  // A later term's leader may have removed uncommitted entries, so after a change of term only the applied ones are required.
  const requiredIndex =
    term === acknowledged.term
      ? Math.max(acknowledged.indexInTerm, acknowledged.applied)
      : acknowledged.applied;
  return lastIndex < requiredIndex
    ? `its log ends at ${lastIndex}, but it has acknowledged ${requiredIndex}`
    : undefined;
};
