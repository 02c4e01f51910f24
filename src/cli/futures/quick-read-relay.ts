/** Asks this machine's relay for the value of one key, with as little code as possible. See `quick-read.ts`. */
import { createConnection, type Socket } from 'node:net';

/** After this time, the fast path gives up and the full program takes over, since the server may have lost its leader. */
const socketTimeoutMs = 1_000;

/**
 * Writes `requestText`, then calls `read` with all bytes received so far until it returns an answer. Resolves to undefined if `read` throws
 * or the connection fails.
 */
export const sendAndReadAnswer = <Answer>(
  socket: Socket,
  requestText: string,
  read: (received: Buffer) => Answer | undefined,
): Promise<Answer | undefined> =>
  new Promise((resolve) => {
    let received = Buffer.alloc(0);
    const end = (answer?: Answer): void => {
      socket.destroy();
      resolve(answer);
    };
    socket.setTimeout(socketTimeoutMs, end);
    socket.on('error', () => end());
    socket.on('close', () => end());
    socket.on('data', (data) => {
      received = Buffer.concat([received, data]);
      try {
        const answer = read(received);
        if (answer !== undefined) end(answer);
      } catch {
        end();
      }
    });
    // Node.js doubles the timeout while a write waits for the TLS handshake, which a frozen server never answers.
    socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => socket.write(requestText));
  });

/** The body of an HTTP response. Undefined until the headers are complete. Throws on an unexpected status. */
export const httpBodyOf = (received: Buffer, status: number): Buffer | undefined => {
  const end = received.indexOf('\r\n\r\n');
  if (end < 0) return undefined;
  if (!received.toString('latin1', 0, end).startsWith(`HTTP/1.1 ${status} `))
    throw new Error('another status');
  return received.subarray(end + 4);
};

export interface ReadRequest {
  readonly verb: 'get' | 'await';
  /** Contains no characters that need URL encoding, except slashes. */
  readonly key: string;
}

/** The fast path only serves values that already exist. The full program does any longer wait. */
export const quickAwaitTimeoutMs = 200;

interface RelayFuture {
  readonly state: string;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly sealedProblem?: string;
}

interface RelayAnswer {
  readonly future?: RelayFuture;
  readonly futures?: readonly RelayFuture[];
  readonly from?: 'cache';
}

export interface QuickAnswer {
  readonly value: Buffer;
  readonly isFromCache?: boolean;
}

const requestOf = ({ verb, key }: ReadRequest): string => {
  const headers = 'Host: relay\r\nConnection: close\r\n';
  if (verb === 'get') return `GET /v1/futures/${encodeURIComponent(key)} HTTP/1.1\r\n${headers}\r\n`;
  const body = JSON.stringify({ keys: [key], timeout_ms: quickAwaitTimeoutMs });
  const contentHeaders = `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n`;
  return `POST /v1/await HTTP/1.1\r\n${headers}${contentHeaders}\r\n${body}`;
};

export const readFromRelay = (path: string, request: ReadRequest): Promise<QuickAnswer | undefined> =>
  sendAndReadAnswer(createConnection(path), requestOf(request), (received) => {
    const body = httpBodyOf(received, 200);
    // The response is complete at its only newline.
    if (body?.at(-1) !== 0x0a) return undefined;
    const answer = JSON.parse(body.toString()) as RelayAnswer;
    const { state, value, valueBase64 = '', sealedProblem } = answer.future ?? answer.futures?.[0] ?? {};
    if (state !== 'resolved' || sealedProblem !== undefined) throw new Error('no value');
    const bytes = value === undefined ? Buffer.from(valueBase64, 'base64') : Buffer.from(value);
    return { value: bytes, isFromCache: answer.from === 'cache' };
  });
