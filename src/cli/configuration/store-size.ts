/** The default limit on the store's size. */
import { totalmem } from 'node:os';
import process from 'node:process';
import { getHeapStatistics } from 'node:v8';

const mebibyte = 1024 * 1024;
/** For the process itself, its threads, the retained log and LevelDB's buffers. */
const reservedBytes = 384 * mebibyte;
/** A server holds two states while it installs a snapshot, and each has holes and garbage. */
const memoryPerStoredByte = 3;
const storeBytesMin = 32 * mebibyte;

/** Without a container's or a unit's limit, Node.js reports 0, undefined or a huge number, depending on its version. */
const usableMemoryBytes = (): number => Math.min(totalmem(), process.constrainedMemory() || Infinity);

/** The heap is a limit too, because pending futures can be objects there. */
export const defaultStoreBytes = (
  memoryBytes = usableMemoryBytes(),
  heapBytes = getHeapStatistics().heap_size_limit,
): number =>
  Math.max(
    storeBytesMin,
    Math.min(heapBytes, Math.floor((memoryBytes - reservedBytes) / memoryPerStoredByte)),
  );
