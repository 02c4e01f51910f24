/**
 * Prevents a server from bootstrapping its cluster again when its data is missing.
 *
 * An empty data directory can mean that the cluster is new. It can also mean that the disk is not mounted, or that `data` in
 * server.yaml has changed. Then the server must not start: if all servers did, they would agree on an empty cluster. The
 * directory alone cannot distinguish the two cases, so a server with data leaves marker files elsewhere, named for the cluster
 * and the server.
 *
 * The best place is next to server.yaml, because the server cannot start without that file. If the server cannot write there,
 * as under systemd, it relies on the markers in the state directories (`StateDirectory=` in the unit) and next to the data
 * directory.
 */
import { existsSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { searchableTextOf } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';

type MarkedServer = Pick<ServerConfiguration, 'file' | 'clusterId' | 'self' | 'dataDirectory' | 'join'>;

export const markerName = (clusterId: string, memberId: number): string =>
  `server-${memberId}-of-${clusterId}-has-data`;

const markerText =
  'This file records that the server in its name has data.\n' +
  'While it exists, the server refuses to start on an empty data directory, which may be an unmounted disk.\n' +
  'To bootstrap the cluster again without its data, remove this file.\n';

/** Returns whether the marker exists afterwards. */
export const writeHasDataMarker = (directory: string, clusterId: string, memberId: number): boolean => {
  const file = join(directory, markerName(clusterId, memberId));
  try {
    writeFileSync(file, markerText, { flag: 'wx' });
    return true;
  } catch {
    return existsSync(file);
  }
};

/** In order of preference. */
const markerDirectories = ({ file, dataDirectory }: MarkedServer): readonly string[] => {
  const stateDirectories = (process.env['STATE_DIRECTORY'] ?? '')
    .split(delimiter)
    .filter((path) => path !== '');
  return [...new Set([dirname(resolve(file)), ...stateDirectories, dirname(dataDirectory)])];
};

/** Writes a marker into every writable marker directory. Call it as soon as the server has data. */
export const writeHasDataMarkers = (server: MarkedServer): void => {
  for (const place of markerDirectories(server)) writeHasDataMarker(place, server.clusterId, server.self.id);
};

const markerPaths = (server: MarkedServer): readonly string[] =>
  markerDirectories(server).map((directory) => join(directory, markerName(server.clusterId, server.self.id)));

/**
 * Since when the server has had its data, judged by files that are written only once: the markers and LevelDB's lock file. Copying a file
 * can make it look newer, so the oldest one is used. Infinity if there is no data yet.
 */
export const dataSinceMs = (server: MarkedServer): number => {
  const files = [...markerPaths(server), join(server.dataDirectory, 'LOCK')].filter((path) =>
    existsSync(path),
  );
  return Math.min(...files.map((path) => statSync(path).mtimeMs));
};

export const isEmptyDataDirectory = (directory: string): boolean => {
  try {
    // A new file system has lost+found.
    return readdirSync(directory).every((name) => name === 'lost+found');
  } catch {
    // A missing directory is empty. An unreadable one is reported when it is opened.
    return !existsSync(directory);
  }
};

/** Captures the path in a YAML line such as `data: "../data" # comment`. The quotes and the comment are optional. */
const dataSettingLine = /^data:\s*["']?([^"'#\r\n]+?)["']?\s*(?:#.*)?$/m;

/** Whether another configuration beside this one names the directory: several servers may be configured in one place. */
const belongsToAnotherServer = (directory: string, ownFile: string): boolean => {
  const place = dirname(directory);
  const others = readdirSync(place).filter((name) => /\.ya?ml$/.test(name) && join(place, name) !== ownFile);
  return others.some((name) => {
    const data = dataSettingLine.exec(searchableTextOf(join(place, name)))?.[1];
    return data !== undefined && resolve(place, data) === directory;
  });
};

/**
 * `init` and `snapshot restore` make the data directory beside server.yaml. Returns that directory if it still has this server's data,
 * although the `data` setting now names another.
 */
const findMisplacedData = ({ file, dataDirectory, join: isJoining }: MarkedServer): string | undefined => {
  const defaultDirectory = join(dirname(resolve(file)), 'data');
  // Every LevelDB directory has a file named CURRENT.
  const hasData = existsSync(join(defaultDirectory, 'CURRENT'));
  if (!hasData || defaultDirectory === dataDirectory) return undefined;
  // A joining server may find the data of the server that it replaces.
  if (isJoining || belongsToAnotherServer(defaultDirectory, resolve(file))) return undefined;
  return defaultDirectory;
};

/** Throws DATA_OUTDATED if the data directory is empty although the server has had data. */
export const refuseIfDataIsMissing = (server: MarkedServer): void => {
  const { file, self, dataDirectory } = server;
  if (!isEmptyDataDirectory(dataDirectory)) return;
  const fail = (found: string, advice: string): never => {
    throw new FuturestoreError(
      'DATA_OUTDATED',
      `The data directory ${dataDirectory} is empty, but ${self.name} previously had data: ${found}. ${advice}`,
    );
  };
  const misplacedData = findMisplacedData(server);
  if (misplacedData !== undefined)
    fail(
      `it is in ${misplacedData}`,
      `Move that directory to ${dataDirectory}, or correct the data setting in ${file}.`,
    );
  const marker = markerPaths(server).find((path) => existsSync(path));
  if (marker !== undefined) {
    fail(
      `see the marker file ${marker}`,
      `Mount its disk, or correct the data setting in ${file}. If the data is lost, ` +
        `replace the member (futurestore member replace ${self.name}); if all servers lost their data, ` +
        'restore a snapshot. To bootstrap the cluster again without any data, remove the marker file.',
    );
  }
};
