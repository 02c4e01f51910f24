/**
 * The HTTP listener of both the local dashboard and the console: TLS, security headers, the page's files, and the WebSocket of each tab.
 * The two differ only in their `Admission`: one-time links, or logins.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createSecureServer, Server as SecureServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { SecureContextOptions } from 'node:tls';
import { livePath } from '../models/index.ts';
import { sendAsset, versionOf, type Asset } from './assets.ts';
import { securityHeaders } from './guard.ts';
import { LiveSockets, type Admit, type LiveSocketsOptions } from './live-sockets.ts';

const connectionsMax = 4096;
const timeouts = {
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  connectionsCheckingInterval: 5000,
  // A load balancer must close an idle connection first, or its next request can fail. Google's keeps one for 600 s.
  keepAliveTimeout: 620_000,
};
const minVersion = 'TLSv1.2';

interface UpgradeRefusal {
  readonly status: number;
  readonly problem?: string;
}

/** Decides who may use a listener, and answers the requests that are not for the page's files. */
export interface Admission extends Omit<LiveSocketsOptions, 'version'> {
  /** The origin under which browsers reach the page. */
  readonly origin: string;
  /** Why a request is forbidden, even for the page's files. Undefined if it is not. */
  problemOf(request: IncomingMessage): string | undefined;
  forbid(response: ServerResponse, problem: string): void;
  route(request: IncomingMessage, response: ServerResponse): void;
  /** Checks a WebSocket request, including its origin. Returns a refusal, or the function that checks the tab's `hello` message. */
  admitSocket(request: IncomingMessage, socket: Socket): Promise<Admit | UpgradeRefusal>;
}

interface ListenerOptions {
  readonly address: { readonly host: string; readonly port: number };
  readonly tls?: SecureContextOptions | undefined;
  readonly assets: ReadonlyMap<string, Asset>;
  /** Called once, when the port is known. */
  readonly admissionAt: (port: number) => Admission;
}

export interface Listener {
  readonly port: number;
  /** Replaces the certificate for new connections. */
  setCertificate(tls: SecureContextOptions): void;
  close(): Promise<void>;
}

export const isReadRequest = ({ method }: IncomingMessage): boolean => method === 'GET' || method === 'HEAD';

const isRefusal = (result: Admit | UpgradeRefusal): result is UpgradeRefusal => typeof result !== 'function';

const refuseUpgrade = (socket: Socket, { status, problem = '' }: UpgradeRefusal): void => {
  socket.end(`HTTP/1.1 ${status} Refused\r\nConnection: close\r\n\r\n${problem}\n`, () => socket.destroy());
};

/** Rejects with the system's error, such as EADDRINUSE. */
export const startListener = async ({
  address,
  tls,
  assets,
  admissionAt,
}: ListenerOptions): Promise<Listener> => {
  const server =
    tls === undefined
      ? createServer(timeouts)
      : createSecureServer({ ...timeouts, ...tls, minVersion, handshakeTimeout: 10_000 });
  server.maxConnections = connectionsMax;
  await once(server.listen({ ...address, exclusive: true }), 'listening');
  // Accepting a connection fails when the process runs out of file descriptors. That must not stop the server.
  server.on('error', () => undefined);

  const { port } = server.address() as AddressInfo;
  const admission = admissionAt(port);
  const headers = Object.entries(securityHeaders(admission.origin));
  const { restart, unauthenticatedMax } = admission;
  const tabs = new LiveSockets({ version: versionOf(assets), restart, unauthenticatedMax });
  // `close` must destroy all sockets, and Node.js tracks neither those in their TLS handshake nor those that became WebSockets.
  const openSockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => {
    socket.setKeepAlive(true, 60_000);
    openSockets.add(socket);
    socket.once('close', () => openSockets.delete(socket));
  });
  server.on('request', (request: IncomingMessage, response: ServerResponse) => {
    for (const [name, value] of headers) response.setHeader(name, value);
    const problem = admission.problemOf(request);
    const [path = ''] = (request.url ?? '').split('?');
    const asset = assets.get(path);
    if (problem !== undefined) admission.forbid(response, problem);
    else if (asset !== undefined && isReadRequest(request)) sendAsset(response, asset);
    else admission.route(request, response);
  });
  const upgrade = async (request: IncomingMessage, socket: Socket, head: Buffer): Promise<void> => {
    // After an upgrade request, the HTTP server neither handles the socket's errors nor closes it.
    socket.on('error', () => socket.destroy());
    if (request.url !== livePath || request.method !== 'GET') return refuseUpgrade(socket, { status: 404 });
    const result = await admission.admitSocket(request, socket);
    if (isRefusal(result)) refuseUpgrade(socket, result);
    else if (!socket.destroyed) tabs.upgrade(request, socket, head, result);
  };
  server.on(
    'upgrade',
    (request: IncomingMessage, socket: Socket, head: Buffer) => void upgrade(request, socket, head),
  );
  return {
    port,
    setCertificate: (renewed) => {
      if (server instanceof SecureServer) server.setSecureContext({ ...renewed, minVersion });
    },
    close: async () => {
      const closed = new Promise((resolve) => server.close(resolve));
      tabs.close();
      for (const socket of openSockets) socket.destroy();
      await closed;
    },
  };
};
