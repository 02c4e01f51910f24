import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { OrderedRows } from '../../../src/store/state/indexes/ordered-rows.ts';
import { RememberedAnswers, type Answer } from '../../../src/store/state/records/remembered-answers.ts';
import { RevisionIndex } from '../../../src/store/state/indexes/revision-index.ts';
import { RowTable } from '../../../src/store/state/indexes/row-table.ts';
import { RowTimers } from '../../../src/store/state/indexes/row-timers.ts';
import { randomFrom } from './support/random.ts';
import { Rows } from './support/rows.ts';

describe('ordered rows', () => {
  const texts = [
    (number: number) => `k/${number}`,
    (number: number) => `k/${String(number).padStart(5, '0')}`,
    // Keys that begin with others, and that differ only behind long equal texts.
    (number: number) => 'a'.repeat(number % 70) + 'b'.repeat(Math.floor(number / 70)),
  ];

  test('behave like a sorted set, although free rows get other keys', async () => {
    await fc.assert(
      fc.property(
        fc.integer(),
        fc.integer({ min: 10, max: 4000 }),
        fc.constantFrom(...texts),
        fc.boolean(),
        fc.integer({ min: 0, max: 2000 }),
        (seed, space, textOf, ascending, loaded) => {
          const random = randomFrom(seed);
          const rows = new Rows();
          const ordered = new OrderedRows(rows.keys);
          const model = new Set<string>();
          const atFirst = Array.from({ length: loaded }, (_, number) => textOf(number * 2 + 1));
          for (const key of atFirst.sort()) {
            ordered.append(key, rows.take(key));
            model.add(key);
          }
          const grow = 3000;
          for (let step = 0; step < 6000; step++) {
            const number = ascending && step < grow ? step % space : Math.floor(random() * space);
            const key = textOf(number);
            if (random() < (step < grow ? 0.9 : 0.2)) {
              if (!model.has(key)) ordered.add(key, rows.take(key));
              model.add(key);
            } else if (model.delete(key)) {
              ordered.delete(key, rows.of(key));
              rows.release(key);
            }
          }
          const sorted = [...model].sort();
          expect(ordered.size).toBe(sorted.length);
          expect(ordered.first).toBe(sorted[0] === undefined ? undefined : rows.of(sorted[0]));
          const from = textOf(Math.floor(random() * Math.max(space, loaded * 2)));
          const seen: string[] = [];
          ordered.scan(from, (key, row) => {
            expect(row).toBe(rows.of(key));
            return seen.push(key) < 1500 ? key : undefined;
          });
          expect(seen).toEqual(sorted.filter((key) => key >= from).slice(0, 1500));
          const visited: string[] = [];
          const expected: string[] = [];
          let at = sorted.findIndex((key) => key >= from);
          ordered.scan(from, (key) => {
            visited.push(key);
            expected.push(sorted[at] ?? 'none');
            // The next key is usually near, and sometimes several chunks away.
            at += 1 + Math.floor(random() ** 8 * sorted.length);
            return at < sorted.length && random() < 0.5 ? sorted[at] : `${sorted[at - 1] ?? '~'}\0`;
          });
          expect(visited).toEqual(expected);
        },
      ),
      { numRuns: 40 },
    );
  });
});

describe('a row table', () => {
  /** 256 keys with the same hash, because "Aa" and "BB" have the same one. */
  const ofOneHash = fc
    .array(fc.constantFrom('Aa', 'BB'), { minLength: 8, maxLength: 8 })
    .map((parts) => parts.join(''));

  test.each([
    ['with few keys', fc.string({ maxLength: 1 }), 500],
    ['with many keys, for which it grows', fc.nat(3000).map(String), 4000],
    ['with keys that were chosen to have the same hash', ofOneHash, 500],
  ])('finds the row of each key, %s', async (_, key, maxLength) => {
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(key, fc.integer({ min: 0, max: 3 })), { maxLength, size: 'max' }),
        (steps) => {
          const rows = new Rows();
          const table = new RowTable(rows.keys);
          const model = new Map<string, number>();
          for (const [key, step] of steps) {
            const row = model.get(key);
            if (step === 0) {
              expect(table.delete(key)).toBe(row ?? -1);
              if (model.delete(key)) rows.release(key);
            } else if (row === undefined) {
              model.set(key, rows.take(key));
              table.add(key, rows.of(key));
            }
            expect(table.get(key)).toBe(model.get(key) ?? -1);
          }
          expect(table.size).toBe(model.size);
          for (const [key, row] of model) expect(table.get(key)).toBe(row);
          expect(new Set(table.rows())).toEqual(new Set(model.values()));
        },
      ),
      { numRuns: 30 },
    );
  });
});

test('remembered answers are sorted by sequence number, and the lowest ones can be forgotten', async () => {
  const step = fc.oneof(
    fc.record({ set: fc.oneof(fc.nat(30), fc.constant(2 ** 50)) }),
    fc.record({ forgetBelow: fc.oneof(fc.nat(30), fc.constant(2 ** 50 + 1)) }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
      const answers = new RememberedAnswers();
      const model = new Map<number, Answer>();
      for (const [number, one] of steps.entries()) {
        if ('set' in one) {
          const answer: Answer = { kind: 'written', result: { revision: number, results: [] } };
          answers.set({ sequence: one.set, answer, requestHash: 0, encoded: undefined });
          model.set(one.set, answer);
        } else {
          answers.forgetBelow(one.forgetBelow);
          for (const sequence of model.keys()) if (sequence < one.forgetBelow) model.delete(sequence);
        }
        const inOrder = [...model].sort(([a], [b]) => a - b);
        expect(answers.inOrder.map(({ sequence, answer }) => [sequence, answer])).toEqual(inOrder);
        expect(answers.size).toBe(model.size);
        for (let sequence = 0; sequence <= 31; sequence += 1)
          expect(answers.get(sequence)?.answer).toBe(model.get(sequence));
      }
    }),
  );
});

describe('revision index', () => {
  test('has each row once, at its latest revision, and finds all rows after a given revision', async () => {
    await fc.assert(
      fc.property(
        fc.integer(),
        fc.integer({ min: 1, max: 3000 }),
        fc.integer({ min: 1, max: 900 }),
        (seed, space, group) => {
          const random = randomFrom(seed);
          const index = new RevisionIndex();
          const model = new Map<number, number>();
          let revision = 1;
          for (let step = 0; step < 8000; step++) {
            if (random() < 1 / group) revision++;
            const row = Math.floor(random() * space);
            const isThere = model.delete(row);
            if (isThere) index.remove(row);
            if (isThere && random() < 0.2) continue;
            model.set(row, revision);
            index.append(row, revision);
          }
          expect(index.size).toBe(model.size);
          for (let row = 0; row < space; row++) expect(index.revisionOf(row)).toBe(model.get(row) ?? 0);
          for (const from of [0, Math.floor(random() * revision), revision - 1, revision]) {
            const seen: (readonly [number, number])[] = [];
            index.walk(from, (row, of) => seen.push([row, of]) > 0);
            // The model has its rows in the order of their last changes.
            expect(seen).toEqual([...model].filter(([, of]) => of > from));
          }
          expect(index.first).toBe([...model.keys()][0]);
        },
      ),
      { numRuns: 15 },
    );
  });

  test('stays compact even if a few rows change very often', () => {
    const index = new RevisionIndex();
    const rows = 2000;
    for (let row = 0; row < rows; row++) index.append(row, 1);
    const random = randomFrom(1);
    for (let revision = 2; revision < 100_000; revision++) {
      const row = Math.floor(random() ** 3 * rows);
      index.remove(row);
      index.append(row, revision);
    }
    expect(index.size).toBe(rows);
    expect(index.places).toBeLessThan(rows * 5);
  });
});

describe('timers of rows', () => {
  test('returns each timer once, with the first call at or after its instant, and no cancelled timer', async () => {
    const instants = fc.oneof(
      // So that a row gets the instant that it had before.
      fc.constant(0),
      fc.integer({ min: 0, max: 600 }),
      fc.integer({ min: 0, max: 200_000 }),
      fc.integer({ min: 0, max: 2 ** 45 }),
    );
    const step = fc.oneof(
      fc.record({ kind: fc.constant('add' as const), in: instants }),
      fc.record({ kind: fc.constant('cancel' as const), pick: fc.nat() }),
      fc.record({
        kind: fc.constant('due' as const),
        later: instants,
        limit: fc.integer({ min: 1, max: 5 }),
      }),
      fc.record({ kind: fc.constant('tidy' as const), later: instants }),
      fc.record({ kind: fc.constant('back' as const), by: fc.integer({ min: 0, max: 300 }) }),
      fc.record({ kind: fc.constant('rearm' as const) }),
    );
    await fc.assert(
      fc.property(
        fc.integer({ min: 0, max: 2 ** 41 }),
        fc.array(step, { maxLength: 80, size: 'max' }),
        (start, steps) => {
          const timers = new RowTimers();
          /** The instants of the rows that have a timer. */
          const waiting = new Map<number, number>();
          const given = new Set<number>();
          const free: number[] = [];
          let now = start;
          let number = 0;
          const due = (limit: number): void => {
            const before = [...waiting.keys()].filter(
              (name) => !given.has(name) && (waiting.get(name) ?? 0) <= now,
            );
            let count = 0;
            timers.visitDue(now, limit, (row, atMs) => {
              count++;
              expect(atMs).toBe(waiting.get(row));
              expect(atMs).toBeLessThanOrEqual(now);
              expect(given.has(row)).toBe(false);
              given.add(row);
            });
            expect(count).toBe(Math.min(limit, before.length));
          };
          for (const one of steps) {
            if (one.kind === 'add') {
              // Rows that are free get other timers.
              const row = free.pop() ?? number++;
              timers.add(row, now + one.in);
              waiting.set(row, now + one.in);
            } else if (one.kind === 'cancel') {
              const name = [...waiting.keys()][one.pick % Math.max(1, waiting.size)];
              if (name === undefined) continue;
              timers.cancel(name);
              free.push(name);
              waiting.delete(name);
              given.delete(name);
            } else if (one.kind === 'due') {
              now += one.later;
              due(one.limit);
            } else if (one.kind === 'tidy') {
              now += one.later;
              timers.tidy();
            } else if (one.kind === 'back') {
              now = Math.max(0, now - one.by);
            } else {
              timers.rearm();
              given.clear();
            }
            expect(timers.size).toBe(waiting.size);
          }
          now = 2 ** 50;
          due(1000);
          expect(given.size).toBe(waiting.size);
        },
      ),
      { numRuns: 500 },
    );
  });
});
