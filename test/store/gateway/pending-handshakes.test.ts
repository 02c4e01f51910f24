import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { AddressInfo, Server, Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { collectGarbage } from '../../../src/lib/garbage/index.ts';
import { gatewayLimits } from '../../../src/store/gateway/index.ts';
import { PendingHandshakes } from '../../../src/store/gateway/sockets/pending-handshakes.ts';

let server: Server | undefined;
const clients: Socket[] = [];
afterEach(() => {
  for (const client of clients.splice(0)) client.destroy();
  server?.close();
});

test('silent sockets make room for new ones, but sockets that wait for a handshake do not', async () => {
  const connectionRefused: string[] = [];
  const handshakes = new PendingHandshakes({
    resizeBacklog: () => undefined,
    limits: {
      ...gatewayLimits,
      unauthenticatedMax: 2,
      handshakesWaitingMax: 4,
    },
    proxies: [],
    nowMs: () => 0,
    // No handshake may begin.
    nextIteration: () => undefined,
    overloaded: () => undefined,
    unidentifiedElsewhere: () => 0,
    beginTls: () => expect.unreachable(),
    connectionRefused: (stage, problem) => connectionRefused.push(`${stage}: ${problem}`),
  });
  const listening = createServer((socket) => handshakes.enter(socket));
  server = listening;
  await once(listening.listen(0, '127.0.0.1'), 'listening');
  const open = async (text: string): Promise<Socket> => {
    const client = connect((listening.address() as AddressInfo).port, '127.0.0.1');
    clients.push(client);
    client.on('error', () => undefined);
    await once(client, 'connect');
    client.write(text);
    return client;
  };
  const closed: Socket[] = [];
  for (let count = 1; count <= 4; count += 1) {
    const client = await open('x');
    client.resume().once('close', () => closed.push(client));
    while (handshakes.queued < count) await new Promise((resolve) => setImmediate(resolve));
  }
  const silent = [await open(''), await open('')];
  const first = new Promise((resolve) => silent[0]?.resume().once('close', resolve));
  await open('');
  await first;
  expect(closed).toEqual([]);
  expect(connectionRefused).toEqual([
    'capacity: too many connections are unauthenticated, and this one was the oldest',
  ]);
  // The queue is limited, too.
  await open('x');
  await once(clients[0] as Socket, 'close');
  expect(closed).toHaveLength(1);
  expect(connectionRefused.at(-1)).toBe('capacity: too many connections are queued for a TLS handshake');
  expect(handshakes.queued).toBe(4);
});

test('an open socket does not keep the first bytes of its handshake in memory', async () => {
  const begun = Promise.withResolvers<WeakRef<ArrayBufferLike>>();
  const handshakes = new PendingHandshakes({
    resizeBacklog: () => undefined,
    limits: gatewayLimits,
    proxies: [],
    nowMs: () => 0,
    nextIteration: setImmediate,
    overloaded: () => undefined,
    unidentifiedElsewhere: () => 0,
    beginTls: (socket) => begun.resolve(new WeakRef((socket.read() as Buffer).buffer)),
    connectionRefused: () => expect.unreachable(),
  });
  server = createServer((socket) => handshakes.enter(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  clients.push(client.on('error', () => undefined));
  client.write('hello');
  const firstBytes = await begun.promise;
  // An object that a WeakRef was made for stays until the next turn.
  await nextTurn();
  collectGarbage();
  expect(firstBytes.deref()).toBeUndefined();
});

// Promise: lost-producers
test.each([
  { who: 'two principals', principals: ['web1', 'web2'], waitMs: 2_000, reports: 1 },
  { who: 'one principal', principals: ['web1', 'web1', 'web1'], waitMs: 2_000, reports: 0 },
  { who: 'clients without an identity', principals: [undefined, undefined], waitMs: 2_000, reports: 0 },
  { who: 'two principals', principals: ['web1', 'web2'], waitMs: 500, reports: 0 },
])(
  '$who in the queue for $waitMs ms make $reports reports of an overload',
  async ({ principals, waitMs, reports }) => {
    let [nowMs, overloads] = [0, 0];
    const due: (() => void)[] = [];
    const begun: Socket[] = [];
    const handshakes = new PendingHandshakes({
      resizeBacklog: () => undefined,
      limits: gatewayLimits,
      proxies: [],
      nowMs: () => nowMs,
      nextIteration: (callback) => due.push(callback),
      overloaded: () => (overloads += 1),
      unidentifiedElsewhere: () => 0,
      beginTls: (socket) => begun.push(socket),
      connectionRefused: () => expect.unreachable(),
    });
    const listening = createServer((socket) => handshakes.enter(socket));
    server = listening;
    await once(listening.listen(0, '127.0.0.1'), 'listening');
    for (const _ of principals) {
      const client = connect((listening.address() as AddressInfo).port, '127.0.0.1');
      clients.push(client.on('error', () => undefined));
      client.write('x');
    }
    while (handshakes.queued < principals.length) await new Promise((resolve) => setImmediate(resolve));
    nowMs = waitMs;
    while (due.length > 0) due.shift()?.();
    for (const [at, principal] of principals.entries())
      if (principal !== undefined) handshakes.markIdentified(begun[at] as Socket, principal);
    expect([begun.length, overloads]).toEqual([principals.length, reports]);
  },
);
