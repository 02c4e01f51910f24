import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import {
  writeHasDataMarker,
  writeHasDataMarkers,
  markerName,
  refuseIfDataIsMissing,
} from '../../src/cli/daemons/data-marks.ts';
import { temporaryDirectory } from './support/command.ts';

let directory: ReturnType<typeof temporaryDirectory>;
const at = (...path: string[]): string => join(directory.path, ...path);

const clusterId = 'c'.repeat(32);
/** Server 1, whose data are on a disk of their own. */
const server = (dataDirectory = at('disk', 'data')) => ({
  file: at('server-1', 'server.yaml'),
  clusterId,
  dataDirectory,
  join: false,
  self: {
    id: 1,
    name: 'server-1',
    peers: { host: 'localhost', port: 7431 },
    agents: 'wss://localhost:7421',
  },
});
const starting = () => refuseIfDataIsMissing(server());
const outdated = (message: RegExp) =>
  expect.objectContaining({
    code: 'DATA_OUTDATED',
    message: expect.stringMatching(message) as string,
  }) as Error;

beforeEach(() => {
  directory = temporaryDirectory();
  for (const name of ['server-1', 'disk', 'state']) mkdirSync(at(name));
});
afterEach(() => {
  vi.unstubAllEnvs();
  directory.remove();
});

const haveData = (path = at('disk', 'data')): void => {
  mkdirSync(path, { recursive: true });
  writeFileSync(join(path, 'CURRENT'), '');
};

describe('a server with an empty data directory', () => {
  test('starts if it never had data', () => {
    expect(starting).not.toThrow();
    mkdirSync(at('disk', 'data', 'lost+found'), { recursive: true });
    expect(starting).not.toThrow();
  });

  test('does not start once it has had data, until the mark is removed', () => {
    haveData();
    writeHasDataMarkers(server());
    expect(starting).not.toThrow();
    rmSync(at('disk'), { recursive: true });
    expect(starting).toThrow(
      outdated(/disk\/data is empty, but server-1 previously had data.*Mount its disk/),
    );
    rmSync(at('server-1', markerName(clusterId, 1)));
    expect(starting).not.toThrow();
  });

  test('does not start if only a state directory remembers that it has had data', () => {
    vi.stubEnv('STATE_DIRECTORY', `${at('disk')}:${at('state')}`);
    haveData();
    writeHasDataMarkers(server());
    rmSync(at('server-1', markerName(clusterId, 1)));
    rmSync(at('disk'), { recursive: true });
    expect(starting).toThrow(outdated(/see the marker file \S*state\/server-1-of-c+-has-data/));
  });

  test('does not start if its data are beside server.yaml, where init and restore put them', () => {
    haveData(at('server-1', 'data'));
    expect(starting).toThrow(
      outdated(/Move that directory to .*disk\/data, or correct the data setting in .*server.yaml/),
    );
    renameSync(at('server-1', 'data'), at('disk', 'data'));
    expect(starting).not.toThrow();
  });

  test('starts if the data beside server.yaml are those of another server, or something else', () => {
    mkdirSync(at('server-1', 'data'));
    writeFileSync(at('server-1', 'data', 'notes.txt'), '');
    expect(starting).not.toThrow();
    haveData(at('server-1', 'data'));
    writeFileSync(at('server-1', '._server.yaml'), Buffer.from([0, 5, 22, 7]));
    writeFileSync(at('server-1', 'server-2.yaml'), 'member: 2\ndata: "data" # on the first disk\n');
    expect(starting).not.toThrow();
    writeFileSync(at('server-1', 'server-2.yaml'), 'member: 2\ndata: data-2\n');
    expect(starting).toThrow(outdated(/Move that directory to/));
  });

  test('starts if it was added later, in the place of a server that has left its data there', () => {
    haveData(at('server-1', 'data'));
    writeHasDataMarker(at('server-1'), clusterId, 7);
    expect(() => refuseIfDataIsMissing({ ...server(), join: true })).not.toThrow();
    writeHasDataMarkers(server());
    expect(() => refuseIfDataIsMissing({ ...server(), join: true })).toThrow(outdated(/previously had data/));
  });

  test('starts if another server, or one of another cluster, has had data', () => {
    writeHasDataMarker(at('server-1'), clusterId, 2);
    writeHasDataMarker(at('server-1'), 'd'.repeat(32), 1);
    expect(starting).not.toThrow();
  });
});

test('a server that cannot write next to its configuration still starts', () => {
  expect(writeHasDataMarker(at('nowhere'), clusterId, 1)).toBe(false);
  expect(() => writeHasDataMarkers({ ...server(), file: at('nowhere', 'server.yaml') })).not.toThrow();
});
