import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { defaultContentType, type Future } from '../../../src/protocol/index.ts';
import { decodeKeyRecord, encodeKeyRecord } from '../../../src/store/state/records/key-record-codec.ts';
import { KeyRecord } from '../../../src/store/state/records/key-record.ts';
import { charactersAt, compareTexts } from '../../../src/store/state/indexes/row-keys.ts';
import { decodePlainFuture, decodeStoredFuture } from '../../../src/store/state/records/stored-future.ts';
import {
  compareStoredKey,
  hasStoredKey,
  storedCharactersAt,
  storedKeyOf,
} from '../../../src/store/state/records/stored-key.ts';

const number = fc.oneof(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: 2 ** 53 - 1 }));
const name = fc.oneof(fc.constantFrom('puppet:web1', 'puppet:é', 'puppet:Ã©'), fc.string({ minLength: 1 }));
const key = fc.constantFrom(1, 127, 128, 512).map((length) => `/${'a'.repeat(99)}`.repeat(6).slice(-length));

const resolved = fc.record(
  {
    state: fc.constant('resolved' as const),
    value: fc.uint8Array({ maxLength: 300 }),
    contentType: fc.constantFrom('', defaultContentType, 'application/json'),
    sensitive: fc.boolean(),
    expiresAtMs: number,
  },
  { requiredKeys: ['state', 'value', 'contentType', 'sensitive'] },
);
const rejected = fc.record(
  {
    state: fc.constant('rejected' as const),
    rejection: fc.record({ code: fc.string(), message: fc.string() }),
    contentType: fc.constant(''),
    sensitive: fc.constant(false),
    expiresAtMs: number,
  },
  { requiredKeys: ['state', 'rejection', 'contentType', 'sensitive'] },
);
const pending = fc.record(
  {
    state: fc.constant('pending' as const),
    contentType: fc.constant(''),
    sensitive: fc.constant(false),
    deadlineAtMs: number,
  },
  { requiredKeys: ['state', 'contentType', 'sensitive'] },
);

test('a future is read from memory as it was written, and usually its value is not copied', async () => {
  const facts = fc.record({ key, generation: number, revision: number, producer: name, changedAtMs: number });
  const rest = fc.record({ createdRevision: number, payer: fc.option(name, { nil: undefined }) });
  await fc.assert(
    fc.property(
      facts,
      fc.oneof(resolved, rejected, pending),
      rest,
      fc.nat(9),
      (common, own, more, before) => {
        const future: Future = { ...common, ...own };
        const record = new KeyRecord(common.key, 0);
        record.future = future;
        record.createdRevision = Math.min(more.createdRevision, common.revision);
        record.payer = own.state === 'pending' ? undefined : more.payer;
        const written = encodeKeyRecord(record);
        const bytes = Buffer.concat([Buffer.alloc(before, 255), written, Buffer.alloc(2, 255)]);
        const place = { bytes, from: before, to: before + written.length };
        expect(storedKeyOf(place)).toBe(common.key);
        expect(hasStoredKey(place, common.key)).toBe(true);
        expect(hasStoredKey(place, `${common.key.slice(1)}x`)).toBe(false);
        const read = decodeStoredFuture(place);
        const { createdRevision, payer } = record;
        expect(read).toEqual({ future, createdRevision, payer });
        const isUsual = payer === undefined && /^[ -~]+$/.test(common.producer);
        if (own.state === 'resolved' && isUsual) expect(read.future.value?.buffer).toBe(bytes.buffer);
        // The same as what is read from disk.
        const loaded = decodeKeyRecord(`f/${common.key}`, written);
        expect(loaded).toMatchObject({ future: read.future, createdRevision, payer });
      },
    ),
    { numRuns: 500 },
  );
});

test('a record with numbers that are never written so is left to the general reader', () => {
  const record = new KeyRecord('a', 0);
  record.future = {
    key: 'a',
    generation: 1,
    state: 'resolved',
    revision: 1,
    value: new Uint8Array(1),
    contentType: '',
    sensitive: true,
    producer: 'p',
    changedAtMs: 5,
  };
  record.createdRevision = 1;
  const written = Buffer.from(encodeKeyRecord(record));
  /** The record with another number in the place of a field that has one byte. */
  const withNumber = (field: number, before: number, ...number: number[]): Buffer => {
    const at = written.lastIndexOf(Buffer.from([field << 3, before])) + 1;
    expect(at).toBeGreaterThan(0);
    return Buffer.concat([written.subarray(0, at), Buffer.from(number), written.subarray(at + 1)]);
  };
  const isUsual = (bytes: Buffer): boolean =>
    decodePlainFuture({ bytes, from: 0, to: bytes.length }) !== undefined;
  expect(isUsual(written)).toBe(true);
  // `sensitive`, `changed_at_ms`, and the created revision, which follows the future.
  expect(isUsual(withNumber(7, 1, 0))).toBe(false);
  expect(isUsual(withNumber(10, 5, 0))).toBe(false);
  expect(isUsual(withNumber(2, 1, ...Buffer.alloc(150, 128), 1))).toBe(false);
  const other = withNumber(7, 1, 2);
  expect(isUsual(other)).toBe(false);
  expect(decodeKeyRecord('f/a', other)).toMatchObject({ future: { sensitive: true }, isCanonical: false });
});

test('stored keys are in the order of their texts', async () => {
  const text = fc.string({ unit: fc.constantFrom('!', '/', 'a', 'b', '~'), minLength: 1, maxLength: 9 });
  await fc.assert(
    fc.property(text, text, text, fc.nat(9), (start, one, other, from) => {
      const record = new KeyRecord(`${start}${one}`, 0);
      record.future = {
        key: record.key,
        generation: 1,
        state: 'pending',
        revision: 1,
        contentType: '',
        sensitive: false,
        producer: 'puppet:web1',
        changedAtMs: 1,
      };
      const bytes = Buffer.from(encodeKeyRecord(record));
      const place = { bytes, from: 0, to: bytes.length };
      const compared = compareStoredKey(place, `${start}${other}`, Math.min(from, start.length));
      expect(Math.sign(compared)).toBe(compareTexts(one, other));
      const characters = record.key.slice(from, from + 4).padEnd(4, '\0');
      expect(storedCharactersAt(place, from)).toBe(Buffer.from(characters).readUInt32BE());
      expect(charactersAt(record.key, from)).toBe(Buffer.from(characters).readUInt32BE());
    }),
    { numRuns: 1000 },
  );
});
