/** Frames on a stream: each begins with its length in 4 bytes, big endian. */
import { FuturestoreError, allocateLongLived } from '../../protocol/index.ts';

export const lengthBytes = 4;
/**
 * The frame limit until a peer is accepted. Its first frame, the hello, has about 100 bytes, plus 8 for each earlier start that it lists.
 */
export const helloBytesMax = 64 * 1024;
/** A log entry may have 12 MiB, and such an entry has a frame of its own. */
export const frameBytesMax = 16 * 1024 * 1024;

/**
 * Puts frames together from the chunks that a stream delivers. Each frame gets a buffer of its own, because parts of it are
 * kept for long (such as log entries) and would otherwise keep the whole read buffer in memory.
 */
export class FrameAssembler {
  #limit: number;
  /** Allocates a frame's buffer. Replace it for short-lived frames, because the default's memory is garbage-collected late. */
  allocate: (length: number) => Buffer = allocateLongLived;
  #chunk: Buffer | undefined;
  #at = 0;
  readonly #header = Buffer.alloc(lengthBytes);
  #headerBytes = 0;
  #frame: Buffer | undefined;
  #frameBytes = 0;

  /** `limit` is the length of the longest accepted frame, in bytes. */
  constructor(limit: number) {
    this.#limit = limit;
  }

  set limit(limit: number) {
    this.#limit = limit;
  }

  /** Whether a part of a frame has arrived, and the rest is missing. */
  get isWithinFrame(): boolean {
    return this.#frame !== undefined;
  }

  /** Call it only after `next` has returned undefined. */
  push(chunk: Buffer): void {
    this.#chunk = chunk;
    this.#at = 0;
  }

  /**
   * The next complete frame, or undefined if more data is needed. Throws PROTOCOL_ERROR for a frame beyond the limit, before
   * any of it is stored.
   */
  next(): Buffer | undefined {
    const chunk = this.#chunk;
    if (chunk === undefined) return undefined;
    if (this.#frame === undefined) {
      while (this.#headerBytes < lengthBytes) {
        if (this.#at >= chunk.length) return this.#releaseChunk();
        this.#header[this.#headerBytes] = chunk[this.#at] ?? 0;
        this.#headerBytes += 1;
        this.#at += 1;
      }
      const length = this.#header.readUInt32BE(0);
      if (length > this.#limit) {
        throw new FuturestoreError(
          'PROTOCOL_ERROR',
          `A frame of ${length} bytes exceeds the limit of ${this.#limit}.`,
        );
      }
      this.#frame = this.allocate(length);
      this.#frameBytes = 0;
    }
    const frame = this.#frame;
    const copied = chunk.copy(frame, this.#frameBytes, this.#at);
    this.#frameBytes += copied;
    this.#at += copied;
    if (this.#frameBytes < frame.length) return this.#releaseChunk();
    this.#frame = undefined;
    this.#headerBytes = 0;
    return frame;
  }

  #releaseChunk(): undefined {
    this.#chunk = undefined;
    return undefined;
  }
}
