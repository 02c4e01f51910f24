/**
 * Makes a damaged table safe to open. LevelDB would return its changed bytes, or fail every read and compaction that reaches them.
 *
 * The table keeps its size and the place of each block, so the manifest stays valid. A damaged block is kept if the checksums of its records
 * can tell the good ones from the bad, and is emptied otherwise. Without its index, the whole table is emptied.
 */
import { hasTextChecksum } from '../checksums/index.ts';
import { maskedCrc32c } from './crc32c.ts';
import {
  blockTrailerBytes,
  footerBytes,
  hasRightChecksum,
  internalKeyBytes,
  readFooter,
  readHandle,
  tableMagic,
  userKey,
  VarintReader,
  type BlockHandle,
  type LiveTable,
} from './level-format.ts';
import { rowsOfBlock, type BlockRow } from './table-blocks.ts';

export interface RepairedTable {
  /** Completes the sentence "the file NAME …". */
  readonly what: string;
  readonly content: Buffer;
}

const rowTypes = { deletion: 0, value: 1 } as const;

const unlessMalformed = <Result>(parse: () => Result): Result | undefined => {
  try {
    return parse();
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
};

const writeBlockChecksum = (file: Buffer, { offset, size }: BlockHandle): void =>
  void file.writeUInt32LE(maskedCrc32c(file, offset, offset + size + 1), offset + size + 1);

/** LevelDB reads zeros as a block without rows, and ones as a filter that excludes no key. */
const fillBlock = (file: Buffer, handle: BlockHandle, byte: 0 | 255): void => {
  file.fill(byte, handle.offset, handle.offset + handle.size);
  file[handle.offset + handle.size] = 0;
  writeBlockChecksum(file, handle);
};

const emptyTable = (bytes: number): Buffer => {
  const file = Buffer.alloc(bytes);
  const block = { offset: 0, size: 4 };
  fillBlock(file, block, 0);
  // One empty block serves as both the metaindex and the index.
  file.set([block.offset, block.size, block.offset, block.size], bytes - footerBytes);
  file.set(tableMagic, bytes - tableMagic.length);
  return file;
};

/** LevelDB's order: by key, and then the latest first. */
const isBefore = (one: Buffer, other: Buffer): boolean => {
  const order = userKey(one).compare(userKey(other));
  const sequenceOf = (key: Buffer): bigint => key.readBigUInt64LE(key.length - internalKeyBytes);
  return order < 0 || (order === 0 && sequenceOf(one) > sequenceOf(other));
};

/** Whether LevelDB can work with these rows, between these keys, and each of their values has a checksum. */
const canKeep = (rows: readonly BlockRow[], lowest: Buffer, highest: Buffer): boolean =>
  rows.every(({ key, value }, at) => {
    const type = key.at(-internalKeyBytes);
    const isVerifiable = type === rowTypes.value && hasTextChecksum(value.toString('latin1'));
    if (type !== rowTypes.deletion && !isVerifiable) return false;
    const previous = rows[at - 1];
    const isInRange = userKey(key).compare(lowest) >= 0 && userKey(key).compare(highest) <= 0;
    return isInRange && (previous === undefined || isBefore(previous.key, key));
  });

/** The blocks that an index or a metaindex lists. */
const listedBlocks = (file: Buffer, index: BlockHandle): readonly (BlockHandle & { key: Buffer })[] => {
  if (!hasRightChecksum(file, index)) throw new RangeError('an index has a wrong checksum');
  return rowsOfBlock(file, index).map(({ key, value }) => ({ key, ...readHandle(new VarintReader(value)) }));
};

const repairBlocks = (file: Buffer, table: LiveTable): RepairedTable | undefined => {
  const [metaindex, index] = readFooter(file.subarray(-footerBytes)) ?? [];
  if (metaindex === undefined || index === undefined) throw new RangeError('there is no footer');
  const blocks = listedBlocks(file, index);
  const filters = unlessMalformed(() => listedBlocks(file, metaindex));
  const isDamaged = (block: BlockHandle): boolean => !hasRightChecksum(file, block);
  const firstDamaged = filters === undefined ? metaindex : [...blocks, ...filters].find(isDamaged);
  if (firstDamaged === undefined) return undefined;

  const content = Buffer.from(file);
  for (const filter of filters?.filter(isDamaged) ?? []) fillBlock(content, filter, 255);
  if (filters === undefined) {
    // The footer has no checksum, so the damaged handle may point at data.
    if (metaindex.offset + metaindex.size + blockTrailerBytes !== index.offset)
      throw new RangeError('the footer is wrong');
    fillBlock(content, metaindex, 0);
  }
  let lowest = table.first;
  for (const block of blocks) {
    // The index has a key for each block that is at least as high as all of the block's. The last one can be beyond the table's.
    const highest = userKey(block.key).compare(table.last) < 0 ? userKey(block.key) : table.last;
    if (isDamaged(block)) {
      const isKept = unlessMalformed(() => canKeep(rowsOfBlock(file, block), lowest, highest)) === true;
      if (isKept) writeBlockChecksum(content, block);
      else fillBlock(content, block, 0);
    }
    lowest = highest;
  }
  return { what: `has a block with a wrong checksum at byte ${firstDamaged.offset}`, content };
};

/** Undefined if the table is as it was written. `file` is undefined if it is missing. */
export const repairTable = (file: Buffer | undefined, table: LiveTable): RepairedTable | undefined => {
  const emptied = (what: string): RepairedTable => ({ what, content: emptyTable(table.bytes) });
  if (file === undefined) return emptied('is missing');
  if (file.length !== table.bytes) return emptied(`has ${file.length} bytes instead of ${table.bytes}`);
  const { repaired } = unlessMalformed(() => ({ repaired: repairBlocks(file, table) })) ?? {
    repaired: emptied('has no valid index'),
  };
  return repaired;
};
