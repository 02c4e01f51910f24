import { expect, test } from 'vitest';
import { GracePauses } from './grace-pauses.ts';
import { Counts } from './statistics.ts';

test('each pause of the grace clock is counted once, with its reason', () => {
  const counts = new Counts();
  const pauses = new GracePauses(counts);
  const hear = (term: number, ranAtMs: number, untilMs: number): void =>
    pauses.heard({ graceClock: { term, ranAtMs, pauses: [{ fromMs: 0, untilMs }] } });
  hear(1, 1000, 500);
  hear(1, 1200, 500);
  expect(counts.toObject()).toEqual({});
  pauses.heard({ holdsSessions: true });
  hear(1, 6000, 10_000);
  // From a follower that is behind.
  hear(1, 1200, 500);
  hear(1, 6200, 10_000);
  hear(1, 9000, 15_000);
  hear(2, 9000, 15_000);
  hear(2, 12_000, 21_000);
  expect(counts.toObject()).toEqual({
    'grace paused: new leader': 1,
    'grace paused: overloaded gateway': 1,
    'grace paused: stalled leader': 1,
  });
});
