/** A crash must not leave a cached value on disk without the queued write that has outdated it. */
import { expect, test } from 'vitest';
import { deleteOperation, FuturestoreError } from '../../src/client/index.ts';
import { ClusterClock, linuxClock } from '../../src/relay/clock.ts';
import { relayLimits } from '../../src/relay/index.ts';
import type { StateDirectory } from '../../src/relay/state-directory.ts';
import { WriteQueue } from '../../src/relay/write-queue.ts';

const start = () => {
  const events: string[] = [];
  const state = {
    put: () => undefined,
    remove: () => undefined,
    synced: async () => void events.push('sync'),
  };
  const clock = new ClusterClock(linuxClock(), undefined);
  const queue = new WriteQueue(state as unknown as StateDirectory, clock, relayLimits);
  queue.onOtherOutcome = ({ key }) => void events.push(`correct ${key}`);
  const endAsUnknown = (): Promise<void> =>
    queue.end(queue.first ?? expect.unreachable(), {
      state: 'failed',
      error: new FuturestoreError('OUTCOME_UNKNOWN', 'lost'),
    });
  return { events, queue, endAsUnknown };
};

test('the cache is corrected in the sync that removes a write with an unknown outcome', async () => {
  const { events, queue, endAsUnknown } = start();
  await queue.accept(deleteOperation('a'));
  await endAsUnknown();
  expect(events).toEqual(['sync', 'correct a', 'sync']);
  expect(queue.operationsOn('a')).toEqual([]);
});

test('the cache is corrected before a volatile write can be sent', async () => {
  const { events, queue, endAsUnknown } = start();
  const operations = [deleteOperation('a'), deleteOperation('b')];
  const written = queue.volatile(operations, new AbortController().signal);
  await expect.poll(() => queue.first).toBeDefined();
  expect(events).toEqual(['correct a', 'correct b', 'sync']);
  expect(queue.operationsOn('b')).toEqual([operations[1]]);
  await endAsUnknown();
  await expect(written).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  expect(queue.operationsOn('b')).toEqual([]);
});
