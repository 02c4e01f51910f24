import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  bindVariables,
  contains,
  exactPattern,
  isSegment,
  keyProblem,
  matches,
  overlaps,
  parsePattern,
  SegmentTrie,
  widenVariables,
} from '../../../src/protocol/scopes/index.ts';
import type { Pattern } from '../../../src/protocol/scopes/index.ts';

function parsed(text: string, variables = false): Pattern {
  const result = parsePattern(text, { variables });
  if (!result.ok) throw new Error(`${text} ${result.problem}`);
  return result.pattern;
}

/**
 * All keys of up to five segments, which is one more than the patterns have. No pattern has the segment `z`, so `z` stands for
 * any other text.
 */
const smallKeys = smallSpace(5);

function smallSpace(depth: number): string[] {
  if (depth === 0) return [];
  const shorter = smallSpace(depth - 1);
  return ['a', 'b', 'z'].flatMap((head) => [head, ...shorter.map((tail) => `${head}/${tail}`)]);
}

const smallPattern: fc.Arbitrary<Pattern> = fc
  .tuple(fc.array(fc.constantFrom('a', 'b', '*'), { maxLength: 3 }), fc.constantFrom('a', '*', '**'))
  .map(([segments, last]) => parsed([...segments, last].join('/')));

/** The definition of a match, as a regular expression. */
function naiveMatches(pattern: Pattern, key: string): boolean {
  const expression = pattern.text
    .split('/')
    .map((segment) => (segment === '**' ? '[^/]+(/[^/]+)*' : segment === '*' ? '[^/]+' : segment))
    .join('/');
  return new RegExp(`^${expression}$`).test(key);
}

describe('keys', () => {
  test.each([
    'a',
    'nodes/web1.example.com/ssh-key',
    'A/b_c~d@e:f=g-h',
    '...',
    'a/.b/..c',
    Array(16).fill('x').join('/'),
    'x'.repeat(128),
  ])('%s is a key', (key) => {
    expect(keyProblem(key)).toBeUndefined();
  });

  test.each([
    ['', /is empty/],
    ['/', /empty segment/],
    ['/a', /empty segment/],
    ['a/', /empty segment/],
    ['a//b', /empty segment/],
    ['.', /'\.' or '\.\.'/],
    ['a/../b', /'\.' or '\.\.'/],
    ['a/.', /'\.' or '\.\.'/],
    ['a b', /U\+0020/],
    ['a*', /'\*'/],
    ['a\u0000', /U\+0000/],
    ['ä', /U\+00E4/],
    ['а', /U\+0430/],
    ['a/\u{1F600}', /U\+1F600/],
    ['${node}', /'\$'/],
    [Array(17).fill('x').join('/'), /17 segments/],
    ['x'.repeat(129), /longer than 128/],
    [`${'x'.repeat(127)}/`.repeat(5), /longer than 512/],
  ])('%j is not a key, and the problem says why', (key, problem) => {
    expect(keyProblem(key)).toMatch(problem);
  });

  test('a text is a valid key if and only if it follows the grammar', async () => {
    const grammar = /^(?!.*(^|\/)\.{1,2}(\/|$))[A-Za-z0-9._~@:=-]{1,128}(\/[A-Za-z0-9._~@:=-]{1,128}){0,15}$/;
    const text = fc.string({ unit: fc.constantFrom('a', '.', '/', 'Z', '9', '*', 'ä', ' '), maxLength: 12 });
    await fc.assert(
      fc.property(text, (key) => {
        expect(keyProblem(key) === undefined).toBe(grammar.test(key));
        expect(isSegment(key)).toBe(grammar.test(key) && !key.includes('/'));
      }),
      { numRuns: 2000 },
    );
  });
});

describe('patterns', () => {
  test.each([
    '**/a',
    'a/**/b',
    'a*',
    'a/b*',
    '***',
    'a//b',
    '/a',
    'a/',
    '',
    '.',
    'a/${x}',
    'a/${',
    'a b',
    Array(17).fill('*').join('/'),
  ])('%j is not a pattern', (text) => {
    expect(parsePattern(text)).toMatchObject({ ok: false });
  });

  test.each(['a/x${node}', 'a/${node}x', '${}', '${Node}', '${a-b}', '${a}${b}', '${__proto__}'])(
    '%j has no valid variable',
    (text) => {
      expect(parsePattern(text, { variables: true })).toMatchObject({ ok: false });
    },
  );

  test.each([
    ['a/b', 'a/b', true],
    ['a/b/**', 'a/b/', false],
    ['a/*/c', 'a/', false],
    ['*', '', false],
    ['**', '', false],
  ])('%s has the literal prefix %j', (text, literalPrefix, exact) => {
    expect(parsed(text)).toMatchObject({ text, literalPrefix, exact });
  });

  test('a pattern matches the same keys as its regular expression', async () => {
    await fc.assert(
      fc.property(smallPattern, (pattern) => {
        for (const key of smallKeys) {
          expect(matches(pattern, key)).toBe(naiveMatches(pattern, key));
          if (matches(pattern, key)) expect(key.startsWith(pattern.literalPrefix)).toBe(true);
        }
      }),
    );
  });

  test('one pattern contains another if and only if it matches all keys of the other', async () => {
    await fc.assert(
      fc.property(smallPattern, smallPattern, (outer, inner) => {
        const all = smallKeys
          .filter((key) => naiveMatches(inner, key))
          .every((key) => naiveMatches(outer, key));
        expect(contains(outer, inner)).toBe(all);
      }),
      { numRuns: 1000 },
    );
  });

  test('two patterns overlap if and only if some key matches both', async () => {
    await fc.assert(
      fc.property(smallPattern, smallPattern, (one, other) => {
        const common = smallKeys.some((key) => naiveMatches(one, key) && naiveMatches(other, key));
        expect(overlaps(one, other)).toBe(common);
        expect(overlaps(other, one)).toBe(common);
      }),
      { numRuns: 1000 },
    );
  });

  test("'**' as the sixteenth segment means the same as '*', since a key has at most sixteen", () => {
    const head = Array(15).fill('a').join('/');
    expect(contains(parsed(`${head}/*`), parsed(`${head}/**`))).toBe(true);
  });

  test('pitfall 48: nodes/web1/** does not match keys of nodes/web10', () => {
    expect(matches(parsed('nodes/web1/**'), 'nodes/web10/key')).toBe(false);
    expect(matches(parsed('nodes/web1/**'), 'nodes/web1/key')).toBe(true);
    expect(matches(parsed('nodes/web1/**'), 'nodes/web1')).toBe(false);
  });

  test('upper and lower case are different', () => {
    expect(matches(parsed('nodes/Web1/*'), 'nodes/web1/a')).toBe(false);
  });

  test('matching, containing and overlapping refuse an unbound variable', () => {
    const open = parsed('a/${node}', true);
    expect(() => matches(open, 'a/b')).toThrow(/unbound/);
    expect(() => contains(open, parsed('a/b'))).toThrow(/unbound/);
    expect(() => overlaps(parsed('a/b'), open)).toThrow(/unbound/);
    expect(() => new SegmentTrie<number>().add(open, 1)).toThrow(/unbound/);
  });
});

describe('variables', () => {
  const open = parsed('nodes/${node}/**', true);

  test.each(['', '.', '..', '*', '**', 'a/b', '${node}', 'a b', 'ä', 'a*', 'x'.repeat(129)])(
    'pitfall 50: a variable cannot have the value %j',
    (value) => {
      expect(bindVariables(open, { node: value })).toBeUndefined();
    },
  );

  test('a variable without a value stays unbound, even if its name is a property that all objects inherit', () => {
    expect(bindVariables(open, {})).toBeUndefined();
    expect(bindVariables(parsed('${constructor}', true), {})).toBeUndefined();
  });

  // Promise: deny-by-default
  test('a value becomes one literal segment, and binding never makes a pattern match more keys', async () => {
    await fc.assert(
      fc.property(
        fc.string({ unit: fc.constantFrom('a', '*', '/', '.', '$', '{', '}', 'b'), maxLength: 5 }),
        (value) => {
          const bound = bindVariables(open, { node: value });
          if (!isSegment(value)) {
            expect(bound).toBeUndefined();
            return;
          }
          expect(bound?.segments[1]).toEqual({ kind: 'literal', text: value });
          if (bound === undefined) throw new Error('unreachable');
          expect(contains(widenVariables(open), bound)).toBe(true);
          expect(matches(bound, `nodes/${value}x/k`)).toBe(false);
          expect(matches(bound, `nodes/${value}/k`)).toBe(true);
        },
      ),
    );
  });
});

describe('the trie of segments', () => {
  const fewPatterns = ['a', 'a/b', 'a/b/a', 'a/*', 'a/**', '*', '*/b', '*/b/**', '**', 'b/a'].map((text) =>
    parsed(text),
  );
  const operation = fc.tuple(fc.boolean(), fc.constantFrom(...fewPatterns), fc.integer({ min: 0, max: 1 }));
  const fewKeys = ['a', 'b', 'a/b', 'b/a', 'a/b/a', 'b/b/a', 'a/z', 'z/b/z/z', 'z'];

  test('finds exactly the pairs whose pattern matches, after any additions and removals', async () => {
    await fc.assert(
      fc.property(
        fc.array(operation, { maxLength: 30, size: 'max' }),
        fc.constantFrom(...fewKeys),
        (operations, key) => {
          const trie = new SegmentTrie<number>();
          const model = new Map<string, { pattern: Pattern; value: number }>();
          for (const [add, pattern, value] of operations) {
            const name = `${pattern.text} ${value}`;
            expect(add ? trie.add(pattern, value) : trie.remove(pattern, value)).toBe(
              add !== model.has(name),
            );
            if (add) model.set(name, { pattern, value });
            else model.delete(name);
          }
          const found: number[] = [];
          trie.match(key, (value) => found.push(value));
          const expected = [...model.values()].filter(({ pattern }) => naiveMatches(pattern, key));
          expect(found.toSorted((a, b) => a - b)).toEqual(
            expected.map(({ value }) => value).toSorted((a, b) => a - b),
          );
          expect(trie.size).toBe(model.size);
        },
      ),
      { numRuns: 500 },
    );
  });

  test('an exact pattern finds its key', () => {
    const trie = new SegmentTrie<string>();
    trie.add(exactPattern('a/b'), 'x');
    const found: string[] = [];
    trie.match('a/b', (value) => found.push(value));
    trie.match('a/bb', (value) => found.push(value));
    expect(found).toEqual(['x']);
  });
});
