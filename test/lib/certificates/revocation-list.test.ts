import 'reflect-metadata';
import { X509Certificate } from 'node:crypto';
import { fc, test } from '@fast-check/vitest';
import * as x509 from '@peculiar/x509';
import { describe, expect } from 'vitest';
import { RevocationList, revocationListsIn } from '../../../src/lib/certificates/index.ts';
import { parseAuthorities } from '../../../src/store/gateway/identity/authorities.ts';
import { readRevocationLists } from '../../../src/store/gateway/identity/revocation-lists.ts';
import { extensions, makePki, nowMs } from './pki.ts';
import type { ListShape } from './pki.ts';

const pkiWith = (list: ListShape) => makePki({ list, rootList: { missing: true }, trusted: 'intermediate' });
const derOf = (pem: string): Buffer => Buffer.from(pem.replaceAll(/-----[^-]+-----/g, ''), 'base64');

describe('a revocation list', () => {
  const shapes = fc.record({
    // From 1950 to 2084: both forms of time.
    from: fc.integer({ min: -29_000, max: 20_000 }),
    until: fc.integer({ min: -29_000, max: 20_000 }),
    revoked: fc.array(
      fc
        .bigInt({ min: 0n, max: 2n ** 140n })
        .map((number) => `01${number.toString(16).replace(/^(.(..)*)$/, '0$1')}`),
    ),
    extensions: fc.subarray([extensions.unknown(true), extensions.onlyLeaves]),
    version1: fc.boolean(),
  });

  test.prop([shapes], { numRuns: 50 })('has the fields that @peculiar/x509 reads', (shape) => {
    const pem = pkiWith(shape).lists;
    const [ours, theirs] = [new RevocationList(pem), new x509.X509Crl(pem)];
    expect([ours.issuer, ours.fromMs, ours.untilMs]).toEqual([
      theirs.issuer,
      theirs.thisUpdate.getTime(),
      theirs.nextUpdate?.getTime(),
    ]);
    expect([...ours.serials()]).toEqual(
      theirs.entries.map(({ serialNumber }) => serialNumber.replace(/^0/, '')),
    );
    expect(ours.extensions.map(({ oid, critical }) => [oid, critical])).toEqual(
      theirs.extensions.map(({ type, critical }) => [type, critical]),
    );
  });

  test('with any byte changed is damaged, has a wrong signature, or says the same', () => {
    const { lists, intermediate } = pkiWith({ revoked: ['07', '0123'] });
    const authority = new X509Certificate(intermediate);
    const contentOf = (der: Buffer): string => {
      try {
        const list = new RevocationList(der.toString('base64'));
        return list.isSignedBy(authority) === true
          ? [list.fromMs, list.untilMs, ...list.serials()].join()
          : 'unsigned';
      } catch {
        return 'damaged';
      }
    };
    const der = derOf(lists);
    const outcomes = [...der.keys()].flatMap((changed) =>
      [0x01, 0x80].map((bit) =>
        contentOf(Buffer.from(der.map((byte, at) => (at === changed ? byte ^ bit : byte)))),
      ),
    );
    expect(contentOf(der)).toMatch(/,7,123$/);
    expect(new Set([contentOf(der), ...outcomes])).toEqual(new Set([contentOf(der), 'damaged', 'unsigned']));
  });

  test('that is cut off anywhere is an error, and never an empty list', () => {
    const { lists } = pkiWith({ revoked: ['07'] });
    const end = lists.search(/.=*\n-----END/) - 1;
    for (let length = lists.indexOf('\n'); length < end; length += 1)
      expect(() => revocationListsIn(lists.slice(0, length))).toThrow(Error);
  });
});

describe('a server', () => {
  const read = (count: number) => {
    const revoked = Array.from({ length: count }, (_, at) => `4${at.toString(16).padStart(31, '0')}`);
    const { lists: text, trusted } = pkiWith({ revoked });
    return readRevocationLists({
      text,
      source: 'crl.pem',
      authorities: parseAuthorities('puppet', trusted),
      wallMs: nowMs,
    });
  };

  test('reads 60,000 entries with reasons and 16-byte serial numbers, and runs other work meanwhile', async () => {
    let iterations = 0;
    let next = setImmediate(function count() {
      iterations += 1;
      next = setImmediate(count);
    });
    const [list] = (await read(60_000).finally(() => clearImmediate(next))).values();
    expect(list?.serials.size).toBe(60_000);
    expect(iterations).toBeGreaterThan(10);
  });

  test('refuses a file of more than 4 MiB', async () => {
    const file = { text: ' '.repeat(4 * 1024 * 1024 + 1), source: 'crl.pem', authorities: [], wallMs: nowMs };
    await expect(readRevocationLists(file)).rejects.toThrow(
      'crl.pem has 4194305 characters, but at most 4194304',
    );
  });
});
