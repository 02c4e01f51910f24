import { expect, test } from 'vitest';
import { streamLimits } from '../../../src/protocol/index.ts';
import type { RoutedPacket, StreamOpen } from '../../../src/protocol/index.ts';
import { StreamRouter } from '../../../src/store/server/stream-router.ts';

const open = (stream: number): StreamOpen => ({
  kind: 'open',
  stream,
  order: 'nodes/web1/orders/r/s.1',
  name: 'output',
  window: streamLimits.windowBytesMax,
  key: new Uint8Array(33),
  principal: 'agents:bob',
});

/** `versions`: of the peers 2, 3 and so on. */
const routerWith = (...versions: readonly (number | undefined)[]) => {
  const toPeers: (RoutedPacket & { readonly peer: number })[] = [];
  const toClients: (RoutedPacket & { readonly connection: number })[] = [];
  const router = new StreamRouter({
    transport: {
      sendStream: (peer, packet) => toPeers.push({ ...packet, peer }) > 0,
      closeStreams: () => undefined,
    },
    peers: () => versions.map((_, at) => at + 2),
    isLinked: (peer) => versions[peer - 2] !== undefined,
    tell: (_, event) =>
      event.kind === 'stream' && toClients.push({ ...event.packet, connection: event.connection }),
    firstNumber: 0,
  });
  return { router, toPeers, toClients };
};

test.each([['is down', undefined, 'UNAVAILABLE']])(
  'a peer that %s is not asked for a node, and the opener learns why none was found',
  (_, version, code) => {
    const { router, toPeers, toClients } = routerWith(10, version);
    router.fromConnection(0, 7, open(1));
    expect(toPeers).toMatchObject([{ kind: 'open', peer: 2, stream: 1 }]);
    router.fromPeer(2, { kind: 'close', stream: 2, failure: { code: 'UNAVAILABLE', message: '' } });
    expect(toClients).toMatchObject([{ kind: 'close', connection: 7, stream: 1, failure: { code } }]);
    expect(router.streams).toBe(0);
  },
);

// Promise: streams-are-bounded
test('a server shrinks the windows of many streams, and refuses more than 4096', () => {
  const { router, toClients } = routerWith();
  router.listening(0, 1, 'web1');
  for (let count = 0; count <= 4096; count += 1) router.fromConnection(0, 2, open(2 * count + 1));
  const windows = toClients.flatMap((packet) => (packet.kind === 'open' ? [packet.window] : []));
  expect([windows.length, windows[0], windows[200]]).toEqual([
    4096,
    streamLimits.windowBytesMax,
    streamLimits.windowBytesMin,
  ]);
  expect(toClients.at(-1)).toMatchObject({ kind: 'close', failure: { code: 'TOO_MANY_REQUESTS' } });
  router.connectionClosed(0, 1);
  expect(router.streams).toBe(0);
});
