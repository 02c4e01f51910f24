/** Reads changes from the replicated state in bounded slices, for subscriptions and pattern awaits that are catching up. */
import assert from 'node:assert/strict';
import type { ChangesPage, ChangesQuery } from '../state/index.ts';
import type { FeedSource } from './types.ts';
import type { Work } from './work.ts';

/** How much one reader may read before the next one is served. A slice takes under a millisecond. A visit examines one key. */
export const sliceLimits = { changes: 256, visits: 1024, bytes: 64 * 1024 } as const;

/** Reads the next slice of changes. The source must have changes after the revision. */
export const readChanges = (
  source: FeedSource,
  query: Omit<ChangesQuery, 'limit' | 'bytesMax' | 'visitMax'>,
  work: Work,
): ChangesPage => {
  // The source sets `manyKeys` once the patterns prove to match too many keys to sort. Passing it back saves another attempt to sort.
  let manyKeys = query.manyKeys ?? false;
  // A revision can have more changes than a slice: when a session ends, all futures tied to it are rejected. The slice
  // then grows until it holds the whole revision.
  for (let scale = 1; scale <= 2 ** 20; scale *= 4) {
    const page = source.changesAfter({
      ...query,
      manyKeys,
      limit: sliceLimits.changes * scale,
      bytesMax: sliceLimits.bytes * scale,
      // Each record is compared with each pattern.
      visitMax: Math.ceil((sliceLimits.visits * scale) / query.patterns.length),
    });
    manyKeys = page.manyKeys;
    // Charge the comparisons to this iteration's budget.
    work.spend(page.looked, /* bytes */ 0);
    const completesRevision = page.upTo > query.revision;
    if (completesRevision) return page;
  }
  return assert.fail(
    `the source gives no page after revision ${query.revision} however large, though it is at ${source.revision}`,
  );
};
