/** Talks to one server with as little code as possible, for `quick-read.ts` and `quick-write.ts`. */
import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { connect } from 'node:tls';
import { packageVersion } from '../package-version.ts';
import { quickAwaitTimeoutMs, httpBodyOf, sendAndReadAnswer, type ReadRequest } from './quick-read-relay.ts';
import type { ServerRoute } from './quick-route.ts';

/** Encodes a WebSocket text frame of less than 64 KiB. The mask is zero: masking protects proxies, which cannot see inside TLS anyway. */
const frameOf = (text: string): Buffer => {
  const bytes = Buffer.from(text);
  // 0x81: a final text frame. 0xfe: masked, with a 16-bit length. Then two bytes for the length, and four for the mask.
  const head = Buffer.from([0x81, 0xfe, 0, 0, 0, 0, 0, 0]);
  head.writeUInt16BE(bytes.length, 2);
  return Buffer.concat([head, bytes]);
};

const finalTextFrame = 0x81;
const pingFrame = 0x89;
const headerBytesMax = 10;

/** Locates the payload of the frame at offset `at`. The frame's second byte is the length, or announces a longer length field. */
const payloadOf = (received: Buffer, at: number): { readonly start: number; readonly length: number } => {
  const lengthByte = received.readUInt8(at + 1);
  if (lengthByte < 126) return { start: at + 2, length: lengthByte };
  if (lengthByte === 126) return { start: at + 4, length: received.readUInt16BE(at + 2) };
  if (lengthByte === 127) return { start: at + 10, length: Number(received.readBigUInt64BE(at + 2)) };
  // The top bit marks a masked frame, which a server must not send.
  throw new Error('another frame');
};

/** The payloads of the complete text frames. Throws for any frame other than an unfragmented text or a ping. */
const textsIn = (received: Buffer): readonly string[] => {
  const texts: string[] = [];
  let at = 0;
  // Every text frame of the server is longer than the longest header, so a shorter rest contains no complete one.
  while (at + headerBytesMax <= received.length) {
    const kind = received[at];
    if (kind !== finalTextFrame && kind !== pingFrame) throw new Error('another frame');
    const { start, length } = payloadOf(received, at);
    const end = start + length;
    if (end > received.length) break;
    if (kind === finalTextFrame) texts.push(received.toString('utf8', start, end));
    at = end;
  }
  return texts;
};

const switchingProtocolsStatus = 101;

/**
 * Speaks WebSocket by hand, with the protocol's JSON encoding. Sends `firstRequest`, and passes each of the server's frames to `onFrame`,
 * which returns undefined to wait for more, and throws to give up. Undefined on any failure of the connection.
 */
export const talkToServer = <Result>(
  { endpoint, credentials }: ServerRoute,
  firstRequest: object,
  onFrame: (frame: unknown, send: (request: object) => void) => Result | undefined,
): Promise<Result | undefined> => {
  const { host, hostname, port } = new URL(endpoint);
  // A URL has brackets around an IPv6 address.
  const name = hostname.replace(/^\[|\]$/g, '');
  const socket = connect({
    ...credentials,
    host: name,
    port: Number(port || 443),
    // TLS does not allow an IP address as the server name.
    servername: isIP(name) === 0 ? name : '',
    minVersion: 'TLSv1.3',
    // As in the client library, `ca` may be an intermediate CA.
    allowPartialTrustChain: true,
    // Explicit, because an environment variable can change the default.
    rejectUnauthorized: true,
  });
  const upgrade = [
    'GET / HTTP/1.1',
    `Host: ${host}`,
    'Connection: Upgrade',
    'Upgrade: websocket',
    'Sec-WebSocket-Version: 13',
    `Sec-WebSocket-Key: ${randomBytes(16).toString('base64')}`,
    'Sec-WebSocket-Protocol: futurestore.v1.json',
    '\r\n',
  ].join('\r\n');
  const send = (request: object, hello?: object): void =>
    void socket.write(frameOf(JSON.stringify({ hello, requests: [request] })));
  let isHelloSent = false;
  let handledFrames = 0;
  // The callback gets all bytes received so far.
  return sendAndReadAnswer(socket, upgrade, (received) => {
    const frames = httpBodyOf(received, switchingProtocolsStatus);
    if (frames === undefined) return undefined;
    if (!isHelloSent) send(firstRequest, { clientName: 'futurestore', clientVersion: packageVersion() });
    isHelloSent = true;
    for (const text of textsIn(frames).slice(handledFrames)) {
      handledFrames += 1;
      const result = onFrame(JSON.parse(text), send);
      if (result !== undefined) return result;
    }
    return undefined;
  });
};

interface ServerFuture {
  readonly state: string;
  readonly value?: string;
  readonly contentType: string;
}

interface ServerFrame {
  readonly answers?: readonly {
    readonly get?: { readonly future?: ServerFuture };
    readonly await?: { readonly futures: readonly ServerFuture[] };
  }[];
}

const sealedType = 'application/vnd.futurestore.sealed+json';

const requestOf = ({ verb, key }: ReadRequest): object =>
  verb === 'get'
    ? { id: 1, get: { key } }
    : { id: 1, timeoutMs: quickAwaitTimeoutMs, await: { alternatives: [{ keys: [key] }] } };

/** Undefined until the answer has arrived. Throws if it has no value, or a sealed (encrypted) one, which needs the full program. */
const valueIn = (frame: unknown): Buffer | undefined => {
  const [answer] = (frame as ServerFrame).answers ?? [];
  if (answer === undefined) return undefined;
  const { state, value = '', contentType } = answer.get?.future ?? answer.await?.futures[0] ?? {};
  if (state !== 'RESOLVED' || contentType === sealedType) throw new Error('no value');
  return Buffer.from(value, 'base64');
};

export const readFromServer = (route: ServerRoute, request: ReadRequest): Promise<Buffer | undefined> =>
  talkToServer(route, requestOf(request), valueIn);
