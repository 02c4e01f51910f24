/** Checks the HTTP request with which an agent asks for a WebSocket, and writes the responses that refuse one. */
import type { X509Certificate } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { codecFor, codecs, missingCertificateTexts } from '../../../protocol/index.ts';
import type { FrameCodec } from '../../../protocol/index.ts';

const codecNames = codecs.map((codec) => codec.subprotocol).join(' and ');

const upgradeText = `This is Futurestore's port for agents: it accepts only WebSocket connections (${codecNames}, GET / with Upgrade).
Use the futurestore command or the client library. /livez, /readyz and /metrics are on the admin port.
If a client gets this response, a proxy has dropped its Upgrade header: let the proxy pass TCP through.
`;

/** Quotes a client's string for a message: shortened, and in printable ASCII. */
const printable = (text: string): string =>
  JSON.stringify(text.slice(0, 80)).replaceAll(/[^\x20-\x7e]/g, '?');

/** The subprotocols that a client offers. Among them may be the level of the protocol that it understands. */
export const offeredSubprotocols = ({ headers }: IncomingMessage): string[] =>
  headers['sec-websocket-protocol']?.split(',').map((name) => name.trim()) ?? [];

/** The client's first choice among the subprotocols that are known here. */
export const codecAmong = (offered: Iterable<string>): FrameCodec | undefined => {
  for (const name of offered) {
    const codec = codecFor(name);
    if (codec !== undefined) return codec;
  }
  return undefined;
};

/** Why a connection without an identity is refused, for the person who configured its certificate. */
export const certificateProblem = (leaf: X509Certificate | undefined): string =>
  leaf === undefined
    ? `${missingCertificateTexts.atUpgrade}: if the client has one, a proxy has dropped it, and must pass TCP through instead`
    : `the client certificate (${printable(leaf.subject)}) was not signed by the CA of any realm: request one from a realm's CA`;

/** Why the request cannot be upgraded, with the HTTP status to respond with. Undefined if the request is valid. */
export const upgradeProblem = (
  request: IncomingMessage,
  allowedOrigins: ReadonlySet<string>,
): { readonly status: string; readonly text: string } | undefined => {
  if (request.method !== 'GET') return { status: '405 Method Not Allowed', text: 'only GET may be upgraded' };
  if (request.url !== '/') return { status: '404 Not Found', text: "agents connect to '/': omit the path" };
  const { origin } = request.headers;
  if (origin !== undefined && !allowedOrigins.has(origin)) {
    const text = `the origin ${printable(origin)} is not allowed to connect: add it to agents.origins to allow it`;
    return { status: '403 Forbidden', text };
  }
  const offered = request.headers['sec-websocket-protocol'];
  if (codecAmong(offeredSubprotocols(request)) !== undefined) return undefined;
  const offeredText = offered === undefined ? 'no subprotocol' : `only ${printable(offered)}`;
  const text = `VERSION_NOT_SUPPORTED: the client offers ${offeredText}, but this server supports ${codecNames}: use a client of this version`;
  return { status: '400 Bad Request', text };
};

/** Responds to a plain HTTP request with an explanation of what this port is for. */
export const respondUpgradeRequired = (request: IncomingMessage, response: ServerResponse): void => {
  response.writeHead(426, {
    'content-type': 'text/plain; charset=utf-8',
    'content-length': Buffer.byteLength(upgradeText),
    connection: 'close, upgrade',
    upgrade: 'websocket',
  });
  response.end(request.method === 'HEAD' ? '' : upgradeText);
};

/** Writes an HTTP response to the raw socket, and closes it. `headers` are further header lines, each ending in CR LF. */
export const endWithStatus = (socket: Duplex, status: string, text: string, headers = ''): void => {
  const body = `${text}\n`;
  socket.once('finish', () => socket.destroy());
  socket.end(
    `HTTP/1.1 ${status}\r\nConnection: close\r\n${headers}Content-Type: text/plain; charset=utf-8\r\n` +
      `Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
};
