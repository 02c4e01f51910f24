/** The relay stops reading a body as soon as it is too large. Each text here is broken off, which reading all of it would report. */
import { expect, test } from 'vitest';
import { limits } from '../../src/protocol/index.ts';
import { readWaitingRecord } from '../../src/protocol/waiting/index.ts';
import { parseExactly } from '../../src/relay/http/exact-json.ts';

const many = (item: (index: number) => string): string =>
  Array.from({ length: 200_000 }, (_, index) => item(index)).join();
const keys = many((index) => `"a/${index}"`);
const fields = many((index) => `"f${index}":1`);
const tooMany = { code: 'INVALID_ARGUMENT', message: expect.stringContaining('more than 131072') };

test.each([
  ['keys', `{"keys":[${keys}`, tooMany],
  ['fields', `{${fields}`, tooMany],
  ['keys after a value', `{"json":[1],"sealed_for":[${keys}`, tooMany],
  ['keys in an inner field json', `{"keys":{"json":[${keys}`, tooMany],
  ['strings in a value', `{"json":[${keys}`, { code: 'VALUE_TOO_LARGE' }],
  ['fields in a value', `{"json":{${fields}`, { code: 'VALUE_TOO_LARGE' }],
])('too many %s are refused before the end', (_, text, refusal) => {
  expect(() => parseExactly(text)).toThrow(expect.objectContaining(refusal));
});

test.each([
  ['numbers', [10, ...Array.from({ length: limits.valueBytesMax / 2 - 2 }, () => 0)]],
  ['text', 'a'.repeat(limits.valueBytesMax - 2)],
])('the largest value of %s is read, whatever its whitespace', (_, json) => {
  expect(JSON.stringify(json)).toHaveLength(limits.valueBytesMax);
  const body = JSON.stringify({ json, key: 'a/b' });
  expect(JSON.stringify(parseExactly(body.replaceAll(',', ', ')))).toBe(body);
});

test('a waiting record within its own limits is read', () => {
  const waits = Array.from({ length: 100 }, (_, index) => ({ sets: [[`a/${index}`]] }));
  const owes = Array.from({ length: 800 }, (_, index) => ({ key: `b/${index}`, after: [...waits.keys()] }));
  const body = JSON.stringify({ waits, owes });
  expect(readWaitingRecord(Buffer.from(body)).ok).toBe(true);
  expect(JSON.stringify(parseExactly(body))).toBe(body);
});
