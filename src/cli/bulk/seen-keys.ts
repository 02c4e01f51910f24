/**
 * Finds repeated keys in 16 to 32 bytes per key, however long it is. It keeps 63 bits of each key's hash, so a
 * million different keys are mistaken for a repetition in one of 18 million files.
 */
import { hash } from 'node:crypto';

const free = 0n;

export class SeenKeys {
  /** A hash table with linear probing. Its length is a power of two. */
  #slots = new BigUint64Array(1024);
  #count = 0;

  /** Returns false if the key was added before. */
  add(key: string): boolean {
    if (this.#count * 2 >= this.#slots.length) this.#grow();
    const isNew = this.#insert(BigInt(`0x${hash('sha256', key).slice(0, 16)}`) | (1n << 63n));
    if (isNew) this.#count += 1;
    return isNew;
  }

  #insert(fingerprint: bigint): boolean {
    const mask = this.#slots.length - 1;
    let slot = Number(BigInt.asUintN(30, fingerprint)) & mask;
    for (; this.#slots[slot] !== free; slot = (slot + 1) & mask)
      if (this.#slots[slot] === fingerprint) return false;
    this.#slots[slot] = fingerprint;
    return true;
  }

  #grow(): void {
    const old = this.#slots;
    this.#slots = new BigUint64Array(old.length * 2);
    for (const fingerprint of old) if (fingerprint !== free) this.#insert(fingerprint);
  }
}
