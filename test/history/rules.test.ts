/** Each rule accepts a correct history, and rejects that history with one corruption. */
import { describe, expect, test } from 'vitest';
import { checkHistory, problemsOf } from './index.ts';
import type { History, HistorySeen, Rule } from './index.ts';
import {
  awaited,
  cached,
  caughtUp,
  deleted,
  deletion,
  event,
  expiry,
  fault,
  got,
  listed,
  mirror,
  put,
  putBoth,
  queued,
  reset,
  restore,
  rested,
  staleExpiry,
  staleGet,
  subscription,
  substitute,
  tolerances,
  value,
  won,
} from './support/records.ts';

const [a1, b2, a3] = [value('a', 1, 1), value('b', 1, 2), value('a', 2, 3)];
/** a is written at 0 and replaced at 20, and b is written at 10. */
const writes: History = [put(0, a1), put(10, b2), put(20, a3)];
const lease = value('a', 1, 1, 1000);

/** Both keys are replaced at once. */
const [a4, b4] = [value('a', 3, 4), value('b', 2, 4)];
const batched: History = [...writes, putBoth(30, a4, b4)];

/** The snapshot has a1 and b2, and a3 is lost. */
const restored: History = [...writes, restore({ saveMs: 15, revision: 2, lostMs: 100 })];
const afresh = (generation: number, revision: number): ReturnType<typeof value> => ({
  ...value('a', generation, revision),
  text: 'new',
});

/** b is replaced 200 times, while the reader has not got a's second version. */
const flood = Array.from({ length: 200 }, (_, at) => value('b', at + 2, at + 4));
const lastOfA = value('a', 3, 204);
const flooded: History = [...writes, ...flood.map((one, at) => put(30 + 2 * at, one)), put(500, lastOfA)];
const floodEvents = flood.map((one, at) => event(600 + at, one));
const lateReader = subscription(25, [event(26, b2), event(26, a3), ...floodEvents, caughtUp(800, 203)]);

/** Writes that are all answered at 50. */
const pipelined = (...sent: readonly ReturnType<typeof put>[]): History =>
  sent.map((write) => ({ ...write, returnMs: 50 }));
const refused = { ...put(20, a3), output: { error: 'QUOTA_EXCEEDED' } };

const nextLease = value('a', 2, 2, 1000);
const endless = { ...won(0, 'db1', 1), ttlMs: undefined, validForMs: undefined };
const released = (callMs: number): History[number] => ({ kind: 'release', key: 'lock', name: 'db1', callMs });

const living = { kind: 'producer', key: 'a', graceMs: 5000, awayMs: 1000 } as const;
const dead = { ...living, diedMs: 0 };
const readAt = (callMs: number, output: HistorySeen): History[number] => ({
  kind: 'get',
  client: 1,
  key: 'a',
  callMs,
  returnMs: callMs + 1,
  output,
});
const pendingAt = (atMs: number) => readAt(atMs, { state: 'pending', generation: 1, revision: 2 });
const lostAt = (atMs: number) =>
  readAt(atMs, { state: 'rejected', code: 'PRODUCER_LOST', generation: 1, revision: 3 });
const declared: History[number] = {
  kind: 'declare',
  client: 1,
  key: 'a',
  callMs: -2,
  returnMs: -1,
  input: { kind: 'declare', key: 'a', tied: true },
  output: { state: 'pending', generation: 1, revision: 2, unchanged: false },
};

const cases: Readonly<
  Record<Rule, readonly (readonly [title: string, correct: History, corrupted: History])[]>
> = {
  linearizable: [
    ['an acknowledged write is lost', [...writes, got(30, a3)], [...writes, got(30, { key: 'a' })]],
    [
      'a refused write takes effect',
      [put(0, a1), refused, got(30, a1), got(40, a1)],
      [put(0, a1), refused, got(30, a3)],
    ],
    ['a read misses an acknowledged write', [...writes, got(30, a3)], [...writes, got(30, a1)]],
    [
      'a relay does not mark an old answer',
      [...writes, { ...got(30, a3), relay: 'web' }],
      [...writes, { ...got(30, a1), relay: 'web' }],
    ],
    [
      'a restored cluster has a lost write',
      [...restored, got(200, a1), got(210, a1)],
      [...restored, got(200, a3)],
    ],
    [
      'a snapshot lacks an acknowledged write',
      [...restored, put(200, afresh(900, 1000)), got(210, afresh(900, 1000))],
      [...restored, got(200, { key: 'b' })],
    ],
  ],
  'writes keep their order': [
    [
      'two writes of a key are swapped',
      pipelined(put(0, a1), put(10, a3)),
      pipelined(put(0, a3), put(10, a1)),
    ],
    [
      'writes of two keys are swapped, and are of one client',
      pipelined({ ...put(0, b2), client: 2 }, put(10, a1), put(20, a3)),
      pipelined(put(0, b2), put(10, a1), put(20, a3)),
    ],
    [
      'a write is overtaken that no server has refused',
      pipelined({ ...put(0, b2), mayBeDeferred: true }, put(10, a1), put(20, a3)),
      pipelined(put(0, b2), { ...put(10, a1), mayBeDeferred: true }, put(20, a3)),
    ],
  ],
  'complete listings': [
    ['a value is outdated', [...writes, listed(20, [a1, b2])], [...writes, listed(30, [a1, b2])]],
    ['a key is omitted', [...writes, listed(10, [a1])], [...writes, listed(15, [a1])]],
    [
      'a deleted key is listed',
      [...writes, deleted(30, 'b', 4), listed(40, [a3])],
      [...writes, deleted(30, 'b', 4), listed(40, [a3, b2])],
    ],
    ['half of a batch is shown', [...batched, listed(30, [a4, b4])], [...batched, listed(30, [a3, b4])]],
    [
      'a key falls between two pages',
      [...writes, listed(30, [a3], { next: 'a' }), listed(40, [b2], { after: 'a' })],
      [...writes, listed(30, [a3], { next: 'b' }), listed(40, [], { after: 'b' })],
    ],
    ['keys are out of order', [...writes, listed(30, [a3, b2])], [...writes, listed(30, [b2, a3])]],
    [
      'a key does not match',
      [...writes, listed(30, [b2], { pattern: 'b' })],
      [...writes, listed(30, [a3, b2], { pattern: 'b' })],
    ],
  ],
  'settled once': [
    [
      'a generation gets a second value after a restore',
      [...restored, put(200, afresh(900, 1000))],
      [...restored, put(200, afresh(2, 1000))],
    ],
  ],
  'numbers name one thing': [
    [
      'a version is shown with another generation',
      [...writes, staleGet(30, a1)],
      [...writes, staleGet(30, { ...a1, generation: 7 })],
    ],
    [
      "a version is shown at another key's revision",
      [...writes, staleGet(30, a1)],
      [...writes, staleGet(30, { ...a1, revision: 2 })],
    ],
  ],
  'numbers survive restores': [
    [
      'a revision is used again',
      [...restored, put(200, afresh(900, 1000))],
      [...restored, put(200, afresh(900, 3))],
    ],
  ],
  'only written values': [
    [
      'a value is shown that the same cluster has refused',
      [
        put(0, a1),
        { ...refused, returnMs: 200 },
        staleGet(30, a3),
        restore({ saveMs: 15, revision: 1, lostMs: 100 }),
      ],
      [
        put(0, a1),
        { ...refused, returnMs: 90 },
        staleGet(30, a3),
        restore({ saveMs: 15, revision: 1, lostMs: 100 }),
      ],
    ],
    ['a value is shown before it is written', [...writes, staleGet(30, a3)], [...writes, staleGet(5, a3)]],
  ],
  'only requested deletions': [
    [
      'nobody has deleted the key',
      [...writes, deleted(30, 'b', 4), subscription(0, [deletion(31, 'b', 4)], ['b'])],
      [...writes, subscription(0, [deletion(31, 'b', 4)], ['b'])],
    ],
    [
      'a deletion is reported before its request',
      [...writes, deleted(30, 'b', 4), subscription(0, [deletion(31, 'b', 4)], ['b'])],
      [...writes, deleted(40, 'b', 4), subscription(0, [deletion(31, 'b', 4)], ['b'])],
    ],
  ],
  'no early expiry': [
    [
      'the value was replaced in time',
      [put(0, lease), put(1100, nextLease), subscription(0, [expiry(1500, lease)])],
      [put(0, lease), put(800, nextLease), subscription(0, [expiry(1500, lease)])],
    ],
    [
      'a lagging server may push the expiry before a replacement at the last moment',
      [put(0, lease), put(950, nextLease), subscription(0, [expiry(1500, lease)])],
      [put(0, lease), put(950, nextLease), subscription(0, [expiry(990, lease)])],
    ],
    [
      'a server may lag during a fault',
      [put(0, lease), put(500, nextLease), fault(400, 1400, false), subscription(0, [expiry(1400, lease)])],
      [put(0, lease), put(500, nextLease), fault(100, 200, false), subscription(0, [expiry(1400, lease)])],
    ],
    [
      'a list may miss only a replacement that came while it waited',
      [put(0, lease), put(900, nextLease), { ...staleExpiry(1200, lease), how: 'list', callMs: 850 }],
      [put(0, lease), put(800, nextLease), { ...staleExpiry(1200, lease), how: 'list', callMs: 850 }],
    ],
    [
      'a stale read may miss the replacement, but not shorten the TTL',
      [put(0, lease), put(500, nextLease), staleExpiry(1200, lease)],
      [put(0, lease), put(500, nextLease), staleExpiry(700, lease)],
    ],
    [
      'its replacement is still valid',
      [put(0, lease), put(800, nextLease), subscription(0, [expiry(1800, lease)])],
      [put(0, lease), put(800, nextLease), subscription(0, [expiry(1700, lease)])],
    ],
    [
      'the TTL has not ended',
      [put(0, lease), subscription(0, [expiry(1000, lease)])],
      [put(0, lease), subscription(0, [expiry(900, lease)])],
    ],
    [
      'the value has no TTL',
      [put(0, lease), subscription(0, [expiry(1000, value('a', 1, 2))])],
      [put(0, a1), subscription(0, [expiry(1000, value('a', 1, 2))])],
    ],
  ],
  'no expired values': [
    [
      'it is later than a narrow link explains',
      [put(0, lease), { ...subscription(0, [event(2100, lease)]), linkMs: 1000 }],
      [put(0, lease), { ...subscription(0, [event(2300, lease)]), linkMs: 1000 }],
    ],
    ['a cache serves it', [put(0, lease), cached(900, lease)], [put(0, lease), cached(1200, lease)]],
    [
      'a slow reader gets it',
      [put(0, lease), subscription(0, [event(1100, lease)])],
      [put(0, lease), subscription(0, [event(1300, lease)])],
    ],
    [
      'a subscription starts with it',
      [put(0, lease), subscription(900, [event(901, lease)])],
      [put(0, lease), subscription(1200, [event(1201, lease)])],
    ],
    [
      'a later cluster time had been seen',
      [put(0, lease), put(2, b2), got(10, { ...b2, changedAtMs: 999 }), got(20, lease)],
      [put(0, lease), put(2, b2), got(10, { ...b2, changedAtMs: 1000 }), got(20, lease)],
    ],
  ],
  'no expired stale reads': [
    ['a server shows it', [put(0, lease), staleGet(900, lease)], [put(0, lease), staleGet(1200, lease)]],
  ],
  'await results': [
    [
      'an earlier generation is returned',
      [...writes, awaited(5, [a3], { leastGeneration: 2, returnMs: 30 })],
      [...writes, awaited(5, [a1], { leastGeneration: 2 })],
    ],
    [
      'too few keys are returned',
      [...writes, awaited(30, [a3, b2], { atLeast: 2 })],
      [...writes, awaited(30, [a3], { atLeast: 2 })],
    ],
  ],
  'awaits for many': [
    [
      'one of two values is outdated',
      [...batched, awaited(40, [a4, b4], { atLeast: 2 })],
      [...batched, awaited(40, [a3, b4], { atLeast: 2 })],
    ],
    [
      'both values are outdated',
      [...batched, awaited(30, [a3, b2], { atLeast: 2 })],
      [...batched, awaited(40, [a3, b2], { atLeast: 2 })],
    ],
    [
      'a key with a value is omitted',
      [...writes, awaited(5, [a1], { isMany: true })],
      [...writes, awaited(30, [a3], { isMany: true })],
    ],
    [
      'the values never existed together',
      [...batched, awaited(25, [a4, b4], { isMany: true, returnMs: 40 })],
      [...batched, awaited(25, [a3, b4], { isMany: true, returnMs: 40 })],
    ],
  ],
  'awaits end': [
    [
      'an await misses its value',
      [...writes, awaited(5, [a3], { returnMs: 30 }), rested(50)],
      [...writes, awaited(5, 'open'), rested(50)],
    ],
    [
      'an await for the next generation ignores a value after a restore',
      [
        ...restored,
        put(200, afresh(900, 1000)),
        awaited(50, [afresh(900, 1000)], { leastGeneration: 3, returnMs: 210 }),
        rested(300),
      ],
      [...restored, put(200, afresh(2, 1000)), awaited(50, 'open', { leastGeneration: 3 }), rested(300)],
    ],
  ],
  'subscription order': [
    [
      'a later version takes the place of a value that is still valid',
      [
        put(0, lease),
        put(500, nextLease),
        subscription(0, [substitute(1000, lease, nextLease), caughtUp(1000, 1)]),
      ],
      [put(0, lease), put(500, nextLease), subscription(0, [substitute(900, lease, nextLease)])],
    ],
    [
      'a key goes back after a later version',
      [
        put(0, lease),
        put(500, nextLease),
        put(600, a4),
        subscription(0, [substitute(1000, lease, a4), event(1001, a4)]),
      ],
      [
        put(0, lease),
        put(500, nextLease),
        put(600, a4),
        subscription(0, [substitute(1000, lease, a4), event(1001, nextLease)]),
      ],
    ],
    [
      'changes are swapped',
      [...writes, subscription(30, [event(31, b2), event(32, a3)])],
      [...writes, subscription(30, [event(31, a3), event(32, b2)])],
    ],
    [
      'a change is repeated',
      [...writes, subscription(30, [event(31, b2)])],
      [...writes, subscription(30, [event(31, b2), event(32, b2)])],
    ],
    [
      'a key matches no pattern',
      [...writes, subscription(30, [event(31, b2)], ['b'])],
      [...writes, subscription(30, [event(31, b2)], ['a', 'b/**'])],
    ],
  ],
  'subscription without gaps': [
    [
      'the position for resuming is ahead of the reader',
      [
        ...writes,
        { ...subscription(30, [event(31, b2)]), endMs: 32, endPosition: { clusterId: 'first', revision: 2 } },
      ],
      [
        ...writes,
        { ...subscription(30, [event(31, b2)]), endMs: 32, endPosition: { clusterId: 'first', revision: 3 } },
      ],
    ],
    [
      'a version is skipped that was not replaced',
      [...writes, subscription(0, [event(31, b2), event(32, a3)])],
      [...writes, subscription(0, [event(1, a1), event(32, a3)])],
    ],
  ],
  'complete at caught_up': [
    [
      'a key is missing because it has changed since',
      [...writes, subscription(15, [event(16, a1), event(31, b2), caughtUp(32, 2)])],
      [...writes, subscription(15, [event(31, b2), caughtUp(32, 2)])],
    ],
    [
      'a key is missing that is deleted only later',
      [...writes, deleted(40, 'b', 4), subscription(30, [event(45, a3), caughtUp(46, 4)])],
      [...writes, deleted(40, 'b', 4), subscription(30, [event(31, a3), caughtUp(32, 3)])],
    ],
  ],
  'one revision at caught_up': [
    [
      'the reader has half of a batch, whose other half was replaced',
      [
        ...batched,
        put(35, value('a', 4, 5)),
        subscription(25, [event(26, b2), event(26, a3), event(40, a4), event(40, b4), caughtUp(41, 4)]),
      ],
      [
        ...batched,
        put(35, value('a', 4, 5)),
        subscription(25, [event(26, b2), event(26, a3), event(40, b4), caughtUp(41, 4)]),
      ],
    ],
    [
      'a value is ahead of the position',
      [...writes, subscription(15, [event(30, b2), event(30, a3), caughtUp(31, 3)])],
      [...writes, subscription(15, [event(30, b2), event(30, a3), caughtUp(31, 2)])],
    ],
  ],
  'caught_up arrives': [
    [
      'no fault has interrupted the reader',
      [...flooded, fault(695, 700, false), lateReader],
      [...flooded, fault(0, 5, false), lateReader],
    ],
    [
      'a slow reader gets only changes',
      [...flooded, subscription(25, [event(26, b2), event(26, a3), caughtUp(26, 3), ...floodEvents])],
      [...flooded, subscription(25, [event(26, b2), event(26, a3), ...floodEvents])],
    ],
  ],
  'busy keys arrive': [
    [
      'a key is postponed for ever',
      [...flooded, subscription(0, [caughtUp(0, 0), event(600, b2), event(600, a3), ...floodEvents])],
      [...flooded, subscription(0, [caughtUp(0, 0), ...floodEvents])],
    ],
  ],
  'subscriptions converge': [
    [
      'the last change never arrives',
      [...writes, subscription(0, [caughtUp(0, 0), event(31, b2), event(32, a3)]), rested(50)],
      [...writes, subscription(0, [caughtUp(0, 0), event(1, a1), event(11, b2)]), rested(50)],
    ],
    [
      'a restore causes no reset',
      [
        ...restored,
        subscription(0, [
          reset(200, 'restored'),
          event(201, a1),
          event(201, b2),
          caughtUp(201, 2, 'restored'),
        ]),
        rested(300),
      ],
      [...restored, subscription(30, [event(31, b2), event(31, a3), caughtUp(31, 3)]), rested(300)],
    ],
  ],
  'mirror states': [
    [
      'half of a batch is shown',
      [...batched, mirror([25, 3, a3, b2], [35, 4, a4, b4])],
      [...batched, mirror([25, 3, a3, b2], [35, 4, a4])],
    ],
    [
      'a value is ahead of the position',
      [...batched, mirror([35, 4, a4, b4])],
      [...batched, mirror([35, 3, a4, b2])],
    ],
    ['a key is missing', [...writes, mirror([25, 3, a3, b2])], [...writes, mirror([25, 3, a3])]],
    [
      'a deleted key stays',
      [...writes, deleted(30, 'b', 4), mirror([25, 3, a3, b2], [35, 4, { key: 'b' }])],
      [...writes, deleted(30, 'b', 4), mirror([25, 3, a3, b2], [35, 4])],
    ],
    [
      'a value is dropped before its TTL ends',
      [put(0, lease), mirror([5, 1, lease], [1000, 1, { key: 'a' }])],
      [put(0, lease), mirror([5, 1, lease], [500, 1, { key: 'a' }])],
    ],
  ],
  'mirrors never go back': [
    [
      'an earlier state follows',
      [...writes, mirror([25, 2, a1, b2], [26, 3, a3])],
      [...writes, mirror([25, 3, a3, b2], [26, 2, a1])],
    ],
  ],
  'mirrors drop expired values': [
    [
      'a value is kept in an outage',
      [put(0, lease), mirror([5, 1, lease], [2000, 1, { key: 'a' }])],
      [put(0, lease), mirror([5, 1, lease], [2000, 1])],
    ],
  ],
  'mirrors converge': [
    [
      'the last change never arrives',
      [...writes, mirror([25, 3, a3, b2]), rested(50)],
      [...writes, mirror([15, 2, a1, b2]), rested(50)],
    ],
  ],
  'cache only in outages': [
    [
      'a rolling restart brings back an old value',
      [...writes, fault(100, 9000, true), cached(5000, a1)],
      [...writes, fault(100, 9000, false), cached(5000, a1)],
    ],
    [
      'a reconnect counts as an outage',
      [...writes, fault(100, 9000, true), cached(5000, a1)],
      [...writes, fault(100, 9000, true), cached(500, a1)],
    ],
    [
      'a connected relay serves what a restore lost',
      [...restored, { ...got(200, a1), relay: 'web' }, cached(5000, a1)],
      [...restored, { ...got(200, a1), relay: 'web' }, cached(5000, a3)],
    ],
  ],
  'expired queued writes': [
    [
      'it replaces a newer value',
      [put(5000, a1), queued(0, 9000, { error: 'TIMED_OUT' })],
      [put(5000, a1), queued(0, 9000, { generation: 2, revision: 2, state: 'resolved', unchanged: false })],
    ],
  ],
  'dead producers are reported': [
    [
      'it is pending beyond its grace period',
      [declared, dead, lostAt(14_000)],
      [declared, dead, pendingAt(16_000)],
    ],
    [
      'an outage of 20 s delays it by more than 40 s',
      [declared, dead, fault(1000, 21_000, true), pendingAt(50_000), lostAt(54_000)],
      [declared, dead, fault(1000, 21_000, true), pendingAt(56_000)],
    ],
    [
      'a fault that is no outage delays it',
      [declared, dead, fault(1000, 21_000, true), lostAt(50_000)],
      [declared, dead, fault(1000, 21_000, false), pendingAt(16_000)],
    ],
  ],
  'no living producer is lost': [
    [
      'an outage ends its session',
      [declared, living, fault(1000, 60_000, true), pendingAt(70_000)],
      [declared, living, fault(1000, 60_000, true), lostAt(70_000)],
    ],
  ],
  'one claim holder': [
    [
      'a second one wins before the release',
      [endless, released(5000), won(6000, 'db2', 2)],
      [endless, released(7000), won(6000, 'db2', 2)],
    ],
    [
      'a second one wins too early',
      [won(0, 'db1', 1), won(1000, 'db2', 2)],
      [won(0, 'db1', 1), won(900, 'db2', 2)],
    ],
    [
      'an answer arrives after another has won',
      [won(2000, 'db2', 2), { ...won(3000, 'db1', 3), callMs: 0 }],
      [won(2000, 'db2', 2), { ...won(2500, 'db1', 1), callMs: 0 }],
    ],
  ],
  'claim validity': [
    ['it is won with no time left', [won(0, 'db1', 1)], [{ ...won(0, 'db1', 1), validForMs: 0 }]],
    ['it is valid beyond its TTL', [won(0, 'db1', 1)], [{ ...won(0, 'db1', 1), validForMs: 1001 }]],
  ],
  'fencing numbers grow': [
    [
      'a former holder wins with its old number',
      [won(0, 'db1', 1), won(2000, 'db2', 2), won(4000, 'db1', 3)],
      [won(0, 'db1', 1), won(2000, 'db2', 2), won(4000, 'db1', 1)],
    ],
    [
      'a number is used again after a restore',
      [...restored, won(50, 'db1', 5), won(200, 'db2', 900)],
      [...restored, won(50, 'db1', 5), won(200, 'db2', 5)],
    ],
  ],
};

describe.each(Object.entries(cases))('the rule "%s"', (rule, ofRule) => {
  test.each(ofRule)('notices if %s', (_title, correct, corrupted) => {
    expect(problemsOf(checkHistory(correct, tolerances), [rule as Rule])).toEqual([]);
    expect(checkHistory(corrupted, tolerances).violations.map((found) => found.rule)).toContain(rule);
  });
});

test('a case that an unanswered write may explain is undecided, and a rule without cases fails a run that was meant to test it', () => {
  const unanswered = { ...deleted(22, 'b', 0), output: 'unknown', returnMs: undefined } as const;
  const report = checkHistory(
    [...writes, unanswered, subscription(30, [event(31, a3), caughtUp(32, 4)])],
    tolerances,
  );
  expect(report.violations).toEqual([]);
  expect(report.counts['complete at caught_up']).toEqual({ judged: 1, undecided: 1 });
  expect(problemsOf(report, ['subscription without gaps', 'mirror states'])).toEqual([
    { rule: 'mirror states', problem: 'the run proves too little: 0 judged, 0 undecided' },
  ]);
});
