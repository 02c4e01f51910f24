/**
 * The views of active incidents and of the last week's history.
 *
 * An incident groups the symptoms (observed problems) that have one root cause. An occurrence is one period in which it was active.
 */
import type {
  Action,
  IncidentNote,
  IncidentRow,
  OccurrenceRow,
  ViewOf,
  RowRange,
} from '../../models/index.ts';
import { earliestStartMs } from '../history/continuity.ts';
import { weekMs } from '../history/records.ts';
import { nodesOf, notesOf } from '../incidents/notes.ts';
import { findIncident, listedIncidents, type ListedIncident } from '../incidents/offline-groups.ts';
import { isRevoked, revokedAdvice } from '../incidents/offline-symptoms.ts';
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

/** All members of a group have the same notes. */
const notesOfRow = (inputs: Pick<Snapshot, 'facts'>, incident: ListedIncident): readonly IncidentNote[] =>
  notesOf(inputs, incident.members?.[0] ?? incident);

export const isSnoozed = (inputs: Pick<Snapshot, 'facts'>, incident: ListedIncident): boolean =>
  notesOfRow(inputs, incident).some(({ snoozedUntilMs = 0 }) => snoozedUntilMs > inputs.facts.nowMs);

/** How many rows of the Incidents page are not snoozed. */
export const attentionCount = (snapshot: Snapshot): number =>
  listedIncidents(snapshot).filter((incident) => !isSnoozed(snapshot, incident)).length;

/** Symptoms are shared between viewers, but only some viewers may know of a revocation. */
const adviceOf = (inputs: Inputs, { symptoms: [rootCause], members }: ListedIncident): string => {
  const { offlineNode } = members?.[0]?.symptoms[0] ?? rootCause;
  if (offlineNode === undefined || !isRevoked(inputs, offlineNode)) return rootCause.advice;
  return revokedAdvice(members === undefined ? offlineNode : 'these nodes');
};

export const incidentRow = (inputs: Inputs, incident: ListedIncident): IncidentRow => {
  const { id, symptoms, blocked, sinceMs, failsAtMs } = incident;
  const [rootCause, ...others] = symptoms;
  const shownSymptoms = symptoms.slice(0, symptomsMax);
  const { records, recordedSinceMs = Infinity } = inputs.facts.history;
  const stored = records.get(id);
  // The start of the node's previous problem does not count, nor one from before this process began to record.
  const isSameProblem = stored?.times[0]?.what === rootCause.what && stored.changedAtMs >= recordedSinceMs;
  const record = isSameProblem ? stored : undefined;
  // `forViewer` has more detailed texts, which the page may show but the stored history must not contain.
  const detailedRootCause = { ...rootCause, ...rootCause.forViewer };
  return {
    ...summarizeIncident({ ...incident, symptoms: [detailedRootCause, ...others] }),
    ...(sinceMs !== undefined && { sinceMs: earliestStartMs({ ...rootCause, sinceMs }, record) }),
    weight: rootCause.severity,
    next: adviceOf(inputs, incident),
    ...(failsAtMs !== undefined && { failsAtMs }),
    held: { total: blocked.size, first: blocked.first(blockedClientsMax) },
    nodeCount: nodesOf(incident).length,
    details: shownSymptoms.map((symptom) => symptom.detailsLink),
    actions: deduplicate(shownSymptoms.flatMap(({ actions }) => actions?.(inputs.offers) ?? [])),
    notes: notesOfRow(inputs, incident),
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
    for (const [index, occurrence] of record.times.entries()) {
      const { sinceMs, untilMs = Infinity } = occurrence;
      if (untilMs > fromMs)
        rows.push({
          ...occurrence,
          ...(untilMs < Infinity && inPastTense(occurrence)),
          // An offline node has several occurrences with one start if its waiters come and go.
          id: `${id} ${sinceMs} ${record.times.length - index}`,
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
  const { facts } = snapshot;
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
  const activeIncident = findIncident(snapshot, id);
  if (activeIncident !== undefined && !linksToFinishedOccurrence)
    return { ...common, present: incidentRow(snapshot, activeIncident), others };
  if (closest !== undefined) return { ...common, past: closest, others };
  return { ...common, others };
};
