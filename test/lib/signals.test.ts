import { getEventListeners } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { anySignal, withAnySignal } from '../../src/lib/signals/index.ts';

test('a combined signal aborts with the reason of its first source that does', async () => {
  const [first, second] = [new AbortController(), new AbortController()];
  await withAnySignal([first.signal, undefined, second.signal], async (signal) => {
    expect(signal.aborted).toBe(false);
    second.abort('second');
    first.abort('first');
    expect(signal.reason).toBe('second');
  });
  expect(anySignal([new AbortController().signal, first.signal]).reason).toBe('first');
});

test('a long-lived source keeps nothing of the signals that are done', async () => {
  const { signal: lasting } = new AbortController();
  const done: WeakRef<AbortSignal>[] = [];
  const use = async (): Promise<void> => {
    const own = new AbortController();
    done.push(new WeakRef(anySignal([lasting, own.signal])));
    own.abort();
    await withAnySignal([lasting], async (signal) => done.push(new WeakRef(signal)));
    const failing = withAnySignal([lasting], (signal) => Promise.reject(done.push(new WeakRef(signal))));
    await failing.catch(() => undefined);
  };
  await use();
  await setImmediate();
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  expect(done.map((signal) => signal.deref())).toEqual([undefined, undefined, undefined]);
  expect(getEventListeners(lasting, 'abort')).toHaveLength(1);
});
