/**
 * This build of Futurestore. The cluster is set up by `init`, with mutual TLS and policies, and not tuned for benchmarks. The servers
 * have the malloc settings of the systemd unit.
 */
import process from 'node:process';
import { serverMemoryVariables } from '../../src/cli/daemons/server-memory.ts';
import { connect, loadProfile, type Client } from '../../src/client/index.ts';
import { command as ownCommand, eventually, ProcessCluster } from '../../test/support/process-cluster.ts';
import type { KeyValueEndpoint } from '../load/key-value-client.ts';
import { versionOf } from './programs.ts';
import type { RunningSystem, System } from './system.ts';

export interface ServerSetup {
  /** The Node program that runs the servers. Load generators always run on the Node of this process. */
  readonly node: string;
  /** The setting `gateway.workers`. A server on its own machine has `auto`; `init` writes 0 for servers that share one. */
  readonly workers: number | 'auto';
  /** Another build's command, which sets up and runs the servers. The load always comes from this build. */
  readonly command?: string;
}

export interface RunningFuturestore extends RunningSystem {
  readonly setup: ServerSetup;
  /** The profile of the administrator. */
  readonly profile: string;
  readonly cluster: ProcessCluster;
  /** The endpoints for load generators, which connect as the administrator. */
  readonly loadEndpoints: readonly KeyValueEndpoint[];
}

const runningFuturestore = (cluster: ProcessCluster, setup: ServerSetup): RunningFuturestore => ({
  setup,
  cluster,
  profile: cluster.path('admin.yaml'),
  endpoints: cluster.ids.map((id) => `wss://127.0.0.1:${cluster.port + id - 1}`),
  get loadEndpoints() {
    const { ca, cert, key } = loadProfile(cluster.path('admin.yaml'));
    if (cert === undefined || key === undefined) throw new Error('the administrator has no certificate');
    return cluster.ids.map((id): KeyValueEndpoint => {
      return {
        store: 'futurestore',
        host: '127.0.0.1',
        port: cluster.port + id - 1,
        ca,
        identity: { cert, key },
      };
    });
  },
  get pids() {
    return cluster.ids.map((id) => cluster.processId(id));
  },
  leader: async () => cluster.ids.indexOf(await cluster.someLeader()),
  kill: async (index) => {
    await cluster.kill(idAt(cluster, index));
  },
  restart: async (index) => {
    cluster.startServer(idAt(cluster, index));
    await cluster.ready();
  },
  stop: () => cluster.close(),
});

const idAt = (cluster: ProcessCluster, index: number): number => {
  const id = cluster.ids[index];
  if (id === undefined) throw new Error(`there is no server at ${index}`);
  return id;
};

const started = async (setup: ServerSetup, servers = 3): Promise<RunningFuturestore> => {
  const { node, workers, command = ownCommand } = setup;
  const cluster = await ProcessCluster.start({
    servers,
    node,
    command,
    serverCommand: command,
    settings: { gateway: { workers } },
    env: serverMemoryVariables,
  });
  await cluster.someLeader();
  return runningFuturestore(cluster, setup);
};

/** The name of the main column, which the goals apply to. */
export const futurestoreName = 'futurestore';

/** A build, with its servers on the given Node. The column is named after that Node by default. */
export const futurestoreOn = (
  { node, workers, command = ownCommand }: ServerSetup,
  name?: string,
): System<RunningFuturestore> => ({
  name: name ?? `on Node ${versionOf(node, ['--version'], /v(\d+)/) ?? '?'}`,
  version: () => {
    const build = versionOf(node, [command, '--version'], /^(\d\S*)/m);
    return build === undefined
      ? undefined
      : `${build}, Node ${versionOf(node, ['--version'], /v(\S+)/)}, gateway.workers: ${workers}`;
  },
  start: () => started({ node, workers, command }),
});

/** As `init` sets it up on one machine, on the Node of this process. */
export const futurestore = futurestoreOn({ node: process.execPath, workers: 0 }, futurestoreName);

/** Starts a second cluster, set up like the first. */
export const another = (
  { setup }: Pick<RunningFuturestore, 'setup'>,
  servers?: number,
): Promise<RunningFuturestore> => started(setup, servers);

/** The administrator's client for one server. */
export const clientOf = (system: RunningFuturestore, index: number): Client => {
  const profile = loadProfile(system.profile);
  return connect({ ...profile, endpoints: [system.endpoints[index] ?? ''] });
};

/** The highest term of the running servers. It grows with each election. */
export const highestTerm = async (cluster: ProcessCluster): Promise<number> => {
  const running = cluster.ids.filter((id) => cluster.isRunning(id));
  let terms: readonly (number | undefined)[] = [];
  await eventually('all servers report their terms', async () => {
    terms = await Promise.all(running.map((id) => cluster.metric(id, 'futurestore_term')));
    return terms.every((one) => one !== undefined);
  });
  return Math.max(...terms.map((one) => one ?? Number.NaN));
};

/** The index of another server, if there are three. */
export const otherThan = (index: number): number => (index + 1) % 3;
