/** A TCP load balancer with one address, which counts the TLS handshakes that pass through it. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';

const preSharedKeyExtension = 41;
const recordHeaderBytes = 5;
/** The start of the fixed "random" that marks a ServerHello as a request to retry with another key share (RFC 8446, 4.1.3). */
const retryRandom = 'cf21ad74e59a6111';

/** Whether the server has accepted a ticket, judged by the first bytes that it has sent. Undefined until its ServerHello is complete. */
const isResumedIn = (bytes: Buffer): boolean | undefined => {
  if (bytes.length < recordHeaderBytes) return undefined;
  const end = recordHeaderBytes + bytes.readUInt16BE(3);
  if (bytes.length < end) return undefined;
  const isHandshake = bytes[0] === 22;
  const randomAt = recordHeaderBytes + 6;
  if (!isHandshake || bytes.toString('hex', randomAt, randomAt + 8) === retryRandom)
    return isResumedIn(bytes.subarray(end));
  // After the random come the session id with its length, the cipher, the compression method, and the length of the extensions.
  const sessionIdAt = randomAt + 32;
  for (
    let at = sessionIdAt + 1 + bytes.readUInt8(sessionIdAt) + 5;
    at < end;
    at += 4 + bytes.readUInt16BE(at + 2)
  )
    if (bytes.readUInt16BE(at) === preSharedKeyExtension) return true;
  return false;
};

export class TlsBalancer {
  /** The loopback ports to which new connections go, in turn. Without any, they are closed. */
  ports: readonly number[] = [];
  #handshakes = { full: 0, resumed: 0 };
  #connections = 0;
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer({ noDelay: true }, (client) => this.#pass(client));

  static async start(): Promise<TlsBalancer> {
    const balancer = new TlsBalancer();
    await once(balancer.#server.listen(0, '127.0.0.1'), 'listening');
    return balancer;
  }

  get endpoint(): string {
    return `wss://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The handshakes since the last call. */
  takeHandshakes(): Record<'full' | 'resumed', number> {
    const handshakes = this.#handshakes;
    this.#handshakes = { full: 0, resumed: 0 };
    return handshakes;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #pass(client: Socket): void {
    const port = this.ports[this.#connections++ % this.ports.length];
    if (port === undefined) return void client.destroy();
    const server = connect({ port, host: '127.0.0.1', noDelay: true });
    for (const [from, to] of [
      [client, server],
      [server, client],
    ] as const) {
      this.#sockets.add(from);
      from.on('error', () => to.destroy()).on('close', () => this.#sockets.delete(from));
      from.pipe(to);
    }
    let received = Buffer.alloc(0);
    const watch = (bytes: Buffer): void => {
      received = Buffer.concat([received, bytes]);
      const isResumed = isResumedIn(received);
      if (isResumed === undefined) return;
      this.#handshakes[isResumed ? 'resumed' : 'full'] += 1;
      server.off('data', watch);
    };
    server.on('data', watch);
  }
}
