/**
 * A protobufjs reader that hides no errors. The library's reader rounds numbers above 2^53, cuts 32-bit fields to their
 * low bits, and skips unknown fields. Here a number that is too large becomes Infinity, which every check of a field
 * refuses, and the first unknown field is remembered.
 *
 * It also limits the number of parts in a frame: the nested messages, strings and byte strings. The decoder calls `size` once per part,
 * to read its length, so that method does the counting.
 */
import { Reader } from './protobuf.ts';
import type { ReaderType } from './protobuf.ts';

/** The members of the library's reader that are used here. */
interface BaseReader {
  buf: Uint8Array;
  pos: number;
  len: number;
  discardUnknown: boolean;
  tag(): number;
  size(): number;
  bool(): boolean;
  bytes(): Uint8Array;
  skipType(wireType: number, depth?: number, fieldNumber?: number): unknown;
}

const Base: new (bytes: Uint8Array) => BaseReader = Reader;
const strictText = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const varintBytesMax = 10;
const uint32Max = 0xffff_ffff;

/**
 * How many parts a client's frame may have. An empty part uses two bytes in the frame but a hundred in memory, so the frame's size alone
 * is too weak a limit. A legitimate frame stays below this, even if it is full of the smallest operations.
 */
export const partsPerFrameMax = 2 ** 18;

/**
 * A limit that no message can reach, for messages from servers. It is not Infinity, because V8 would then allocate a heap number for each
 * decrement.
 */
export const partsWithoutBound = 2 ** 30 - 1;

export class StrictReader extends Base {
  /** The number of the first field that is unknown or has the wrong wire type. */
  unknownField: number | undefined;
  readonly #buffer: Buffer;
  #partsLeft: number;
  /** The last result of `hex`, and where its bytes begin. */
  #lastHex = '';
  #lastHexOffset = 0;

  constructor(bytes: Uint8Array, partsMax: number) {
    super(bytes);
    this.discardUnknown = true;
    this.#buffer = Buffer.isBuffer(bytes)
      ? bytes
      : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#partsLeft = partsMax;
  }

  get partsLeft(): number {
    return this.#partsLeft;
  }

  /** Goes back to an earlier position, with the parts that were left there. */
  rewind(pos: number, partsLeft: number): void {
    this.pos = pos;
    this.#partsLeft = partsLeft;
  }

  /** This object, with the type that generated code expects. */
  get reader(): ReaderType {
    return this as unknown as ReaderType;
  }

  override size(): number {
    this.#partsLeft -= 1;
    if (this.#partsLeft < 0) throw new RangeError(`it has more parts than a frame may have`);
    return super.size();
  }

  override skipType(wireType: number, depth?: number, fieldNumber?: number): unknown {
    this.unknownField ??= fieldNumber;
    return super.skipType(wireType, depth, fieldNumber);
  }

  /** Reads a varint: 7 bits per byte, lowest first, with the top bit set if another byte follows. Returns Infinity above 2^53-1. */
  uint64(): number {
    const { buf, len } = this;
    let value = 0;
    let scale = 1;
    for (let count = 0; count < varintBytesMax; count += 1) {
      const byte = this.pos < len ? buf[this.pos] : undefined;
      if (byte === undefined) throw new RangeError('it ends inside a number');
      this.pos += 1;
      // The sum is exact below 2^53. Above, rounding cannot bring it back below.
      value += (byte & 127) * scale;
      if (byte < 128) return value <= Number.MAX_SAFE_INTEGER ? value : Number.POSITIVE_INFINITY;
      scale *= 128;
    }
    throw new RangeError('it has a number of more than ten bytes');
  }

  /** At most 2^32-1, or Infinity. */
  uint32(): number {
    const value = this.uint64();
    return value <= uint32Max ? value : Number.POSITIVE_INFINITY;
  }

  /** Our messages use int32 only for enums, which are never negative. */
  int32(): number {
    return this.uint32();
  }

  /** A byte string as hex digits. If it equals the last one, as in commands of one session, that text is used again. */
  hex(): string {
    const length = this.size();
    const from = this.pos;
    const end = from + length;
    if (end > this.len) throw new RangeError('it ends inside a byte string');
    this.pos = end;
    if (!this.#repeatsLastHex(from, length)) {
      this.#lastHex = this.#buffer.toString('hex', from, end);
      this.#lastHexOffset = from;
    }
    return this.#lastHex;
  }

  #repeatsLastHex(from: number, length: number): boolean {
    if (this.#lastHex.length !== 2 * length) return false;
    for (let at = 0; at < length; at += 1) {
      if (this.#buffer[from + at] !== this.#buffer[this.#lastHexOffset + at]) return false;
    }
    return true;
  }

  /** Whether two ranges of the input have the same bytes. */
  sameBytes(start: number, end: number, otherStart: number, otherEnd: number): boolean {
    return (
      end - start === otherEnd - otherStart &&
      this.#buffer.compare(this.#buffer, otherStart, otherEnd, start, end) === 0
    );
  }

  /** Reads a string that usually equals `usual`, and then returns that without allocating. `usual` must be ASCII. */
  stringLikelyEqualTo(usual: string): string {
    const before = this.pos;
    const partsBefore = this.#partsLeft;
    const length = this.size();
    if (length === usual.length && this.#continuesWithAscii(usual)) {
      this.pos += length;
      return usual;
    }
    this.rewind(before, partsBefore);
    return this.stringVerify();
  }

  #continuesWithAscii(text: string): boolean {
    const start = this.pos;
    if (start + text.length > this.len) return false;
    for (let at = 0; at < text.length; at += 1) {
      const byte = this.#buffer[start + at] ?? 0;
      if (byte > 127 || byte !== text.charCodeAt(at)) return false;
    }
    return true;
  }

  /** Reads a string, and throws if it is not valid UTF-8. ASCII takes a faster path. */
  stringVerify(): string {
    const length = this.size();
    const start = this.pos;
    const end = start + length;
    if (end > this.len) throw new RangeError('it ends inside a string');
    this.pos = end;
    for (let at = start; at < end; at += 1) {
      if ((this.#buffer[at] ?? 0) > 127) return strictText.decode(this.#buffer.subarray(start, end));
    }
    return this.#buffer.toString('latin1', start, end);
  }
}
