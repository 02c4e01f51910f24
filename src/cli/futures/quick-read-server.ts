/** Asks a server for the value of one key, with as little code as possible. See `quick-read.ts`. */
import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { connect, type SecureContextOptions } from 'node:tls';
import { packageVersion } from '../package-version.ts';
import { quickAwaitTimeoutMs, httpBodyOf, sendAndReadAnswer, type ReadRequest } from './quick-read-relay.ts';

/** Encodes a WebSocket text frame. The mask is zero: masking protects proxies, which cannot see inside TLS anyway. */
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
const valueIn = (frames: Buffer): Buffer | undefined => {
  const [answer] = textsIn(frames).flatMap((text) => (JSON.parse(text) as ServerFrame).answers ?? []);
  if (answer === undefined) return undefined;
  const { state, value = '', contentType } = answer.get?.future ?? answer.await?.futures[0] ?? {};
  if (state !== 'RESOLVED' || contentType === sealedType) throw new Error('no value');
  return Buffer.from(value, 'base64');
};

const switchingProtocolsStatus = 101;

/** Speaks WebSocket by hand, with the protocol's JSON encoding. Undefined on any failure, so that the full program takes over. */
export const readFromServer = (
  endpoint: string,
  credentials: Pick<SecureContextOptions, 'ca' | 'cert' | 'key'>,
  request: ReadRequest,
): Promise<Buffer | undefined> => {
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
  let isRequestSent = false;
  // The callback gets all bytes received so far. It returns undefined to wait for more, and throws to give up.
  return sendAndReadAnswer(socket, upgrade, (received) => {
    const frames = httpBodyOf(received, switchingProtocolsStatus);
    if (frames === undefined) return undefined;
    if (!isRequestSent) {
      const hello = { clientName: 'futurestore', clientVersion: packageVersion() };
      socket.write(frameOf(JSON.stringify({ hello, requests: [requestOf(request)] })));
      isRequestSent = true;
    }
    return valueIn(frames);
  });
};
