/** The append messages in flight to one peer, oldest first: a window bounded by count and by payload bytes. */

import { violated } from './assert.ts';
import type { LogIndex } from './types.ts';

export class Inflights {
  readonly #countMax: number;
  readonly #bytesMax: number;
  #appends: { readonly lastIndex: LogIndex; readonly bytes: number }[] = [];
  /** The sum over the window. */
  #bytes = 0;

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax;
    this.#bytesMax = bytesMax;
  }

  get count(): number {
    return this.#appends.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The last message may exceed the byte limit: otherwise a message larger than the window could never be sent. */
  get full(): boolean {
    return this.count === this.#countMax || this.#bytes >= this.#bytesMax;
  }

  add(lastIndex: LogIndex, bytes: number): void {
    if (this.full) {
      violated(
        `an append up to ${lastIndex} was sent into a full window (${this.count} messages, ${this.#bytes} bytes)`,
      );
    }
    const newest = this.#appends.at(-1)?.lastIndex;
    if (newest !== undefined && lastIndex <= newest)
      violated(`an append up to ${lastIndex} was sent after one up to ${newest}`);
    this.#appends.push({ lastIndex, bytes });
    this.#bytes += bytes;
  }

  /** Removes the messages up to this index: the peer has their entries. */
  freeTo(index: LogIndex): void {
    for (;;) {
      const oldest = this.#appends[0];
      if (oldest === undefined || oldest.lastIndex > index) return;
      this.#appends.shift();
      this.#bytes -= oldest.bytes;
    }
  }

  reset(): void {
    this.#appends = [];
    this.#bytes = 0;
  }

  /** Computes `bytes` from scratch, for the invariant checks. */
  sumBytes(): number {
    return this.#appends.reduce((sum, { bytes }) => sum + bytes, 0);
  }
}
