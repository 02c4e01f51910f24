/** The WebSocket of each tab: who is admitted, and what is sent to the page. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { WebSocketServer, type RawData, type WebSocket } from 'ws';
import { UnidentifiedSockets } from '../../lib/admission/index.ts';
import { withVisibleText, type PageMessage, type ServerMessage } from '../models/index.ts';
import { Pacer } from './pacer.ts';
import { readPageMessage } from './page-messages.ts';
import type { Source } from './source.ts';
import { Visit } from './visit.ts';

const messageBytesMax = 64 * 1024;
const helloTimeoutMs = 10_000;

export type Entry =
  | { readonly ok: true; readonly session: string; readonly source: Source }
  | ({ readonly ok: false } & Omit<Extract<ServerMessage, { kind: 'refused' }>, 'kind'>);

type Admit = (hello: Extract<PageMessage, { kind: 'hello' }>) => Entry;

export interface LiveSocketsOptions {
  /** Of the page's files. */
  readonly version: string;
  /** The command that starts the server again. Empty for a console, which its users do not run. */
  readonly restart: string;
  /** How many sockets may wait for their admission. */
  readonly strangersMax: number;
}

export const refuseUpgrade = (socket: Socket, status: number, problem = ''): void => {
  // The HTTP server has let go of the socket: it neither handles its errors nor closes it.
  socket.on('error', () => socket.destroy());
  socket.end(`HTTP/1.1 ${status} Refused\r\nConnection: close\r\n\r\n${problem}\n`, () => socket.destroy());
};

export class LiveSockets {
  readonly #options: LiveSocketsOptions;
  readonly #strangers: UnidentifiedSockets<Socket>;
  readonly #pacer = new Pacer();
  readonly #sockets = new WebSocketServer({
    noServer: true,
    maxPayload: messageBytesMax,
    perMessageDeflate: false,
  });

  constructor(options: LiveSocketsOptions) {
    this.#options = options;
    this.#strangers = new UnidentifiedSockets(options.strangersMax);
  }

  /** The caller has checked the request's origin. */
  upgrade(request: IncomingMessage, socket: Socket, head: Buffer, admit: Admit): void {
    this.#strangers.enter(socket);
    socket.once('close', () => this.#strangers.leave(socket));
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) =>
      receive(webSocket, this.#options, this.#pacer, (hello) => {
        const entry = admit(hello);
        if (entry.ok) this.#strangers.leave(socket);
        return entry;
      }),
    );
  }

  close(): void {
    for (const client of this.#sockets.clients) client.terminate();
  }
}

const receive = (
  socket: WebSocket,
  { version, restart }: LiveSocketsOptions,
  pacer: Pacer,
  admit: Admit,
): void => {
  let visit: Visit | undefined;
  const send = (message: ServerMessage): void => socket.send(JSON.stringify(message, withVisibleText));
  const timer = setTimeout(() => socket.terminate(), helloTimeoutMs);
  socket.on('error', () => socket.terminate());
  socket.on('close', () => {
    clearTimeout(timer);
    visit?.close();
  });
  socket.on('message', (data: RawData, isBinary: boolean) => {
    const message = isBinary || !Buffer.isBuffer(data) ? undefined : readPageMessage(data.toString());
    if (message === undefined || (message.kind === 'hello') !== (visit === undefined)) {
      socket.close(1008, 'invalid message: reload the page');
      return;
    }
    if (message.kind !== 'hello') {
      visit?.take(message);
      return;
    }
    const entry = admit(message);
    if (!entry.ok) {
      const { ok: _, ...refusal } = entry;
      send({ kind: 'refused', ...refusal });
      socket.close(1000);
      return;
    }
    clearTimeout(timer);
    const { session, source } = entry;
    visit = new Visit(
      source,
      {
        send,
        welcome: () =>
          send({
            kind: 'welcome',
            session,
            principal: source.principal,
            clusterName: source.clusterName,
            restart,
            version,
          }),
        get waitingBytes() {
          return socket.bufferedAmount;
        },
      },
      pacer,
    );
  });
};
