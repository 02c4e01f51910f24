/** The frame around every page: navigation, the incident count, and the connection status. */
import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';
import { addressOf, type Place } from '../state/address.ts';
import { useContact, useTopic } from './context.ts';
import { Command } from './question.tsx';
import { Said } from './said.tsx';
import { SignOf } from './signs.tsx';
import { plural, Span } from './texts.tsx';

const pages: readonly (readonly [place: Place, text: string, kinds: readonly Place['kind'][]])[] = [
  [{ kind: 'now' }, 'Incidents', ['now', 'incidents', 'incident']],
  [{ kind: 'waits', filter: '' }, 'Waits', ['waits', 'wait', 'future']],
  [
    { kind: 'plan-runs' },
    'Plans',
    ['plan-runs', 'plan-run', 'plan-net', 'published', 'start', 'schedules', 'turns', 'history', 'past-run'],
  ],
  [{ kind: 'nodes', filter: '' }, 'Nodes', ['nodes', 'node']],
  [{ kind: 'cluster' }, 'Cluster', ['cluster']],
];

export function Navigation({ place }: { readonly place: Place }): JSX.Element {
  // On every page, so that no page looks fine while something is wrong elsewhere.
  const shown = useTopic({ kind: 'now', window: { from: 0, count: 1 } });
  const troubles = shown.kind === 'view' ? shown.view.incidents.total - shown.view.snoozed : undefined;
  const { contact } = useContact();
  const name = contact.kind === 'open' ? contact.clusterName : '';
  return (
    <header class="top">
      <a class="skip" href="#main" onClick={skipToMain}>
        Skip to content
      </a>
      {name !== '' && (
        <p class="cluster-name">
          <bdi>{name}</bdi>
        </p>
      )}
      <nav aria-label="Pages">
        <ul role="list">
          {pages.map(([target, text, kinds]) => (
            <li key={text}>
              <a href={addressOf(target)} aria-current={kinds.includes(place.kind) ? 'page' : undefined}>
                {text}
                {target.kind === 'now' && troubles !== undefined && troubles > 0 && (
                  <>
                    {' '}
                    <span class="badge bad">{troubles.toLocaleString('en')}</span>
                  </>
                )}
              </a>
            </li>
          ))}
        </ul>
      </nav>
      <Said text={troubles === undefined ? undefined : countText(troubles)} />
      <GoTo />
    </header>
  );
}

const countText = (troubles: number): string =>
  troubles === 0 ? 'Nothing needs attention' : plural(troubles, 'active incident');

/** The fragment of the address says which page it is, so it can't be used for jumps in a page. */
const skipToMain = (event: Event): void => {
  event.preventDefault();
  document.querySelector<HTMLElement>('main')?.focus();
};

/** A key has slashes, a node has none. */
const placeOfText = (text: string): Place =>
  text.includes('/') ? { kind: 'future', key: text } : { kind: 'nodes', filter: text };

function GoTo(): JSX.Element {
  const field = useRef<HTMLInputElement>(null);
  const go = (event: Event): void => {
    event.preventDefault();
    const text = field.current?.value.trim() ?? '';
    if (text === '' || field.current === null) return;
    location.hash = addressOf(placeOfText(text));
    field.current.value = '';
  };
  return (
    <form role="search" class="go-to" onSubmit={go}>
      <input
        ref={field}
        type="search"
        aria-label="Go to a node or a key"
        placeholder="Node or key"
        spellcheck={false}
        autocomplete="off"
      />
    </form>
  );
}

/** As whom the page looks. */
export function Viewer(): JSX.Element | null {
  const { contact, restart } = useContact();
  if (contact.kind !== 'open') return null;
  return (
    <footer>
      Connected as <bdi>{contact.principal}</bdi>. You see only what this principal has permission to see.{' '}
      {restart === '' && <a href="/login">Your session</a>}
    </footer>
  );
}

/** Says since when the page can't be up to date. */
export function LineNotice(): JSX.Element {
  const { contact, line, restart } = useContact();
  return (
    <div class="line-notice" role="status">
      {contact.kind === 'away' ? (
        <div class="line-cut">
          <SignOf sign="caution" />
          <p>
            The {restart === '' ? 'console' : 'dashboard process'} is not responding, so this page is out of
            date <AgoUnheard sinceMs={contact.sinceMs} />.{' '}
            {restart === ''
              ? 'The page reconnects automatically.'
              : 'If the process has exited, restart it with:'}
          </p>
          {restart !== '' && <Command text={restart} />}
        </div>
      ) : (
        line.kind === 'cut' && (
          <div class="line-cut">
            <SignOf sign="caution" />
            <p>
              The connection to the cluster is lost, so this page is out of date{' '}
              <AgoUnheard sinceMs={line.sinceMs} />. <span>{line.reason}</span>
            </p>
          </div>
        )
      )}
    </div>
  );
}

/** A screen reader would read the whole notice again each second. */
const AgoUnheard = ({ sinceMs }: { readonly sinceMs: number }): JSX.Element => (
  <span aria-hidden="true">
    (last updated <Span sinceMs={sinceMs} /> ago)
  </span>
);

/** In place of every page, for a browser that the dashboard doesn't know. */
export const Refused = ({
  reason,
  advice,
  login,
}: {
  readonly reason: string;
  readonly advice: string;
  readonly login?: string;
}): JSX.Element => (
  <main class="refused">
    <h1>{login === undefined ? 'This page needs a new link' : 'Log in'}</h1>
    <p>{reason}</p>
    <p>{advice}</p>
    {login === undefined && (
      <p>Once you open the new link in another tab, this tab reconnects automatically.</p>
    )}
  </main>
);
