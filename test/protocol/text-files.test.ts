import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text as textOfStream } from 'node:stream/consumers';
import { describe, expect, test } from 'vitest';
import { decodeTextFile, decodeTextStream, encodingProblem, readTextFile } from '../../src/lib/text/index.ts';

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
    ['Windows line ends', Buffer.from(text.replaceAll('\n', '\r\n'))],
    ['old Mac line ends', Buffer.from(text.replaceAll('\n', '\r'))],
  ])('is read as %s', (_what, bytes) => {
    expect(decodeTextFile(bytes)).toBe(text);
  });

  test('is the same wherever its pieces end', async () => {
    const content = 'key,grü\0ße\n';
    const bytes = Buffer.from(content);
    for (let end = 1; end < bytes.length; end += 1) {
      const pieces = Readable.from([bytes.subarray(0, end), bytes.subarray(end)]);
      expect(await textOfStream(decodeTextStream(pieces))).toBe(content);
    }
  });

  test.each([
    ['Latin-1', Buffer.from(text, 'latin1'), 'is not UTF-8 text: '],
    ['UTF-16LE without a mark', Buffer.from('a: 1\n', 'utf16le'), 'without a byte order mark'],
    ['UTF-16BE without a mark', Buffer.from('a: 1\n', 'utf16le').swap16(), 'without a byte order mark'],
    ['UTF-32', Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 'is not UTF-8 text'],
    ['a compressed file', Buffer.from([0x1f, 0x8b, 8, 0]), 'compressed'],
    ['a certificate as DER', Buffer.from([0x30, 0x82, 1, 0, 3]), 'binary'],
  ])('is refused as %s, with advice', (_what, bytes, problem) => {
    expect(decodeTextFile(bytes)).toBeUndefined();
    expect(encodingProblem(bytes)).toContain(problem);
    expect(encodingProblem(bytes)).toMatch(/save it as UTF-8$/);
  });

  test('may have invalid bytes if it is read leniently, but may not be UTF-16 without a mark', ({
    onTestFinished,
  }) => {
    const directory = mkdtempSync(join(tmpdir(), 'futurestore-text-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const file = join(directory, 'ca.pem');
    writeFileSync(file, 'ü\nPEM', 'latin1');
    expect(readTextFile(file, { isLenient: true })).toBe('\ufffd\nPEM');
    writeFileSync(file, 'PEM', 'utf16le');
    expect(() => readTextFile(file, { isLenient: true })).toThrow('save it as UTF-8');
  });
});
