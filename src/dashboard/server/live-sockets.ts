/**
 * The WebSocket of each tab: who is admitted, and what is sent to the page.
 *
 * A page first sends `hello`. Once admitted, it gets a `Tab`, which sends it the views that it asks for. They come from a `Source`, the
 * viewer's live data about the cluster.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { WebSocketServer, type RawData, type WebSocket } from 'ws';
import { UnidentifiedSockets } from '../../lib/admission/index.ts';
import { escapeInvisibleText, type PageMessage, type ServerMessage } from '../models/index.ts';
import { Pacer } from './pacer.ts';
import { readPageMessage } from './page-messages.ts';
import type { Source } from './source.ts';
import { Tab, type TabSocket } from './tab.ts';

const messageBytesMax = 64 * 1024;
const helloTimeoutMs = 10_000;
/** Load balancers close a connection that is silent for 30 or 60 s. */
const pingEveryMs = 20_000;
const closeCodes = { normal: 1000, policyViolation: 1008 } as const;

type Hello = Extract<PageMessage, { kind: 'hello' }>;
type Refusal = Extract<ServerMessage, { kind: 'refused' | 'unavailable' }>;

type AdmissionDecision =
  | ({ readonly ok: true; readonly session: string; readonly login?: string; readonly source: Source } & Pick<
      TabSocket,
      'checkSession'
    >)
  | ({ readonly ok: false } & Refusal);

export type Admit = (hello: Hello) => AdmissionDecision;

export interface LiveSocketsOptions {
  /** The hash of the page's files. */
  readonly version: string;
  /** The command that starts the server again. Empty for a console, which its users do not run. */
  readonly restart: string;
  /** How many sockets may wait for their admission. */
  readonly unauthenticatedMax: number;
}

export class LiveSockets {
  readonly #options: LiveSocketsOptions;
  readonly #unauthenticated: UnidentifiedSockets<Socket>;
  /** Spaces out the updates of all tabs, to limit CPU use. */
  readonly #pacer = new Pacer();
  readonly #sockets = new WebSocketServer({
    noServer: true,
    maxPayload: messageBytesMax,
    perMessageDeflate: false,
  });

  constructor(options: LiveSocketsOptions) {
    this.#options = options;
    this.#unauthenticated = new UnidentifiedSockets(options.unauthenticatedMax);
  }

  /** The caller has checked the request's origin. */
  upgrade(request: IncomingMessage, socket: Socket, head: Buffer, admit: Admit): void {
    this.#unauthenticated.enter(socket);
    socket.once('close', () => this.#unauthenticated.leave(socket));
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) =>
      serveSocket(webSocket, this.#options, this.#pacer, (hello) => {
        const decision = admit(hello);
        if (decision.ok) this.#unauthenticated.leave(socket);
        return decision;
      }),
    );
  }

  close(): void {
    for (const client of this.#sockets.clients) client.terminate();
  }
}

const serveSocket = (
  socket: WebSocket,
  { version, restart }: LiveSocketsOptions,
  pacer: Pacer,
  admit: Admit,
): void => {
  /** Set once the page is admitted. */
  let tab: Tab | undefined;
  const send = (message: ServerMessage): void => socket.send(JSON.stringify(message, escapeInvisibleText));
  const helloTimer = setTimeout(() => socket.terminate(), helloTimeoutMs);
  const pings = setInterval(() => socket.ping(), pingEveryMs);
  socket.on('error', () => socket.terminate());
  socket.on('close', () => {
    clearTimeout(helloTimer);
    clearInterval(pings);
    tab?.close();
  });
  const handleHello = (hello: Hello): void => {
    const decision = admit(hello);
    if (!decision.ok) {
      const { ok: _, ...refusal } = decision;
      send(refusal);
      socket.close(closeCodes.normal);
      return;
    }
    clearTimeout(helloTimer);
    const { session, login, source, checkSession } = decision;
    const welcome = (): void =>
      send({
        kind: 'welcome',
        session,
        ...(login !== undefined && { login }),
        principal: source.principal,
        clusterName: source.clusterName,
        restart,
        version,
      });
    const connection = {
      send,
      welcome,
      checkSession,
      get bufferedBytes(): number {
        return socket.bufferedAmount;
      },
    };
    tab = new Tab(source, connection, pacer);
  };
  const closeAsInvalid = (): void =>
    socket.close(closeCodes.policyViolation, 'invalid message: reload the page');
  socket.on('message', (data: RawData, isBinary: boolean) => {
    const message = isBinary || !Buffer.isBuffer(data) ? undefined : readPageMessage(data.toString());
    // The first message must be `hello`, and no later one may be.
    if (message === undefined) closeAsInvalid();
    else if (tab === undefined && message.kind === 'hello') handleHello(message);
    else if (tab !== undefined && message.kind !== 'hello') tab.receive(message);
    else closeAsInvalid();
  });
};
