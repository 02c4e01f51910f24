/**
 * One accepted connection of a stream: encrypts its records, and keeps both directions within the window.
 *
 * A record is one encrypted message. The window limits the bytes that are sent but not yet consumed. The receiver reports consumed bytes as
 * credit, which lets the sender continue.
 */
import { countStreamedBytes } from '../../lib/garbage/index.ts';
import { recordCost, streamLimits } from '../../protocol/index.ts';
import type { Failure, RoutedPacket, StreamData, StreamOpen } from '../../protocol/index.ts';
import type { ClientEnvironment } from '../base/index.ts';
import { tamperedError } from './cipher.ts';
import type { StreamCipher, StreamRecord } from './cipher.ts';

/** The size limit for a stream's header and for its final result string. Like records, they fit in a quarter of any window. */
export const textBytesMax = streamLimits.windowBytesMin / 4;

/** From this transfer rate on, the largest records are used. One of them then delays other messages by at most 26 ms. */
const fastBytesPerMs = 10_000;

/** Any packet of a stream after its `open`. */
export type PacketAfterOpen = Exclude<RoutedPacket, StreamOpen>;

/** Sends the packets of one stream, under its number on the present connection to a server. */
export interface Wire {
  readonly stream: number;
  /** Does nothing once the wire is closed or lost. */
  send(packet: RoutedPacket): void;
  close(failure: Failure): void;
}

export class Channel {
  readonly #wire: Wire;
  readonly #cipher: StreamCipher;
  readonly #windowBytes: number;
  readonly #clock: Pick<ClientEnvironment, 'now'>;
  /** The start of the current measurement of the transfer rate. It ends when a whole window has been credited. */
  #measuredFrom: { readonly atMs: number; readonly creditedBytes: number };
  #isTransferFast = false;
  #sentBytes = 0;
  #creditedBytes = 0;
  /** Received bytes for which this end has sent no credit yet, and the part of them that it has consumed. */
  #receivedUncreditedBytes = 0;
  #consumedUncreditedBytes = 0;

  constructor(wire: Wire, cipher: StreamCipher, window: number, clock: Pick<ClientEnvironment, 'now'>) {
    this.#wire = wire;
    this.#cipher = cipher;
    this.#windowBytes = window;
    this.#clock = clock;
    this.#measuredFrom = { atMs: clock.now(), creditedBytes: 0 };
  }

  /**
   * The size for the next record: at most a quarter of the window. The receiver withholds credit until it has consumed a quarter, so a
   * record that needs nearly the whole window could wait forever.
   */
  get recordBytes(): number {
    const { recordBytesMax, slowRecordBytes } = streamLimits;
    return Math.min(
      this.#isTransferFast ? recordBytesMax : slowRecordBytes,
      Math.floor(this.#windowBytes / 4),
    );
  }

  /** The size of all sent records, with a fixed overhead each. `creditedBytes` is the part that the other end has consumed. */
  get sentBytes(): number {
    return this.#sentBytes;
  }

  get creditedBytes(): number {
    return this.#creditedBytes;
  }

  hasRoomFor(length: number): boolean {
    return this.#sentBytes - this.#creditedBytes + recordCost(length) <= this.#windowBytes;
  }

  send(record: StreamRecord): void {
    this.#sentBytes += recordCost(record.bytes.length);
    this.#wire.send(this.#cipher.seal(this.#wire.stream, record));
    countStreamedBytes(record.bytes.length);
  }

  /** Handles credit from the other end, and updates the measured rate. */
  credited(bytes: number): void {
    this.#creditedBytes = Math.min(this.#sentBytes, this.#creditedBytes + bytes);
    const measuredBytes = this.#creditedBytes - this.#measuredFrom.creditedBytes;
    if (measuredBytes < this.#windowBytes) return;
    const atMs = this.#clock.now();
    const elapsedMs = atMs - this.#measuredFrom.atMs;
    this.#isTransferFast = measuredBytes >= fastBytesPerMs * elapsedMs;
    this.#measuredFrom = { atMs, creditedBytes: this.#creditedBytes };
  }

  /** Decrypts a record. Throws DATA_DAMAGED if it is not authentic, or exceeds the window. */
  receive(packet: StreamData): StreamRecord {
    this.#receivedUncreditedBytes += recordCost(packet.bytes.length);
    if (this.#receivedUncreditedBytes > this.#windowBytes) throw tamperedError('the window was exceeded');
    countStreamedBytes(packet.bytes.length);
    return this.#cipher.open(packet);
  }

  /** Call it for each received record, in order. Credit is sent once it adds up to a quarter of the window. */
  consumed({ bytes }: Pick<StreamRecord, 'bytes'>): void {
    this.#consumedUncreditedBytes += recordCost(bytes.length);
    if (this.#consumedUncreditedBytes < this.#windowBytes / 4) return;
    this.#wire.send({ kind: 'credit', stream: this.#wire.stream, bytes: this.#consumedUncreditedBytes });
    this.#receivedUncreditedBytes -= this.#consumedUncreditedBytes;
    this.#consumedUncreditedBytes = 0;
  }
}

/** Lets loops wait until the state that they test has changed. */
export class ChangeNotifier {
  #next: Promise<void> | undefined;
  #announce: (() => void) | undefined;

  next(): Promise<void> {
    return (this.#next ??= new Promise((resolve) => {
      this.#announce = resolve;
    }));
  }

  announce(): void {
    this.#next = undefined;
    this.#announce?.();
    this.#announce = undefined;
  }
}
