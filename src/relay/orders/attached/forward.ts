/**
 * Forwards a stream between an attached order's process and its caller, the command that sent the order and exchanges input, output or
 * files with it. This runs in the relay, and keeps no state: the process has a Unix socket for each direction.
 */
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { succeeds } from '../../../lib/values/index.ts';
import type { IncomingStream } from '../../../client/index.ts';
import { writeAndFlush, readOffset, socketPath, writeOffset } from './sockets.ts';
import type { Direction } from './sockets.ts';

/** The pause between attempts to connect. It grows with the time waited so far, from 4 to 100 ms. */
const retryPauseMs = (waitedMs: number): number => Math.min(100, 4 + waitedMs / 16);

/** Retries until the process listens, which takes a moment after its start. Undefined when the order's directory is gone. */
const connectToProcess = async (
  directory: string,
  direction: Direction,
  signal: AbortSignal,
): Promise<Socket | undefined> => {
  let waitedMs = 0;
  for (;;) {
    // The socket is addressed through the directory's descriptor, because its full path could be too long for a Unix socket.
    let descriptor: number;
    try {
      descriptor = openSync(directory, 'r');
    } catch {
      return undefined;
    }
    const socket = connect(socketPath(descriptor, direction)).on('error', () => undefined);
    const isConnected = await succeeds(once(socket, 'connect'));
    closeSync(descriptor);
    if (isConnected) return socket;
    const pauseMs = retryPauseMs(waitedMs);
    waitedMs += pauseMs;
    await sleep(pauseMs, undefined, { signal });
  }
};

/** Copies the caller's bytes to the process. Stops at a failed write, because reading another chunk would acknowledge the lost one. */
const forwardInput = async (stream: IncomingStream, input: Socket): Promise<void> => {
  const chunks = stream[Symbol.asyncIterator]();
  for (let next = await chunks.next(); next.done !== true; next = await chunks.next()) {
    const wasWritten = await writeAndFlush(input, next.value);
    if (!wasWritten) return;
  }
};

const isSocketError = (error: unknown): boolean => error instanceof Error && 'syscall' in error;

/**
 * Forwards in both directions. Returns true once the process's output has ended, and false if the process was already gone or has broken
 * the connection. Throws if the stream is aborted, as when its connection is lost.
 */
export const forward = async (stream: IncomingStream, directory: string): Promise<boolean> => {
  const { signal } = stream;
  const sockets: Socket[] = [];
  const close = (): void => sockets.forEach((socket) => socket.destroy());
  signal.addEventListener('abort', close);
  try {
    const output = await connectToProcess(directory, 'output', signal);
    if (output === undefined) return false;
    sockets.push(output);
    const input = await connectToProcess(directory, 'input', signal);
    if (input === undefined) return false;
    sockets.push(input);
    signal.throwIfAborted();
    // Each side resumes where it stopped: the process reports how much input it has, and learns which output byte the caller wants.
    const received = await readOffset(input);
    if (received === undefined || output.destroyed) return false;
    stream.accept({ received });
    writeOffset(output, stream.offset);
    // The error can be ignored, because a lost connection also aborts the signal, which closes the sockets.
    forwardInput(stream, input).catch(() => undefined);
    for await (const bytes of output) await stream.write(bytes as Buffer);
    return true;
  } catch (error) {
    signal.throwIfAborted();
    // A socket fails if the process exits with unread input.
    if (isSocketError(error)) return false;
    throw error;
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
};
