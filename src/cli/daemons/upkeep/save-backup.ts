/** Writes one encrypted snapshot of the local server, and verifies it. */
import { rm, stat, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { hasErrorCode } from '../../../protocol/index.ts';
import { SnapshotFileWriter, verifySnapshotFile } from '../../../store/index.ts';
import { amountOfBytes } from '../../command/output.ts';
import { publicKeysProblem } from '../../cluster/snapshot-keys.ts';
import type { SeriesPlace } from './backup-files.ts';
import type { InProcessClient } from './port-client.ts';

export interface BackupJob {
  readonly file: string;
  readonly savedAtMs: number;
  readonly series: SeriesPlace;
  readonly publicKeys: readonly string[];
  readonly dataDirectory: string;
}

/** A backup on the server's data disk must leave this much free, plus its own size for compaction: a full disk stops the server. */
const reserveBytes = 256 * 2 ** 20;

const requireFreeSpace = async (directory: string, savedBytes: number): Promise<void> => {
  const { bavail, bsize } = await statfs(directory);
  const free = bavail * bsize;
  const needed = reserveBytes + savedBytes;
  if (free < needed)
    throw new Error(
      `only ${amountOfBytes(free)} free, but the server's data needs a reserve of ${amountOfBytes(needed)}: ` +
        'free some space, or move backup.directory to another disk',
    );
};

type Client = Pick<InProcessClient, 'ask'>;

const trySaving = async (client: Client, job: BackupJob): Promise<void> => {
  const { file, savedAtMs, series, publicKeys, dataDirectory } = job;
  const problem = await publicKeysProblem(publicKeys, 'backup.to_keys');
  if (problem !== undefined) throw new Error(problem);
  const directory = dirname(file);
  const sharesDisk = (await stat(directory)).dev === (await stat(dataDirectory)).dev;
  // Checked before the server opens a snapshot view, which it would keep for a minute.
  if (sharesDisk) await requireFreeSpace(directory, 0);
  // A snapshot is read in numbered parts. Reading part 0 opens it, and returns the id (`snapshot`) for the later reads.
  let { part } = await client.ask({ kind: 'snapshot_read', part: 0 }, 'snapshot_part');
  const { snapshot, clusterId, epoch, revision, index, term, timeAheadMs } = part;
  const info = { clusterId, epoch, revision, index, term, timeAheadMs, savedAtMs, series };
  const writer = await SnapshotFileWriter.create(file, info, publicKeys);
  try {
    let savedBytes = 0;
    for (;;) {
      savedBytes += part.records.length;
      if (sharesDisk) await requireFreeSpace(directory, savedBytes);
      const partNumber = part.part;
      await writer.add({ ...part, number: partNumber });
      if (part.last) break;
      const answer = await client.ask(
        { kind: 'snapshot_read', snapshot, part: partNumber + 1 },
        'snapshot_part',
      );
      part = answer.part;
    }
    await writer.finish();
    await verifySnapshotFile(file);
  } catch (error) {
    await writer.discard();
    await rm(file, { force: true });
    throw error;
  }
};

/** If it rejects, it leaves no file. */
export const saveBackup = async (client: Client, job: BackupJob): Promise<void> => {
  try {
    await trySaving(client, job);
  } catch (error) {
    if (!hasErrorCode(error, 'UNAVAILABLE')) throw error;
    // If the server has met damage on its disk, it makes the next snapshot from memory.
    await trySaving(client, job);
  }
};
