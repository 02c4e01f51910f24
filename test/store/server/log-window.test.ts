import { expect, test } from 'vitest';
import { LogWindow } from '../../../src/store/server/requests/log-window.ts';

test('the window follows a link that narrows, and reopens if slow syncs explain the delay', () => {
  let nowMs = 0;
  let syncMs = 1;
  const window = new LogWindow<number>({
    nowMs: () => nowMs,
    lastSyncMs: () => syncMs,
  });
  /** How many values of 100 KB are in flight after some rounds. */
  const settle = (roundMs: (values: number) => number): number => {
    let values = 0;
    for (let round = 0; round < 8; round += 1) {
      for (values = 0; window.room(false).backlogBytes > 0; values += 1)
        window.sent(values, { smallBytes: 0, backlogBytes: 100_000 });
      nowMs += roundMs(values);
      for (let key = 0; key < values; key += 1) window.applied(key);
    }
    return values;
  };
  expect(settle(() => 2)).toBeGreaterThan(80);
  expect(settle((values) => 200 * values)).toBe(1);
  syncMs = 1200;
  expect(settle(() => 2 * syncMs)).toBeGreaterThan(80);
});
