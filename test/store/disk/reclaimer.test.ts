import { expect, test, vi } from 'vitest';
import type { Engine } from '../../../src/store/disk/engine.ts';
import { stateRange } from '../../../src/store/disk/keyspaces.ts';
import { Reclaimer } from '../../../src/store/disk/reclaimer.ts';

const reclaimerOn = (reclaim: Engine['reclaim'], onFailed = vi.fn<(error: unknown) => void>()): Reclaimer =>
  new Reclaimer({ reclaim } as Engine, onFailed);

test('a state that needs more disk than it reports is not compacted at every cut', async () => {
  const usedBytes = 10_000;
  let compactions = 0;
  const reclaimer = reclaimerOn((range, liveBytes) => {
    if (range !== stateRange || usedBytes <= liveBytes) return Promise.resolve(undefined);
    compactions += 1;
    return Promise.resolve(usedBytes);
  });
  for (const logBase of [10, 20, 30]) {
    reclaimer.logCut(logBase, 100);
    await reclaimer.whenIdle();
  }
  expect(compactions).toBe(1);
});

test('slow compactions do not pile up in the threads that writes need', () => {
  const reclaim = vi.fn<Engine['reclaim']>(() => new Promise(() => undefined));
  const reclaimer = reclaimerOn(reclaim);
  for (const logBase of [10, 20, 30]) reclaimer.logCut(logBase, 100);
  expect(reclaim).toHaveBeenCalledOnce();
});

test('each failed compaction is reported', async () => {
  const error = new Error('no space left on device');
  const onFailed = vi.fn<(error: unknown) => void>();
  const reclaimer = reclaimerOn(() => Promise.reject(error), onFailed);
  for (const logBase of [10, 20]) {
    reclaimer.logCut(logBase, 100);
    await reclaimer.whenIdle();
  }
  expect(onFailed.mock.calls).toEqual([[error], [error]]);
});
