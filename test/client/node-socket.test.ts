import { randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { NodeSocket } from '../../src/client/node-socket.ts';

async function connected() {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  const events = new EventEmitter();
  const webSocket = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const upgraded = once(webSocket, 'upgrade') as Promise<[IncomingMessage]>;
  const socket = new NodeSocket(
    webSocket,
    {
      onOpen: () => events.emit('open'),
      onMessage: (bytes) => events.emit('message', bytes),
      onActivity: (activity) => events.emit('activity', activity),
      onDrain: () => undefined,
      onClose: () => undefined,
    },
    { secured: false },
  );
  onTestFinished(() => {
    socket.terminate();
    server.close();
  });
  const [accepted] = await Promise.all([once(server, 'connection'), once(events, 'open')]);
  const [peer, request] = accepted as [WebSocket, IncomingMessage];
  return { socket, events, peer, stream: request.socket, ownStream: (await upgraded)[0].socket };
}

test.each([
  [1, 1024 * 1024],
  [1024, 1024],
])(
  'an upload of %i messages of %i bytes arrives intact, and draws pongs on the way',
  async (count, bytes) => {
    const { socket, events, peer } = await connected();
    const sent = Array.from({ length: count }, () => randomBytes(bytes));
    const received: Buffer[] = [];
    let pings = 0;
    peer.on('ping', () => (pings += 1));
    peer.on('message', (data: Buffer) => received.push(data) === count && events.emit('complete', pings));
    for (const message of sent) socket.send(message);
    const [[pingsBeforeEnd]] = await Promise.all([once(events, 'complete'), once(events, 'activity')]);
    expect(pingsBeforeEnd).toBe(31);
    expect(Buffer.concat(received).equals(Buffer.concat(sent))).toBe(true);
  },
);

test('the messages of one tick leave in one write, since TLS would start a second one only in a later turn', async () => {
  const { socket, peer, ownStream } = await connected();
  const writes = vi.spyOn(ownStream, '_writev');
  for (const byte of [1, 2, 3]) socket.send(Uint8Array.of(byte));
  await once(peer, 'message');
  expect(writes).toHaveBeenCalledOnce();
});

test('a part of a message is a sign of life', async () => {
  const { events, stream } = await connected();
  // A binary frame of two bytes, without the second.
  stream.write(Buffer.from([0x82, 2, 7]));
  await once(events, 'activity');
  stream.write(Buffer.from([8]));
  expect(await once(events, 'message')).toEqual([Buffer.from([7, 8])]);
});

test('tells the parts of large messages in both directions from heartbeats and whole messages', async () => {
  const { socket, events, peer } = await connected();
  const activityOf = async (action: () => void): Promise<unknown> => {
    action();
    return (await once(events, 'activity'))[0];
  };
  expect(await activityOf(() => peer.ping())).toBeUndefined();
  expect(await activityOf(() => socket.ping())).toBe('pong');
  expect(await activityOf(() => peer.send(Buffer.alloc(8192), { fin: false }))).toBe('part');
  expect(await activityOf(() => peer.send(Buffer.alloc(8192), { fin: true }))).toBeUndefined();
  expect(await activityOf(() => socket.send(Buffer.alloc(40_000)))).toBe('part');
});
