/** A protobuf reader for plain encodings only: one-byte tags, safe integers without padding, and ASCII strings. */
import type { RecordByteRange } from '../indexes/record-memory.ts';

const ascii = /^[\0-\x7f]*$/;

/** Whether the bytes are this text. Always false for a string that is not ASCII. */
export const equalsAscii = (buffer: Buffer, from: number, length: number, text: string): boolean => {
  if (length !== text.length) return false;
  // From the end, because most keys begin alike.
  for (let index = length - 1; index >= 0; index -= 1) {
    const byte = buffer[from + index];
    if (byte === undefined || byte > 127 || byte !== text.charCodeAt(index)) return false;
  }
  return true;
};

/**
 * No read throws or returns an error, whatever the bytes are. Anything unexpected makes `isPlain` false until the next `start`, and the
 * values are then meaningless. So the caller reads a whole record, checks that it has ended in the right place, and then tests `isPlain`.
 */
export class PlainReader {
  #bytes: Buffer = Buffer.alloc(0);
  #position = 0;
  #isPlain = true;

  get position(): number {
    return this.#position;
  }

  get isPlain(): boolean {
    return this.#isPlain;
  }

  start({ bytes, from }: RecordByteRange): void {
    this.#bytes = bytes;
    this.#position = from;
    this.#isPlain = true;
  }

  markNotPlain(): void {
    this.#isPlain = false;
  }

  skip(length: number): void {
    this.#position += length;
  }

  /** For an optional field: consumes the tag if it comes next, and returns whether it did. */
  takeTag(tag: number): boolean {
    if (this.#bytes[this.#position] !== tag) return false;
    this.#position += 1;
    return true;
  }

  /** Consumes the tag of a required field. */
  expectTag(tag: number): void {
    if (!this.takeTag(tag)) this.markNotPlain();
  }

  /** Reads a varint: seven bits in each byte, lowest first. A byte above 127 means that another follows. */
  readNumber(): number {
    let byte = this.#bytes[this.#position++] ?? 0;
    if (byte < 128) return byte;
    let value = byte & 127;
    for (let scale = 128; byte > 127; scale *= 128) {
      byte = this.#bytes[this.#position++] ?? 0;
      value += (byte & 127) * scale;
    }
    const isPaddedWithZeros = byte === 0;
    if (isPaddedWithZeros || !Number.isSafeInteger(value)) this.markNotPlain();
    return value;
  }

  /** Reads a string. If the bytes equal `likelyText`, returns that string itself, which saves an allocation. */
  readText(likelyText: string): string {
    const length = this.readNumber();
    const from = this.#position;
    this.skip(length);
    if (equalsAscii(this.#bytes, from, length, likelyText)) return likelyText;
    const text = this.#bytes.toString('latin1', from, this.#position);
    if (length === 0 || !ascii.test(text)) this.markNotPlain();
    return text;
  }
}
