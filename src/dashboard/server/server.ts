/** Starts the page's listener on loopback, for one local user. It admits only browsers that have opened a one-time link. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { linkPrefix } from '../models/index.ts';
import { readAssets } from './assets.ts';
import { loopback, originOf, problemOfRequest, problemOfUpgrade } from './guard.ts';
import { LinkSessions } from './link-sessions.ts';
import { isReadRequest, startListener, type Admission } from './listener.ts';
import type { Source } from './source.ts';

/** Answers a request that is not for one of the page's files. False if it has no such route. */
type Routes = (
  request: IncomingMessage,
  response: ServerResponse,
  isSession: (secret: string) => boolean,
) => boolean;

export interface ServerOptions {
  /** Provides the page's views, and carries out its actions. */
  readonly source: Source;
  /** 0: any free port. */
  readonly port: number;
  /** How to get a new link, as a sentence. */
  readonly advice: string;
  /** The command that starts this server again, at the same address. */
  readonly restart: (port: number) => string;
  /** The directory of the built page. Only tests set it. */
  readonly files?: string;
  /** The file to serve at `/`. Default: the cluster's page. */
  readonly page?: string;
  readonly routes?: Routes;
}

export interface DashboardServer {
  readonly port: number;
  /** Creates a one-time link. */
  newLink(): string;
  close(): Promise<void>;
}

const refuse = (response: ServerResponse, status: number, text: string): void => {
  response.writeHead(status, { 'Content-Type': 'text/plain; charset=utf-8' });
  response.end(`${text}\n`);
};

/** The listener's rules for whom to serve. A browser exchanges its one-time link for a session secret, and uses that from then on. */
const linkAdmission = (
  { source, restart, routes }: ServerOptions,
  sessions: LinkSessions,
  port: number,
): Admission => ({
  origin: originOf(port),
  restart: restart(port),
  // Limits the WebSockets without a session, because other users of this machine can open them too.
  unauthenticatedMax: 16,
  problemOf: (request) => problemOfRequest(request, port),
  forbid: (response, problem) => refuse(response, 403, problem),
  route: (request, response) => {
    if (routes?.(request, response, (secret) => sessions.resume(secret).ok) === true) return;
    if (isReadRequest(request)) return refuse(response, 404, `page not found: open ${originOf(port)}`);
    response.setHeader('Allow', 'GET, HEAD');
    refuse(response, 405, 'the dashboard accepts only GET and HEAD requests');
  },
  admitSocket: async (request) => {
    const problem = problemOfUpgrade(request, port);
    if (problem !== undefined) return { status: 403, problem };
    // Checks the tab's first message, which has either a link or a session secret.
    return (hello) => {
      const result =
        'link' in hello ? sessions.useLink(hello.link, hello.session) : sessions.resume(hello.session);
      return result.ok ? { ...result, source } : { kind: 'refused', ...result };
    };
  },
});

/** Rejects with the system's error, such as EADDRINUSE. */
export const startServer = async (options: ServerOptions): Promise<DashboardServer> => {
  const sessions = new LinkSessions(options.advice);
  const listener = await startListener({
    address: { host: loopback, port: options.port },
    assets: readAssets(options.files, options.page),
    admissionAt: (port) => linkAdmission(options, sessions, port),
  });
  return {
    port: listener.port,
    newLink: () => `${originOf(listener.port)}/${linkPrefix}${sessions.newLink()}`,
    close: () => listener.close(),
  };
};
