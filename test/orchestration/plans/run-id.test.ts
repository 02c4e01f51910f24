import { expect, test } from 'vitest';
import { isRunId, runIdAt } from '../../../src/orchestration/plans/model/index.ts';

test('a run id starts with its date and minute', () => {
  const day = 24 * 3600 * 1000;
  // Each day from 2019 to 2101: with leap years, and one that is none.
  for (let ms = Date.UTC(2019, 0, 1, 7, 5); ms < Date.UTC(2101, 0, 1); ms += day) {
    const id = runIdAt(ms, new Uint8Array([0, 35, 36, 255, 10, 9]));
    const date = new Date(ms).toISOString().slice(0, 10).replaceAll('-', '');
    if (id !== `${date}-0705-0z03a9`) expect(id).toBe(`${date}-0705-0z03a9`);
  }
  expect(isRunId(runIdAt(0, new Uint8Array(6)))).toBe(true);
  expect(['release', 'web1', '20261220-0731', '20261220-0731-k3f9x2/x'].some(isRunId)).toBe(false);
});
