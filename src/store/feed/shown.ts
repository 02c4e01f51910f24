import { withLatestExpiry, type Future } from '../../protocol/index.ts';
import type { FeedSource } from './types.ts';

/**
 * Whether the key's TTL has ended by the clock, but not by the time of the last applied entry. A renewal may then still be on its way, so the
 * key may be shown neither with its value nor as expired. Its next change decides, and one always follows, because an expiry is a change.
 */
export const isUndecided = (key: string, source: FeedSource, nowMs: number): boolean => {
  const latest = source.get(key);
  if (latest === undefined) return false;
  return source.fresh(latest, nowMs).state !== source.fresh(latest, source.timeMs).state;
};

/**
 * A version of a future as a subscriber may see it now: the same object, unless its TTL has ended. It is shown as expired only if the key
 * has expired or is gone. If another generation has replaced it, the result is the key's latest version, which has a higher revision.
 */
export const shownAt = (version: Future, source: FeedSource, nowMs: number): Future | 'undecided' => {
  if (source.fresh(version, nowMs) === version) return version;
  if (isUndecided(version.key, source, nowMs)) return 'undecided';
  const latest = source.get(version.key);
  const isReplaced = latest !== undefined && latest.generation !== version.generation;
  if (isReplaced && source.fresh(latest, nowMs).state !== 'expired') return latest;
  return source.fresh(withLatestExpiry(version, latest), nowMs);
};
