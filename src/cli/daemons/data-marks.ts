/**
 * Keeps a server from beginning its cluster anew when its data are missing.
 *
 * An empty data directory can mean that the cluster is new. It can also mean that the disk is not mounted, or that `data` in
 * server.yaml names another place than before. Then the server must not start: if all servers did, they would agree on an
 * empty cluster. The directory itself cannot tell the two cases apart, so a server that has data leaves marks in other
 * places: small files, named for the cluster and the server.
 *
 * The best place is beside server.yaml: without that file the server does not start at all. Where the server may not write
 * there, as under systemd, the marks in the state directories (`StateDirectory=` in the unit) and beside the data directory
 * have to do.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { FuturestoreError } from '../../protocol/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';

type MarkedServer = Pick<ServerConfiguration, 'file' | 'clusterId' | 'self' | 'dataDirectory' | 'join'>;

export const markName = (clusterId: string, member: number): string =>
  `server-${member}-of-${clusterId}-has-data`;

const text = `The server that this file is named for has data.
While this file is here, the server does not start on an empty data directory, which may be a disk that is not mounted.
To begin the cluster anew, without its data, remove this file.
`;

/** Leaves a mark in a directory. Returns whether there is one now. */
export const leaveMark = (directory: string, clusterId: string, member: number): boolean => {
  const file = join(directory, markName(clusterId, member));
  try {
    writeFileSync(file, text, { flag: 'wx' });
    return true;
  } catch {
    return existsSync(file);
  }
};

/** Where marks are left, the best place first. */
const placesOf = ({ file, dataDirectory }: MarkedServer): readonly string[] => {
  const stateDirectories = (process.env['STATE_DIRECTORY'] ?? '')
    .split(delimiter)
    .filter((path) => path !== '');
  return [...new Set([dirname(resolve(file)), ...stateDirectories, dirname(dataDirectory)])];
};

/** Leaves a mark in every place where that is possible. Call it as soon as the server has data. */
export const leaveMarks = (server: MarkedServer): void => {
  for (const place of placesOf(server)) leaveMark(place, server.clusterId, server.self.id);
};

const isEmpty = (directory: string): boolean => {
  try {
    // A new file system has lost+found.
    return readdirSync(directory).every((name) => name === 'lost+found');
  } catch {
    // It is not there. If it is there and cannot be read, opening it says so.
    return !existsSync(directory);
  }
};

/** Whether another configuration beside this one names the directory: several servers may be configured in one place. */
const isOfAnotherServer = (directory: string, ownFile: string): boolean => {
  const place = dirname(directory);
  const others = readdirSync(place).filter((name) => /\.ya?ml$/.test(name) && join(place, name) !== ownFile);
  return others.some((name) => {
    const [, data] =
      /^data:\s*["']?([^"'#\r\n]+?)["']?\s*(?:#.*)?$/m.exec(readFileSync(join(place, name), 'utf8')) ?? [];
    return data !== undefined && resolve(place, data) === directory;
  });
};

/** Throws DATA_OUTDATED if the data directory is empty although the server has had data. */
export const refuseIfDataIsMissing = (server: MarkedServer): void => {
  const { file, clusterId, self, dataDirectory, join: joins } = server;
  if (!isEmpty(dataDirectory)) return;
  const fail = (found: string, advice: string): never => {
    throw new FuturestoreError(
      'DATA_OUTDATED',
      `The data directory ${dataDirectory} is empty, but ${self.name} has had data: ${found}. ${advice}`,
    );
  };
  // `init` and `snapshot restore` make the data directory beside server.yaml, and `data` may have been changed since.
  const first = join(dirname(resolve(file)), 'data');
  const hasData = existsSync(join(first, 'CURRENT'));
  // A server that was added later may have taken the place of one that has left its data there.
  if (first !== dataDirectory && hasData && !joins && !isOfAnotherServer(first, resolve(file)))
    fail(`they are in ${first}`, `Move that directory to ${dataDirectory}, or correct data in ${file}.`);
  const mark = placesOf(server)
    .map((place) => join(place, markName(clusterId, self.id)))
    .find((path) => existsSync(path));
  if (mark !== undefined) {
    fail(
      `${mark} says so`,
      `Mount its disk, or correct data in ${file}. If the data are lost, replace the member (futurestore member replace ${self.id}); ` +
        'if those of all servers are lost, restore a snapshot. To begin the cluster anew without any data, remove that file.',
    );
  }
};
