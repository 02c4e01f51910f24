import { expect, test } from 'vitest';
import type { StreamData } from '../../../src/protocol/index.ts';
import { batchOf, heartbeat, one, startPair, two } from './cluster.ts';

const record = (stream: number): StreamData => ({
  kind: 'data',
  stream,
  bytes: Buffer.alloc(65_536),
  seal: Buffer.alloc(23),
});

// Promise: streams-delay-nothing-else
test('a heartbeat overtakes the stream records that were sent before it', async () => {
  const [first, second] = await startPair();
  await first.signal.until(() => first.up.has(two));
  first.transport.sendStream(two, record(1));
  await second.signal.until(() => second.packets.length === 1);
  const count = 400;
  for (let stream = 2; stream <= count; stream += 1) first.transport.sendStream(two, record(stream));
  let before = 0;
  second.onReceived = () => (before = second.packets.length);
  first.transport.send(two, batchOf(heartbeat(one, two, 1)));
  await second.signal.until(() => second.packets.length === count && second.heard.length === 1);
  expect(before).toBeLessThan(count / 2);
  expect(second.packets.map(({ stream }) => stream)).toEqual(
    Array.from({ length: count }, (_, at) => at + 1),
  );
});

test('closing the links for streams tells the peer, leaves Raft alone, and the next packet opens a new one', async () => {
  const [first, second] = await startPair();
  await first.signal.until(() => first.up.has(two));
  first.transport.sendStream(two, record(1));
  await second.signal.until(() => second.packets.length === 1);
  second.transport.closeStreams(one);
  await first.signal.until(() => first.lostStreams.length === 1);
  first.transport.sendStream(two, record(3));
  await second.signal.until(() => second.packets.length === 2);
  expect([first.disconnects, second.lostStreams]).toEqual([0, []]);
});
