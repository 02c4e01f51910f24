/** The default limit on the store's size. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { cgroupMemoryLimitBytes } from './cgroup-limits.ts';

const mebibyte = 1024 * 1024;
/** For the process itself, its threads, the retained log and LevelDB's buffers. */
const reservedBytes = 384 * mebibyte;
/** A server holds two states while it installs a snapshot, and each has holes and garbage. */
const memoryPerStoredByte = 3;
const storeBytesMin = 32 * mebibyte;

/** The heap is a limit too, because pending futures can be objects there. */
export const defaultStoreBytes = (
  memoryBytes = Math.min(totalmem(), cgroupMemoryLimitBytes()),
  heapBytes = getHeapStatistics().heap_size_limit,
): number =>
  Math.max(storeBytesMin, Math.floor(Math.min(heapBytes, memoryBytes - reservedBytes) / memoryPerStoredByte));
