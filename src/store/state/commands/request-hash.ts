/**
 * A hash of what a write asks for. It is kept with the write's answer, so that another write with the same number is
 * recognised: a client whose disk was restored from a copy uses numbers a second time.
 */
import type { Operation, Preconditions } from '../../../protocol/index.ts';
import { unreachable } from '../assert.ts';

/** 30 bits: V8 stores such numbers without an object of their own. */
const mask = 0x3fff_ffff;

const kinds: Readonly<Record<Operation['kind'], number>> = {
  declare: 1,
  resolve: 2,
  reject: 3,
  delete: 4,
  touch: 5,
};

export const unknownHash = 0;

/** Never `unknownHash`. TTLs and deadlines are left out, because a client may shorten them when it sends a write again. */
export const requestHash = (operations: readonly Operation[]): number => {
  const hash = new Murmur3();
  for (const operation of operations) {
    hash.add(kinds[operation.kind]);
    hash.addText(operation.key);
    addPreconditions(hash, operation.preconditions);
    switch (operation.kind) {
      case 'declare':
        hash.add((operation.renew ? 1 : 0) | (operation.tied ? 2 : 0));
        break;
      case 'resolve':
        hash.add((operation.sensitive ? 1 : 0) | (operation.supersede ? 2 : 0));
        hash.addText(operation.contentType);
        hash.addBytes(operation.value);
        break;
      case 'reject':
        hash.add(operation.supersede ? 2 : 0);
        hash.addText(operation.rejection.code);
        hash.addText(operation.rejection.message);
        break;
      case 'delete':
      case 'touch':
        break;
      default:
        unreachable(operation, 'an operation');
    }
  }
  return Math.max(1, hash.value & mask);
};

const addPreconditions = (hash: Murmur3, { ifRevision, ifGeneration, ifAbsent }: Preconditions): void => {
  // The low 32 bits of each number are enough to tell two requests apart.
  hash.add(ifRevision === undefined ? -1 : ifRevision | 0);
  hash.add(ifGeneration === undefined ? -1 : ifGeneration | 0);
  hash.add(ifAbsent === true ? 1 : 0);
};

/** MurmurHash3 in 32 bits. It protects against mistakes, not against attackers: they would only fool their own session. */
class Murmur3 {
  #hash = 0;

  get value(): number {
    let hash = this.#hash;
    hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
    hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
    return hash ^ (hash >>> 16);
  }

  add(word: number): void {
    let mixed = Math.imul(word, 0xcc9e_2d51);
    mixed = Math.imul((mixed << 15) | (mixed >>> 17), 0x1b87_3593);
    const hash = this.#hash ^ mixed;
    this.#hash = (Math.imul((hash << 13) | (hash >>> 19), 5) + 0xe654_6b64) | 0;
  }

  addText(text: string): void {
    this.add(text.length);
    for (let at = 0; at < text.length; at++) this.add(text.charCodeAt(at));
  }

  /** Four bytes at a time, because a value may have a megabyte. */
  addBytes(bytes: Uint8Array): void {
    this.add(bytes.length);
    const wholeWords = bytes.length & ~3;
    for (let at = 0; at < wholeWords; at += 4) {
      this.add(
        (bytes[at] ?? 0) |
          ((bytes[at + 1] ?? 0) << 8) |
          ((bytes[at + 2] ?? 0) << 16) |
          ((bytes[at + 3] ?? 0) << 24),
      );
    }
    for (let at = wholeWords; at < bytes.length; at++) this.add(bytes[at] ?? 0);
  }
}
