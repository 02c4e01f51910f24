import { describe, expect, test } from 'vitest';
import { readWaitingRecord, recordLimits, writeWaitingRecord } from '../../../src/protocol/waiting/index.ts';
import type { WaitingRecord } from '../../../src/protocol/waiting/index.ts';

const read = (json: unknown) =>
  readWaitingRecord(Buffer.from(typeof json === 'string' ? json : JSON.stringify(json)));

const wait = { sets: [['a']] };
const manyKeys = Array<string>(129).fill('a');

describe('a waiting record', () => {
  test('is read as it is described', () => {
    expect(
      read({
        run: '7f',
        waits: [
          {
            sets: [['nodes/db1/out/x'], ['nodes/db2/out/x', 'nodes/db2/out/y']],
            at_least: 1,
            least_generation: 2,
            what: 'File[/etc/a]',
            file: '/etc/puppet/site.pp',
            line: 12,
          },
          { pattern: 'nodes/*/out/web/address', at_least: 10, what: 'Service[haproxy]' },
        ],
        owes: [{ key: 'nodes/web1/out/y', what: 'Exec[y]', line: 20, after: [0] }],
      }),
    ).toEqual({
      ok: true,
      record: {
        run: '7f',
        waits: [
          {
            kind: 'sets',
            sets: [['nodes/db1/out/x'], ['nodes/db2/out/x', 'nodes/db2/out/y']],
            atLeast: 1,
            leastGeneration: 2,
            what: 'File[/etc/a]',
            file: '/etc/puppet/site.pp',
            line: 12,
          },
          { kind: 'pattern', pattern: 'nodes/*/out/web/address', atLeast: 10, what: 'Service[haproxy]' },
        ],
        owes: [{ key: 'nodes/web1/out/y', what: 'Exec[y]', line: 20, after: [0] }],
      },
    });
  });

  test('says which waits have a default', () => {
    const record: WaitingRecord = { waits: [{ kind: 'sets', sets: [['a']], hasDefault: true }], owes: [] };
    expect(read({ waits: [{ ...wait, has_default: true }] })).toEqual({ ok: true, record });
    expect(readWaitingRecord(writeWaitingRecord(record))).toEqual({ ok: true, record });
  });

  test('may have fields of later versions, and null for none', () => {
    expect(read({ waits: [{ ...wait, mood: 1, what: null }], owes: null, since: {} })).toEqual({
      ok: true,
      record: { waits: [{ kind: 'sets', sets: [['a']] }], owes: [] },
    });
  });

  test.each([
    ['[]', 'the record must be an object'],
    ['{', 'the record is not JSON: expected the name of a member at offset 1'],
    [{}, 'waits must be a list'],
    [{ waits: [] }, 'waits must not be empty'],
    [{ waits: Array.from({ length: 1025 }, () => wait) }, 'waits has 1025 items, more than 1024'],
    [{ run: 'a/b', waits: [wait] }, 'run must be one segment of a key'],
    [{ waits: [{}] }, 'waits[0] must have either sets or a pattern'],
    [{ waits: [{ ...wait, pattern: '*' }] }, 'waits[0] must have either sets or a pattern'],
    [{ waits: [{ sets: [] }] }, 'waits[0].sets must not be empty'],
    [{ waits: [{ sets: [[]] }] }, 'waits[0].sets[0] must not be empty'],
    [
      { waits: [{ sets: [['a', 'b//c']] }] },
      "waits[0].sets[0][1] has an empty segment (a leading, trailing or doubled '/')",
    ],
    [{ waits: [{ sets: [manyKeys, manyKeys] }] }, 'waits[0].sets have 258 keys in total, more than 256'],
    [{ waits: [{ ...wait, at_least: 2 }] }, 'waits[0].at_least must be a whole number from 1 to 1'],
    [{ waits: [{ pattern: 'a', at_least: 0 }] }, 'waits[0].at_least must be a whole number of at least 1'],
    [
      { waits: [{ pattern: '**/a' }] },
      "waits[0].pattern has '**' before its last segment: '**' must be the last one",
    ],
    [
      { waits: [{ ...wait, least_generation: 1.5 }] },
      'waits[0].least_generation must be a whole number of at least 0',
    ],
    [{ waits: [{ ...wait, what: 1 }] }, 'waits[0].what must be a string'],
    [{ waits: [wait], owes: [{}] }, 'owes[0].key must be a string'],
    [
      { waits: [wait], owes: [{ key: 'k', after: [1] }] },
      'owes[0].after[0] must be a whole number from 0 to 0',
    ],
  ])('is refused with what is wrong: %j', (json, problem) => {
    expect(read(json)).toEqual({ ok: false, problem });
  });

  test('is refused if it is too large, or not UTF-8', () => {
    const problemOf = (value: Uint8Array) => {
      const result = readWaitingRecord(value);
      return result.ok ? undefined : result.problem;
    };
    expect(problemOf(new Uint8Array(recordLimits.bytesMax + 1))).toBe(
      'the record has 262145 bytes, more than 262144',
    );
    expect(problemOf(Buffer.from([0xff]))).toBe('the record is not UTF-8');
  });

  test('keeps the beginning and the end of a long text', () => {
    const result = read({ waits: [{ ...wait, what: `Exec[${'x'.repeat(9000)}]` }] });
    const what = result.ok ? result.record.waits[0]?.what : undefined;
    expect(what).toMatch(/^Exec\[x+…x+\]$/);
    expect(what).toHaveLength(255);
  });

  test('is written so that it is read as the same', () => {
    const record: WaitingRecord = {
      run: 'r',
      waits: [
        { kind: 'sets', sets: [['a'], ['b']], atLeast: 2, what: 'File["\u0000"]', file: 'a.pp', line: 1 },
        { kind: 'pattern', pattern: 'a/*', leastGeneration: 3 },
      ],
      owes: [{ key: 'c', after: [1] }, { key: 'd' }],
    };
    expect(readWaitingRecord(writeWaitingRecord(record))).toEqual({ ok: true, record });
  });

  test('is not written if it would be unreadable', () => {
    expect(() => writeWaitingRecord({ waits: [], owes: [] })).toThrow(
      'The waiting record is invalid: waits must not be empty',
    );
  });
});
