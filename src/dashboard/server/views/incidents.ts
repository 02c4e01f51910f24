/** The views of active incidents and of the last week's history. */
import type { Action, IncidentRow, PastIncident, Topic, ViewOf, Window } from '../../models/index.ts';
import { weekMs, type Note } from '../history/records.ts';
import type { Incident } from '../incidents/incidents.ts';
import { toldOf } from '../incidents/told.ts';
import type { Picture } from './picture.ts';
import { rowsOf } from './rows.ts';

/** The others are on the pages to which the details lead. */
const detailsShown = 12;
const heldShown = 8;

type Parts = Pick<Picture, 'facts' | 'offers'>;

/** What people say about the incident since it has begun. */
const notesOf = ({ facts }: Pick<Picture, 'facts'>, { id, sinceMs = 0 }: Incident): readonly Note[] =>
  [...(facts.history.notes.get(id)?.values() ?? [])].filter(({ atMs }) => atMs >= sinceMs);

export const isSnoozed = (parts: Pick<Picture, 'facts'>, incident: Incident): boolean =>
  notesOf(parts, incident).some(({ snoozedUntilMs = 0 }) => snoozedUntilMs > parts.facts.nowMs);

export const incidentRow = (parts: Parts, incident: Incident): IncidentRow => {
  const { id, symptoms, held, failsAtMs } = incident;
  const [first, ...others] = symptoms;
  const { weight, next } = first;
  const shown = symptoms.slice(0, detailsShown);
  const notes = notesOf(parts, incident);
  return {
    ...toldOf({ ...incident, symptoms: [{ ...first, ...first.forViewer }, ...others] }),
    weight,
    next,
    ...(failsAtMs !== undefined && { failsAtMs }),
    held: { total: held.size, first: held.first(heldShown) },
    details: shown.map(({ more }) => more),
    actions: withoutCopies(shown.flatMap(({ actions }) => actions?.(parts.offers) ?? [])),
    notes: notes.map(({ who, ...note }) => ({ id: who, who, ...note })),
    mayReply: parts.offers.mayReplyTo(id),
    address: topicOf(parts, id),
  };
};

/** Several symptoms can ask for the same. */
const withoutCopies = (actions: readonly Action[]): readonly Action[] => [
  ...new Map(actions.map((action) => [JSON.stringify(action.request), action])).values(),
];

/** The name is for people, and the beginning of the id tells whether it is this cluster, whatever it is called. */
const clusterLabel = ({ clusterName, clusterId }: Picture['facts']): string => {
  const name = clusterName
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .replaceAll(/^-|-$/g, '');
  return [name, clusterId.slice(0, 8)].filter((part) => part !== '').join('.');
};

const topicOf = (
  { facts }: Pick<Picture, 'facts'>,
  id: string,
  atMs?: number,
): Extract<Topic, { readonly kind: 'incident' }> => ({
  kind: 'incident',
  cluster: clusterLabel(facts),
  id,
  ...(atMs !== undefined && { atMs }),
});

/** The newest first. Those that go on are there, too, as long as somebody has written them down. */
export const pastIncidents = (parts: Pick<Picture, 'facts'>): readonly PastIncident[] => {
  const { records } = parts.facts.history;
  const fromMs = parts.facts.nowMs - weekMs;
  return [...records]
    .flatMap(([id, { times }]) =>
      times
        .filter(({ untilMs = Infinity }) => untilMs > fromMs)
        .map((time): PastIncident => ({
          ...time,
          id: `${id} ${time.sinceMs}`,
          address: topicOf(parts, id, time.sinceMs),
        })),
    )
    .sort((a, b) => b.sinceMs - a.sinceMs);
};

export const incidentsView = (
  parts: Parts,
  { window }: { readonly window: Window },
): ViewOf<'incidents'> => ({
  kind: 'incidents',
  past: rowsOf(pastIncidents(parts), window, (row) => row),
  isKnown: parts.facts.history.isKnown,
  isWritten: parts.offers.mayRecord,
});

export const incidentView = (
  picture: Picture,
  { cluster, id, atMs }: Extract<Topic, { readonly kind: 'incident' }>,
): ViewOf<'incident'> => {
  const { facts, incidents } = picture;
  const isHere = cluster.endsWith(facts.clusterId.slice(0, 8));
  const present = isHere ? incidents.find((incident) => incident.id === id) : undefined;
  const times = isHere ? pastIncidents(picture).filter((time) => time.address.id === id) : [];
  // Somebody else's dashboard may have noticed it a moment earlier or later.
  const distance = ({ sinceMs }: PastIncident): number => Math.abs(sinceMs - (atMs ?? facts.nowMs));
  const [meant, ...others] = [...times].sort((a, b) => distance(a) - distance(b));
  const isOver = present === undefined || (atMs !== undefined && meant?.untilMs !== undefined);
  return {
    kind: 'incident',
    cluster,
    isHere,
    ...(!isOver && { present: incidentRow(picture, present) }),
    ...(isOver && meant !== undefined && { past: meant }),
    others: others.sort((a, b) => b.sinceMs - a.sinceMs),
  };
};
