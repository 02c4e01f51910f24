import { fc, test as property } from '@fast-check/vitest';
import { describe, expect, test } from 'vitest';
import { ClusterClock } from '../../src/relay/clock.ts';
import { Machine } from './support/site.ts';

describe('the estimate of cluster time', () => {
  property.prop([
    fc.integer({ min: 0, max: 1e9 }),
    fc.array(
      fc.record({
        passedMs: fc.integer({ min: 0, max: 1e8 }),
        wallJumpMs: fc.integer({ min: -1e9, max: 1e9 }),
        driftPerMille: fc.float({ min: Math.fround(-1), max: 1, noNaN: true }),
      }),
      { maxLength: 8 },
    ),
  ])('is never early, whatever the wall clock does', (answerMs, steps) => {
    const machine = {
      bootId: 'b',
      ms: 5_000,
      wall: 1e12,
      sinceBootMs: () => machine.ms,
      wallMs: () => machine.wall,
    };
    const clock = new ClusterClock(machine);
    expect(clock.latestMs()).toBeUndefined();
    const asked = clock.moment();
    // The server reads its clock at some moment between question and answer.
    let clusterMs = 2e12;
    machine.ms += answerMs;
    clock.synchronize(clusterMs, asked);
    for (const { passedMs, wallJumpMs, driftPerMille } of steps) {
      machine.ms += passedMs;
      machine.wall += passedMs + wallJumpMs;
      clusterMs += passedMs * (1 + driftPerMille / 1000);
      expect(clock.latestMs()).toBeGreaterThanOrEqual(clusterMs);
    }
  });

  test('is unknown after a reboot, and when the uptime has started again', () => {
    const machine = new Machine();
    const clock = new ClusterClock(machine);
    clock.synchronize(1000, clock.moment());
    expect(clock.latestMs()).toBeGreaterThan(999);
    machine.aheadMs -= 1_000;
    expect(clock.latestMs()).toBeUndefined();
    machine.aheadMs += 2_000;
    expect(clock.latestMs()).toBeGreaterThan(1999);
    machine.bootId = 'another';
    expect(clock.latestMs()).toBeUndefined();
    expect(clock.isFresh(undefined)).toBe(true);
    expect(clock.isFresh(1e15)).toBe(false);
  });
});
