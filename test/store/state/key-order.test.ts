import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { matches } from '../../../src/protocol/scopes/index.ts';
import { KeyOrder } from '../../../src/store/state/indexes/key-order.ts';
import type { OrderedRows } from '../../../src/store/state/indexes/ordered-rows.ts';
import { pattern } from './support/cluster-of-one.ts';
import { randomFrom } from './support/random.ts';
import { Rows } from './support/rows.ts';

const keysOf = (keys: OrderedRows): string[] => {
  const seen: string[] = [];
  keys.scan('', (key) => {
    seen.push(key);
    return key;
  });
  return seen;
};

/** An order with rows of its own. */
class Order extends KeyOrder {
  readonly #rows: Rows;

  constructor(rows = new Rows()) {
    super(rows.keys);
    this.#rows = rows;
  }

  put(key: string): void {
    this.add(key, this.#rows.take(key));
  }

  drop(key: string): void {
    this.delete(key, this.#rows.of(key));
    this.#rows.release(key);
  }
}

const segment = fc.constantFrom('a', 'a-b', 'b', 'out');
const key = fc.array(segment, { minLength: 1, maxLength: 4 }).map((segments) => segments.join('/'));
const texts = ['*/out', 'a/*', 'a/*/**', '*/b/*', '*/**', 'b/*/out/**'];

test('a group has exactly the matching keys in order, even if keys are added and deleted while it is built', async () => {
  const step = fc.record({
    key,
    what: fc.constantFrom('add', 'add', 'add', 'delete', 'ask'),
    asked: fc.constantFrom(...texts),
  });
  let made = 0;
  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 120, size: 'max' }),
      fc.integer({ min: 1, max: 5 }),
      (steps, most) => {
        const order = new Order();
        const model = new Set<string>();
        const matching = (asked: string): string[] =>
          [...model].filter((each) => matches(pattern(asked), each)).sort((a, b) => (a < b ? -1 : 1));
        const check = (asked: string): boolean => {
          const found = order.matching(pattern(asked), most);
          expect(found).toBeDefined();
          if (found === 'making' || found === undefined) return false;
          expect(keysOf(found)).toEqual(matching(asked));
          made += 1;
          return true;
        };
        for (const { key: each, what, asked } of steps) {
          if (what === 'add' && !model.has(each)) order.put(each);
          if (what === 'delete' && model.has(each)) order.drop(each);
          if (what === 'add') model.add(each);
          if (what === 'delete') model.delete(each);
          expect(order.size).toBe(model.size);
          if (what === 'ask') check(asked);
        }
        // Each call builds another part of the groups, so they must be complete after a limited number of calls.
        for (const asked of texts)
          for (let times = 0; !check(asked); times += 1) expect(times).toBeLessThan(150);
      },
    ),
    { numRuns: 300 },
  );
  expect(made).toBeGreaterThan(1000);
});

test('keys are read in order after any number of additions and deletions', async () => {
  await fc.assert(
    fc.property(fc.integer(), fc.integer({ min: 1, max: 20_000 }), (seed, space) => {
      const random = randomFrom(seed);
      const order = new Order();
      const model = new Set<string>();
      for (let reads = 0; reads < 6; reads += 1) {
        const growing = random() < 0.7 ? 0.9 : 0.3;
        for (let left = Math.floor(random() ** 3 * 12_000); left > 0; left -= 1) {
          const each = `n/${Math.floor(random() * space)}/x`;
          if (random() < growing && !model.has(each)) {
            order.put(each);
            model.add(each);
          } else if (model.delete(each)) order.drop(each);
        }
        expect(order.size).toBe(model.size);
        const sorted = [...model].sort();
        expect(keysOf(order.all)).toEqual(sorted);
      }
    }),
    { numRuns: 15 },
  );
});

test('no groups are built for a shape that would need more than 100,000 of them', () => {
  const order = new Order();
  for (let number = 0; number < 100_000; number += 1) order.put(`n/${number}/x`);
  expect(keysOf(order.matching(pattern('*/7/x'), 1e6) as OrderedRows)).toEqual(['n/7/x']);
  order.put('n/one more/x');
  expect(order.matching(pattern('*/7/x'), 1e6)).toBeUndefined();
  order.drop('n/one more/x');
  expect(order.matching(pattern('n/*/x'), 1e6)).toBeDefined();
  for (let number = 0; number < 2; number += 1) order.put(`m/${number}/y`);
  const other = new Order();
  for (let number = 0; number <= 100_000; number += 1) other.put(`n/${number}/x`);
  let found: OrderedRows | 'making' | undefined = 'making';
  while (found === 'making') found = other.matching(pattern('*/7/x'), 30_000);
  expect(found).toBeUndefined();
});

test('groups are kept for eight shapes, and a new shape replaces only one that is no longer used', () => {
  const order = new Order();
  order.put('a/b');
  const shape = (number: number): string => `${'*/'.repeat(number)}x`;
  for (let number = 1; number <= 8; number += 1)
    expect(order.matching(pattern(shape(number)), 10)).toBeDefined();
  expect(order.matching(pattern(shape(9)), 10)).toBeUndefined();
  for (let times = 0; times < 1000; times += 1)
    for (let number = 2; number <= 8; number += 1) order.matching(pattern(shape(number)), 10);
  expect(order.matching(pattern(shape(9)), 10)).toBeDefined();
  expect(order.matching(pattern(shape(10)), 10)).toBeUndefined();
  expect(order.matching(pattern(shape(1)), 10)).toBeUndefined();
});
