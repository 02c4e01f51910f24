/**
 * Tells apart clients that claim under one name, such as replicas with one certificate.
 *
 * Such a claim is marked: its content type names the holder's session. The store then finds another replica's value different, and refuses
 * it. Claimants that renew by name repeat the content type that they find.
 *
 * Another client with the name may take the claim over, in a new generation, once nobody relies on it:
 * - With a TTL, the holder was promised that time, even if it is cut off. So it must remove its mark, which it does when it is closed.
 * - Without a TTL, the claim would be lost for ever in a crash. So the end of the holder's session is enough.
 */
import { defaultContentType, limits } from '../protocol/index.ts';
import type { Future } from '../protocol/index.ts';

/** What a claim needs to know about sessions. */
export interface ClaimSessions {
  /** The session in which this client's next write is sent. */
  current(): string;
  /** Whether this client has, or had, that session. */
  isOwn(session: string): boolean;
  /** Undefined if the session has ended. */
  isConnected(session: string): Promise<boolean | undefined>;
  /** Waits a little for a disconnected holder. */
  pause(): Promise<void>;
}

const mark = /; session=([0-9a-f]{32})$/;

/** The session that the claim's content type names. */
export const holderOf = ({ contentType }: Pick<Future, 'contentType'>): string | undefined =>
  mark.exec(contentType)?.[1];

export const unmarked = (contentType: string): string => contentType.replace(mark, '');

export function marked(contentType: string, session: string): string {
  const result = `${unmarked(contentType)}; session=${session}`;
  return result.length <= limits.contentTypeBytesMax ? result : marked(defaultContentType, session);
}

/** The mark of a lock with the caller's value, and of the command's claims. No other claimant may take it for its own claim, even if the value is its name. */
export const markedAsLock = (contentType: string, id: string): string => `${contentType}; lock=${id}`;

export const isLock = ({ contentType }: Pick<Future, 'contentType'>): boolean =>
  /; lock=[0-9a-f]{32}$/.test(contentType);

/** What a client does about a claim that has its own name. */
export async function nextStep(
  claim: Future,
  sessions: ClaimSessions,
): Promise<'renew' | 'take over' | 'wait' | 'lose'> {
  const holder = holderOf(claim);
  if (holder === undefined) return 'take over';
  const hasTtl = claim.expiresAtMs !== undefined;
  if (sessions.isOwn(holder)) return hasTtl || holder === sessions.current() ? 'renew' : 'take over';
  if (hasTtl) return 'lose';
  const isConnected = await sessions.isConnected(holder);
  if (isConnected === undefined) return 'take over';
  // A program that starts again after a crash would otherwise follow itself.
  return isConnected ? 'lose' : 'wait';
}
