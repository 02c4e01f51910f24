/**
 * Receives the calls of `futurestore-ssh` on a Unix socket, one call per connection. All numbers are big-endian.
 *
 * The caller sends frames of a 32-bit length and that many bytes: first its arguments, separated by NUL, then standard input. An empty
 * frame ends the input. The server sends a kind byte and a 32-bit number: 1 and 2 are followed by that many bytes of standard output or
 * standard error, and 0 has the exit code. If the caller disconnects, its call is aborted.
 */
import type { Server, Socket } from 'node:net';
import { describeError } from '../command/exit-codes.ts';

export interface CallStreams {
  /** May never end. */
  readonly stdin: AsyncIterable<Uint8Array>;
  readonly stdout: (bytes: Uint8Array) => Promise<void>;
  readonly stderr: (bytes: Uint8Array) => Promise<void>;
  readonly signal: AbortSignal;
}

/** Returns the exit code. */
export type CallHandler = (args: readonly string[], streams: CallStreams) => Promise<number>;

/** As for ssh: the failure is the transport's, not the command's. */
const transportFailureExitCode = 255;
const lengthBytes = 4;
const replyKinds = { exit: 0, stdout: 1, stderr: 2 } as const;

/** Ends at the empty frame. Throws if the connection ends first, so that half an input never passes for all of it. */
async function* framesOf(socket: Socket): AsyncGenerator<Buffer, undefined> {
  let buffered: Buffer = Buffer.alloc(0);
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    buffered = Buffer.concat([buffered, chunk as Buffer]);
    while (buffered.length >= lengthBytes) {
      const length = buffered.readUInt32BE();
      if (length === 0) return;
      const end = lengthBytes + length;
      if (buffered.length < end) break;
      yield buffered.subarray(lengthBytes, end);
      buffered = buffered.subarray(end);
    }
  }
  throw new Error('futurestore-ssh was stopped');
}

const send = (socket: Socket, kind: number, lengthOrExitCode: number, bytes: Uint8Array): Promise<void> => {
  const header = Buffer.alloc(1 + lengthBytes);
  header.writeUInt8(kind, 0);
  header.writeUInt32BE(lengthOrExitCode, 1);
  return new Promise((resolve) => void socket.write(Buffer.concat([header, bytes]), () => resolve()));
};

const argumentsIn = (frame: Buffer | undefined): readonly string[] => {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(frame).split('\0');
  } catch {
    throw new Error('the command or a file name is not valid UTF-8');
  }
};

const serveCall = async (socket: Socket, handle: CallHandler): Promise<void> => {
  const disconnected = new AbortController();
  socket.on('error', () => undefined).on('close', () => disconnected.abort());
  const stdout = (bytes: Uint8Array): Promise<void> => send(socket, replyKinds.stdout, bytes.length, bytes);
  const stderr = (bytes: Uint8Array): Promise<void> => send(socket, replyKinds.stderr, bytes.length, bytes);
  const frames = framesOf(socket);
  let exitCode = transportFailureExitCode;
  try {
    const firstFrame = await frames.next();
    const args = argumentsIn(firstFrame.value);
    exitCode = await handle(args, { stdin: frames, stdout, stderr, signal: disconnected.signal });
  } catch (error) {
    await stderr(Buffer.from(`futurestore: ${describeError(error, /* withAdvice */ false).line}\n`));
  }
  await send(socket, replyKinds.exit, exitCode, new Uint8Array());
  socket.destroy();
};

/** Serves until `stop` is aborted. Then it aborts the calls in progress, and waits for their handlers. */
export const serveCalls = async (server: Server, handle: CallHandler, stop: AbortSignal): Promise<void> => {
  const calls = new Map<Socket, Promise<unknown>>();
  server.on('connection', (socket) => {
    const answered = serveCall(socket, handle).finally(() => calls.delete(socket));
    calls.set(socket, answered);
  });
  if (!stop.aborted) await new Promise((resolve) => stop.addEventListener('abort', resolve));
  server.close();
  for (const socket of calls.keys()) socket.destroy();
  await Promise.all(calls.values());
};
