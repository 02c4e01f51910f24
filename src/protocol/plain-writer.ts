/**
 * A protobufjs writer that is used again for the next message, and allocates no objects. The library's own writer
 * allocates two objects for every 64-bit number and a new buffer for every message: together a fifth of what a server
 * allocates for a write.
 */
import { allocateLongLived } from './bytes.ts';
import { BufferWriter } from './protobuf.ts';
import type { WriterType } from './protobuf.ts';

/** The members of the library's writer that are used here. */
interface BaseWriter extends WriterType {
  buf: Buffer;
  _reserve(count: number): void;
}

const Base = BufferWriter as unknown as new () => BaseWriter;
const uint32Max = 0xffff_ffff;
const varintBytesMax = 10;

/** A writer whose buffer has grown beyond this is not used again. */
const keptBufferBytesMax = 256 * 1024;

export class PlainWriter extends Base {
  /** Most numbers, and the tags of nearly all fields, take one byte. */
  override uint32(value: number): this {
    if (value >>> 0 > 127 || this.pos >= this.buf.length) {
      super.uint32(value);
    } else {
      this.buf[this.pos] = value;
      this.pos += 1;
    }
    return this;
  }

  /** For whole numbers up to 2^53-1, which `numberToSend` has checked. */
  override uint64(value: number): this {
    let rest = value;
    // A varint has seven bits per byte, lowest first. Write bytes until the rest fits the library's 32-bit method.
    if (rest > uint32Max) {
      this._reserve(varintBytesMax);
      const { buf } = this;
      let { pos } = this;
      while (rest > uint32Max) {
        buf[pos] = (rest % 128) | 128;
        pos += 1;
        rest = Math.floor(rest / 128);
      }
      this.pos = pos;
    }
    this.uint32(rest);
    return this;
  }

  /** Writes a byte string that is given as hex digits. It must have fewer than 128 bytes. */
  hex(digits: string): this {
    const count = digits.length / 2;
    this._reserve(count + 1);
    this.buf[this.pos] = count;
    this.buf.write(digits, this.pos + 1, count, 'hex');
    this.pos += count + 1;
    return this;
  }
}

let spareWriter: PlainWriter | undefined;

/** The spare writer, or a new one while that is in use. A writer whose encoding throws is not used again. */
function takeWriter(): PlainWriter {
  const writer = spareWriter ?? new PlainWriter();
  spareWriter = undefined;
  return writer;
}

/** The written bytes, in a buffer of their own. */
function finish(writer: PlainWriter): Uint8Array {
  const bytes = writer.finish();
  keepAsSpare(writer);
  return bytes;
}

function keepAsSpare(writer: PlainWriter): void {
  if (writer.buf.length > keptBufferBytesMax) return;
  writer.reset();
  spareWriter = writer;
}

/** The bytes that `write` writes. */
export function encodeWith<T>(write: (writer: PlainWriter, input: T) => void, input: T): Uint8Array {
  const writer = takeWriter();
  write(writer, input);
  return finish(writer);
}

/** As `encodeWith`, for bytes that are kept for long. */
export function encodeLongLived<T>(write: (writer: PlainWriter, input: T) => void, input: T): Uint8Array {
  const writer = takeWriter();
  write(writer, input);
  const bytes = allocateLongLived(writer.pos);
  bytes.set(writer.buf.subarray(0, writer.pos));
  keepAsSpare(writer);
  return bytes;
}

/** As `encodeWith`, for large messages of about this size: they are written straight into their own buffer. */
export function encodeSized<T>(
  write: (writer: PlainWriter, input: T) => void,
  input: T,
  bytes: number,
): Buffer {
  const writer = new PlainWriter();
  writer.buf = Buffer.allocUnsafe(bytes);
  write(writer, input);
  return writer.buf.subarray(0, writer.pos);
}

/** The size of a buffer that several messages share. */
const sharedBufferBytes = 32 * 1024;
/** If less than this is left in the buffer, the next message gets a new one. */
const roomBytesMin = 1024;
let sharedWriter: PlainWriter | undefined;

/** As `encodeWith`, for bytes that are soon sent: a view of a buffer that other messages share, so nothing is copied. */
export function encodeShortLived<T>(write: (writer: PlainWriter, input: T) => void, input: T): Uint8Array {
  let writer = sharedWriter;
  // If the encoding throws, the writer is not used again.
  sharedWriter = undefined;
  if (writer === undefined || writer.buf.length - writer.pos < roomBytesMin) {
    writer = new PlainWriter();
    writer.buf = Buffer.allocUnsafeSlow(sharedBufferBytes);
  }
  const from = writer.pos;
  write(writer, input);
  sharedWriter = writer.buf.length <= sharedBufferBytes ? writer : undefined;
  return writer.buf.subarray(from, writer.pos);
}

/** Encodes a message with its generated `encode`. */
export function encodeMessage<M>(
  type: { encode(message: M, writer?: WriterType): WriterType },
  message: M,
): Uint8Array {
  const writer = takeWriter();
  type.encode(message, writer);
  return finish(writer);
}
