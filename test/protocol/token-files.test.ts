import { describe, expect, test } from 'vitest';
import { readTokenText } from '../../src/lib/text/index.ts';

const token = 'eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJ3ZWIxIn0.c2lnbmF0dXJl_-';

describe('a file with a token', () => {
  test.each([
    ['alone', token],
    ['with line ends', `\r\n${token}\r\n`],
    ['in UTF-16', Buffer.from(`\ufeff${token}\r\n`, 'utf16le')],
    ['with a byte-order mark', `\ufeff${token}`],
    ['in quotation marks', `"${token}"\n`],
    ['as in an HTTP header', `Bearer ${token}`],
    ['in several lines', token.replaceAll('.', '.\n')],
  ])('is read %s', (_what, content) => {
    expect(readTokenText(Buffer.from(content))).toBe(token);
  });

  test.each([
    ['nothing', '\n', 'is empty'],
    ['the answer of an issuer', `{"access_token":"${token}"}`, 'contains JSON'],
    ['a password', 'secret', 'has no token'],
    ['another encoding', Buffer.from('\xe4.b.c', 'latin1'), 'not UTF-8'],
  ])('with %s is refused, and never quoted', (_what, content, problem) => {
    const read = (): string => readTokenText(Buffer.from(content));
    expect(read).toThrow(problem);
    expect(read).not.toThrow(/secret|eyJ/);
  });
});
