/** The local server. It serves the page's files over HTTP, and everything else over one WebSocket per tab. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocketServer, type RawData, type WebSocket } from 'ws';
import { UnidentifiedSockets } from '../../lib/admission/index.ts';
import { linkPrefix, livePath, type ServerMessage } from '../models/index.ts';
import { Admission } from './admission.ts';
import { readAssets, versionOf, type Asset } from './assets.ts';
import { headersOf, loopback, originOf, problemOfRequest, problemOfUpgrade } from './guard.ts';
import { readPageMessage } from './page-messages.ts';
import type { Source } from './source.ts';
import { Visit } from './visit.ts';

const messageBytesMax = 64 * 1024;
/** Other users of this machine can open sockets, but not many, and not for long. */
const strangersMax = 16;
const helloTimeoutMs = 10_000;

export interface ServerOptions {
  readonly source: Source;
  /** 0: any free port. */
  readonly port: number;
  /** How to get a new link, as a sentence. */
  readonly advice: string;
  /** The command that starts this server again, at the same address. */
  readonly restart: (port: number) => string;
  /** Where the built page is. Only tests have another place. */
  readonly files?: string;
  /** The file of the first page, if it is not that of the cluster. */
  readonly page?: string;
}

export interface DashboardServer {
  readonly port: number;
  /** A new address that lets one browser in, once. */
  newLink(): string;
  close(): Promise<void>;
}

/** Rejects with the error of `listen`, such as EADDRINUSE. */
export const startServer = async (options: ServerOptions): Promise<DashboardServer> => {
  const assets = readAssets(options.files, options.page);
  const admission = new Admission(options.advice);
  const server = createServer();
  await listening(server, options.port);
  const { port } = server.address() as AddressInfo;
  const headers = headersOf(port);
  const version = versionOf(assets);
  const restart = options.restart(port);
  const sockets = new WebSocketServer({
    noServer: true,
    maxPayload: messageBytesMax,
    perMessageDeflate: false,
  });
  const strangers = new UnidentifiedSockets<Duplex & IncomingMessage['socket']>(strangersMax);
  server.on('request', (request: IncomingMessage, response: ServerResponse) =>
    answer(request, response, { assets, headers, port }),
  );
  server.on('upgrade', (request: IncomingMessage, socket: IncomingMessage['socket'], head: Buffer) => {
    const isKnown = request.url === livePath;
    const problem = problemOfUpgrade(request, port);
    if (!isKnown || problem !== undefined) {
      // The HTTP server has let go of the socket: it neither handles its errors nor closes it.
      socket.on('error', () => socket.destroy());
      socket.end(
        `HTTP/1.1 ${isKnown ? 403 : 404} Refused\r\nConnection: close\r\n\r\n${problem ?? ''}\n`,
        () => socket.destroy(),
      );
      return;
    }
    strangers.enter(socket);
    socket.once('close', () => strangers.leave(socket));
    sockets.handleUpgrade(request, socket, head, (webSocket) =>
      receive(webSocket, { source: options.source, admission, version, restart }, () =>
        strangers.leave(socket),
      ),
    );
  });
  return {
    port,
    newLink: () => `${originOf(port)}/${linkPrefix}${admission.newLink()}`,
    close: async () => {
      for (const client of sockets.clients) client.terminate();
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
};

const listening = (server: Server, port: number): Promise<void> =>
  new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen({ host: loopback, port, exclusive: true }, () => {
      server.off('error', reject);
      resolve();
    });
  });

interface Site {
  readonly assets: ReadonlyMap<string, Asset>;
  readonly headers: Readonly<Record<string, string>>;
  readonly port: number;
}

const answer = (request: IncomingMessage, response: ServerResponse, site: Site): void => {
  const refuse = (status: number, text: string, more: Readonly<Record<string, string>> = {}): void => {
    response.writeHead(status, { ...site.headers, ...more, 'Content-Type': 'text/plain; charset=utf-8' });
    response.end(`${text}\n`);
  };
  const problem = problemOfRequest(request, site.port);
  if (problem !== undefined) return refuse(403, problem);
  if (request.method !== 'GET' && request.method !== 'HEAD')
    return refuse(405, 'the dashboard accepts only GET and HEAD requests', { Allow: 'GET, HEAD' });
  const [path = ''] = (request.url ?? '').split('?');
  const asset = site.assets.get(path);
  if (asset === undefined) return refuse(404, `page not found: open ${originOf(site.port)}`);
  response.writeHead(200, {
    ...site.headers,
    'Content-Type': asset.type,
    'Content-Length': String(asset.content.length),
  });
  response.end(request.method === 'HEAD' ? undefined : asset.content);
};

/**
 * Whatever is invisible, or turns the direction of the text around it. Lines and tabs stay, because values have them, and so do the
 * joiners of emoji and several scripts.
 */
const misleading = /(?![\n\t\u200c\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

const visible = (text: string): string =>
  text.replace(misleading, (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`);

/** Users' texts may contain anything, and can be names of fields, as the status of a node is. On the page, no text can look like another one. */
const withVisibleText = (_: string, value: unknown): unknown => {
  if (typeof value === 'string') return visible(value);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  if (Object.keys(value).every((name) => name.search(misleading) < 0)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [visible(name), field]));
};

interface Hosting {
  readonly source: Source;
  readonly admission: Admission;
  readonly version: string;
  readonly restart: string;
}

const receive = (
  socket: WebSocket,
  { source, admission, version, restart }: Hosting,
  admitted: () => void,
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
    const result = 'link' in message ? admission.useLink(message.link) : admission.resume(message.session);
    if (!result.ok) {
      send({ kind: 'refused', reason: result.reason, advice: result.advice });
      socket.close(1000);
      return;
    }
    clearTimeout(timer);
    admitted();
    const { session } = result;
    visit = new Visit(source, {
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
    });
  });
};
