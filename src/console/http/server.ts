/** Starts the console's HTTP listener. It is the dashboard's listener, with an `Admission` (its access rules) that is based on logins. */
import {
  isFromOtherSite,
  readAssets,
  startListener,
  type Admission,
  type Listener,
} from '../../dashboard/index.ts';
import { formatHostAndPort, FuturestoreError } from '../../protocol/index.ts';
import type { Callers } from '../logins/callers.ts';
import type { ConsoleSettings } from '../settings.ts';
import { messageWithCauses } from './outgoing.ts';
import { HttpError, httpErrorOf, sendProblem } from './problems.ts';
import type { Router } from './router.ts';

interface ListenOptions {
  readonly settings: ConsoleSettings;
  readonly router: Router;
  readonly callers: Callers;
  /** The directory of the built page. Only tests set it. */
  readonly files?: string | undefined;
}

/**
 * A WebSocket request is either refused with an HTTP status, or accepted by returning a function. The listener calls that function for
 * the reply to the browser tab's first message.
 */
const socketAdmission =
  (url: string, callers: Callers): Admission['admitSocket'] =>
  async (request, socket) => {
    if (request.headers.origin !== url)
      return { status: 403, problem: `the console is served only at ${url}` };
    // The console keeps the person's connection to the cluster open until `lifetime` is aborted.
    const lifetime = new AbortController();
    socket.once('close', () => lifetime.abort());
    try {
      const person = await callers.authenticate(request, lifetime);
      const visibleData = person.source();
      lifetime.signal.addEventListener('abort', () => socket.destroy());
      return () => ({
        ok: true,
        // The session token is empty, because a cookie identifies the tab.
        session: '',
        login: callers.loginLabel(request),
        source: visibleData,
        checkSession: () => callers.confirm(request, person),
      });
    } catch (error) {
      const { status, message } = httpErrorOf(error) ?? { status: 500, message: '' };
      // A browser does not let the page read why an upgrade was refused.
      const reason = `Your session cannot be checked, because ${message}.`;
      if (status === 503) return () => ({ ok: false, kind: 'unavailable', reason });
      const needsLogin = status === 401 || status === 403;
      if (!needsLogin) return { status };
      // Accept the socket only to send the tab to the login page. If logging in does not help, that page explains why.
      return () => ({
        ok: false,
        kind: 'refused',
        reason: 'You are not logged in.',
        advice: '',
        login: '/login',
      });
    }
  };

const loginAdmission = ({ settings: { url }, router, callers }: ListenOptions): Admission => ({
  origin: url,
  // The command that the page suggests for restarting its server. The console has none, unlike the local dashboard.
  restart: '',
  // The limit for WebSockets that are not authenticated yet.
  unauthenticatedMax: 256,
  problemOf: (request) =>
    isFromOtherSite(request) ? 'the console refuses cross-origin requests' : undefined,
  forbid: (response, problem) => sendProblem(response, new HttpError(403, problem)),
  route: (request, response) => {
    const hasRoute = router.answer(request, response, callers.authenticate.bind(callers));
    if (!hasRoute) sendProblem(response, new HttpError(404, `there is no such path: open ${url}`));
  },
  admitSocket: socketAdmission(url, callers),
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
