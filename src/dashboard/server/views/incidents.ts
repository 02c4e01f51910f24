/**
 * The views of active incidents and of the last week's history.
 *
 * An incident groups the symptoms (observed problems) that have one root cause. An occurrence is one period in which it was active.
 */
import type { Action, IncidentRow, OccurrenceRow, ViewOf, RowRange } from '../../models/index.ts';
import { weekMs, type Note } from '../history/records.ts';
import type { Incident } from '../incidents/incidents.ts';
import { inPastTense } from '../incidents/past-tense.ts';
import { summarizeIncident } from '../incidents/summary.ts';
import { incidentAddress, isAddressInCluster, type IncidentAddress } from './incident-address.ts';
import type { Snapshot } from './snapshot.ts';
import { rowsInRange } from './rows.ts';

/** How much an incident's row lists. Further details are on the linked pages. */
const symptomsMax = 12;
const blockedClientsMax = 8;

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
  const shownSymptoms = symptoms.slice(0, symptomsMax);
  const notes = notesOf(inputs, incident);
  // `forViewer` has more detailed texts, which the page may show but the stored history must not contain.
  const detailedRootCause = { ...rootCause, ...rootCause.forViewer };
  return {
    ...summarizeIncident({ ...incident, symptoms: [detailedRootCause, ...others] }),
    weight: rootCause.severity,
    next: rootCause.advice,
    ...(failsAtMs !== undefined && { failsAtMs }),
    held: { total: blocked.size, first: blocked.first(blockedClientsMax) },
    details: shownSymptoms.map((symptom) => symptom.detailsLink),
    actions: deduplicate(shownSymptoms.flatMap(({ actions }) => actions?.(inputs.offers) ?? [])),
    notes: notes.map(({ who, ...note }) => ({ id: who, who, ...note })),
    mayReply: inputs.offers.mayReplyTo(id),
    address: incidentAddress(inputs.facts, id),
  };
};

/** Several symptoms can offer the same action. */
const deduplicate = (actions: readonly Action[]): readonly Action[] => [
  ...new Map(actions.map((action) => [JSON.stringify(action.request), action])).values(),
];

/** All recorded occurrences of the last week, including active ones, newest first. */
export const occurrencesOfLastWeek = (inputs: Pick<Snapshot, 'facts'>): readonly OccurrenceRow[] => {
  const { records } = inputs.facts.history;
  const fromMs = inputs.facts.nowMs - weekMs;
  const rows: OccurrenceRow[] = [];
  for (const [id, record] of records) {
    for (const occurrence of record.times) {
      const { sinceMs, untilMs = Infinity } = occurrence;
      if (untilMs > fromMs)
        rows.push({
          ...occurrence,
          ...(untilMs < Infinity && inPastTense(occurrence)),
          id: `${id} ${sinceMs}`,
          address: incidentAddress(inputs.facts, id, sinceMs),
        });
    }
  }
  return rows.sort(newestFirst);
};

const newestFirst = (a: OccurrenceRow, b: OccurrenceRow): number => b.sinceMs - a.sinceMs;

/** The history page. Dashboards write the history themselves, so the page also shows whether this one has permission to do so. */
export const incidentsView = (
  inputs: Inputs,
  { window }: { readonly window: RowRange },
): ViewOf<'incidents'> => ({
  kind: 'incidents',
  past: rowsInRange(occurrencesOfLastWeek(inputs), window, (row) => row),
  isKnown: inputs.facts.history.isLoaded,
  isWritten: inputs.offers.mayRecordIncidents,
});

/** The page behind an incident's link: the active incident (`present`) or a finished occurrence (`past`), and the other occurrences. */
export const incidentView = (snapshot: Snapshot, address: IncidentAddress): ViewOf<'incident'> => {
  const { facts, incidents } = snapshot;
  const { cluster, id, atMs } = address;
  if (!isAddressInCluster(address, facts)) return { kind: 'incident', cluster, isHere: false, others: [] };
  const common = { kind: 'incident', cluster, isHere: true } as const;

  // Pick the occurrence closest to the link's time, because another dashboard may have dated the incident slightly differently.
  const occurrences = occurrencesOfLastWeek(snapshot).filter((occurrence) => occurrence.address.id === id);
  const distance = ({ sinceMs }: OccurrenceRow): number => Math.abs(sinceMs - (atMs ?? facts.nowMs));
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
