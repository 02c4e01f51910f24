/** Restores the data of one server that already has its configuration, as the Puppet module does on each server. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { errorMessage } from '../../lib/values/index.ts';
import { nothingHalted, type HaltedWork } from '../../orchestration/orchestrator/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { restoreSnapshotFile, type Restored } from '../../store/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { isEmptyDataDirectory, writeHasDataMarkers } from '../daemons/data-marks.ts';
import { preventRepeatedWork, type RestoreSettings } from './restore-cluster.ts';

const refused = (message: string): FuturestoreError => new FuturestoreError('CONFIGURATION_INVALID', message);

export const sha256OfFile = async (file: string): Promise<string> => {
  const hash = createHash('sha256');
  try {
    for await (const chunk of createReadStream(file)) hash.update(chunk as Buffer);
  } catch (error) {
    throw refused(`cannot read the snapshot ${file}: ${errorMessage(error)}`);
  }
  return hash.digest('hex');
};

/**
 * Restores the snapshot into the server's empty data directory. The CAs stay the same, so the snapshot's policies need no change. The
 * checksum is required because Raft does not notice if servers start from different snapshots.
 */
export const restoreServer = async (
  { file, sha256 }: { readonly file: string; readonly sha256: string },
  server: ServerConfiguration,
  { keepAccess, keepRunning, secretKeys, onProgress }: RestoreSettings,
): Promise<Restored & HaltedWork> => {
  const { clusterId, self, members, dataDirectory } = server;
  if (!isEmptyDataDirectory(dataDirectory))
    throw refused(
      `${dataDirectory} is not empty, and a restore never replaces data: ` +
        'stop all servers of the old cluster, move their data directories aside, and try again',
    );
  const found = await sha256OfFile(file);
  if (found !== sha256.toLowerCase())
    throw refused(
      `the snapshot ${file} has the SHA-256 checksum ${found}, not ${sha256}: give every server the same file`,
    );
  let halted: HaltedWork = nothingHalted;
  const restored = await restoreSnapshotFile({
    file,
    ...(secretKeys && { secretKeys }),
    keepAccess,
    // Cancels runs and pauses schedules and reruns, which could otherwise repeat work that was done after the snapshot.
    changeFutures: (futures, snapshot) => {
      halted = preventRepeatedWork(futures, { keepRunning }, snapshot);
    },
    ...(onProgress && { onRead: onProgress }),
    directory: dataDirectory,
    identity: { clusterId, member: self.id },
    members: members.map(({ id }) => id),
  });
  // Record that this server has data, so that it refuses to start if the data goes missing.
  writeHasDataMarkers(server);
  return { ...restored, ...halted };
};
