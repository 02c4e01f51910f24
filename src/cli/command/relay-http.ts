/** One HTTP request to this machine's relay, and the errors that it can end with. It does not load the client library. */
import { request as httpRequest } from 'node:http';
import type { ClientRequest, IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { FuturestoreError, timerMsMax } from '../../protocol/index.ts';
import type { Operation, OperationResult } from '../../protocol/index.ts';
import { errorFromJson, operationAsJson } from './relay-json.ts';
import type { JsonError } from './relay-json.ts';

/** How much longer than the request's own time limit the relay may take to answer. */
export const slackMs = 5_000;

export interface RelayRequest {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  /** Sent as JSON, unless it is bytes. */
  readonly body?: Readonly<Record<string, unknown>> | Uint8Array;
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Whether this is a write. The relay queues writes, so one can take effect even if the connection is lost. */
  readonly writes?: boolean;
}

/** The response to a write. It has no result if the servers did not answer in time, and the write is still in the relay's queue. */
export interface WriteAnswer<Result> {
  readonly result?: Result;
  readonly message?: string;
}

export const committedResult = <Result>({ result, message }: WriteAnswer<Result>): Result => {
  if (result === undefined) throw new FuturestoreError('TIMED_OUT', message ?? 'the write is queued');
  return result;
};

/** The relay's socket cannot be used. `hasAdvice` stops the command from adding its usual advice about profiles and servers. */
export class SocketError extends FuturestoreError {
  readonly hasAdvice = true;
}

export const relayTooOld = (socket: string): SocketError =>
  new SocketError(
    'VERSION_NOT_SUPPORTED',
    `the relay at ${socket} is too old for this command: upgrade it, or use --profile to connect without it`,
  );

/** Whether the relay lacks the route. NOT_FOUND can also be about a key or from a node, but those do not mention the OpenAPI document. */
const isUnknownRoute = ({ code, message }: JsonError): boolean =>
  code === 'NOT_FOUND' && message.includes('/v1/openapi.yaml');

/** The relay has closed the connection: it was stopped or killed, or has too many connections. */
export const isHangUp = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && (error.code === 'ECONNRESET' || error.code === 'EPIPE');

const socketErrorOf = (socket: string, error: NodeJS.ErrnoException, writes: boolean): FuturestoreError => {
  const why = error.code ?? error.message;
  if (writes && isHangUp(error)) {
    const text =
      `the relay at ${socket} closed the connection without responding (${why}), and the write may still be sent: ` +
      'check that the relay is running, then read the key';
    return new SocketError('UNAVAILABLE', text, { cause: error });
  }
  if (error.code === 'EACCES' || error.code === 'EPERM') {
    const text = `permission denied for the relay at ${socket} (${why}): add this user to the socket's group (see --group in futurestore relay --help)`;
    return new SocketError('PERMISSION_DENIED', text, { cause: error });
  }
  const text = `the relay at ${socket} cannot be reached (${why}): check that it is running, or use --profile to connect without it`;
  return new SocketError('UNAVAILABLE', text, { cause: error });
};

export async function requestJson(socket: string, call: RelayRequest): Promise<unknown> {
  const chunks: Buffer[] = [];
  for await (const chunk of await openRequest(socket, call)) chunks.push(chunk as Buffer);
  return JSON.parse(Buffer.concat(chunks).toString()) as unknown;
}

/** The response, if its status is one of success. Throws the error that it contains otherwise. */
export async function openRequest(socket: string, call: RelayRequest): Promise<IncomingMessage> {
  const response = await send(socket, call);
  const status = response.statusCode ?? 0;
  if (status >= 200 && status < 300) return response;
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk as Buffer);
  const failure = failureIn(Buffer.concat(chunks).toString(), socket, status);
  throw isUnknownRoute(failure) ? relayTooOld(socket) : errorFromJson(failure);
}

function send(
  socket: string,
  { method, path, body, timeoutMs, signal, writes = false }: RelayRequest,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const payload = body === undefined || body instanceof Uint8Array ? body : JSON.stringify(body);
    const request: ClientRequest = httpRequest({
      socketPath: socket,
      method,
      path,
      agent: false,
      headers: payload === undefined ? {} : headersFor(payload),
      ...(signal !== undefined && { signal }),
      ...(timeoutMs !== undefined && { timeout: Math.min(timeoutMs + slackMs, timerMsMax) }),
    });
    request.once('response', resolve);
    request.once('timeout', () => {
      const late = `the relay at ${socket} did not respond within ${timeoutMs ?? 0} ms`;
      request.destroy(new FuturestoreError('TIMED_OUT', late));
    });
    request.once('error', (error) => {
      const isTimeoutOrAbort = error instanceof FuturestoreError || signal?.aborted === true;
      reject(isTimeoutOrAbort ? error : socketErrorOf(socket, error, writes));
    });
    request.end(payload);
  });
}

const headersFor = (payload: string | Uint8Array): OutgoingHttpHeaders => ({
  // A relay of 0.5 answers a request without a user agent with an error, where 202 (write queued) is due.
  'user-agent': 'futurestore',
  'content-type': typeof payload === 'string' ? 'application/json' : 'application/octet-stream',
  'content-length': Buffer.byteLength(payload),
});

const failureIn = (text: string, socket: string, status: number): JsonError => {
  try {
    const { error } = JSON.parse(text) as { readonly error: JsonError };
    if (typeof error.code === 'string') return error;
  } catch {
    // Not JSON: reported below.
  }
  const message = `the process listening on ${socket} is not a relay: it returned HTTP status ${status}`;
  return { code: 'VERSION_NOT_SUPPORTED', message };
};

/** `lease` is the id of the lease to which a declaration is tied. */
export async function writeToRelay(
  socket: string,
  operation: Operation,
  timeoutMs: number | undefined,
  lease?: string,
): Promise<OperationResult> {
  const body = { ...operationAsJson(operation), lifeline: lease, timeout_ms: timeoutMs };
  const path = `/v1/${operation.kind}`;
  const answer = await requestJson(socket, { method: 'POST', path, body, timeoutMs, writes: true });
  return committedResult(answer as WriteAnswer<OperationResult>);
}
