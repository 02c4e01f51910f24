/**
 * The views of active incidents and of the last week's history.
 *
 * An incident groups the symptoms (observed problems) that have one root cause. An occurrence is one period in which it was active.
 */
import type { Action, IncidentRow, PastIncident, Topic, ViewOf, RowRange } from '../../models/index.ts';
import { weekMs, type Note } from '../history/records.ts';
import type { Incident } from '../incidents/incidents.ts';
import { summarizeIncident } from '../incidents/summary.ts';
import type { Snapshot } from './snapshot.ts';
import { rowsInRange } from './rows.ts';

/** Further details are on the linked pages. */
const detailsShown = 12;
const blockedShown = 8;

/** `facts` is what was read from the cluster. `offers` knows which actions the viewer's permissions allow. */
type Inputs = Pick<Snapshot, 'facts' | 'offers'>;

/** The notes that were written since the incident started. */
const notesOf = ({ facts }: Pick<Snapshot, 'facts'>, { id, sinceMs = 0 }: Incident): readonly Note[] =>
  [...(facts.history.notes.get(id)?.values() ?? [])].filter(({ atMs }) => atMs >= sinceMs);

export const isSnoozed = (inputs: Pick<Snapshot, 'facts'>, incident: Incident): boolean =>
  notesOf(inputs, incident).some(({ snoozedUntilMs = 0 }) => snoozedUntilMs > inputs.facts.nowMs);

export const incidentRow = (inputs: Inputs, incident: Incident): IncidentRow => {
  const { id, symptoms, blocked, failsAtMs } = incident;
  const [rootCause, ...others] = symptoms;
  const { weight: severity, next: advice } = rootCause;
  const shownSymptoms = symptoms.slice(0, detailsShown);
  const notes = notesOf(inputs, incident);
  // `forViewer` has more detailed texts, which the page may show but the stored history must not contain.
  const detailedRootCause = { ...rootCause, ...rootCause.forViewer };
  const blockedClients = { total: blocked.size, first: blocked.first(blockedShown) };
  return {
    ...summarizeIncident({ ...incident, symptoms: [detailedRootCause, ...others] }),
    weight: severity,
    next: advice,
    ...(failsAtMs !== undefined && { failsAtMs }),
    held: blockedClients,
    details: shownSymptoms.map(({ more: link }) => link),
    actions: deduplicate(shownSymptoms.flatMap(({ actions }) => actions?.(inputs.offers) ?? [])),
    notes: notes.map(({ who, ...note }) => ({ id: who, who, ...note })),
    mayReply: inputs.offers.mayReplyTo(id),
    address: topicOf(inputs, id),
  };
};

/** Several symptoms can offer the same action. */
const deduplicate = (actions: readonly Action[]): readonly Action[] => [
  ...new Map(actions.map((action) => [JSON.stringify(action.request), action])).values(),
];

const clusterIdPrefix = (clusterId: string): string => clusterId.slice(0, 8);

/** Identifies the cluster in links, as in `web-site.1a2b3c4d`. The name is only for people; the id's prefix survives renaming. */
const clusterLabel = ({ clusterName, clusterId }: Snapshot['facts']): string => {
  const name = clusterName
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .replaceAll(/^-|-$/g, '');
  return [name, clusterIdPrefix(clusterId)].filter((part) => part !== '').join('.');
};

/** The address of an incident's page. `atMs` selects one occurrence. */
const topicOf = (
  { facts }: Pick<Snapshot, 'facts'>,
  id: string,
  atMs?: number,
): Extract<Topic, { readonly kind: 'incident' }> => ({
  kind: 'incident',
  cluster: clusterLabel(facts),
  id,
  ...(atMs !== undefined && { atMs }),
});

/** All recorded occurrences of the last week, including active ones, newest first. */
export const pastIncidents = (inputs: Pick<Snapshot, 'facts'>): readonly PastIncident[] => {
  const { records } = inputs.facts.history;
  const fromMs = inputs.facts.nowMs - weekMs;
  const rows: PastIncident[] = [];
  for (const [id, { times: occurrences }] of records) {
    for (const occurrence of occurrences) {
      const { sinceMs, untilMs = Infinity } = occurrence;
      if (untilMs > fromMs)
        rows.push({ ...occurrence, id: `${id} ${sinceMs}`, address: topicOf(inputs, id, sinceMs) });
    }
  }
  return rows.sort(newestFirst);
};

const newestFirst = (a: PastIncident, b: PastIncident): number => b.sinceMs - a.sinceMs;

export const incidentsView = (
  inputs: Inputs,
  { window }: { readonly window: RowRange },
): ViewOf<'incidents'> => ({
  kind: 'incidents',
  past: rowsInRange(pastIncidents(inputs), window, (row) => row),
  isKnown: inputs.facts.history.isLoaded,
  isWritten: inputs.offers.mayRecordIncidents,
});

/** The page behind an incident's link: the active incident (`present`) or a finished occurrence (`past`), and the other occurrences. */
export const incidentView = (
  snapshot: Snapshot,
  { cluster, id, atMs }: Extract<Topic, { readonly kind: 'incident' }>,
): ViewOf<'incident'> => {
  const { facts, incidents } = snapshot;
  const linksToThisCluster = cluster.endsWith(clusterIdPrefix(facts.clusterId));
  const common = { kind: 'incident', cluster, isHere: linksToThisCluster } as const;
  if (!linksToThisCluster) return { ...common, others: [] };

  // Pick the occurrence closest to the link's time, because another dashboard may have dated the incident slightly differently.
  const occurrences = pastIncidents(snapshot).filter((occurrence) => occurrence.address.id === id);
  const distance = ({ sinceMs }: PastIncident): number => Math.abs(sinceMs - (atMs ?? facts.nowMs));
  const [closest, ...others] = occurrences.sort((a, b) => distance(a) - distance(b));
  others.sort(newestFirst);

  // A link to a finished occurrence shows that one, even if the incident is active again.
  const linksToFinishedOccurrence = atMs !== undefined && closest?.untilMs !== undefined;
  const activeIncident = incidents.find((incident) => incident.id === id);
  if (activeIncident !== undefined && !linksToFinishedOccurrence)
    return { ...common, present: incidentRow(snapshot, activeIncident), others };
  if (closest !== undefined) return { ...common, past: closest, others };
  return { ...common, others };
};
