/** The last bytes that a program has printed on one stream, kept in memory. */
export class StreamTail {
  readonly #bytesMax: number;
  #kept: Buffer = Buffer.alloc(0);
  /** All bytes that were printed, including those that are no longer kept. */
  size = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  write(bytes: Uint8Array): void {
    this.size += bytes.length;
    this.#kept = Buffer.concat([this.#kept, bytes.subarray(-this.#bytesMax)]).subarray(-this.#bytesMax);
  }

  /** Starts at a whole character. */
  get text(): string {
    const text = this.#kept.toString();
    return this.size > this.#bytesMax ? text.replace(/^\uFFFD+/, '') : text;
  }
}
