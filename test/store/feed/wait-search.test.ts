import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Feed, type WaitCursor } from '../../../src/store/feed/index.ts';
import { matches, parsePattern, type Pattern } from '../../../src/protocol/scopes/index.ts';
import { FakeSource } from './support/fake-source.ts';

const patternOf = (text: string): Pattern => {
  const parsed = parsePattern(text);
  if (!parsed.ok) throw new Error(`${text} ${parsed.problem}`);
  return parsed.pattern;
};

const start: WaitCursor = { gateway: 0, connection: 0, request: 0 };
const textOf = ({ gateway, connection, request }: WaitCursor): string =>
  `${gateway}.${connection}.${request}`;

describe('a search for open awaits', () => {
  test('finds each matching await once, in order, whatever the size of its steps and pages', async () => {
    const key = fc.constantFrom('a/x', 'a/y', 'b/x', 'b/y');
    const wait = fc.record({
      gateway: fc.integer({ min: 0, max: 2 }),
      connection: fc.integer({ min: 1, max: 5 }),
      request: fc.integer({ min: 1, max: 5 }),
      keys: fc.uniqueArray(key, { minLength: 1 }),
    });
    const all = fc.uniqueArray(wait, { maxLength: 40, selector: textOf });
    const size = fc.integer({ min: 1, max: 7 });
    await fc.assert(
      fc.property(all, size, size, fc.constantFrom('**', 'a/*', 'b/x'), (waits, limit, visits, text) => {
        const feed = new Feed({ source: new FakeSource() });
        for (const { keys, ...place } of waits) feed.await({ ...place, alternatives: [keys] }, 5000);
        const pattern = patternOf(text);
        const found: string[] = [];
        let after: WaitCursor | undefined = start;
        while (after !== undefined) {
          const search = feed.searchWaits({ pattern, after, limit, bytesMax: 1000 });
          while (!search.step(visits));
          expect(search.found.length).toBeLessThanOrEqual(limit);
          found.push(...search.found.map(textOf));
          after = search.isPageFull ? search.found.at(-1) : undefined;
        }
        const expected = waits
          .filter(({ keys }) => keys.some((one) => matches(pattern, one)))
          .sort((a, b) => a.gateway - b.gateway || a.connection - b.connection || a.request - b.request)
          .map(textOf);
        expect(found).toEqual(expected);
      }),
      { seed: 17, numRuns: 200 },
    );
  });

  test('does in one step as much as it may, and no more', () => {
    const feed = new Feed({ source: new FakeSource() });
    for (let connection = 1; connection <= 10; connection += 1)
      for (let request = 1; request <= 100; request += 1)
        feed.await({ gateway: 0, connection, request, alternatives: [[`many/${request}`]] }, 0);
    const search = feed.searchWaits({ pattern: patternOf('**'), after: start, limit: 1000, bytesMax: 1e6 });
    expect(search.step(100)).toBe(false);
    expect(search.found.length).toBeGreaterThan(90);
    expect(search.found.length).toBeLessThanOrEqual(100);
  });

  test('finds awaits of patterns that have a key in common with its pattern', () => {
    const feed = new Feed({ source: new FakeSource() });
    const place = { gateway: 0, connection: 1 };
    feed.await({ ...place, request: 1, alternatives: [], pattern: 'nodes/*/port', atLeast: 3 }, 5999);
    feed.await({ ...place, request: 2, alternatives: [], pattern: 'other/*' }, 0);
    const pattern = patternOf('nodes/db1/**');
    const search = feed.searchWaits({ pattern, after: start, limit: 10, bytesMax: 250 });
    expect(search.step(1000)).toBe(true);
    const expected = { alternatives: [], pattern: 'nodes/*/port', atLeast: 3, sinceMs: 5000 };
    expect(search.found).toEqual([{ ...place, request: 1, ...expected }]);
  });

  test('ends a page when its keys have enough bytes', () => {
    const feed = new Feed({ source: new FakeSource() });
    for (let request = 1; request <= 10; request += 1)
      feed.await({ gateway: 0, connection: 1, request, alternatives: [['x'.repeat(100)]] }, 0);
    const search = feed.searchWaits({ pattern: patternOf('**'), after: start, limit: 1000, bytesMax: 250 });
    expect(search.step(1000)).toBe(true);
    expect([search.found.length, search.isPageFull]).toEqual([3, true]);
  });
});
