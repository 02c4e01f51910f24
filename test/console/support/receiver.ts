/** A destination for webhooks and chat messages, on loopback. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { Webhook } from 'standardwebhooks';

export const webhookSecret = `whsec_${Buffer.alloc(32, 7).toString('base64')}`;

export interface Received {
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: string;
}

interface Payload {
  readonly type: string;
  readonly timestamp: string;
  readonly data: Readonly<Record<string, unknown>>;
}

/** Throws unless the reference library accepts the signature. */
export const verified = ({ body, headers }: Received, secret = webhookSecret): Payload =>
  new Webhook(secret).verify(body, headers) as Payload;

export class Receiver {
  readonly received: Received[] = [];
  answer: (response: ServerResponse, received: Received) => unknown = (response) => response.end('ok');
  url = '';
  readonly #server: Server;

  private constructor(tls: { readonly cert: string; readonly key: string } | undefined) {
    const handle = (request: IncomingMessage, response: ServerResponse): void =>
      void text(request).then(
        (body) => {
          const received = {
            path: request.url ?? '',
            headers: request.headers as Record<string, string>,
            body,
          };
          this.received.push(received);
          this.answer(response, received);
        },
        () => undefined,
      );
    this.#server = tls === undefined ? createServer(handle) : createSecureServer(tls, handle);
  }

  static async start(tls?: { readonly cert: string; readonly key: string }): Promise<Receiver> {
    const receiver = new Receiver(tls);
    await once(receiver.#server.listen(0, '127.0.0.1'), 'listening');
    const { port } = receiver.#server.address() as AddressInfo;
    receiver.url = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
    return receiver;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
