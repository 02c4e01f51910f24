import { withLatestExpiry, type Future } from '../../protocol/index.ts';
import type { FeedSource } from './types.ts';

/**
 * A version of a future as a subscriber may see it now: the same object, unless its TTL has ended. The version may have been replaced, so
 * it is shown as expired only if no later version has renewed it.
 */
export const shownAt = (version: Future, source: FeedSource, nowMs: number): Future => {
  if (source.fresh(version, nowMs) === version) return version;
  return source.fresh(withLatestExpiry(version, source.get(version.key)), nowMs);
};
