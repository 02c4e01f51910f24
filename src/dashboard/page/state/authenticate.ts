/** Authenticates the page, with the secret from a new link or the session from an earlier one. */
import type { PageMessage } from '../../models/index.ts';
import { parseOneTimeLink } from './address.ts';
import { LiveClient } from './live.ts';
import { connect } from './socket.ts';

/** The localStorage key of the session token, which authenticates reloads and other tabs until the dashboard exits. */
export const sessionStorageKey = 'futurestore-dashboard';

/** The localStorage key by which a console's tabs tell each other of a new login. */
const loginStorageKey = 'futurestore-login';

/** Connects the page. It first removes the link's secret from the URL, which keeps it out of the browser's history. */
export function authenticate(): LiveClient {
  const link = parseOneTimeLink(location.hash);
  if (link !== undefined) history.replaceState(null, '', link.address);
  let ownLogin: string | undefined;
  const live = new LiveClient({
    clock: () => performance.now(),
    nextFrame: (callback) => requestAnimationFrame(callback),
    after: (ms, callback) => {
      const timer = setTimeout(callback, ms);
      return () => clearTimeout(timer);
    },
    keepSession: (session, login) => {
      localStorage.setItem(sessionStorageKey, session);
      ownLogin = login;
      if (login !== undefined) localStorage.setItem(loginStorageKey, login);
    },
    reload: () => location.reload(),
  });
  let unusedSecret = link?.link;
  // The secret works only once, so every later connection sends the session instead.
  const nextHello = (): PageMessage => {
    const session = localStorage.getItem(sessionStorageKey) ?? '';
    if (unusedSecret === undefined) return { kind: 'hello', session };
    const hello: PageMessage = { kind: 'hello', link: unusedSecret, session };
    unusedSecret = undefined;
    return hello;
  };
  const reconnect = connect(live, nextHello);
  // If a console refuses the session, go to its login page, which redirects back here.
  live.watch(() => {
    const { serverConnection } = live;
    if (serverConnection.kind === 'refused' && serverConnection.login !== undefined)
      location.replace(`${serverConnection.login}?next=${encodeURIComponent(`/${location.hash}`)}`);
  });
  // Another tab has opened a new link, for example after the dashboard was started again.
  addEventListener('storage', ({ key }) => {
    if (key === sessionStorageKey && live.serverConnection.kind === 'refused') reconnect();
  });
  // Tabs that log in at the same moment get a session each, but a logout ends only that of the last cookie. So all must use that one.
  addEventListener('storage', ({ key, newValue }) => {
    if (key === loginStorageKey && ownLogin !== undefined && newValue !== ownLogin) location.reload();
  });
  // A browser doesn't load the page again for a link that is pasted into this tab: only the fragment is new.
  addEventListener('hashchange', () => {
    if (parseOneTimeLink(location.hash) !== undefined) location.reload();
  });
  return live;
}
