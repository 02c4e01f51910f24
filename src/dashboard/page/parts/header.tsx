/** The header of every page: the product, the cluster, the person, and the tabs that this person can use. */
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { Area } from '../../models/index.ts';
import { addressOf, type Route } from '../state/address.ts';
import { logOut } from '../state/api.ts';
import { Announcement } from './announcement.tsx';
import { useConnections, useIsOutOfDate, useViewer } from './context.ts';
import { plural } from './texts.tsx';

interface Tab {
  /** The tab is shown if the viewer may use this area. */
  readonly area: Area;
  readonly text: string;
  readonly target: Route;
  /** The other pages on which the tab is highlighted. */
  readonly subpages: readonly Route['kind'][];
}

const tabs: readonly Tab[] = [
  { area: 'home', text: 'Home', target: { kind: 'home' }, subpages: [] },
  { area: 'incidents', text: 'Incidents', target: { kind: 'now' }, subpages: ['incidents', 'incident'] },
  { area: 'approvals', text: 'Approvals', target: { kind: 'approvals' }, subpages: [] },
  {
    area: 'runs',
    text: 'Plans',
    target: { kind: 'plan-runs' },
    subpages: ['plan-run', 'plan-net', 'published', 'start', 'schedules', 'turns', 'history'],
  },
  { area: 'nodes', text: 'Nodes', target: { kind: 'nodes', filter: '' }, subpages: ['node'] },
  { area: 'reruns', text: 'Reruns', target: { kind: 'reruns', filter: '' }, subpages: [] },
  { area: 'keys', text: 'Keys', target: { kind: 'keys', filter: '' }, subpages: ['future', 'flow'] },
  { area: 'waits', text: 'Waits', target: { kind: 'waits', filter: '' }, subpages: ['wait'] },
  { area: 'cluster', text: 'Cluster', target: { kind: 'cluster' }, subpages: [] },
];

export function Header({ route }: { readonly route: Route }): JSX.Element {
  const { areas = [], incidents = 0, approvals = 0 } = useViewer() ?? {};
  // Schedules and turns are reached through the Plans tab.
  const usable = areas.map((area) => (area === 'schedules' || area === 'turns' ? 'runs' : area));
  const isUsable = (area: Area): boolean => usable.some((one) => one === area);
  const shownTabs = [...new Set(usable)].flatMap((one) => tabs.filter(({ area }) => area === one));
  const { serverConnection } = useConnections();
  const isOutOfDate = useIsOutOfDate();
  const cluster = serverConnection.kind === 'open' ? serverConnection.clusterName : '';
  return (
    <header class="top">
      <a class="skip" href="#main" onClick={skipToMain}>
        Skip to content
      </a>
      <div class="masthead">
        <a class="brand" href="#/">
          Futurestore
        </a>
        {cluster !== '' && <bdi class="cluster-name">{cluster}</bdi>}
        <Person />
      </div>
      <div class="navigation">
        <nav aria-label="Pages">
          <ul role="list">
            {shownTabs.map(({ area, text, target, subpages }) => (
              <li key={text}>
                <a
                  href={addressOf(target)}
                  aria-current={[target.kind, ...subpages].includes(route.kind) ? 'page' : undefined}
                >
                  {text}
                  {area === 'incidents' && badge(incidents, 'bad')}
                  {area === 'approvals' && badge(approvals, 'approval')}
                </a>
              </li>
            ))}
          </ul>
        </nav>
        {isUsable('keys') && <GoTo />}
      </div>
      <Announcement text={isUsable('incidents') && !isOutOfDate ? countText(incidents) : undefined} />
    </header>
  );
}

const badge = (count: number, tone: string): JSX.Element | false =>
  count > 0 && (
    <>
      {' '}
      <span class={`badge ${tone}`}>{count.toLocaleString('en')}</span>
    </>
  );

/** A local dashboard has no login, and so no logout. */
function Person(): JSX.Element | null {
  const { serverConnection, restartCommand } = useConnections();
  const [hasFailed, setHasFailed] = useState(false);
  const principal = serverConnection.kind === 'open' ? serverConnection.principal : '';
  const name = useViewer()?.name ?? principal;
  // Only a local dashboard has a restart command.
  const isLocalDashboard = restartCommand !== '';
  if (isLocalDashboard)
    return name === '' ? null : (
      <p class="person">
        <bdi title={principal}>{name}</bdi>
      </p>
    );
  return (
    <p class="person">
      {name !== '' && (
        <a href="/login" title={`The session and roles of ${principal}`}>
          <bdi>{name}</bdi>
        </a>
      )}
      {hasFailed && <span role="alert">Still logged in: try again</span>}
      <button type="button" onClick={() => void logOut().then(({ ok }) => setHasFailed(!ok))}>
        Log out
      </button>
    </p>
  );
}

const countText = (incidentCount: number): string =>
  incidentCount === 0 ? 'No active incidents' : plural(incidentCount, 'active incident');

/** Moves the focus by script. The URL fragment selects the page, so following the anchor would navigate away. */
const skipToMain = (event: Event): void => {
  event.preventDefault();
  document.querySelector<HTMLElement>('main')?.focus();
};

/** The page to open for a search: a string with a slash is a key, folder or pattern, and any other string filters the nodes. */
const routeOfSearch = (text: string): Route => {
  if (!text.includes('/')) return { kind: 'nodes', filter: text };
  return text.includes('*') || text.endsWith('/')
    ? { kind: 'keys', filter: text }
    : { kind: 'future', key: text };
};

function GoTo(): JSX.Element {
  const field = useRef<HTMLInputElement>(null);
  const go = (event: Event): void => {
    event.preventDefault();
    const text = field.current?.value.trim() ?? '';
    if (text === '' || field.current === null) return;
    location.hash = addressOf(routeOfSearch(text));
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
