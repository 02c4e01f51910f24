import assert from 'node:assert';
import type { TLSSocket } from 'node:tls';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Term } from '../raft/index.ts';
import { dial, type Dialed } from './dialing.ts';
import { FrameAssembler, helloBytesMax } from './framing.ts';
import type { PeerTimes, LinkOptions } from './options.ts';
import { decodeFrame, encodeFrame } from './peer-codec.ts';
import type { PeerAddress, SnapshotSource } from './types.ts';

const failure = (peer: PeerAddress, reason: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError(
    'UNAVAILABLE',
    `The snapshot for ${peer.name} (member ${peer.id}) was not delivered: ${reason}.`,
    {
      cause,
    },
  );

/** Sends one snapshot on a link of its own. It holds at most one part and the socket's buffer in memory. */
export class SnapshotSender {
  readonly peer: PeerAddress;
  readonly #source: SnapshotSource;
  readonly #term: Term;
  readonly #dialed: Dialed;
  #socket: TLSSocket | undefined;
  #stallTimer: NodeJS.Timeout;
  #isHelloAccepted = false;
  #sentAll = false;
  #isConfirmed = false;
  #failure: FuturestoreError | undefined;
  /** Ends the present wait in `#waitUntil`. */
  #wake: (() => void) | undefined;

  constructor(options: LinkOptions, times: PeerTimes, peer: PeerAddress, term: Term, source: SnapshotSource) {
    this.peer = peer;
    this.#source = source;
    this.#term = term;
    this.#dialed = dial(options, peer, 'snapshot', {
      opened: (socket) => this.#onSocketOpened(socket, times),
      failed: (error) => this.fail(errorMessage(error), error),
      closed: () => this.fail('the connection was closed'),
    });
    this.#stallTimer = this.#stallAfter(times.helloMax);
  }

  #onSocketOpened(socket: TLSSocket, times: PeerTimes): void {
    this.#socket = socket;
    const frames = new FrameAssembler(helloBytesMax);
    socket.on('data', (chunk: Buffer) => {
      try {
        frames.push(chunk);
        for (let frame = frames.next(); frame !== undefined; frame = frames.next())
          this.#received(frame, times);
      } catch (error) {
        this.fail(errorMessage(error), error);
      }
    });
    socket.on('drain', () => this.#madeProgress());
  }

  /** Resolves when the receiver has taken the whole snapshot. */
  async run(): Promise<void> {
    try {
      await this.#waitUntil(() => this.#isHelloAccepted);
      const socket = this.#socket;
      assert(socket !== undefined, 'the hello was accepted without a socket');
      while (!this.#sentAll) {
        const part = await this.#source.next();
        if (this.#failure !== undefined) throw this.#failure;
        if (part === undefined) throw failure(this.peer, 'the snapshot ended without a last part');
        this.#sentAll = part.last;
        socket.write(
          encodeFrame({ kind: 'chunk', stream: { term: this.#term, point: this.#source.point, part } }),
        );
        await this.#waitUntil(() => !socket.writableNeedDrain);
      }
      await this.#waitUntil(() => this.#isConfirmed);
    } finally {
      clearTimeout(this.#stallTimer);
      this.#dialed.destroy();
    }
  }

  /** Ends the transfer, unless it has already succeeded. */
  fail(reason: string, cause?: unknown): void {
    if (this.#isConfirmed) return;
    this.#failure ??= failure(this.peer, reason, cause);
    this.#dialed.destroy();
    this.#wake?.();
  }

  #received(bytes: Buffer, times: PeerTimes): void {
    const frame = decodeFrame(bytes);
    switch (frame.kind) {
      case 'hello_refused':
      case 'snapshot_refused':
        return this.fail(`the receiver refused it: ${frame.reason}`);
      case 'empty':
        break;
      case 'hello':
      case 'batch':
      case 'chunk':
      case 'stream':
        return this.fail(`the receiver sent a frame of kind ${frame.kind}`);
      default: {
        const unknown: never = frame;
        throw new TypeError(`unknown frame ${JSON.stringify(unknown)}`);
      }
    }
    // The first empty frame accepts the hello, and the second confirms the whole snapshot.
    if (!this.#isHelloAccepted) {
      this.#isHelloAccepted = true;
      clearTimeout(this.#stallTimer);
      // From here on the transfer is as slow as the receiver's disk.
      this.#stallTimer = this.#stallAfter(times.snapshotStallMax);
    } else if (this.#sentAll) {
      this.#isConfirmed = true;
    } else {
      return this.fail('the receiver reported completion before the last part was sent');
    }
    this.#madeProgress();
  }

  #stallAfter(milliseconds: number): NodeJS.Timeout {
    return setTimeout(() => this.fail(`no progress for ${milliseconds} ms`), milliseconds);
  }

  #madeProgress(): void {
    this.#stallTimer.refresh();
    this.#wake?.();
  }

  async #waitUntil(condition: () => boolean): Promise<void> {
    while (!condition()) {
      if (this.#failure !== undefined) throw this.#failure;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#failure !== undefined) throw this.#failure;
  }
}
