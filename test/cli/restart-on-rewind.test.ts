import { once } from 'node:events';
import { expect, test } from 'vitest';
import { RestartOnRewind } from '../../src/cli/daemons/restart-on-rewind.ts';
import { welcome } from '../client/support/world.ts';

// Promise: rewinds-are-noticed
test('a service starts anew after each rewind, but not after a reconnect', async () => {
  const restarts = new RestartOnRewind();
  const stop = new AbortController();
  let starts = 0;
  const running = restarts.run((signal) => {
    starts += 1;
    return once(signal, 'abort');
  }, stop.signal);
  const startsAfter = async (rewinds: number): Promise<number> => {
    restarts.onStateChange({ kind: 'connected', endpoint: '', server: welcome, rewinds });
    await new Promise(setImmediate);
    return starts;
  };
  expect([await startsAfter(0), await startsAfter(1), await startsAfter(1)]).toEqual([1, 2, 2]);
  stop.abort();
  await running;
  expect(starts).toBe(2);
});
