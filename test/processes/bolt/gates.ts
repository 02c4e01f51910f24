/** A TCP proxy in front of each server, which can hold a client's connection in the middle of a transfer. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import type { ProcessCluster } from '../../support/process-cluster.ts';

export class Gates {
  readonly endpoints: string[] = [];
  #bytesLeft = Infinity;
  #onHeld: (server: number) => void = () => undefined;

  /** The proxies end with this process. */
  async open(cluster: ProcessCluster): Promise<void> {
    for (const id of cluster.ids) {
      const proxy = createServer({ noDelay: true }, (client) => {
        const server = connect({ host: cluster.host(id), port: cluster.port + id - 1, noDelay: true });
        client.on('error', () => undefined).on('close', () => server.destroy());
        server.on('error', () => undefined).on('close', () => client.destroy());
        server.pipe(client);
        client.on('data', (data: Buffer) => {
          server.write(data);
          this.#bytesLeft -= data.length;
          if (this.#bytesLeft > 0) return;
          this.#bytesLeft = Infinity;
          client.pause();
          this.#onHeld(id);
        });
      });
      await once(proxy.unref().listen(0, '127.0.0.1'), 'listening');
      this.endpoints.push(`wss://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
    }
  }

  /** Holds the connection once clients have sent this much more, and returns its server. */
  holdAfter(bytes: number): Promise<number> {
    this.#bytesLeft = bytes;
    return new Promise((resolve) => (this.#onHeld = resolve));
  }
}
