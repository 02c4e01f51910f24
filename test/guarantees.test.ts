/**
 * Every promise on the manual's two pages of guarantees has a test, and every known failure of test/known-failures.md has one.
 *
 * A promise is a heading of the third level. The test that holds it has a comment with the heading's anchor on the line above:
 * `// Promise: settled-once`. A test for a known failure says `pitfall` and the failure's number in its title.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { anchorOf, proseOf } from './support/markdown.ts';

const root = join(import.meta.dirname, '..');
const thisFile = fileURLToPath(import.meta.url);

interface Tags {
  /** The promises that are named above a test. */
  readonly promises: readonly string[];
  /** Lines that look like a tag and hold nothing. */
  readonly problems: readonly string[];
}

const tag = /^\s*\/\/ Promise: ([a-z0-9-]+)$/;
const nearlyTag = /\/[/*]+\s*promises?\s*:/i;

/** The names under which a file imports vitest's functions: `test`, `describe`, and for properties often `property`. */
const testFunctionsOf = (text: string): string[] =>
  [...text.matchAll(/import \{([^}]*)\} from '(?:vitest|@fast-check\/vitest)'/g)]
    .flatMap(([, names = '']) => names.split(','))
    .map((name) => name.trim().split(/ as /))
    .filter(([imported = '']) => ['test', 'it', 'describe'].includes(imported))
    .map(([imported = '', local = imported]) => local);

const tagsOf = (text: string): Tags => {
  const promises: string[] = [];
  const problems: string[] = [];
  const beginsTest = new RegExp(
    `^\\s*(?:${testFunctionsOf(text).join('|') || '(?!)'})\\b(?!\\.(?:skip|todo|fails)\\b)[.(]`,
  );
  const lines = text.split('\n');
  for (const [at, line] of lines.entries()) {
    if (!nearlyTag.test(line)) continue;
    const promise = tag.exec(line)?.[1];
    const below = lines.slice(at + 1).find((next) => !tag.test(next)) ?? '';
    if (promise === undefined) problems.push(`line ${at + 1} is no tag: ${line.trim()}`);
    else if (!beginsTest.test(below))
      problems.push(`line ${at + 1} is not right above a test that runs: ${line.trim()}`);
    else promises.push(promise);
  }
  return { promises, problems };
};

const promisesOf = (page: string): string[] =>
  [...proseOf(page).matchAll(/^### +(.+?) *$/gm)].map(([, heading = '']) => anchorOf(heading));

const failuresOf = (page: string): number[] =>
  [...page.matchAll(/^\| (\d+) \|/gm)].map(([, number]) => Number(number));

/** The numbers in titles such as 'pitfall 5: …' and 'pitfalls 32 and 44: …'. */
const pitfallsOf = (text: string): number[] =>
  [...text.matchAll(/['"`]pitfalls? (\d+)(?: and (\d+))?: /g)].flatMap(([, ...numbers]) =>
    numbers.filter((number) => number !== undefined).map(Number),
  );

describe('the guarantees', () => {
  const files = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !name.split(sep).includes('node_modules'))
    .map((name) => join(root, 'test', name))
    .filter((path) => path !== thisFile)
    .map((path) => ({ path, text: readFileSync(path, 'utf8') }));
  const pages = ['guarantees.md', 'orchestration-guarantees.md'].map((name) =>
    promisesOf(readFileSync(join(root, 'docs', 'reference', name), 'utf8')),
  );
  const promises = pages.flat();
  const tagged = files.flatMap(({ text }) => tagsOf(text).promises);

  test('have different names', () => {
    for (const page of pages) expect(page.length).toBeGreaterThan(30);
    expect(promises.filter((promise, at) => promises.indexOf(promise) !== at)).toEqual([]);
  });

  test('each have a test', () => {
    expect(promises.filter((promise) => !tagged.includes(promise))).toEqual([]);
  });

  test('are all there that tests name, and each tag is right above a test', () => {
    expect(tagged.filter((promise) => !promises.includes(promise))).toEqual([]);
    expect(
      files.flatMap(({ path, text }) => tagsOf(text).problems.map((problem) => `${path}: ${problem}`)),
    ).toEqual([]);
  });

  test('against known failures of other systems each have a test, and each such test has its row', () => {
    const known = failuresOf(readFileSync(join(root, 'test', 'known-failures.md'), 'utf8'));
    const tested = new Set(files.flatMap(({ text }) => pitfallsOf(text)));
    expect(known).toEqual(known.map((_, at) => at + 1));
    expect(known.filter((number) => !tested.has(number))).toEqual([]);
    expect([...tested].filter((number) => !known.includes(number))).toEqual([]);
  });
});

describe('what reads them', () => {
  const head = "import { describe, test as law } from 'vitest';";

  test('finds tags above tests, also several above one', () => {
    const text = [
      head,
      '// Promise: a-b',
      '// Promise: c',
      "law.each([1])('%i', f);",
      '  // Promise: d',
      "  describe('e', f);",
    ];
    expect(tagsOf(text.join('\n'))).toEqual({ promises: ['a-b', 'c', 'd'], problems: [] });
  });

  test.each([
    ['above nothing', '// Promise: a', ''],
    ['above a test that is skipped', '// Promise: a', "law.skip('b', f);"],
    ['above a function of another name', '// Promise: a', "test('b', f);"],
    ['above a comment', '// Promise: a', '// law(f)'],
    ['written in another way', '// promise: a', "law('b', f);"],
    ['with a name that is none', '// Promise: a b', "law('b', f);"],
  ])('complains of a tag %s', (_what, ...lines) => {
    expect(tagsOf([head, ...lines].join('\n'))).toEqual({
      promises: [],
      problems: [expect.stringContaining('line 2')],
    });
  });

  test('finds the numbers of known failures in titles only', () => {
    expect(pitfallsOf("test('pitfalls 32 and 44: a', f); test(`pitfall 5: b`, f); // pitfall 6: c")).toEqual([
      32, 44, 5,
    ]);
  });
});
