import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { RunningTotal } from '../../../src/lib/checksums/index.ts';
import type { Future } from '../../../src/protocol/index.ts';
import type { KeyOrder } from '../../../src/store/state/indexes/key-order.ts';
import { ExpiryGroups } from '../../../src/store/state/records/expiry-groups.ts';
import { FutureTable } from '../../../src/store/state/records/futures.ts';
import { randomFrom } from './support/random.ts';

const futureOf = (key: string, revision: number): Future => ({
  key,
  generation: 1,
  state: 'resolved',
  revision,
  value: Buffer.from(key),
  contentType: 'text/plain',
  sensitive: false,
  producer: 'puppet:web1',
  changedAtMs: revision,
});

const keysOf = (order: KeyOrder, table: FutureTable): string[] => {
  const keys: string[] = [];
  order.all.scan('', (key, row) => {
    expect(table.keyOf(row)).toBe(key);
    expect(table.at(row).key).toBe(key);
    keys.push(key);
    return key;
  });
  return keys;
};

test('both orders of keys have exactly their keys, although forgotten deletions give their rows to other keys', async () => {
  await fc.assert(
    fc.property(fc.integer(), fc.integer({ min: 1, max: 3000 }), (seed, space) => {
      const random = randomFrom(seed);
      const table = new FutureTable(new ExpiryGroups(), new RunningTotal());
      const futures = new Set<string>();
      /** In the order of their revisions. */
      const deleted = new Set<string>();
      for (let revision = 1; revision <= 6000; revision++) {
        const key = `k/${Math.floor(random() * space)}`;
        const known = table.find(key);
        const step = random();
        if (step < 0.6) {
          const slot = { lastGeneration: 1, createdRevision: revision, tied: undefined, payer: undefined };
          const future = futures.has(key) && random() < 0.7 ? undefined : futureOf(key, revision);
          table.put(key, known, { ...slot, future }, revision, revision);
          deleted.delete(key);
          (future === undefined ? deleted : futures).add(key);
          if (future === undefined) futures.delete(key);
        } else if (step < 0.85) {
          table.forgetOldest(() => true);
          for (const oldest of deleted) {
            deleted.delete(oldest);
            break;
          }
        } else table.writeChanged(() => undefined);
        if (revision % 1500 !== 0) continue;
        expect(keysOf(table.liveKeys, table)).toEqual([...futures].sort());
        expect(keysOf(table.deletedKeys, table)).toEqual([...deleted].sort());
      }
    }),
    { numRuns: 8 },
  );
});
