import { expect, test } from 'vitest';
import { backoffMs } from '../../src/lib/waiting/index.ts';

test('the wait doubles from its base up to its cap, and stays there after any number of failures', () => {
  const waits = [0, 1, 2, 3, 5000].map((attempt) => backoffMs({ baseMs: 100, capMs: 500 }, attempt));
  expect(waits).toEqual([100, 200, 400, 500, 500]);
});
