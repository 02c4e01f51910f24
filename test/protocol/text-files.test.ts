import { describe, expect, test } from 'vitest';
import { decodeTextFile, encodingProblem } from '../../src/lib/text/index.ts';

const text = 'endpoints:\n  - grüße\n';
const utf16 = (order: 'le' | 'be', mark: string): Buffer => {
  const bytes = Buffer.from(mark + text, 'utf16le');
  return order === 'le' ? bytes : bytes.swap16();
};

describe('a text file', () => {
  test.each([
    ['UTF-8', Buffer.from(text)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\ufeff${text}`)],
    ['UTF-16LE', utf16('le', '\ufeff')],
    ['UTF-16BE', utf16('be', '\ufeff')],
    ['UTF-16LE without a mark', utf16('le', '')],
    ['UTF-16BE without a mark', utf16('be', '')],
    ['Windows line ends', Buffer.from(text.replaceAll('\n', '\r\n'))],
    ['old Mac line ends', Buffer.from(text.replaceAll('\n', '\r'))],
  ])('is read as %s', (_what, bytes) => {
    expect(decodeTextFile(bytes)).toBe(text);
  });

  test.each([
    [
      'another encoding',
      Buffer.from(`a: 1\n${text}`, 'latin1'),
      'is not UTF-8 text (see line 3): save it as UTF-8',
    ],
    ['a compressed file', Buffer.from([0x1f, 0x8b, 8, 0]), 'is compressed: unpack it'],
    ['a binary file', Buffer.from([1, 2, 0, 0, 0xff]), 'is a binary file, but text is required'],
    ['a certificate as DER', Buffer.from([0x30, 0x82, 1, 2, 3]), 'convert it to PEM with openssl'],
  ])('is not guessed in %s, and the cause is reported', (_what, bytes, problem) => {
    expect(decodeTextFile(bytes)).toBeUndefined();
    expect(encodingProblem(bytes)).toContain(problem);
  });
});
