/** What is kept of what a task prints, however it comes out of the pipe. */
import { fc, test } from '@fast-check/vitest';
import { expect } from 'vitest';
import { TaskOutput } from '../../src/relay/orders/task-output.ts';

const kept = (printed: string, partLength: number): string => {
  const parts: Uint8Array[] = [];
  const output = new TaskOutput((bytes) => parts.push(bytes));
  for (let at = 0; at < printed.length; at += partLength)
    output.take(Buffer.from(printed.slice(at, at + partLength)));
  output.end();
  return Buffer.concat(parts).toString();
};

const sensitive = '"_sensitive":{"key":"only-for-me"}';

test.each([
  ['behind a line of text', `warning\n{"id":7,${sensitive}}`],
  ['before a line of text', `{"id":7,${sensitive}}\ndone`],
  ['that ends too early', `{"id":7,${sensitive}`],
  ['with a member twice', `{"id":7,"id":7,${sensitive}}`],
  ['that is too deep', `{"id":7,"a":${'['.repeat(70)}${']'.repeat(70)},${sensitive}}`],
])('of an object %s, nothing is kept from its sensitive part on', (_, printed) => {
  for (const partLength of [1, 2, 5, 11, 1000]) {
    const [before, note] = kept(printed, partLength).split('\n(the rest is not kept');
    expect(before).toBe(printed.slice(0, printed.indexOf(sensitive)));
    expect(note).not.toContain('only-for-me');
  }
});

test.each([2, 5])('nothing sensitive is kept of an object of %i MiB', (mebibytes) => {
  const text = kept(`{"a":"${'a'.repeat(mebibytes * 1024 * 1024)}",${sensitive}}`, 65_536);
  expect([text.length > mebibytes * 1024 * 1024, text.includes('only-for-me')]).toEqual([true, false]);
});

test.prop([
  fc.array(fc.constantFrom('"', '"_sens', 'itive ', '_', 'a', '\n')),
  fc.integer({ min: 1, max: 20 }),
])('any other text is kept whole', (pieces, partLength) => {
  const printed = pieces.join('');
  expect(kept(printed, partLength)).toBe(printed);
});
