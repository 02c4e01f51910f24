/** `futurestore dashboard`: the console for one user of this machine, who has a profile instead of a login. */
import { resolve } from 'node:path';
import { FuturestoreError, connectWithProfile } from '../client/index.ts';
import { shellWord } from '../lib/values/index.ts';
import { startServer, type DashboardServer } from '../dashboard/index.ts';
import { HttpError } from './http/problems.ts';
import { bearerOf } from './http/requests.ts';
import { Router } from './http/router.ts';
import { startParts, type Logger, type StartedParts, type StartPart } from './part.ts';
import { parts } from './parts.ts';
import { persistentPerson, reconnectPauseMs } from './people/person.ts';

/** Below the ephemeral range (from 32768), so it is rarely in use. It is fixed so that shared URLs work for colleagues. */
const defaultPort = 7470;

/** Logs only errors, to stderr, because stdout is reserved for the link. */
const logger: Logger = {
  info: () => undefined,
  warn: () => undefined,
  error: (fields, message) => console.error(`futurestore: ${message}`, fields),
};

type Routes = NonNullable<Parameters<typeof startServer>[0]['routes']>;

export interface DashboardOptions {
  readonly profile: string;
  readonly tokenFile?: string;
  /** As for `connectWithProfile`. */
  readonly rememberServersIn?: string;
  /** Absent: the usual port, or another one if that is taken. */
  readonly port?: number;
  /** How to get a new link, as a sentence. */
  readonly advice: string;
  /** For tests: replaces the console's parts. */
  readonly parts?: readonly StartPart[];
  /** For tests: the directory of the built page. */
  readonly files?: string;
}

/** Connects as the owner of the profile, and serves the page. Works without a cluster, too: the page says what is missing. */
export const openDashboard = async (options: DashboardOptions): Promise<DashboardServer> => {
  const { tokenFile, rememberServersIn, advice } = options;
  // Use absolute paths, because the commands that the page shows are copied into other terminals.
  const profile = resolve(options.profile);
  const commandOptions = ['--profile', profile];
  if (tokenFile !== undefined) commandOptions.push('--token-file', resolve(tokenFile));
  const restartCommand = (port: number): string =>
    ['futurestore', 'dashboard', ...commandOptions, '--port', String(port)].map(shellWord).join(' ');
  const person = persistentPerson(commandOptions, (onStateChange) =>
    connectWithProfile(profile, {
      name: 'futurestore-dashboard',
      reconnectPauseMs,
      ...(tokenFile !== undefined && { tokenFile }),
      ...(rememberServersIn !== undefined && { rememberServersIn }),
      onStateChange,
    }),
  );
  // The source supplies the page's views. Closing it disconnects the person's client.
  const source = person.source();
  const stop = new AbortController();
  let startedParts: StartedParts | undefined;
  let server: DashboardServer | undefined;
  const close = async (): Promise<void> => {
    stop.abort();
    await server?.close();
    await startedParts?.close();
    await source.close();
  };
  try {
    // The parts are the console's features, such as its API. Each adds routes.
    startedParts = await startParts(options.parts ?? parts, { kind: 'local', logger, signal: stop.signal });
    const router = new Router(startedParts.routes, logger);
    // Every request with a session's secret acts as the profile's owner.
    const routes: Routes = (request, response, isSession) =>
      router.answer(request, response, async () => {
        if (isSession(bearerOf(request) ?? '')) return person;
        throw new HttpError(401, `this request has no dashboard session. ${advice}`);
      });
    const running = await startOnPort(options.port, (port) =>
      startServer({
        source,
        port,
        advice,
        restart: restartCommand,
        routes,
        ...(options.files !== undefined && { files: options.files }),
      }),
    );
    server = running;
    return { port: running.port, newLink: () => running.newLink(), close };
  } catch (error) {
    await close();
    throw error;
  }
};

/** Without an explicit port, tries the default one, and then any free one. */
const startOnPort = async (
  port: number | undefined,
  start: (port: number) => Promise<DashboardServer>,
): Promise<DashboardServer> => {
  try {
    return await start(port ?? defaultPort);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'EADDRINUSE')) throw error;
    if (port === undefined) return start(0);
    const advice = 'choose another with --port, or omit the option';
    throw new FuturestoreError('CONFIGURATION_INVALID', `port ${port} is in use: ${advice}`, {
      cause: error,
    });
  }
};
