import { randomBytes } from 'node:crypto';
import type { Engine } from './engine.ts';
import { KeyValueStorage } from './key-value-storage.ts';
import { LevelEngine } from './level-engine.ts';
import type { MemoryDisk } from './memory-disk.ts';
import type { Storage, StorageIdentity } from './types.ts';

export interface StorageOptions {
  /** Created if it does not exist. It belongs to one server of one cluster for ever. */
  readonly directory: string;
  readonly identity: StorageIdentity;
}

interface MemoryStorageOptions {
  readonly disk: MemoryDisk;
  readonly identity: StorageIdentity;
  /** Returns 16 bytes for a new disk. Random by default. The simulation passes its own. */
  readonly makeDiskId?: () => Uint8Array;
}

const diskIdBytes = 16;
const randomDiskId = (): Uint8Array => new Uint8Array(randomBytes(diskIdBytes));

const openOn = async (
  engine: Engine,
  identity: StorageIdentity,
  makeDiskId: () => Uint8Array,
): Promise<Storage> => {
  try {
    return await KeyValueStorage.open(engine, identity, makeDiskId);
  } catch (error) {
    await engine.close();
    throw error;
  }
};

/**
 * Opens or creates a data directory and checks its content. Throws:
 * - DATA_DAMAGED if anything is not as it was written, or a synced write is missing,
 * - DATA_FOREIGN if the data belongs to another cluster or member,
 * - DATA_OUTDATED if the data was marked as outdated,
 * - DATA_IN_USE if another process has it open,
 * - CONFIGURATION_INVALID if the directory cannot be created or written to, or a file has the wrong owner,
 * - UNAVAILABLE if the disk is full or fails.
 */
export const openStorage = async ({ directory, identity }: StorageOptions): Promise<Storage> =>
  openOn(await LevelEngine.open(directory, identity.member), identity, randomDiskId);

/** The same storage on a disk in memory. It throws the same errors. */
export const openMemoryStorage = async ({
  disk,
  identity,
  makeDiskId = randomDiskId,
}: MemoryStorageOptions): Promise<Storage> => openOn(disk.open(), identity, makeDiskId);
