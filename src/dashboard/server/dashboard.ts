import { resolve } from 'node:path';
import { FuturestoreError, connectWithProfile } from '../../client/index.ts';
import { argument } from '../models/index.ts';
import { ClusterSource } from './cluster-source.ts';
import { startServer, type DashboardServer } from './server.ts';

/** Below the ephemeral range (from 32768), so it is rarely in use. It is fixed so that shared URLs work for colleagues. */
const usualPort = 7470;

/** After an outage, the page must say as soon as a command that it is over. */
const reconnectPauseMs = 1000;

export interface DashboardOptions {
  readonly profile: string;
  readonly tokenFile?: string;
  /** As for `connectWithProfile`. */
  readonly rememberServersIn?: string;
  /** Absent: the usual port, or another one if that is taken. */
  readonly port?: number;
  /** How to get a new link, as a sentence. */
  readonly advice: string;
}

/** Connects as the owner of the profile, and serves the page. Works without a cluster, too: the page says what is missing. */
export const openDashboard = async (options: DashboardOptions): Promise<DashboardServer> => {
  const { tokenFile, rememberServersIn, port, advice } = options;
  // Commands are copied into other terminals, where neither the directory nor the environment is the same.
  const profile = resolve(options.profile);
  const connection = [
    '--profile',
    profile,
    ...(tokenFile === undefined ? [] : ['--token-file', resolve(tokenFile)]),
  ];
  const restart = (port: number): string =>
    ['futurestore', 'dashboard', ...connection, '--port', String(port)].map(argument).join(' ');
  const source = new ClusterSource({
    connection,
    connect: (onStateChange) =>
      connectWithProfile(profile, {
        name: 'futurestore-dashboard',
        reconnectPauseMs,
        ...(tokenFile !== undefined && { tokenFile }),
        ...(rememberServersIn !== undefined && { rememberServersIn }),
        onStateChange,
      }),
  });
  try {
    const server = await startOnPort(port, (port) => startServer({ source, port, advice, restart }));
    return {
      port: server.port,
      newLink: () => server.newLink(),
      close: async () => {
        await server.close();
        await source.close();
      },
    };
  } catch (error) {
    await source.close();
    throw error;
  }
};

const startOnPort = async (
  port: number | undefined,
  start: (port: number) => Promise<DashboardServer>,
): Promise<DashboardServer> => {
  try {
    return await start(port ?? usualPort);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'EADDRINUSE')) throw error;
    if (port === undefined) return start(0);
    const advice = 'choose another with --port, or omit the option';
    throw new FuturestoreError('CONFIGURATION_INVALID', `port ${port} is in use: ${advice}`, {
      cause: error,
    });
  }
};
