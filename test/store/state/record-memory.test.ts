import * as fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { takeMemoryFrom } from '../../../src/protocol/index.ts';
import { RecordMemory } from '../../../src/store/state/indexes/record-memory.ts';
import { randomFrom } from './support/random.ts';

afterEach(() => takeMemoryFrom((bytes) => new ArrayBuffer(bytes)));

const read = (memory: RecordMemory, row: number): string | undefined => {
  const place = memory.find(row);
  return place?.bytes.toString('latin1', place.from, place.to);
};

test('each row has its latest record, whatever was replaced, removed and tidied before', async () => {
  const size = fc.oneof(fc.nat(40), fc.nat(3000), fc.constant(200_000));
  const step = fc.oneof(
    { weight: 6, arbitrary: fc.record({ put: fc.nat(60), size }) },
    { weight: 2, arbitrary: fc.record({ remove: fc.nat(60) }) },
    { weight: 2, arbitrary: fc.constant('tidy' as const) },
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 600, size: 'max' }), (steps) => {
      const memory = new RecordMemory();
      const model = new Map<number, string>();
      for (const [number, one] of steps.entries()) {
        if (one === 'tidy') memory.tidy();
        else if ('put' in one) {
          const record = `${number}:`.padEnd(one.size, String(number % 10));
          memory.put(one.put, Buffer.from(record));
          model.set(one.put, record);
        } else {
          memory.remove(one.remove);
          model.delete(one.remove);
        }
      }
      for (let row = 0; row <= 60; row += 1) expect(read(memory, row)).toBe(model.get(row));
    }),
    { numRuns: 25 },
  );
});

test('memory stays bounded when records of all sizes are replaced for long', () => {
  const random = randomFrom(1);
  const memory = new RecordMemory();
  const rows = 3000;
  let worst = 0;
  // About half a gigabyte in all, for a state of 15 MB.
  for (let written = 0; written < 100_000; written += 1) {
    const bytes = Math.floor(30_000 * random() ** 5);
    memory.put(Math.floor(rows * random() ** 2), new Uint8Array(bytes));
    if (written % 200 !== 199) continue;
    memory.tidy();
    if (written > 10_000) worst = Math.max(worst, memory.allocatedBytes / memory.liveBytes);
  }
  expect(worst).toBeLessThan(1.6);
  for (let row = 0; row < rows; row += 1) memory.remove(row);
  expect(memory.liveBytes).toBe(0);
  expect(memory.allocatedBytes).toBeLessThan(2 ** 20 + 1);
});

test('what was read stays as it was, although its record is replaced and the memory tidied', () => {
  const memory = new RecordMemory();
  const rows = 100;
  for (let row = 0; row < rows; row += 1) memory.put(row, Buffer.alloc(100, row));
  const kept = memory.find(7);
  for (let round = 0; round < 100; round += 1) {
    for (let row = 0; row < rows; row += 1) memory.put(row, Buffer.alloc(100, 200));
    memory.tidy();
  }
  expect(kept?.bytes.subarray(kept.from, kept.to)).toEqual(Buffer.alloc(100, 7));
});

test('there may be any number of records that are so large that each has a slab of its own', () => {
  const record = Buffer.alloc(128 * 1024, 'a');
  const slabBytes = record.length + 16;
  // These would take more than 4 GiB, so all but the last are in the same memory.
  let buffer = new ArrayBuffer(slabBytes);
  takeMemoryFrom(() => buffer);
  const memory = new RecordMemory();
  const last = 33_000;
  for (let row = 0; row < last; row += 1) memory.put(row, record);
  buffer = new ArrayBuffer(slabBytes);
  memory.put(last, record.fill('b'));
  expect(memory.allocatedBytes).toBe((last + 1) * slabBytes);
  expect(read(memory, last)?.slice(-3)).toBe('bbb');
  for (const row of [0, last - 1]) expect(read(memory, row)?.slice(-3)).toBe('aaa');
  memory.remove(last);
  expect(memory.allocatedBytes).toBe(last * slabBytes);
  expect(read(memory, last)).toBeUndefined();
});

test('small records are copied a part at a time, until few holes are left', () => {
  const memory = new RecordMemory();
  const rows = 100_000;
  const record = new Uint8Array(100);
  for (let row = 0; row < rows; row += 1) memory.put(row, record);
  for (let row = 0; row < rows; row += 2) memory.remove(row);
  const slabs = (): (Buffer | undefined)[] =>
    Array.from({ length: rows / 2 }, (_, number) => memory.find(number * 2 + 1)?.bytes);
  const before = slabs();
  memory.tidy();
  const copied = slabs().filter((slab, number) => slab !== before[number]).length;
  expect(copied).toBeGreaterThan(1000);
  expect(copied).toBeLessThan(10_000);
  for (let round = 0; round < 10; round += 1) memory.tidy();
  expect(memory.allocatedBytes / memory.liveBytes).toBeLessThan(1.4);
});

test('a large record is not copied because of holes elsewhere', () => {
  const memory = new RecordMemory();
  const rows = 10_000;
  for (let row = 0; row < rows; row += 1) memory.put(row, new Uint8Array(1000));
  memory.put(rows, new Uint8Array(200_000));
  const slab = memory.find(rows)?.bytes;
  for (let row = 0; row < rows; row += 1) memory.remove(row);
  memory.tidy();
  expect(memory.find(rows)?.bytes).toBe(slab);
});
