import { setImmediate as settled } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import type { Engine } from '../../../src/store/disk/engine.ts';
import { stateRange } from '../../../src/store/disk/keyspaces.ts';
import { Reclaimer } from '../../../src/store/disk/reclaimer.ts';

/** Reports a state of 100 bytes at three cuts, on a disk with buffers of 10 bytes whose usage never changes. */
const cutThrice = async (
  used: { readonly log: number; readonly state: number },
  result: () => Promise<void> = () => Promise.resolve(),
) => {
  const compacted: string[] = [];
  const onFailed = vi.fn<(error: unknown) => void>();
  const engine: Partial<Engine> = {
    bufferBytes: 10,
    usedBytes: (range) => Promise.resolve(range === stateRange ? used.state : used.log),
    compact: (range) => {
      compacted.push(range === stateRange ? 'state' : 'log');
      return result();
    },
  };
  const reclaimer = new Reclaimer(engine as Engine, onFailed);
  for (const logBase of [10, 20, 30]) {
    reclaimer.logCut(logBase, 100);
    await settled();
  }
  return { compacted, onFailed };
};

test.each([
  { log: 100, state: 100, first: undefined },
  { log: 130, state: 100, first: undefined },
  { log: 131, state: 100, first: 'log' },
  { log: 30, state: 330, first: undefined },
  { log: 31, state: 330, first: 'log' },
  { log: 30, state: 331, first: 'state' },
])('the cut log and the state share one bound: $log and $state bytes', async ({ first, ...used }) => {
  expect((await cutThrice(used)).compacted[0]).toBe(first);
});

test('a state that needs more disk than it reports is not compacted at every cut', async () => {
  expect((await cutThrice({ log: 0, state: 10_000 })).compacted).toEqual(['state']);
});

test('slow compactions do not pile up in the threads that writes need', async () => {
  const { compacted } = await cutThrice({ log: 10_000, state: 0 }, () => new Promise(() => undefined));
  expect(compacted).toEqual(['log']);
});

test('each failed compaction is reported', async () => {
  const error = new Error('no space left on device');
  const { onFailed } = await cutThrice({ log: 10_000, state: 0 }, () => Promise.reject(error));
  expect(onFailed.mock.calls).toEqual([[error], [error], [error]]);
});
