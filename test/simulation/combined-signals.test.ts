import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { trackCombinedSignals } from './combined-signals.ts';

const listenedTo = (): AbortSignal => {
  const signal = AbortSignal.any([new AbortController().signal]);
  signal.addEventListener('abort', () => undefined, { once: true });
  return signal;
};

test('only the signals that were combined during a simulation lose their listeners', () => {
  const before = listenedTo();
  const release = trackCombinedSignals();
  const during = listenedTo();
  expect(getEventListeners(during, 'abort')).toHaveLength(1);
  release();
  const after = listenedTo();
  release();
  const counts = [before, during, after].map((signal) => getEventListeners(signal, 'abort').length);
  expect(counts).toEqual([1, 0, 1]);
});
