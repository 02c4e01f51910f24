/**
 * Keeps agents' connections from using up the files that the process may open. LevelDB, the other servers and operators need
 * some, too.
 */
import type { Logger } from './server/index.ts';
import { openFilesMax } from './disk/index.ts';

/**
 * What a server opens besides its agents' connections: up to 74 files of LevelDB, 100 connections of operators, links and
 * snapshots to and from six other servers, and a dozen files for each of its threads.
 */
const reservedFiles = 300;

/** A connection above the maximum needs a socket too, to be told when to retry. This many can be open at once, if there are enough files. */
const defaultRefusalsMax = 128;
/** If files are scarce, those refusals get at most this share of the sockets. */
const refusalsShare = 1 / 8;

interface ConnectionCapacity {
  readonly connectionsMax: number;
  readonly refusalsMax: number;
  /** The open file limit that the wanted connections would need. Absent if the current limit is enough. */
  readonly filesNeeded?: number;
}

/** How many agent connections fit within the open file limit. `wanted` is the setting `limits.connections`. */
export const capacityWithin = (wanted: number, filesMax: number | undefined): ConnectionCapacity => {
  const filesNeeded = wanted + defaultRefusalsMax + reservedFiles;
  if (filesMax === undefined || filesMax >= filesNeeded)
    return { connectionsMax: wanted, refusalsMax: defaultRefusalsMax };
  // With a very low limit, reserve only half of the files, and keep at least one socket for a connection and one for a refusal.
  const reserve = Math.min(reservedFiles, Math.ceil(filesMax / 2));
  const sockets = Math.max(2, filesMax - reserve);
  const refusalsMax = Math.min(defaultRefusalsMax, Math.ceil(sockets * refusalsShare));
  return { connectionsMax: Math.min(wanted, sockets - refusalsMax), refusalsMax, filesNeeded };
};

/**
 * The capacity of this process, with a warning if it is below `wanted`. Without free descriptors, the server could not even write to
 * disk.
 */
export const connectionCapacity = (
  wanted: number,
  logger: Logger,
): Pick<ConnectionCapacity, 'connectionsMax' | 'refusalsMax'> => {
  const filesMax = openFilesMax();
  const { connectionsMax, refusalsMax, filesNeeded } = capacityWithin(wanted, filesMax);
  if (filesNeeded !== undefined)
    logger.warn(
      { filesMax, filesNeeded, connectionsMax },
      `limits.connections is ${wanted}, but this process may open only ${filesMax} files, so it accepts at most ${connectionsMax} agents: ` +
        `raise the limit to ${filesNeeded} (LimitNOFILE= in a systemd unit, ulimit -n in a shell), or lower limits.connections`,
    );
  return { connectionsMax, refusalsMax };
};
