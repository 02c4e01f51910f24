/**
 * Converts between pages and URL fragments such as `#/nodes/web1`. The fragment identifies the page, so URLs can be shared and the back
 * button works.
 */
import { linkPrefix, type Topic } from '../../models/index.ts';

const searchFields = [
  'node',
  'plan',
  'person',
  'parameter',
  'status',
  'from',
  'until',
  'boltProcess',
  'change',
] as const;

export type HistorySearch = Readonly<Partial<Record<(typeof searchFields)[number], string>>>;

/** Reads the search fields, and omits empty ones. */
export const readHistorySearch = (read: (name: string) => string): HistorySearch =>
  Object.fromEntries(
    searchFields.map((name) => [name, read(name).trim()] as const).filter(([, text]) => text !== ''),
  );

/** A page of the dashboard, with its parameters. A `Topic`, the live data that a page subscribes to, also has an address. */
export type Route =
  | { readonly kind: 'now' | 'cluster' | 'plan-runs' | 'incidents' | 'schedules' | 'turns' | 'published' }
  /** `home` shows the viewer's plans, or else the incidents. */
  | { readonly kind: 'home' | 'approvals' }
  /** `from`: the run whose parameters fill the form. */
  | { readonly kind: 'start'; readonly plan: string; readonly from?: string }
  | { readonly kind: 'keys'; readonly filter: string; readonly after?: string }
  | { readonly kind: 'history'; readonly search: HistorySearch }
  | { readonly kind: 'incident'; readonly cluster: string; readonly id: string; readonly atMs?: number }
  | { readonly kind: 'waits' | 'nodes' | 'flow' | 'reruns'; readonly filter: string }
  | { readonly kind: 'wait' | 'future'; readonly key: string }
  | { readonly kind: 'node'; readonly node: string }
  | { readonly kind: 'plan-run'; readonly plan: string; readonly run: string; readonly step?: string }
  | { readonly kind: 'plan-net'; readonly plan: string; readonly run: string }
  /** No page has this address. */
  | { readonly kind: 'nowhere'; readonly address: string };

/** Keys keep their slashes, so that people can read the address. */
const encodedKey = (key: string): string => key.split('/').map(encodeURIComponent).join('/');

/** Appends a query parameter, unless its value is empty. */
const withQuery = (path: string, name: string, value = ''): string => {
  if (value === '') return path;
  const separator = path.includes('?') ? '&' : '?';
  return `${path}${separator}${name}=${encodeURIComponent(value)}`;
};

const addressOfRun = ({ plan, run }: { readonly plan: string; readonly run: string }): string =>
  `#/plans/${encodeURIComponent(plan)}/${encodeURIComponent(run)}`;

export function addressOf(route: Route | Topic): string {
  switch (route.kind) {
    // The topics `viewer` and `net-game` have no address of their own.
    case 'home':
    case 'viewer':
    case 'net-game':
      return '#/';
    case 'incidents':
      return '#/incidents';
    case 'incident':
      return withQuery(
        `#/incidents/${encodeURIComponent(route.cluster)}/${encodeURIComponent(route.id)}`,
        'at',
        route.atMs === undefined ? '' : new Date(route.atMs).toISOString(),
      );
    case 'keys':
      return withQuery(withQuery('#/keys', 'filter', route.filter), 'after', route.after);
    case 'flow':
    case 'reruns':
    case 'waits':
    case 'nodes':
      return withQuery(`#/${route.kind}`, 'filter', route.filter);
    case 'wait':
      return `#/waits/${encodedKey(route.key)}`;
    case 'future':
      return `#/futures/${encodedKey(route.key)}`;
    case 'node':
      return `#/nodes/${encodeURIComponent(route.node)}`;
    case 'plan-runs':
      return '#/plans';
    case 'plan-run':
    case 'output':
      return withQuery(addressOfRun(route), 'step', route.step);
    case 'plan-net':
      return `${addressOfRun(route)}/net`;
    case 'cluster':
    case 'schedules':
    case 'turns':
    case 'now':
    case 'approvals':
      return `#/${route.kind}`;
    case 'published':
      return '#/start';
    case 'start':
      return withQuery(`#/start/${encodeURIComponent(route.plan)}`, 'from', route.from);
    case 'history': {
      const query = Object.entries(route.search).map(([name, text]) => `${name}=${encodeURIComponent(text)}`);
      return query.length === 0 ? '#/history' : `#/history?${query.join('&')}`;
    }
    case 'nowhere':
      return `#/${route.address}`;
    default:
      return route satisfies never;
  }
}

/** Undefined for invalid percent-encoding. */
const decoded = (text: string): string | undefined => {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
};

/** A query parameter's value. Empty if it is missing or malformed. */
const parameterOf = (query: string, name: string): string => {
  const prefix = `${name}=`;
  const assignment = query.split('&').find((part) => part.startsWith(prefix));
  if (assignment === undefined) return '';
  return decoded(assignment.slice(prefix.length)) ?? '';
};

/** For example, `#/nodes?filter=web` gives `{ kind: 'nodes', filter: 'web' }`. */
export function routeOf(fragment: string): Route {
  const address = fragment.replace(/^#?\/?/, '');
  const nowhere: Route = { kind: 'nowhere', address };
  const [path = '', ...queryParts] = address.split('?');
  const query = queryParts.join('?');
  const segments = path.split('/').map(decoded);
  if (!segments.every((segment) => segment !== undefined)) return nowhere;
  const [section = '', ...itemSegments] = segments;
  const hasItem = itemSegments.join('/') !== '';
  const route = hasItem ? itemRoute(section, itemSegments, query) : sectionRoute(section, query);
  return route ?? nowhere;
}

/** The main page of a section, such as `#/nodes`. */
function sectionRoute(section: string, query: string): Route | undefined {
  switch (section) {
    case '':
      return { kind: 'home' };
    case 'keys': {
      const after = parameterOf(query, 'after');
      return { kind: 'keys', filter: parameterOf(query, 'filter'), ...(after !== '' && { after }) };
    }
    case 'flow':
    case 'reruns':
    case 'waits':
    case 'nodes':
      return { kind: section, filter: parameterOf(query, 'filter') };
    case 'incidents':
    case 'cluster':
    case 'schedules':
    case 'turns':
    case 'now':
    case 'approvals':
      return { kind: section };
    case 'plans':
      return { kind: 'plan-runs' };
    case 'start':
      return { kind: 'published' };
    case 'history':
      return { kind: 'history', search: readHistorySearch((name) => parameterOf(query, name)) };
    default:
      return undefined;
  }
}

/** The page of one item, such as `#/nodes/web1` or `#/plans/PLAN/RUN`. `segments` are those after the section's name. */
function itemRoute(section: string, segments: readonly string[], query: string): Route | undefined {
  if (section === 'waits') return { kind: 'wait', key: segments.join('/') };
  if (section === 'futures') return { kind: 'future', key: segments.join('/') };
  const [first = '', second = '', third] = segments;
  if (first === '') return undefined;
  // A single name may have a trailing slash, which adds an empty segment.
  const hasOneName = segments.length <= 2 && second === '';
  const hasTwoNames = segments.length === 2 && second !== '';
  const hasThreeNames = segments.length === 3 && second !== '';
  if (section === 'nodes' && hasOneName) return { kind: 'node', node: first };
  if (section === 'start' && hasOneName) {
    const from = parameterOf(query, 'from');
    return { kind: 'start', plan: first, ...(from !== '' && { from }) };
  }
  if (section === 'incidents' && hasTwoNames) {
    const atMs = Date.parse(parameterOf(query, 'at'));
    return { kind: 'incident', cluster: first, id: second, ...(Number.isFinite(atMs) && { atMs }) };
  }
  // Saved links and sent notifications can name a run under `history`.
  if ((section === 'plans' || section === 'history') && hasTwoNames) {
    const step = parameterOf(query, 'step');
    return { kind: 'plan-run', plan: first, run: second, ...(step !== '' && { step }) };
  }
  if (section === 'plans' && hasThreeNames && third === 'net')
    return { kind: 'plan-net', plan: first, run: second };
  return undefined;
}

/** Splits the fragment of a one-time link, `#link=SECRET` or `#link=SECRET/nodes/web1`, into the secret and the page to open. */
export function parseOneTimeLink(
  fragment: string,
): { readonly link: string; readonly address: string } | undefined {
  if (!fragment.startsWith(linkPrefix)) return undefined;
  const [link = '', ...address] = fragment.slice(linkPrefix.length).split('/');
  return { link, address: `#/${address.join('/')}` };
}
