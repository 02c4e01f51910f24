/** A set of keys in which `KEY/result` shares the entry of `KEY`. The dashboard follows 100,000 orders, and needs the results' keys nowhere else. */
import { keyBeforeResult, orderResultKey } from '../../../protocol/keys/index.ts';

const ownBit = 1;
const resultBit = 2;

const entryOf = (key: string): readonly [name: string, bit: number] => {
  const owner = keyBeforeResult(key);
  return owner === undefined ? [key, ownBit] : [owner, resultBit];
};

export class KeySet {
  readonly #bits = new Map<string, number>();

  add(key: string): void {
    const [name, bit] = entryOf(key);
    this.#bits.set(name, (this.#bits.get(name) ?? 0) | bit);
  }

  delete(key: string): void {
    const [name, bit] = entryOf(key);
    const bits = (this.#bits.get(name) ?? 0) & ~bit;
    if (bits === 0) this.#bits.delete(name);
    else this.#bits.set(name, bits);
  }

  clear(): void {
    this.#bits.clear();
  }

  *[Symbol.iterator](): Generator<string, void, undefined> {
    for (const [name, bits] of this.#bits) {
      if ((bits & ownBit) !== 0) yield name;
      if ((bits & resultBit) !== 0) yield orderResultKey(name);
    }
  }
}
