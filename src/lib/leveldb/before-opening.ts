/** What must be found out, or put right, before LevelDB opens a database. */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Level } from 'level';
import { codeOf } from '../values/index.ts';

/** For an error of opening. */
export const isLocked = (error: unknown): boolean =>
  codeOf(error) === 'LEVEL_LOCKED' || (error instanceof Error && codeOf(error.cause) === 'LEVEL_LOCKED');

/**
 * Finds out whether another process has the database open, without changing it. With these options LevelDB takes its
 * lock, sees that the database exists, and gives up. A normal open would begin to rewrite even a damaged database.
 */
export const isInUse = async (directory: string): Promise<boolean> => {
  const probe = new Level(directory, { errorIfExists: true, createIfMissing: false });
  try {
    return await probe.open().then(() => false, isLocked);
  } finally {
    await probe.close();
  }
};

const firstManifest = 'MANIFEST-000001';

/**
 * Lets LevelDB start afresh if the power failed while it created the database. LevelDB does not sync its first manifest, which may then be
 * empty or all zeros. No data is lost, because LevelDB switches to a second manifest before it accepts the first write.
 */
export const discardHalfCreatedDatabase = async (directory: string): Promise<void> => {
  const contentOf = (name: string): Promise<Buffer | undefined> =>
    readFile(join(directory, name)).catch(() => undefined);
  const current = await contentOf('CURRENT');
  if (current?.toString('latin1') !== `${firstManifest}\n`) return;
  const manifest = await contentOf(firstManifest);
  if (manifest?.every((byte) => byte === 0) === true) await rm(join(directory, 'CURRENT'));
};
