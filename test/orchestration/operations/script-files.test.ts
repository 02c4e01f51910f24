import { expect, test } from 'vitest';
import { normalizeWindowsScript } from '../../../src/orchestration/operations/plans/script-files.ts';

const script = '#!/bin/sh\necho grün\n';
const withReturns = script.replaceAll('\n', '\r\n');

test.each([
  ['CR LF', Buffer.from(withReturns)],
  ['a byte-order mark', Buffer.from(`\uFEFF${script}`)],
  ['UTF-16', Buffer.from(`\uFEFF${withReturns}`, 'utf16le')],
  ['UTF-16 with the high byte first', Buffer.from(`\uFEFF${withReturns}`, 'utf16le').swap16()],
])('a script with %s becomes UTF-8 with LF', (_, saved) => {
  expect(normalizeWindowsScript('a.sh', saved)).toEqual(Buffer.from(script));
});

test('one in UTF-16 without a mark is refused', () => {
  expect(normalizeWindowsScript('a.sh', Buffer.from('#!/bin/sh\r\n', 'utf16le'))).toMatch(
    /^the script a.sh is not UTF-8 text .*: save it as UTF-8$/,
  );
});

test('one in another encoding keeps its characters', () => {
  expect(normalizeWindowsScript('a.sh', Buffer.from(withReturns, 'latin1'))).toEqual(
    Buffer.from(script, 'latin1'),
  );
});

test.each([
  ['a script with an archive behind it', '#!/bin/sh\nexit\n\x1F\x8B\r\n\0'],
  ['a script that prints CR LF', '#!/bin/sh\necho "a\r\n"\n'],
  ['a binary', '\x7FELF\x02\x01\x01\0\r\n'],
  ['an empty file', ''],
])('%s stays as it is', (_, text) => {
  const bytes = Buffer.from(text, 'latin1');
  expect(normalizeWindowsScript('a.sh', bytes)).toBe(bytes);
});
