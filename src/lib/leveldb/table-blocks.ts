/** Decodes the rows of a table's blocks, which may be compressed or damaged. Whatever is malformed throws a RangeError. */
import { VarintReader, type BlockHandle } from './level-format.ts';

/** Snappy's best case: three bytes that copy 64. */
const expansionMax = 22;

/** The format: https://github.com/google/snappy/blob/main/format_description.txt */
const uncompress = (compressed: Buffer): Buffer => {
  const input = new VarintReader(compressed);
  const size = input.varint();
  if (size > expansionMax * compressed.length) throw new RangeError('a block is larger than is possible');
  const output = Buffer.alloc(size);
  const number = (bytes: number): number => input.bytes(bytes).readUIntLE(0, bytes);
  let at = 0;
  while (!input.done) {
    const tag = number(1);
    const [kind, upper] = [tag & 3, tag >> 2];
    if (kind === 0) {
      const literal = input.bytes((upper < 60 ? upper : number(upper - 59)) + 1);
      output.set(literal, at);
      at += literal.length;
      continue;
    }
    const end = at + (kind === 1 ? (upper & 7) + 4 : upper + 1);
    const distance = kind === 1 ? (upper >> 3) * 256 + number(1) : number(kind === 2 ? 2 : 4);
    if (distance === 0 || distance > at || end > size) throw new RangeError('a block copies from outside');
    // Byte by byte, because a copy may overlap its source.
    for (; at < end; at += 1) output[at] = output[at - distance] ?? 0;
  }
  if (at !== size) throw new RangeError('a block is truncated');
  return output;
};

export interface BlockRow {
  readonly key: Buffer;
  readonly value: Buffer;
}

export const rowsOfBlock = (file: Buffer, { offset, size }: BlockHandle): readonly BlockRow[] => {
  const compression = file.readUInt8(offset + size);
  if (compression > 1) throw new RangeError('a block has an unknown compression');
  const stored = file.subarray(offset, offset + size);
  const block = compression === 0 ? stored : uncompress(stored);
  // A block ends with the offsets of the rows that have their whole key, and with their count.
  const restarts = block.readUInt32LE(block.length - 4);
  if (restarts === 0) return [];
  const rowsEnd = block.length - 4 * (restarts + 1);
  const reader = new VarintReader(block, 0, rowsEnd);
  const rows: BlockRow[] = [];
  const wholeKeysAt = new Set([0]);
  let key = Buffer.alloc(0);
  while (!reader.done) {
    const { position } = reader;
    const [sharedBytes, ownBytes, valueBytes] = [reader.varint(), reader.varint(), reader.varint()];
    if (sharedBytes > key.length) throw new RangeError('a key shares more than there is');
    if (sharedBytes === 0) wholeKeysAt.add(position);
    key = Buffer.concat([key.subarray(0, sharedBytes), reader.bytes(ownBytes)]);
    rows.push({ key, value: reader.bytes(valueBytes) });
  }
  for (let restart = 0; restart < restarts; restart += 1)
    if (!wholeKeysAt.has(block.readUInt32LE(rowsEnd + 4 * restart)))
      throw new RangeError('a block has no row where it should');
  return rows;
};
