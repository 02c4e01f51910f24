import { withLatestExpiry, type Future } from '../../protocol/index.ts';
import type { FeedSource } from './types.ts';

/**
 * A version of a future as a subscriber may see it now: the same object, unless its TTL has ended. It is shown as expired only if the key
 * has expired or is gone. If another generation has replaced it, the result is the key's latest version, which has a higher revision.
 */
export const shownAt = (version: Future, source: FeedSource, nowMs: number): Future => {
  if (source.fresh(version, nowMs) === version) return version;
  const latest = source.get(version.key);
  const isReplaced = latest !== undefined && latest.generation !== version.generation;
  if (isReplaced && source.fresh(latest, nowMs).state !== 'expired') return latest;
  return source.fresh(withLatestExpiry(version, latest), nowMs);
};
