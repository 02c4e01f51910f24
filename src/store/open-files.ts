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

/** Connections above the maximum that get an answer, which says when to come back. */
const refusalsMax = 128;

interface ConnectionRoom {
  readonly connectionsMax: number;
  readonly refusalsMax: number;
  /** How many files the process would have to be allowed to open for all wanted connections. Absent if it is. */
  readonly filesNeeded?: number;
}

/** How many connections of agents the server can take. `wanted`: `limits.connections`. */
export const roomForConnections = (wanted: number, filesMax: number | undefined): ConnectionRoom => {
  const needed = wanted + refusalsMax + reservedFiles;
  if (filesMax === undefined || filesMax >= needed) return { connectionsMax: wanted, refusalsMax };
  // With a very low limit, half of the files must do for the rest.
  const sockets = Math.max(2, filesMax - Math.min(reservedFiles, Math.ceil(filesMax / 2)));
  const refusals = Math.min(refusalsMax, Math.ceil(sockets / 8));
  return {
    connectionsMax: Math.min(wanted, sockets - refusals),
    refusalsMax: refusals,
    filesNeeded: needed,
  };
};

/** Agents beyond it are refused, and find another server. A process without a free file could not even store anything. */
export const connectionRoom = (
  wanted: number,
  logger: Logger,
): Pick<ConnectionRoom, 'connectionsMax' | 'refusalsMax'> => {
  const filesMax = openFilesMax();
  const { connectionsMax, refusalsMax, filesNeeded } = roomForConnections(wanted, filesMax);
  if (filesNeeded !== undefined)
    logger.warn(
      { filesMax, filesNeeded, connectionsMax },
      `limits.connections is ${wanted}, but this process may open only ${filesMax} files, so it accepts at most ${connectionsMax} agents: ` +
        `raise the limit to ${filesNeeded} (LimitNOFILE= in a systemd unit, ulimit -n in a shell), or lower limits.connections`,
    );
  return { connectionsMax, refusalsMax };
};
