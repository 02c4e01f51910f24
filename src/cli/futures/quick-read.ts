/**
 * A fast path for `futurestore get KEY` and `await KEY` through a relay, which scripts call repeatedly. Anything
 * unusual is left to the full program: other options, a key without a value, an outage, or a relay that does not respond.
 */
import { createConnection } from 'node:net';
import type { CommandEnvironment } from '../command/environment.ts';
import { stayedConnected, type RelayConnection } from '../command/relay-connection.ts';

const socketTimeoutMs = 1_000;
/** The fast path only serves values that already exist. The full program does any longer wait. */
const awaitTimeoutMs = 200;
const plainKey = /^\w[\w./-]*$/;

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

/** Undefined unless the arguments are one key, and optionally `--profile FILE`. */
const keyOf = (words: readonly string[]): string | undefined => {
  const optionIndex = words.slice(0, -1).indexOf('--profile');
  const [key = '', ...more] = optionIndex < 0 ? words : words.toSpliced(optionIndex, 2);
  return more.length === 0 && plainKey.test(key) ? key : undefined;
};

const headers = 'Host: relay\r\nConnection: close\r\n';
const statusRequest = `GET /v1/status HTTP/1.1\r\n${headers}\r\n`;

const requestOf = (verb: string, key: string): string => {
  if (verb === 'get') return `GET /v1/futures/${encodeURIComponent(key)} HTTP/1.1\r\n${headers}\r\n`;
  const body = JSON.stringify({ keys: [key], timeout_ms: awaitTimeoutMs });
  const contentHeaders = `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n`;
  return `POST /v1/await HTTP/1.1\r\n${headers}${contentHeaders}\r\n${body}`;
};

/** Rejects unless the relay answers with status 200 and complete JSON. */
const ask = async <Answer>(path: string, request: string): Promise<Answer> => {
  const chunks: Buffer[] = [];
  const socket = createConnection(path);
  await new Promise<void>((resolve, reject) => {
    socket.setTimeout(socketTimeoutMs, resolve).on('end', resolve).on('error', reject);
    socket.on('data', (chunk: Buffer) => chunks.push(chunk)).write(request);
  }).finally(() => socket.destroy());
  const response = Buffer.concat(chunks).toString();
  if (!response.startsWith('HTTP/1.1 200 ')) throw new Error('another status');
  return JSON.parse(response.slice(response.indexOf('\r\n\r\n'))) as Answer;
};

/** Undefined if the relay has only a cached value that may be outdated. */
const currentAnswer = async (path: string, request: string): Promise<RelayAnswer | undefined> => {
  const first = await ask<RelayAnswer>(path, request);
  if (first.from !== 'cache') return first;
  const before = await ask<RelayConnection>(path, statusRequest);
  const second = await ask<RelayAnswer>(path, request);
  return stayedConnected(before, await ask<RelayConnection>(path, statusRequest)) ? second : undefined;
};

/** Prints the value. Returns false, having printed nothing, if the full program must handle the command. */
export const quickRead = async (
  [verb = '', ...words]: readonly string[],
  socket: string,
  environment: Pick<CommandEnvironment, 'stdout'>,
): Promise<boolean> => {
  const key = keyOf(words);
  if (key === undefined) return false;
  // Errors are left to the full program, which repeats the request.
  const answer = await currentAnswer(socket, requestOf(verb, key)).catch(() => undefined);
  const { state, value, valueBase64 = '', sealedProblem } = answer?.future ?? answer?.futures?.[0] ?? {};
  if (state !== 'resolved' || sealedProblem !== undefined) return false;
  environment.stdout.write(value ?? Buffer.from(valueBase64, 'base64'));
  if (environment.stdout.isTTY === true) environment.stdout.write('\n');
  return true;
};
