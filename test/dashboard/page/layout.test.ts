import { fc, test } from '@fast-check/vitest';
import { describe, expect } from 'vitest';
import { RowHeights, rowRangeAround } from '../../../src/dashboard/page/state/row-heights.ts';
import { spanText, tickText, ticksUntil } from '../../../src/dashboard/page/state/spans.ts';
import { barOf, upcomingBar, timeAxisOf } from '../../../src/dashboard/page/state/time-axis.ts';
import { windowCountMax, type StepRow } from '../../../src/dashboard/models/index.ts';

describe('a span of time', () => {
  test.each([
    [-5, '0 s'],
    [119_999, '119 s'],
    [120_000, '2 min'],
    [2 * 3_600_000, '2 h'],
    [47 * 3_600_000, '47 h'],
    [48 * 3_600_000, '2 days'],
  ])('of %i ms is %s', (ms, text) => {
    expect(spanText(ms)).toBe(text);
  });

  test.prop([fc.integer({ min: 1000, max: 90 * 24 * 3_600_000 })])('has a few round ticks', (ms) => {
    const ticks = ticksUntil(ms, 6);
    expect(ticks.length).toBeLessThanOrEqual(7);
    expect(ticks.length).toBeGreaterThan(1);
    expect(ticks.every((tick) => tick <= ms)).toBe(true);
    expect(new Set(ticks.map(tickText)).size).toBe(ticks.length);
  });
});

describe('the rows of a long list', () => {
  test.prop([fc.array(fc.integer({ min: 20, max: 300 }), { minLength: 1, maxLength: 300 }), fc.nat()])(
    'are found where they are',
    (rows, number) => {
      const heights = new RowHeights(50);
      rows.forEach((height, row) => heights.record(row, height));
      const row = number % rows.length;
      const above = rows.slice(0, row).reduce((sum, height) => sum + height, 0);
      expect(heights.heightBefore(row)).toBeCloseTo(above);
      expect(heights.rowAt(above, rows.length)).toBe(row);
      expect(heights.rowAt(above + (rows[row] ?? 0) - 1, rows.length)).toBe(row);
    },
  );

  test.prop([fc.nat(100_000), fc.nat(60)])('are asked for with some more around them', (first, seen) => {
    const { from, count } = rowRangeAround(first, first + seen);
    expect(from).toBeLessThanOrEqual(first);
    expect(from + count).toBeGreaterThan(first + seen);
    expect(count).toBeLessThanOrEqual(windowCountMax);
  });
});

const step = (name: string, beganAtMs?: number, endedAtMs?: number): StepRow => ({
  id: name,
  name,
  tone: 'good',
  status: '',
  reason: '',
  work: '',
  hasStarted: true,
  require: [],
  counts: [],
  notable: [],
  actions: [],
  ...(beganAtMs !== undefined && { beganAtMs }),
  ...(endedAtMs !== undefined && { endedAtMs }),
});

describe('the time axis of a run', () => {
  test('has room on the right for the steps to come', () => {
    const steps = [step('one', 0, 5000), step('two')];
    const axis = timeAxisOf({ startedAtMs: 0, steps }, 10_000);
    expect(barOf({ beganAtMs: 0, endedAtMs: 5000 }, axis)).toEqual({ left: 0, width: axis.pastWidth / 2 });
    expect(barOf({}, axis)).toBeUndefined();
    expect(upcomingBar(0, 1, axis)?.left).toBeGreaterThan(axis.pastWidth);
  });

  test('fills the width with a run that has ended, though a step was left out', () => {
    const axis = timeAxisOf(
      { startedAtMs: 0, endedAtMs: 5000, steps: [step('one', 0, 5000), step('two')] },
      90_000,
    );
    expect(axis.pastWidth).toBe(100);
    expect(axis.endMs).toBe(5000);
    expect(upcomingBar(0, 1, axis)).toBeUndefined();
  });

  test.prop([fc.integer({ min: -9000, max: 90_000 }), fc.integer({ min: 0, max: 90_000 })])(
    'keeps each bar inside, though clocks differ',
    (beganAtMs, lasted) => {
      const axis = timeAxisOf({ startedAtMs: 0, steps: [] }, 30_000);
      const bar = barOf({ beganAtMs, endedAtMs: beganAtMs + lasted }, axis) ?? { left: -1, width: 0 };
      expect(bar.left).toBeGreaterThanOrEqual(0);
      expect(bar.width).toBeGreaterThan(0);
      expect(bar.left + bar.width).toBeLessThanOrEqual(100.001);
    },
  );
});
