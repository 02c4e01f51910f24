/** What is written down about incidents, by one dashboard or by several at the same time. */
import { beforeEach, describe, expect, test } from 'vitest';
import {
  IncidentTracker,
  debounceMs,
  type ActiveIncident,
} from '../../src/dashboard/server/history/tracker.ts';
import {
  historyFactOf,
  noteKey,
  recordKey,
  weekMs,
  type IncidentRecord,
  type Note,
} from '../../src/dashboard/server/history/records.ts';
import { future } from './support/fake-facts.ts';

const db9: ActiveIncident = {
  id: 'a1',
  what: 'db9 is away',
  moment: 'since',
  effect: 'web1 waits for its schema.',
  sinceMs: 500,
  nodes: 2,
};
const minuteMs = 60_000;

let records: Map<string, IncidentRecord>;
let notes: readonly Note[];
let nowMs: number;
beforeEach(() => {
  records = new Map();
  notes = [];
  nowMs = 1000;
});

/**
 * Looks every two seconds. What it writes is in the store at once, except for a write that comes too late. `isWhole`: false while no server
 * leads. Then nothing can be written, and not everything can be seen.
 */
const look = (
  chronicle: IncidentTracker,
  present: readonly ActiveIncident[],
  forMs: number,
  isWhole = true,
): void => {
  const notesOf = (): readonly Note[] => notes;
  for (const endMs = nowMs + forMs; nowMs < endMs; nowMs += 2000)
    for (const { id, times, before } of chronicle.next({ present, isWhole, records, notesOf, nowMs })) {
      if (!isWhole || records.get(id)?.revision !== before?.revision) continue;
      if (times === undefined) records.delete(id);
      else records.set(id, { times, revision: (before?.revision ?? 0) + 1, changedAtMs: nowMs });
    }
};
const times = () => records.get('a1')?.times ?? [];

describe('an incident', () => {
  test('is recorded once it has lasted, and again when it ends', () => {
    const chronicle = new IncidentTracker();
    look(chronicle, [db9], debounceMs - 2000);
    expect(times()).toEqual([]);
    look(chronicle, [db9], minuteMs);
    expect(times()).toMatchObject([{ sinceMs: 500, what: 'db9 is away', nodes: 2 }]);
    expect(times()[0]).not.toHaveProperty('untilMs');
    look(chronicle, [{ ...db9, nodes: 40, effect: 'web1–web39 wait.' }], minuteMs);
    const lastMs = nowMs - 2000;
    notes = [{ who: 'ann', atMs: nowMs, isOnIt: true, text: 'new disk' }];
    look(chronicle, [], minuteMs);
    expect(times()).toMatchObject([
      { sinceMs: 500, untilMs: lastMs, nodes: 40, effect: 'web1–web39 wait.', said: ['ann: new disk'] },
    ]);
  });

  test('that flickers is one, and one that comes again later is another', () => {
    const chronicle = new IncidentTracker();
    look(chronicle, [db9], minuteMs);
    look(chronicle, [], debounceMs - 4000);
    look(chronicle, [db9], minuteMs);
    expect(times()).toHaveLength(1);
    look(chronicle, [], minuteMs);
    look(chronicle, [{ ...db9, sinceMs: nowMs }], minuteMs);
    expect(times()).toHaveLength(2);
    expect(times()[0]).not.toHaveProperty('untilMs');
  });

  test('is recorded once, however many dashboards see it', () => {
    const both = [new IncidentTracker(), new IncidentTracker()];
    const lookTogether = (present: readonly ActiveIncident[]): void => {
      for (let count = 0; count < 30; count += 1) {
        const beganMs = nowMs;
        for (const one of both) {
          nowMs = beganMs;
          look(one, present, 2000);
        }
      }
    };
    lookTogether([db9]);
    lookTogether([]);
    expect(times()).toHaveLength(1);
    expect(times()[0]).toHaveProperty('untilMs');
    expect(times()[0]).not.toHaveProperty('isLate');
  });

  test('that blocked writes is recorded afterwards, and missing data does not end it', () => {
    const chronicle = new IncidentTracker();
    look(chronicle, [db9], minuteMs);
    const leaderless: ActiveIncident = {
      ...db9,
      id: 'b2',
      what: 'The cluster has no leader',
      sinceMs: nowMs,
    };
    const beganMs = nowMs;
    look(chronicle, [leaderless], minuteMs, false);
    const lastMs = nowMs - 2000;
    expect(records.size).toBe(1);
    look(chronicle, [db9], minuteMs);
    expect(records.get('b2')?.times).toMatchObject([{ sinceMs: beganMs, untilMs: lastMs }]);
    expect(times()).toHaveLength(1);
    expect(times()[0]).not.toHaveProperty('untilMs');
  });

  test('that ended while no dashboard ran is closed by the next one', () => {
    look(new IncidentTracker(), [db9], minuteMs);
    nowMs += 3600_000;
    look(new IncidentTracker(), [], minuteMs);
    expect(times()).toMatchObject([{ sinceMs: 500, isLate: true }]);
  });

  test.each(['the same', 'another'])(
    'that has begun anew while nobody looked is another one to %s dashboard',
    (which) => {
      const first = new IncidentTracker();
      look(first, [db9], minuteMs);
      nowMs += 3600_000;
      const sinceMs = nowMs - minuteMs;
      const anew = [{ ...db9, sinceMs, wasOverAtMs: sinceMs }];
      look(which === 'another' ? new IncidentTracker() : first, anew, minuteMs);
      look(new IncidentTracker(), anew, minuteMs);
      expect(times()).toMatchObject([{ sinceMs }, { sinceMs: 500, untilMs: sinceMs, isLate: true }]);
    },
  );

  test('takes the place of the one that has been over longest, if 200 are kept', () => {
    const chronicle = new IncidentTracker();
    const many = (name: string, length: number) =>
      Array.from({ length }, (_, index) => ({ ...db9, id: `${name}${index}` }));
    look(chronicle, many('first', 1), minuteMs);
    look(chronicle, many('later', 199), minuteMs);
    look(chronicle, [], minuteMs);
    look(chronicle, [db9], minuteMs);
    expect([times().length, records.size, records.has('first0')]).toEqual([1, 200, false]);
    look(chronicle, [db9, ...many('storm', 300)], minuteMs);
    expect([times().length, records.size, records.has('later0')]).toEqual([1, 200, false]);
  });

  test('is deleted after a week, unless it is still active', () => {
    const chronicle = new IncidentTracker();
    look(chronicle, [db9], minuteMs);
    nowMs += 2 * weekMs;
    look(chronicle, [db9], 4000);
    expect(times()).toHaveLength(1);
    look(chronicle, [], minuteMs);
    nowMs += weekMs;
    look(chronicle, [], minuteMs);
    expect(records.size).toBe(0);
  });
});

describe('what is in the store', () => {
  const stored = (key: string, json: unknown, producer = 'ann') =>
    historyFactOf(future(key, producer, { state: 'resolved', value: Buffer.from(JSON.stringify(json)) }));
  const note = { isOnIt: true, text: '' };

  test('is a note only if the person has written it', () => {
    expect(stored(noteKey('a1', 'ann'), note)).toMatchObject({
      kind: 'note',
      id: 'a1',
      note: { who: 'ann' },
    });
    expect(stored(noteKey('a1', 'ann'), note, 'bob')).toBeUndefined();
  });

  test('is left out if it has a time that no browser can show', () => {
    expect(
      stored(noteKey('a1', 'ann'), { ...note, snoozedUntilMs: Number.MAX_SAFE_INTEGER }),
    ).toBeUndefined();
  });

  test.each([{ times: [{ sinceMs: 'x' }] }, {}, null, 'text'])(
    'is left out if it is no record: %j',
    (json) => {
      expect(stored(recordKey('a1'), json)).toBeUndefined();
    },
  );
});
