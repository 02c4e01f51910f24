/** Authenticates the page, with the secret from a new link or the session from an earlier one. */
import type { PageMessage } from '../../models/index.ts';
import { linkOf } from './address.ts';
import { Live } from './live.ts';
import { connect } from './socket.ts';

/** Lets a reload and other tabs in, until the dashboard ends. */
export const sessionName = 'futurestore-dashboard';

/** Takes the secret from the address before anything else can see it. */
export function enter(): Live {
  const link = linkOf(location.hash);
  if (link !== undefined) history.replaceState(null, '', link.address);
  const live = new Live({
    clock: () => performance.now(),
    nextFrame: (callback) => requestAnimationFrame(callback),
    keepSession: (session) => localStorage.setItem(sessionName, session),
    reload: () => location.reload(),
  });
  let unusedLink = link?.link;
  const hello = (): PageMessage => {
    const link = unusedLink;
    // It is good for one time.
    unusedLink = undefined;
    return link === undefined
      ? { kind: 'hello', session: localStorage.getItem(sessionName) ?? '' }
      : { kind: 'hello', link };
  };
  const again = connect(live, hello);
  // A console's login returns to this address.
  live.watch(() => {
    const { contact } = live;
    if (contact.kind === 'refused' && contact.login !== undefined)
      location.replace(`${contact.login}?next=${encodeURIComponent(`/${location.hash}`)}`);
  });
  // Another tab has opened a new link, for example after the dashboard was started again.
  addEventListener('storage', ({ key }) => {
    if (key === sessionName && live.contact.kind === 'refused') again();
  });
  // A browser doesn't load the page again for a link that is pasted into this tab: only the fragment is new.
  addEventListener('hashchange', () => {
    if (linkOf(location.hash) !== undefined) location.reload();
  });
  return live;
}
