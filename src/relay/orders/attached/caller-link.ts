/**
 * The caller's stream as the order's process sees it: one byte stream in each direction, however often the relay reconnects or
 * restarts.
 *
 * The caller is the command that sent the order. This process listens on two Unix sockets in the order's directory, one for input
 * and one for output. The relay connects to both, and forwards the stream. Each connection starts with the byte offset at which to resume.
 */
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { createServer } from 'node:net';
import type { Server, Socket } from 'node:net';
import { disconnectedMsMax, TransferError } from '../../../orchestration/transfer/index.ts';
import type { ByteStream } from '../../../orchestration/transfer/index.ts';
import { Notifier, until } from '../../notifier.ts';
import { after } from '../../timeouts.ts';
import { writeAndFlush, readOffset, socketPath, writeOffset } from './sockets.ts';

/** The output that a new connection can ask for again. Several times what a stream and the sockets can have in flight. */
const replayBufferBytes = 8 * 1024 * 1024;
const unreadChunksMax = 16;

const callerGone = (): TransferError =>
  new TransferError(
    `the machine that gave the order was not connected for ${disconnectedMsMax / 1000} s: keep its command running until the order finishes`,
  );

/** A ring buffer of the output sent most recently. Offsets count from the start of the whole output. */
class ReplayBuffer {
  /** Its pages use no memory until they are written. */
  readonly #ring = Buffer.allocUnsafeSlow(replayBufferBytes);
  #endOffset = 0;

  append(bytes: Uint8Array): void {
    const start = this.#endOffset % replayBufferBytes;
    const lengthBeforeWrap = replayBufferBytes - start;
    this.#ring.set(bytes.subarray(0, lengthBeforeWrap), start);
    this.#ring.set(bytes.subarray(lengthBeforeWrap), 0);
    this.#endOffset += bytes.length;
  }

  /** A copy of the output from `offset` on. Undefined if that offset has not been reached, or is already overwritten. */
  bytesFrom(offset: number): Buffer | undefined {
    const length = this.#endOffset - offset;
    if (length < 0 || length > replayBufferBytes) return undefined;
    const start = offset % replayBufferBytes;
    const beforeWrap = this.#ring.subarray(start, start + length);
    const afterWrap = this.#ring.subarray(0, length - beforeWrap.length);
    return Buffer.concat([beforeWrap, afterWrap]);
  }
}

export class CallerLink implements ByteStream {
  /** Aborted when the order is stopped, or the caller is gone. Reads and writes then throw its reason. */
  readonly failed: AbortSignal;
  readonly #failure = new AbortController();
  readonly #directoryFd: number;
  readonly #servers: readonly Server[];
  readonly #sockets = new Set<Socket>();
  readonly #changed = new Notifier();
  readonly #unread: Uint8Array[] = [];
  #receivedBytes = 0;
  #input: Socket | undefined;
  /** Connections for input that wait until the one before them is drained. */
  readonly #nextInputs: Socket[] = [];
  readonly #replayBuffer = new ReplayBuffer();
  /** Undefined while the caller is disconnected. */
  #output: Socket | undefined;
  #cancelDisconnectTimer: () => void;

  constructor(directory: string, stop: AbortSignal) {
    this.failed = AbortSignal.any([stop, this.#failure.signal]);
    this.#directoryFd = openSync(directory, 'r');
    this.#cancelDisconnectTimer = this.#startDisconnectTimer();
    this.#servers = [
      this.#listen('input', (socket) => this.#queueInput(socket)),
      this.#listen('output', (socket) => void this.#acceptOutput(socket)),
    ];
  }

  fail(reason: unknown): void {
    this.#failure.abort(reason);
  }

  connected(): Promise<Socket> {
    return until([this.#changed], () => this.#output, this.failed);
  }

  async read(): Promise<Uint8Array> {
    this.failed.throwIfAborted();
    const bytes =
      this.#unread.shift() ?? (await until([this.#changed], () => this.#unread.shift(), this.failed));
    if (this.#unread.length < unreadChunksMax / 2) this.#input?.resume();
    return bytes;
  }

  async write(bytes: Uint8Array): Promise<void> {
    while (this.#output === undefined) await this.connected();
    this.failed.throwIfAborted();
    this.#replayBuffer.append(bytes);
    const socket = this.#output;
    // A caller that does not read must not delay the end of a stopped order.
    const drop = (): void => void socket.destroy();
    this.failed.addEventListener('abort', drop);
    if (!(await writeAndFlush(socket, bytes))) this.#dropOutput(socket);
    this.failed.removeEventListener('abort', drop);
  }

  async close(): Promise<void> {
    this.fail(new TransferError('the order has finished'));
    this.#cancelDisconnectTimer();
    for (const socket of this.#sockets) socket.destroy();
    // Closing a server removes its socket, by a path that needs the descriptor.
    await Promise.all(this.#servers.map((server) => once(server.close(), 'close')));
    closeSync(this.#directoryFd);
  }

  #listen(direction: 'input' | 'output', onConnection: (socket: Socket) => void): Server {
    const server = createServer((socket) => {
      this.#sockets.add(socket);
      socket.on('error', () => undefined).once('close', () => this.#sockets.delete(socket));
      onConnection(socket);
    });
    server.on('error', (error) => this.fail(error));
    return server.listen(socketPath(this.#directoryFd, direction));
  }

  #startDisconnectTimer(): () => void {
    return after(disconnectedMsMax, () => this.fail(callerGone()));
  }

  /** Queues a new input connection. The earlier one is read to its end first, because the caller will not send those bytes again. */
  #queueInput(socket: Socket): void {
    this.#nextInputs.push(socket);
    if (this.#input === undefined) this.#acceptNextInput();
    else this.#input.resume();
  }

  /** Switches to the next open input connection, and tells the relay from which byte to continue. */
  #acceptNextInput(): void {
    while (this.#nextInputs[0]?.destroyed === true) this.#nextInputs.shift();
    const socket = this.#nextInputs.shift();
    this.#input = socket;
    if (socket === undefined) return;
    writeOffset(socket, this.#receivedBytes);
    socket.once('close', () => this.#acceptNextInput());
    socket.on('data', (bytes: Buffer) => {
      this.#receivedBytes += bytes.length;
      this.#unread.push(bytes);
      const mustDrainForNextInput = this.#nextInputs.length > 0;
      if (this.#unread.length >= unreadChunksMax && !mustDrainForNextInput) socket.pause();
      this.#changed.notify();
    });
  }

  /** Switches to a new output connection, and first resends the bytes that the caller has missed. */
  async #acceptOutput(socket: Socket): Promise<void> {
    const offset = await readOffset(socket);
    if (offset === undefined || socket.destroyed) return;
    const missedBytes = this.#replayBuffer.bytesFrom(offset);
    if (missedBytes === undefined)
      return this.fail(new TransferError(`the caller resumed at byte ${offset}, which is not available`));
    if (missedBytes.length > 0) socket.write(missedBytes);
    this.#cancelDisconnectTimer();
    this.#output?.destroy();
    this.#output = socket;
    socket.once('close', () => this.#dropOutput(socket));
    this.#changed.notify();
  }

  #dropOutput(socket: Socket): void {
    socket.destroy();
    if (this.#output !== socket) return;
    this.#output = undefined;
    if (!this.failed.aborted) this.#cancelDisconnectTimer = this.#startDisconnectTimer();
  }
}
