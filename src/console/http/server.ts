/** Starts the console's HTTP listener. It is the dashboard's listener, with an `Admission` (its access rules) that is based on logins. */
import {
  isFromOtherSite,
  readAssets,
  startListener,
  type Admission,
  type Listener,
} from '../../dashboard/index.ts';
import { formatHostAndPort, FuturestoreError } from '../../protocol/index.ts';
import type { ConsoleSettings } from '../settings.ts';
import { messageWithCauses } from './outgoing.ts';
import { HttpError, httpErrorOf, sendProblem } from './problems.ts';
import type { Authenticate, Router } from './router.ts';

interface ListenOptions {
  readonly settings: ConsoleSettings;
  readonly router: Router;
  readonly authenticate: Authenticate;
  /** The directory of the built page. Only tests set it. */
  readonly files?: string | undefined;
}

/**
 * A WebSocket request is either refused with an HTTP status, or accepted by returning a function. The listener calls that function for
 * the reply to the browser tab's first message.
 */
const socketAdmission =
  (url: string, authenticate: Authenticate): Admission['admitSocket'] =>
  async (request, socket) => {
    if (request.headers.origin !== url)
      return { status: 403, problem: `the console is served only at ${url}` };
    // The console keeps the person's connection to the cluster open until `lifetime` is aborted.
    const lifetime = new AbortController();
    socket.once('close', () => lifetime.abort());
    try {
      const person = await authenticate(request, lifetime);
      const visibleData = person.source();
      lifetime.signal.addEventListener('abort', () => socket.destroy());
      // The session token is empty, because a cookie identifies the tab.
      return () => ({ ok: true, session: '', source: visibleData });
    } catch (error) {
      const status = httpErrorOf(error)?.status ?? 500;
      const needsLogin = status === 401 || status === 403;
      if (!needsLogin) return { status };
      // Accept the socket only to send the tab to the login page. If logging in does not help, that page explains why.
      return () => ({ ok: false, reason: 'You are not logged in.', advice: '', login: '/login' });
    }
  };

const loginAdmission = ({ settings: { url }, router, authenticate }: ListenOptions): Admission => ({
  origin: url,
  // The command that the page suggests for restarting its server. The console has none, unlike the local dashboard.
  restart: '',
  // The limit for WebSockets that are not authenticated yet.
  unauthenticatedMax: 256,
  problemOf: (request) =>
    isFromOtherSite(request) ? 'the console refuses cross-origin requests' : undefined,
  forbid: (response, problem) => sendProblem(response, new HttpError(403, problem)),
  route: (request, response) => {
    const hasRoute = router.answer(request, response, authenticate);
    if (!hasRoute) sendProblem(response, new HttpError(404, `there is no such path: open ${url}`));
  },
  admitSocket: socketAdmission(url, authenticate),
});

export const listen = async (options: ListenOptions): Promise<Listener> => {
  const { listen: address, tls } = options.settings;
  const assets = readAssets(options.files);
  try {
    return await startListener({ address, tls, assets, admissionAt: () => loginAdmission(options) });
  } catch (cause) {
    const message = `cannot listen on ${formatHostAndPort(address)}: ${messageWithCauses(cause)}`;
    throw new FuturestoreError('UNAVAILABLE', message, { cause });
  }
};
