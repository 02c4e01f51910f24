import { assert as assertProperty, integer, nat, property } from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { HistoryOperation, HistorySeen } from '../records.ts';
import { checkHistory, problemsOf } from '../index.ts';
import { checkLinearizable } from './search.ts';
import { someOrderExplains } from './support/every-order.ts';
import { HistoryMaker, seededRandom } from './support/history-maker.ts';

const exact = { earlySlackMs: 0, lateSlackMs: 0 };

const resolved = (value: string, generation: number, revision: number): HistorySeen => ({
  state: 'resolved',
  value,
  generation,
  revision,
});

const get = (callMs: number, returnMs: number, output: HistorySeen, key = 'k'): HistoryOperation => ({
  client: 1,
  kind: 'get',
  key,
  callMs,
  returnMs,
  output,
});

const put = (
  callMs: number,
  returnMs: number | undefined,
  value: string,
  told: { generation: number; revision: number } | undefined,
  key = 'k',
): HistoryOperation => ({
  client: 2,
  kind: 'resolve',
  key,
  callMs,
  returnMs,
  input: { kind: 'resolve', key, value, supersede: true },
  output: told === undefined ? 'unknown' : { ...told, state: 'resolved', unchanged: false },
});

const verdict = (...history: readonly HistoryOperation[]): string => checkLinearizable(history, exact).kind;

describe('a correct history', () => {
  test('is accepted, whatever overlaps, expires or goes unanswered', async () => {
    await assertProperty(
      property(nat(), integer({ min: 1, max: 6 }), integer({ min: 1, max: 8 }), (seed, keys, overlap) => {
        const history = HistoryMaker.make(seed, { operations: 80, keys, overlap, lost: 0.08 });
        expect(checkLinearizable(history, exact)).toMatchObject({ kind: 'ok' });
        expect(checkLinearizable(history)).toMatchObject({ kind: 'ok' });
      }),
      { numRuns: 60 },
    );
  });

  test('may have an unanswered write that happens late, or never', () => {
    expect(
      verdict(
        put(0, undefined, 'a', undefined),
        get(1, 2, { state: 'absent' }),
        get(5, 6, resolved('a', 1, 1)),
      ),
    ).toBe('ok');
    expect(verdict(put(0, undefined, 'a', undefined), get(5, 6, { state: 'absent' }))).toBe('ok');
  });

  test('of 10,000 operations on 50 keys is judged within two seconds', () => {
    const history = HistoryMaker.make(1, { operations: 10_000, keys: 50, overlap: 16, lost: 0.01 });
    // Processor time, because other tests run at the same time.
    const started = process.cpuUsage();
    expect(checkLinearizable(history, exact)).toMatchObject({ kind: 'ok' });
    const { user, system } = process.cpuUsage(started);
    expect((user + system) / 1000).toBeLessThan(2000);
  });
});

describe('a history', () => {
  test('with a lost write is refused', () => {
    expect(verdict(put(0, 1, 'a', { generation: 1, revision: 1 }), get(2, 3, { state: 'absent' }))).toBe(
      'violated',
    );
  });

  test('with a stale read is refused', () => {
    const writes = [
      put(0, 1, 'a', { generation: 1, revision: 1 }),
      put(2, 3, 'b', { generation: 2, revision: 2 }),
    ];
    expect(verdict(...writes, get(4, 5, resolved('a', 1, 1)))).toBe('violated');
    expect(verdict(...writes, get(2, 5, resolved('a', 1, 1)))).toBe('ok');
    expect(verdict(...writes, get(1, 2, resolved('b', 2, 2)), get(2, 3, resolved('a', 1, 1)))).toBe('ok');
    expect(verdict(...writes, get(1, 2, resolved('b', 2, 2)), get(2.5, 3, resolved('a', 1, 1)))).toBe(
      'violated',
    );
  });

  test('with a generation that is settled twice is refused', () => {
    expect(
      verdict(put(0, 1, 'a', { generation: 1, revision: 1 }), put(2, 3, 'b', { generation: 1, revision: 2 })),
    ).toBe('violated');
    expect(
      verdict(
        put(0, undefined, 'a', undefined),
        get(1, 2, resolved('a', 1, 1)),
        get(3, 4, resolved('b', 1, 2)),
        put(0, undefined, 'b', undefined),
      ),
    ).toBe('violated');
  });

  test('with revisions that contradict the order of time is refused, also if the keys differ', () => {
    expect(
      verdict(
        put(0, 1, 'a', { generation: 1, revision: 2 }, 'a'),
        put(2, 3, 'b', { generation: 1, revision: 1 }, 'b'),
      ),
    ).toBe('violated');
    expect(
      verdict(
        put(0, 1, 'a', { generation: 1, revision: 1 }, 'a'),
        put(0, 1, 'b', { generation: 1, revision: 1 }, 'b'),
      ),
    ).toBe('violated');
  });

  test('with half a batch is refused', () => {
    const batch: HistoryOperation = {
      client: 3,
      kind: 'batch',
      callMs: 0,
      input: [
        { kind: 'resolve', key: 'a', value: 'batch' },
        { kind: 'resolve', key: 'b', value: 'batch', supersede: true },
      ],
      output: 'unknown',
    };
    const before = put(0, 1, 'b', { generation: 1, revision: 1 }, 'b');
    const half = [before, batch, get(2, 3, resolved('batch', 1, 2), 'a')];
    expect(verdict(...half, get(4, 5, resolved('batch', 2, 2), 'b'))).toBe('ok');
    expect(verdict(...half, get(4, 5, resolved('b', 1, 1), 'b'))).toBe('violated');
  });

  test('with a value that expired too early, or was shown too late, is refused', () => {
    const written: HistoryOperation = {
      client: 1,
      kind: 'resolve',
      key: 'k',
      callMs: 0,
      returnMs: 5,
      input: { kind: 'resolve', key: 'k', value: 'a', ttlMs: 100 },
      output: { generation: 1, state: 'resolved', revision: 1, unchanged: false },
    };
    const expired: HistorySeen = { state: 'expired', generation: 1, revision: 2 };
    expect(verdict(written, get(90, 99, expired))).toBe('violated');
    expect(verdict(written, get(90, 100, expired))).toBe('ok');
    expect(verdict(written, get(105, 110, resolved('a', 1, 1)))).toBe('ok');
    expect(verdict(written, get(106, 110, resolved('a', 1, 1)))).toBe('violated');
    expect(verdict(written, get(106, 110, expired), get(111, 112, resolved('a', 1, 3)))).toBe('violated');
  });

  test('with an answer that contradicts the state is refused', () => {
    const refused = (error: string): HistoryOperation => ({
      client: 1,
      kind: 'resolve',
      key: 'k',
      callMs: 2,
      returnMs: 3,
      input: { kind: 'resolve', key: 'k', value: 'b', ifGeneration: 1 },
      output: { error },
    });
    const written = put(0, 1, 'a', { generation: 1, revision: 1 });
    expect(verdict(written, refused('ALREADY_SETTLED'))).toBe('ok');
    expect(verdict(written, refused('PRECONDITION_FAILED'))).toBe('violated');
    expect(verdict(refused('PRECONDITION_FAILED'))).toBe('ok');
    expect(verdict(refused('ALREADY_SETTLED'))).toBe('violated');
    expect(verdict(refused('UNAVAILABLE'))).toBe('ok');
  });

  test('is refused with the first answer that cannot be explained', () => {
    const history = HistoryMaker.make(3, { operations: 100, keys: 1, lost: 0 });
    const last = history.at(-1)?.callMs ?? 0;
    const wrong = get(last + 100, last + 101, resolved('never written', 99, 9999), 'k/0');
    const found = checkLinearizable([...history, wrong], exact);
    expect(found.kind).toBe('violated');
    expect(found.kind === 'violated' ? found.explanation : '').toMatch(
      new RegExp(`no order of the operations on k/0 explains the answer at ${last + 101} ms`),
    );
  });

  test('is refused if any single revision or generation in it is changed', () => {
    const missed: string[] = [];
    let corrupted = 0;
    for (let seed = 0; seed < 200; seed += 1) {
      const random = seededRandom(seed);
      const history = HistoryMaker.make(seed, { operations: 60, keys: 2, lost: 0, overlap: 2 });
      const at = Math.floor(random() * history.length);
      const operation = history[at];
      if (operation === undefined || operation.kind === 'batch') continue;
      const { output } = operation;
      if (output === 'unknown' || 'error' in output || output.state === 'absent') continue;
      corrupted += 1;
      const changed = { ...output, generation: output.generation + 1 };
      const wrong = history.with(at, { ...operation, output: changed } as HistoryOperation);
      if (checkLinearizable(wrong, exact).kind !== 'violated') missed.push(`${seed} at ${at}`);
    }
    expect(corrupted).toBeGreaterThan(80);
    // If only one client received the last generation of a key, it can be any: a deletion before it may have been forgotten.
    expect(missed.length).toBeLessThan(corrupted / 5);
  });

  test('that is too complex to decide is undecided, never accepted', () => {
    const history = HistoryMaker.make(5, { operations: 200, keys: 1, overlap: 20 });
    const tangled = checkLinearizable(history, { ...exact, stepsMax: 10 });
    expect(tangled).toMatchObject({ kind: 'undecided', keys: 1, undecided: 1 });
    expect(checkLinearizable(history, exact)).toEqual({ kind: 'ok', keys: 1 });
  });

  test('that is undecided fails a run with real processes, and is reported', () => {
    const history = HistoryMaker.make(5, { operations: 200, keys: 1, overlap: 20 });
    const problems = (stepsMax: number): unknown =>
      problemsOf(checkHistory(history, { ...exact, deliveryMs: 0, stepsMax }), ['linearizable']).filter(
        ({ rule }) => rule === 'linearizable',
      );
    expect(problems(10)).toEqual([
      { rule: 'linearizable', problem: 'the run proves too little: 0 judged, 1 undecided' },
    ]);
    expect(problems(1_000_000)).toEqual([]);
  });
});

test('the answers to other clients show which of many unanswered writes have happened', () => {
  // All values differ, so it matters which writes happened.
  const lost = Array.from({ length: 25 }, (_, at): HistoryOperation => {
    const value = `lost ${at}`;
    const input = { kind: 'resolve', key: 'k', value, supersede: true, ttlMs: 5000 + at } as const;
    return { client: 2, kind: 'resolve', key: 'k', callMs: 10 * at, input, output: 'unknown' };
  });
  // In the wrong order, the search would have to try every subset of the lost writes.
  const told = [
    get(300, 900, resolved('lost 20', 1, 5)),
    put(310, 900, 'told', { generation: 2, revision: 43 }),
  ];
  expect(checkLinearizable([...lost, ...told], { stepsMax: 20_000 })).toEqual({ kind: 'ok', keys: 1 });
  const never = get(300, 900, resolved('never', 1, 5));
  expect(checkLinearizable([...lost, never, ...told.slice(1)], { stepsMax: 20_000 }).kind).toBe('violated');
});

test('an answer that no subset of many unanswered writes explains is refused without trying all subsets', () => {
  const lost = Array.from({ length: 40 }, (_, at): HistoryOperation => {
    const input = {
      kind: 'resolve',
      key: 'k',
      value: `lost ${at}`,
      supersede: true,
      ttlMs: 5000 + at,
    } as const;
    return { client: 2, kind: 'resolve', key: 'k', callMs: 10 * at, input, output: 'unknown' };
  });
  const never = get(500, 900, resolved('never', 50, 100));
  expect(checkLinearizable([...lost, never], { stepsMax: 20_000 }).kind).toBe('violated');
});

test('an unanswered write that has happened cannot happen again, whichever of several it was', () => {
  const lost = ['a', 'b', 'last'].map((value, at) => put(10 + at, undefined, value, undefined));
  const first = put(1, 5, 'first', { generation: 1, revision: 1 });
  // One of a and b was written before, and the other one after.
  const between = get(100, 110, resolved('last', 3, 5));
  for (const value of ['a', 'b'])
    expect(verdict(first, ...lost, between, get(200, 210, resolved(value, 4, 7)))).toBe('ok');
  expect(verdict(first, ...lost, between, get(200, 210, resolved('last', 4, 7)))).toBe('violated');
});

test('the rules that shorten the search never change its verdict', () => {
  const verdicts = { ok: 0, violated: 0 };
  for (let seed = 0; seed < 3000; seed += 1) {
    const random = seededRandom(seed);
    const made = HistoryMaker.make(seed, { operations: 9, keys: 1, lost: 0.5, overlap: 6 });
    // Without one of the writes, about half of the histories have no explanation.
    const without = Math.floor(random() * made.length);
    const history = made.filter(({ kind }, at) => kind !== 'batch' && at !== without);
    const found = checkLinearizable(history, exact);
    if (found.kind === 'violated' && !found.explanation.startsWith('no order')) continue;
    const expected = someOrderExplains(history, exact) ? 'ok' : 'violated';
    expect({ seed, kind: found.kind }).toEqual({ seed, kind: expected });
    verdicts[expected] += 1;
  }
  expect(verdicts.violated).toBeGreaterThan(300);
  expect(verdicts.ok).toBeGreaterThan(300);
});
