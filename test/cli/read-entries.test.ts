/** The files that import accepts, and what it says about the others. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { entryOf, settlementOf, type Entry } from '../../src/cli/bulk/entries.ts';
import { BadLine } from '../../src/cli/bulk/object-splitter.ts';
import { readEntries } from '../../src/cli/bulk/read-entries.ts';
import { printableJson } from '../../src/lib/text/index.ts';
import { future } from './support/command.ts';

async function* inPieces(bytes: Buffer, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield await Promise.resolve(bytes.subarray(at, at + size));
}

const read = async (file: string | Buffer, pieceSize = 65_536): Promise<Entry[]> => {
  const entries: Entry[] = [];
  for await (const group of readEntries(inPieces(Buffer.from(file), pieceSize), 2))
    entries.push(...group.map(({ entry }) => entry));
  return entries;
};

const problemOf = (file: string | Buffer, pieceSize?: number): Promise<string> =>
  read(file, pieceSize).then(
    () => 'accepted',
    (error: Error) => (error instanceof BadLine ? `${error.line}: ${error.message}` : error.message),
  );

const entries: readonly Entry[] = [
  { key: 'a', value: 'grüß 🙂 "}]\\\r\n', sensitive: true },
  { key: 'b', valueBase64: '/wA=', contentType: 'image/png', expiresAt: '2030-01-01T00:00:00+02:00' },
  { key: 'c', rejection: { code: 'BROKEN', message: 'no {' } },
];
const lines = entries.map((entry) => JSON.stringify(entry));
const exported = `[\n${lines.join(',\n')}\n]\n`;
const windows = `\ufeff${exported.replaceAll('\n', '\r\n')}`;

test.each<[string, string | Buffer]>([
  ['an export', exported],
  ['CRLF and a byte order mark', windows],
  ['CR', exported.replaceAll('\n', '\r')],
  ['UTF-16 from PowerShell', Buffer.from(windows, 'utf16le')],
  ['UTF-16, big endian', Buffer.from(windows, 'utf16le').swap16()],
  ['jq .', JSON.stringify(entries, undefined, 2)],
  ['jq -c .', JSON.stringify(entries)],
  ['jq .[]', entries.map((entry) => JSON.stringify(entry, undefined, '\t')).join('\n')],
  ['jq -c .[]', lines.join('\n')],
  ["jq's null for a missing field", JSON.stringify(entries.map((entry) => ({ value: null, ...entry })))],
  ['lines from grep', `${lines.join(',\n')},\n`],
  ['a removed last line', `[\n${lines.join(',\n')},\n]`],
  ['joined files', lines.map((line) => `\ufeff[${line}]\n`).join('')],
])('reads %s, wherever a pipe splits it', async (_, file) => {
  for (const pieceSize of [1, 3, 65_536]) expect(await read(file, pieceSize)).toEqual(entries);
});

test('refuses an export that was cut off anywhere', async () => {
  const bytes = Buffer.from(exported.trimEnd());
  for (let length = 0; length < bytes.length; length += 1)
    expect(await problemOf(bytes.subarray(0, length)), `${length} bytes`).not.toBe('accepted');
});

test('any bytes survive the round trip', async () => {
  const text = fc.string({ unit: 'binary' }).map((one) => Buffer.from(`\ufeff${one}`));
  await fc.assert(
    fc.property(fc.oneof(fc.uint8Array(), text), async (value) => {
      const [entry] = await read(printableJson(entryOf(future('a', { value }), false)), 5);
      expect(entry && settlementOf(entry)).toMatchObject({ value: Buffer.from(value) });
    }),
  );
});

describe('a bad entry is named by its line, and never quoted', () => {
  test.each([
    ['{"key":"x","value":"hunter2",}', 'not valid JSON'],
    ['{"key":"x","value":hunter2}', 'not valid JSON'],
    ['{"key":"x","value":"hunter2","value":"b"}', 'not valid JSON'],
    ['{"key":"x","value":"hunter2}', 'no closing quote'],
    ['{"key":"x","value":"hunter2"', 'not valid JSON'],
    ['x=hunter2', 'expected a JSON object'],
    ['{"key":"hunter2 \\u001b","value":"b"}', 'key has the character U\\+0020'],
    ['{"value":"hunter2"}', 'has no key'],
    ['{"key":"x"}', 'x needs exactly one of value'],
    ['{"key":"x","value":"hunter2","valueBase64":""}', 'x needs exactly one of value'],
    ['{"key":"x","value":{"password":"hunter2"}}', 'value must be a string'],
    ['{"key":"x","value":"hunter2\\ud800"}', 'not valid Unicode'],
    ['{"key":"x","valueBase64":"hunter2!"}', 'not base64'],
    ['{"key":"x","value":"hunter2","sensitve":true}', 'did you mean sensitive'],
    ['{"key":"x","value":"hunter2","sensitive":"true"}', 'true or false'],
    ['{"key":"x","value":"hunter2","expiresAt":"2030-01-01T00:00:00"}', 'with its zone'],
    ['{"key":"x","value":"hunter2","expiresAt":"2030-02-30T00:00:00Z"}', 'with its zone'],
    ['{"key":"x","value":"hunter2","contentType":""}', 'content_type'],
    ['{"key":"x","rejection":{"code":"lower","message":""}}', 'reject.code'],
    ['{"key":"a","value":"hunter2"}', 'a is in the file twice'],
  ])('%s', async (bad, expected) => {
    const problem = await problemOf(`[\r\n${lines[0]},\r\n${bad},\r\n${lines[1]}\r\n]\r\n`, 7);
    expect(problem).toMatch(
      new RegExp(`^3: .*${expected}|^4: the entry that starts in line 3 .*${expected}`),
    );
    expect(problem).not.toContain('hunter2');
  });

  test('a value of 1 MiB is accepted even if all of it is escaped, and a larger one is not', async () => {
    const file = (bytes: number): string => JSON.stringify({ key: 'x', value: '\u0001'.repeat(bytes) });
    expect(await problemOf(file(2 ** 20))).toBe('accepted');
    expect(await problemOf(file(2 ** 20 + 1))).toContain('1048577 bytes');
    expect(await problemOf(file(2 ** 21))).toContain('too long');
  });

  test('a key that is repeated thousands of lines later', async () => {
    const many = Array.from({ length: 3000 }, (_, number) => `{"key":"k${number % 2999}","value":""}`);
    expect(await problemOf(many.join('\n'))).toMatch(/^3000: k0 is in the file twice/);
  });

  test('Latin-1', async () => {
    const file = Buffer.concat([
      Buffer.from(`${lines.join('\n')}\n`),
      Buffer.from('{"key":"x","value":"ü"}\n', 'latin1'),
    ]);
    for (const pieceSize of [1, 23, 65_536])
      expect(await problemOf(file, pieceSize)).toContain('not UTF-8 text');
  });

  test('UTF-16 without a mark', async () => {
    for (const pieceSize of [1, 65_536])
      expect(await problemOf(Buffer.from(exported, 'utf16le'), pieceSize)).toContain(
        'without a byte order mark',
      );
  });
});
