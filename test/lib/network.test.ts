import type { LookupAddress } from 'node:dns';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { answerPings } from '../../src/lib/network/index.ts';
import { createLookup } from '../../src/lib/network/lookup.ts';

describe('name lookups', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  const setUp = () => {
    const nameServer = { delayMs: 1, answer: '192.0.2.1', lookups: 0 };
    const lookup = createLookup(async (): Promise<LookupAddress[]> => {
      const { delayMs, answer } = nameServer;
      nameServer.lookups += 1;
      await new Promise((resolve) => setTimeout(resolve, delayMs));
      if (answer.startsWith('E')) throw Object.assign(new Error(answer), { code: answer });
      return [{ address: answer, family: 4 }];
    });
    /** What an attempt has got after this time. */
    const attempt = async (ms: number): Promise<unknown> => {
      let result: unknown = 'nothing';
      lookup('fs1.example.com', {}, (error, address) => (result = error?.code ?? address));
      await vi.advanceTimersByTimeAsync(ms);
      return result;
    };
    return { nameServer, attempt };
  };

  test('do not pile up while they are slow, and a late result serves the next attempt at once', async () => {
    const { nameServer, attempt } = setUp();
    nameServer.delayMs = 5000;
    for (let second = 0; second < 4; second += 1) expect(await attempt(1000)).toBe('nothing');
    await vi.advanceTimersByTimeAsync(1500);
    expect(nameServer.lookups).toBe(1);
    expect(await attempt(500)).toBe('192.0.2.1');
  });

  test('follow a changed address: at once if they are quick, and otherwise from the next attempt on', async () => {
    const { nameServer, attempt } = setUp();
    await attempt(10);
    nameServer.answer = '192.0.2.2';
    expect(await attempt(10)).toBe('192.0.2.2');
    Object.assign(nameServer, { delayMs: 5000, answer: '192.0.2.3' });
    expect([await attempt(6000), await attempt(6000)]).toEqual(['192.0.2.2', '192.0.2.3']);
  });

  test('keep the last address until another is found, however the resolver reports an outage', async () => {
    const { nameServer, attempt } = setUp();
    const results: unknown[] = [];
    for (const answer of ['ENOTFOUND', '192.0.2.1', 'EAI_AGAIN', 'ENOTFOUND', 'EAI_FAIL', '192.0.2.2']) {
      nameServer.answer = answer;
      results.push(await attempt(10));
    }
    expect(results).toEqual(['ENOTFOUND', '192.0.2.1', '192.0.2.1', '192.0.2.1', '192.0.2.1', '192.0.2.2']);
  });
});

test('pings that arrive while nothing can be sent keep the connection, and the last one is answered', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, autoPong: false });
  onTestFinished(() => server.close());
  await once(server, 'listening');
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  onTestFinished(() => client.terminate());
  const [[socket]] = (await Promise.all([once(server, 'connection'), once(client, 'open')])) as [
    [WebSocket],
    unknown,
  ];
  answerPings(socket);
  client.pause();
  socket.send(Buffer.alloc(32 * 1024 * 1024));
  const pongs: string[] = [];
  client.on('pong', (data) => pongs.push(data.toString()));
  for (let number = 1; number <= 200; number += 1) {
    client.ping(String(number));
    await once(socket, 'ping');
  }
  client.resume();
  while (pongs.at(-1) !== '200') await once(client, 'pong');
  expect(pongs).toEqual(['1', '200']);
});
