/** A network link between a relay and its site, on which a test can lose data. */
import { connect, createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/index.ts';
import type { RunningRelay, Site } from './site.ts';

export interface Link {
  readonly relay: RunningRelay;
  /** The relay's client. */
  client(): Client;
  /** From now on, the bytes in this direction are lost. */
  lose(direction: 'requests' | 'answers'): void;
  /** How many bytes have been lost. */
  lostBytes(): number;
  /** Closes the connections, and refuses new ones. */
  cut(): void;
  repair(): void;
}

/** Starts a relay, and returns when it can write. */
export const relayBehindLink = async (site: Site): Promise<Link> => {
  const direct = site.connect();
  await direct.clock();
  const { state } = direct;
  const port = Number(new URL(state.kind === 'connected' ? state.endpoint : '').port);
  await direct.close();
  const sockets = new Set<Socket>();
  let fault: 'requests' | 'answers' | 'cut' | undefined;
  let lostBytes = 0;
  const forward = (from: Socket, to: Socket, direction: typeof fault): void => {
    sockets.add(from);
    from.on('error', () => undefined).on('close', () => to.destroy());
    from.on('data', (bytes: Buffer) => {
      if (fault === direction) lostBytes += bytes.length;
      else to.write(bytes);
    });
  };
  const server = createServer((near) => {
    if (fault === 'cut') {
      near.destroy();
      return;
    }
    const far = connect(port, '127.0.0.1');
    forward(near, far, 'requests');
    forward(far, near, 'answers');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const cut = (): void => {
    fault = 'cut';
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(() => {
    cut();
    server.close();
  });
  const endpoints = [`wss://127.0.0.1:${(server.address() as AddressInfo).port}`];
  let client = direct;
  const relay = await site.relay({
    makeClient: (options) => (client = site.connect({ ...options, endpoints, reconnectPauseMs: 100 })),
    sessionGraceMs: 24 * 3_600_000,
  });
  await relay.post('/v1/resolve', { key: 'nodes/first', value: 'v' });
  return {
    relay,
    client: () => client,
    lose: (direction) => (fault = direction),
    lostBytes: () => lostBytes,
    cut,
    repair: () => (fault = undefined),
  };
};
