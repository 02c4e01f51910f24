/**
 * The gateway's end of a real WebSocket. It shows whether an agent on a slow link is still receiving, which Node.js does not: a write
 * counts as unsent until all of it has left, and megabytes may then wait in the kernel and in a load balancer.
 *
 * So pings are spread through the data, each with the number of bytes before it. Every WebSocket library echoes that in its pong.
 */
import type { Duplex } from 'node:stream';
import { WebSocket } from 'ws';
import { closeCodes } from '../../../protocol/index.ts';

const bytesBetweenPingsMin = 32 * 1024;
/**
 * Pings are also this share of the unconfirmed bytes apart. So 16 MiB in transit have 43 of them: with ws, a client that has 60 unsent
 * pongs destroys its connection.
 */
const unconfirmedShareBetweenPings = 1 / 8;
/** Enough for 256 TiB. */
const positionBytes = 6;

/** The undocumented handle of a TLS socket, whose parent is the TCP handle. */
interface TlsHandle {
  readonly _parent?: { readonly bytesWritten?: number; readonly writeQueueSize?: number };
}

export class AgentWebSocket extends WebSocket {
  #stream: Duplex | undefined;
  #bytesSent = 0;
  #bytesSentAtPing = 0;
  #bytesConfirmed = 0;

  /** Call it once, with the socket below this one. */
  trackProgress(stream: Duplex): void {
    this.#stream = stream;
    this.on('pong', (data) => this.#onPong(data));
  }

  #onPong(data: Buffer): void {
    const position = data.length === positionBytes ? data.readUIntBE(0, positionBytes) : 0;
    if (position > this.#bytesConfirmed && position <= this.#bytesSentAtPing) this.#bytesConfirmed = position;
  }

  get bytesConfirmed(): number {
    return this.#bytesConfirmed;
  }

  get bytesTaken(): number | undefined {
    const handle = this.#stream && (Reflect.get(this.#stream, '_handle') as TlsHandle | null);
    const { bytesWritten, writeQueueSize } = handle?.['_parent'] ?? {};
    return bytesWritten === undefined || writeQueueSize === undefined
      ? undefined
      : bytesWritten - writeQueueSize;
  }

  get #bytesBetweenPings(): number {
    const unconfirmed = this.#bytesSent - this.#bytesConfirmed;
    return Math.max(bytesBetweenPingsMin, Math.floor(unconfirmed * unconfirmedShareBetweenPings));
  }

  /** Sends one message, in fragments if it is large. */
  sendMessage(bytes: Uint8Array, binary: boolean): void {
    let rest = bytes;
    // All fragments and pings go out in one write.
    this.#stream?.cork();
    for (;;) {
      const spacing = this.#bytesBetweenPings;
      const fin = rest.length <= spacing;
      const fragment = fin ? rest : rest.subarray(0, spacing);
      this.send(fragment, { binary, compress: false, fin });
      this.#bytesSent += fragment.length;
      if (this.#bytesSent - this.#bytesSentAtPing >= spacing) this.ping();
      if (fin) break;
      rest = rest.subarray(spacing);
    }
    this.#stream?.uncork();
  }

  /** Heartbeats have the position too, because a client may answer only the latest of several pings. */
  override ping(): void {
    this.#bytesSentAtPing = this.#bytesSent;
    const position = Buffer.allocUnsafe(positionBytes);
    position.writeUIntBE(this.#bytesSent, 0, positionBytes);
    super.ping(position);
  }

  /**
   * ws closes a connection by itself if a message is too large (1009), or does not follow the WebSocket protocol (1002, 1007,
   * 1008). After these codes a client connects again and sends the same message, for ever. So it gets the code that tells it
   * not to.
   */
  override close(code?: number, reason?: string | Buffer): void {
    if (code === 1009) super.close(closeCodes.frameTooLarge, 'the message is too large: split it');
    else if (code === 1002 || code === 1007 || code === 1008)
      super.close(closeCodes.protocolError, `the message does not follow the WebSocket protocol (${code})`);
    else super.close(code, reason);
  }
}
