/** The view of one page of keys, with their values and consumers. */
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import type { ViewOf } from '../../models/index.ts';
import type { KeyPage } from '../facts/key-page.ts';
import { shownValue, stateTones, useCountsOf, usesByKey } from './future.ts';
import { nameSampleOf } from './rows.ts';
import type { Snapshot } from './snapshot.ts';
import { waitersOfKey } from './turn-waits.ts';

/** The key's own page has more. */
const valueLengthMax = 80;

export const keysView = (
  { facts, nodes, waits }: Snapshot,
  { futures, next, problems, searchedCount, note }: KeyPage,
): ViewOf<'keys'> => {
  const listed = new Set(futures.map(({ key }) => key));
  const allUses = usesByKey(nodes, (key) => listed.has(key));
  return {
    kind: 'keys',
    keys: futures.map((future) => {
      const { key, expiresAtMs = Infinity } = future;
      const state = expiresAtMs <= facts.nowMs ? 'expired' : future.state;
      return {
        id: key,
        state,
        tone: stateTones[state],
        isSensitive: future.sensitive,
        ...(state === 'resolved' &&
          future.value !== undefined && { value: shownValue(future, valueLengthMax) }),
        producer: principalDisplayName(future.producer),
        changedAtMs: future.changedAtMs,
        ...useCountsOf(facts, future, allUses.get(key) ?? []),
        waiters: nameSampleOf(
          waitersOfKey(waits, key).map(({ principal }) => principalDisplayName(principal)),
        ),
      };
    }),
    ...(next !== undefined && { next }),
    ...(searchedCount !== undefined && { searchedCount }),
    isComplete: next === undefined && searchedCount === undefined && problems.length === 0,
    ...(note !== undefined && { note }),
    // Warnings about data that could not be read.
    unseen: [...problems, ...facts.missingDataWarnings],
  };
};
