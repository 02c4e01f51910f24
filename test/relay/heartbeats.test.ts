import { expect, onTestFinished, test, vi } from 'vitest';
import { declareOperation, resolveOperation } from '../../src/client/index.ts';
import { Heartbeats } from '../../src/relay/orders/heartbeats.ts';
import { systemHost } from '../../src/relay/system-host.ts';
import { systemTimers } from '../../src/relay/timers.ts';
import { Node } from './support/orders.ts';
import { Site } from './support/site.ts';

test.each([
  ['nodes/web1/runs/1', 2, 0],
  ['nodes/web1/runs/1', 4, 2],
  ['nodes/web1/runs/1', 60, 13],
  ['nodes/web1/orders/1/auto-rerun.1/result', 4, 2],
  ['nodes/web1/orders/1/backup.1/result', 4, 0],
])('%s, pending for %i minutes, causes %i heartbeats', (key, minutes, count) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const heartbeats = new Heartbeats(systemTimers, new AbortController().signal);
  const onDue = vi.fn<() => void>();
  heartbeats.due.listen(onDue);
  heartbeats.onWriteCommitted(declareOperation(key));
  vi.advanceTimersByTime(minutes * 60_000);
  heartbeats.onWriteCommitted(resolveOperation(key, '{}'));
  vi.advanceTimersByTime(3_600_000);
  expect(onDue).toHaveBeenCalledTimes(count);
});

test('a heartbeat renews the node record without replacing its value', async () => {
  const site = await Site.start();
  onTestFinished(() => site.close());
  const every: typeof systemHost.every = (ms, callback) =>
    systemHost.every(ms === 60_000 ? 20 : ms, callback);
  const relay = await site.relay({ ...new Node(site).options, host: { ...systemHost, every } });
  const client = site.connect();
  const before = await client.await('nodes/web1/relay');
  await relay.post('/v1/declare', { key: 'nodes/web1/runs/1' });
  await expect
    .poll(async () => (await client.get(before.key))?.changedAtMs)
    .toBeGreaterThan(before.changedAtMs);
  expect((await client.get(before.key))?.generation).toBe(before.generation);
});
