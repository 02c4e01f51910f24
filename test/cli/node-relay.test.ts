/** Which way `futurestore turn` takes on a node whose only profile is the relay's. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { ClientOptions } from '../../src/cli/command/command-options.ts';
import type { CommandEnvironment } from '../../src/cli/index.ts';
import { withTurnClient, type StoppedRelay } from '../../src/cli/turns/node-relay.ts';
import { fakeClient, temporaryDirectory } from './support/command.ts';

interface Node {
  /** After how many pauses of the command the relay listens. Absent: never. */
  readonly listensAfter?: number;
  /** After how many pauses it has reached a server. */
  readonly connectsAfter?: number;
  /** systemd has a job that starts the relay. */
  readonly isStarting?: boolean;
  /** Other work of the node is using the turn. */
  readonly isBusy?: boolean;
  readonly options?: ClientOptions;
  readonly variables?: Record<string, string>;
}

const wayOn = async ({
  listensAfter,
  connectsAfter = 0,
  isStarting = false,
  isBusy = false,
  options = {},
  variables,
}: Node): Promise<string> => {
  const directory = temporaryDirectory();
  const [profile, socket] = [join(directory.path, 'relay.yaml'), join(directory.path, 'relay.sock')];
  for (const file of [profile, join(directory.path, 'other.yaml')]) writeFileSync(file, '');
  let [pauses, way] = [0, ''];
  const relay = createServer((_, response) => response.end(`{"connected":${pauses >= connectsAfter}}`));
  onTestFinished(() => (relay.close(), directory.remove()));
  const listenIfDue = async (): Promise<void> => {
    if (pauses === listensAfter) await once(relay.listen(socket), 'listening');
  };
  const connectTo = (name: string) => ((way = name), Promise.resolve(fakeClient({}).client));
  const environment: Partial<CommandEnvironment> = {
    variables: { FUTURESTORE_PROFILE: profile, ...variables },
    workingDirectory: directory.path,
    now: () => pauses * 1000,
    pause: () => ((pauses += 1), listenIfDue()),
    relayOf: () => Promise.resolve(undefined),
    connect: () => connectTo('servers'),
    connectToRelay: (path) => connectTo(path === socket ? 'relay' : path),
  };
  const jobs = isStarting ? [{ unit: 'futurestore-relay.service', isRunning: false }] : [];
  const boot = {
    unfinishedState: () => Promise.resolve('starting'),
    jobs: () => Promise.resolve(jobs),
    failedUnits: () => Promise.resolve([]),
  };
  await listenIfDue();
  const use = async (_: unknown, stoppedRelay?: StoppedRelay): Promise<void> => {
    if (stoppedRelay === undefined) return;
    if (isBusy) await environment.pause?.(1000).then(stoppedRelay.switchIfBack);
    way += ', leaving the release to the relay';
  };
  await withTurnClient(environment as CommandEnvironment, options, 60_000, use, { profile, socket, boot });
  return `${way}, after ${pauses} s`;
};

test.each<[Node, string]>([
  [{ listensAfter: 0 }, 'relay, after 0 s'],
  [{ listensAfter: 0, options: { profile: 'relay.yaml' } }, 'relay, after 0 s'],
  [{ listensAfter: 3, isStarting: true }, 'relay, after 3 s'],
  [{ listensAfter: 1, isBusy: true }, 'relay, after 1 s'],
  [{ isBusy: true }, 'servers, leaving the release to the relay, after 1 s'],
  [{}, 'servers, leaving the release to the relay, after 0 s'],
  [{ isStarting: true }, 'servers, leaving the release to the relay, after 60 s'],
  [{ listensAfter: 0, connectsAfter: 12 }, 'relay, after 12 s'],
  [{ listensAfter: 30, connectsAfter: 42, isStarting: true }, 'relay, after 42 s'],
  [{ listensAfter: 0, connectsAfter: Infinity }, 'servers, leaving the release to the relay, after 20 s'],
  [{ listensAfter: 0, options: { profile: 'other.yaml' } }, 'servers, after 0 s'],
  [{ listensAfter: 0, options: { tokenFile: 'token' } }, 'servers, after 0 s'],
  [{ listensAfter: 0, variables: { FUTURESTORE_SOCKET: '/other.sock' } }, '/other.sock, after 0 s'],
])('with %j, the command uses: %s', async (node, way) => {
  expect(await wayOn(node)).toBe(way);
});
