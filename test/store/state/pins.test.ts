import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Pin } from '../../../src/store/state/index.ts';
import { RevisionList } from '../../../src/store/state/indexes/revision-list.ts';
import { ClusterOfOne, op, pattern } from './support/cluster-of-one.ts';

const patterns = [pattern('k/*')];
const replace = (cluster: ClusterOfOne, key: string, text: string): unknown =>
  cluster.write(op.resolve(key, text, { supersede: true }));

/** All pages, with the size of the largest. */
const read = (cluster: ClusterOfOne, pin?: Pin): { changes: string[]; longestPage: number } => {
  const changes: string[] = [];
  let longestPage = 0;
  for (let revision = 0; revision < (pin ?? cluster.store).revision;) {
    const query = { revision, patterns, pin, limit: 50, bytesMax: 1e6, visitMax: 50 };
    const page = cluster.store.changesAfter(query);
    expect(page.upTo).toBeGreaterThan(revision);
    changes.push(...page.changes.map((change) => `${change.kind} ${change.key}@${change.revision}`));
    longestPage = Math.max(longestPage, page.changes.length);
    revision = page.upTo;
  }
  return { changes, longestPage };
};

test('a pin reads what a reader got when it was made, in bounded pages, whatever has changed since', () => {
  const cluster = new ClusterOfOne();
  for (let index = 0; index < 3000; index += 1) replace(cluster, `k/${index}`, 'first');
  cluster.write(op.resolve('k/brief', 'first', { ttlMs: 10 }));
  cluster.write(op.delete('k/5'));
  const before = read(cluster).changes;
  const pin = cluster.store.pin(patterns, 0);
  for (let index = 0; index < 2500; index += 1) replace(cluster, `k/${(index * 7) % 3000}`, 'second');
  cluster.write([
    op.delete('k/2999'),
    op.resolve('k/new', 'first'),
    op.resolve('k/5', 'back', { supersede: true }),
  ]);
  cluster.later(100);
  cluster.sweep();
  const { changes, longestPage } = read(cluster, pin);
  expect(changes).toEqual(before);
  expect(longestPage).toBeLessThanOrEqual(150);
});

test('only versions that a pin has yet to read count towards the limit, past which it is lost', () => {
  const cluster = new ClusterOfOne();
  const large = 'x'.repeat(1_000_000);
  const fill = (prefix: string, text: string): void => {
    for (let index = 0; index < 70; index += 1) replace(cluster, `${prefix}${index}`, text);
  };
  fill('k/read', large);
  const readUpTo = cluster.store.revision;
  fill('other/', large);
  fill('k/unread', large);
  const pin = cluster.store.pin(patterns, readUpTo);
  fill('k/read', 'small');
  fill('other/', 'small');
  expect(pin.isLost()).toBe(false);
  fill('k/unread', 'small');
  expect(pin.isLost()).toBe(true);
  expect(cluster.store.pin(patterns, 0).isLost()).toBe(false);
});

test('a revision list returns what was added after a revision, in order', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat(2000), { maxLength: 2000, size: 'max' }),
      fc.nat(2000),
      (revisions, after) => {
        const list = new RevisionList<{ revision: number }>();
        for (const revision of revisions) list.add({ revision });
        const expected = revisions.filter((revision) => revision > after).sort((a, b) => a - b);
        expect([...list.after(after)].map(({ revision }) => revision)).toEqual(expected);
      },
    ),
    { numRuns: 30 },
  );
});
