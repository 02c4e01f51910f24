import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { rubyMatcher } from '../../../../src/orchestration/plans/model/types/ruby-regexp.ts';
import { shapeOfPattern } from '../../../../src/orchestration/plans/analysis/proof/patterns.ts';
import { shortOrLong } from '../../../support/length.ts';

const letters = ['a', 'A', '1', '-', ';', '\n', 'é'];
const longer = (texts: readonly string[]): string[] =>
  texts.flatMap((text) => letters.map((one) => text + one));
const texts = ['', ...letters, ...longer(letters), ...longer(longer(letters))];

const atoms = String.raw`a 1 - ; é . \d \w \W \S \h \n \x3b \u00e9 \b ^ $ \A \z \Z [a-z] [^a] [!-@] [\w-] [[:alpha:]] \p{L} (?i) \1`;

const { expression } = fc.letrec<{ expression: string }>((tie) => ({
  expression: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(...atoms.split(' ')),
    fc
      .tuple(tie('expression'), fc.constantFrom('', '', '|'), tie('expression'))
      .map((parts) => parts.join('')),
    fc
      .tuple(
        fc.constantFrom('(', '(?:', '(?=', '(?!', '(?i:', '(?m:'),
        tie('expression'),
        fc.constantFrom(')', ')', ')*', ')+', ')??', '){0,2}', '){2}', '){,1}'),
      )
      .map((parts) => parts.join('')),
  ),
}));

test('no string that a pattern accepts has a character outside the shape of the pattern', async () => {
  let bounded = 0;
  const pattern = fc.tuple(
    fc.constantFrom('\\A', '\\A', '^', ''),
    expression,
    fc.constantFrom('\\z', '\\z', '$', ''),
  );
  await fc.assert(
    fc.property(pattern, (parts) => {
      const source = parts.join('');
      const matches = rubyMatcher(source);
      const shape = typeof matches === 'string' ? undefined : shapeOfPattern(source);
      if (typeof matches === 'string' || shape === undefined) return;
      bounded += 1;
      const isOutside = (text: string): boolean => {
        const [first, ...rest] = Array.from(text.replaceAll('é', '\u0080'));
        if (first === undefined) return !shape.canBeEmpty;
        return !shape.first.has(first) || [first, ...rest].some((one) => !shape.characters.has(one));
      };
      expect(texts.filter((text) => matches(text) && isOutside(text))).toEqual([]);
    }),
    { numRuns: shortOrLong(1500, 100_000) },
  );
  expect(bounded).toBeGreaterThan(200);
});
