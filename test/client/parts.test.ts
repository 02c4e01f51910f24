import { fc, test as property } from '@fast-check/vitest';
import { describe, expect, test } from 'vitest';
import { fullJitter, reconnectBackoff } from '../../src/client/connection/backoff.ts';
import { ChangeBuffer } from '../../src/client/change-buffer.ts';
import { Timers } from '../../src/client/base/timers.ts';
import { bytesOf, jsonOf, textOf } from '../../src/client/values.ts';
import type { Change, Future } from '../../src/protocol/index.ts';
import { World, change, futureOf } from './support/world.ts';

describe('timers', () => {
  property.prop([
    fc.array(fc.record({ item: fc.nat(9), at: fc.option(fc.nat(50), { nil: undefined }) }), {
      maxLength: 60,
    }),
  ])(
    'each item that is set and not cleared is due once, in the order of time, on one timer',
    async (steps) => {
      const world = new World();
      const timers = new Timers(world);
      const start = world.now();
      const fired: { item: number; at: number }[] = [];
      const expected = new Map<number, number>();
      const items = Array.from({ length: 10 }, (_, item) => ({
        dueAtMs: 0,
        heapIndex: -1,
        due: (nowMs: number) => fired.push({ item, at: nowMs - start }),
      }));
      for (const { item, at } of steps) {
        const timed = items[item];
        if (timed === undefined) continue;
        if (at === undefined) {
          timers.clear(timed);
          expected.delete(item);
        } else {
          timers.set(timed, start + at);
          expected.set(item, at);
        }
        expect(world.timerCount).toBeLessThanOrEqual(1);
      }
      await world.advance(100);
      expect(new Map(fired.map(({ item, at }) => [item, at]))).toEqual(expected);
      expect(fired.map(({ at }) => at)).toEqual([...expected.values()].sort((a, b) => a - b));
      expect(world.timerCount).toBe(0);
    },
  );

  test('a wait that is too long for a JavaScript timer uses several', async () => {
    const world = new World();
    const timers = new Timers(world);
    let fired = 0;
    timers.set({ dueAtMs: 0, heapIndex: -1, due: () => (fired += 1) }, world.now() + 3 * 2 ** 31);
    await world.advance(3 * 2 ** 31 - 1);
    expect(fired).toBe(0);
    await world.advance(1);
    expect(fired).toBe(1);
  });
});

property.prop([fc.nat(100), fc.double({ min: 0, max: 0.999999, noNaN: true })])(
  'pitfall 54: a wait is between 0 and its limit, for every attempt',
  (attempt, random) => {
    const wait = fullJitter(reconnectBackoff, attempt, random);
    expect(wait).toBeGreaterThanOrEqual(0);
    expect(wait).toBeLessThanOrEqual(Math.min(10_000, 100 * 2 ** attempt));
  },
);

describe('a change buffer', () => {
  const steps = fc.array(
    fc.oneof(
      {
        weight: 6,
        arbitrary: fc.record({
          kind: fc.constant('write' as const),
          keys: fc.uniqueArray(fc.nat(4), { minLength: 1, maxLength: 3 }),
          deleted: fc.boolean(),
        }),
      },
      { weight: 5, arbitrary: fc.constant({ kind: 'take' as const }) },
      { weight: 1, arbitrary: fc.constant({ kind: 'caught_up' as const }) },
    ),
    { maxLength: 60 },
  );

  property.prop([steps])(
    'loses nothing: what the reader has, plus what follows its position, is the whole state',
    (run) => {
      const buffer = new ChangeBuffer(undefined, () => 0);
      buffer.markStarted({ clusterId: 'c', epoch: 1, revision: 0 }, 'present_state');
      const history: Change[] = [];
      const view = new Map<string, number>();
      let revision = 0;
      let last = 0;
      let caughtUps = 0;
      let beforeCaughtUp: Map<string, number> | undefined;
      for (const step of run) {
        if (step.kind === 'write') {
          revision += 1;
          for (const key of step.keys) {
            const name = `k/${String(key)}`;
            const made: Change = step.deleted
              ? { kind: 'deleted', key: name, revision }
              : change(name, revision);
            history.push(made);
          }
          buffer.add(
            history.filter((made) => made.revision === revision),
            revision,
          );
        } else if (step.kind === 'caught_up') {
          if (revision === 0 || beforeCaughtUp !== undefined) continue;
          beforeCaughtUp = new Map(history.map(({ key, revision: at }) => [key, at]));
          buffer.markCaughtUp();
        } else {
          const event = buffer.shift();
          if (event?.kind === 'future' || event?.kind === 'deleted') {
            expect(event.revision).toBeGreaterThanOrEqual(last);
            expect(view.get(event.key) ?? 0).toBeLessThan(event.revision);
            last = event.revision;
            view.set(event.key, event.revision);
          } else if (event?.kind === 'caught_up') {
            caughtUps += 1;
            for (const [key, at] of beforeCaughtUp ?? [])
              expect(view.get(key) ?? 0).toBeGreaterThanOrEqual(at);
          }
        }
        // Whoever resumes here gets all later changes, and must then know everything.
        const resumed = new Map(view);
        const from = buffer.readerPosition?.revision ?? 0;
        for (const { key, revision: at } of history) if (at > from) resumed.set(key, at);
        expect(resumed).toEqual(new Map(history.map(({ key, revision: at }) => [key, at])));
      }
      // Each of five keys is at most in the batch that is being read, in that before caught_up, and in the last.
      expect(buffer.size).toBeLessThanOrEqual(3 * 5);
      for (let event = buffer.shift(); event !== undefined; event = buffer.shift()) {
        if (event.kind === 'caught_up') caughtUps += 1;
      }
      expect(caughtUps).toBe(beforeCaughtUp === undefined ? 0 : 1);
    },
  );
});

test('values can be read as bytes, text and JSON, and errors never quote them', () => {
  expect(textOf(futureOf('a', 1, 'héllo'))).toBe('héllo');
  expect(jsonOf(futureOf('a', 1, '{"n":1}'))).toEqual({ n: 1 });
  expect(() => jsonOf(futureOf('a', 1, 'hunter2'))).toThrow(expect.not.stringContaining('hunter2') as string);
  const { value, ...empty } = futureOf('a', 1);
  expect(value).toBeDefined();
  expect(() => bytesOf(empty)).toThrow(expect.objectContaining({ code: 'NO_VALUE' }));
  expect(() => textOf({ ...empty, value: Buffer.from([0xff]) })).toThrow(
    expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
  );
});

test.each<[Partial<Future>, string]>([
  [{ state: 'pending' }, 'a is pending and has no value: await it'],
  [{ state: 'expired' }, 'a is expired and has no value: await it'],
  [
    { state: 'rejected', rejection: { code: 'NO_CA', message: '' } },
    'rejected with NO_CA and has no value: check its state',
  ],
  [{ state: 'resolved' }, 'list it with { values: true }'],
  [{ state: 'resolved', sensitive: true }, 'a is sensitive, so its value was omitted: read it with get'],
])('reading a future without a value names the remedy for %o', (fields, advice) => {
  const { value: _, ...future } = futureOf('a', 1);
  expect(() => textOf({ ...future, ...fields })).toThrow(advice);
});
