/**
 * Folds the incidents of many offline nodes into one row of the page. Each node keeps its own incident, with its own notes and history,
 * and a note on the row is written to each of them. Only incidents that are alike share a row, so a node that goes offline later never
 * joins a row that is claimed or snoozed.
 */
import { runningPlansWithNodes } from './plan-symptoms.ts';
import type { Snapshot } from '../views/snapshot.ts';
import { incidentOf, type Incident } from './incidents.ts';
import { NameUnion } from './name-union.ts';
import { notesOf } from './notes.ts';
import { isRevoked } from './offline-symptoms.ts';
import type { Symptom } from './symptom.ts';
import { nameRangesText, namesText, pluralize } from './texts.ts';

/** An incident as the page lists it. */
export interface ListedIncident extends Incident {
  /** Set for a group: the incidents that it stands for, by node name. */
  readonly members?: readonly Incident[];
}

type Inputs = Pick<Snapshot, 'facts' | 'offers' | 'incidents' | 'plans'>;

/** Up to this many offline nodes that are alike get a row each. */
const separateRowsMax = 3;
/** A group's id is that of a member with this suffix. It refers to whichever group has that member now. */
const groupSuffix = '-all';

const byName = new Intl.Collator('en', { numeric: true });

/** The list of incidents is replaced whenever the notes or the viewer's permissions change, so the cache is never stale. */
const listCache = new WeakMap<readonly Incident[], readonly ListedIncident[]>();

export const listedIncidents = (inputs: Inputs): readonly ListedIncident[] =>
  listCache.getOrInsertComputed(inputs.incidents, (incidents) => {
    const rows = Map.groupBy(incidents, (incident) => likenessOf(inputs, incident));
    const groupByFirstMember = new Map<Incident | undefined, ListedIncident>();
    const folded = new Set<Incident>();
    for (const members of rows.values()) {
      if (members.length <= separateRowsMax) continue;
      groupByFirstMember.set(members[0], groupOf(inputs, members));
      for (const member of members) folded.add(member);
    }
    return incidents.flatMap((one) => groupByFirstMember.get(one) ?? (folded.has(one) ? [] : one));
  });

/** The active incident or the group that has this id. */
export const findIncident = (inputs: Inputs, id: string): ListedIncident | undefined => {
  if (!id.endsWith(groupSuffix)) return inputs.incidents.find((incident) => incident.id === id);
  const memberId = id.slice(0, -groupSuffix.length);
  return listedIncidents(inputs).find((row) => membersOf(row).some((member) => member.id === memberId));
};

export const membersOf = (incident: ListedIncident): readonly Incident[] => incident.members ?? [incident];

const nodeOf = ({ symptoms }: Incident): string => symptoms[0].offlineNode ?? '';

/** The same string for all incidents that can share a row. */
const likenessOf = (inputs: Inputs, incident: Incident): string => {
  const { offlineNode, severity } = incident.symptoms[0];
  if (offlineNode === undefined) return incident.id;
  const notes = notesOf(inputs, incident).map((note) => ({ ...note, atMs: undefined }));
  return JSON.stringify([severity, isRevoked(inputs, offlineNode), notes]);
};

const groupOf = ({ plans }: Inputs, incidents: readonly Incident[]): ListedIncident => {
  const members = incidents.toSorted((a, b) => byName.compare(nodeOf(a), nodeOf(b)));
  // The group's own text covers the waits for the members' values.
  const isWait = ({ subject }: Symptom): boolean => /^(?:node|key|values of) /.test(subject);
  const symptoms = members.flatMap((member) => member.symptoms);
  const rootCause = groupSymptom(members, symptoms.filter(isWait));
  const others = symptoms.filter((symptom) => !isWait(symptom));
  const group = incidentOf(rootCause.subject, [rootCause, ...others], runningPlansWithNodes(plans));
  return { ...group, id: `${members[0]?.id}${groupSuffix}`, members };
};

const groupSymptom = (members: readonly Incident[], waits: readonly Symptom[]): Symptom => {
  const names = members.map(nodeOf);
  const rootCauses = members.map(({ symptoms }) => symptoms[0]);
  const isSevere = rootCauses.some(({ severity }) => severity === 'bad');
  // One set, because a union of thousands of sets is slow to read.
  const waiters = new Set([...new Set(waits.flatMap(({ blocked }) => blocked))].flatMap((set) => [...set]));
  const isUnawaited = !isSevere && rootCauses.every(({ effect }) => effect !== '');
  const waitersText = `${namesText(new NameUnion([waiters]))} ${pluralize(waiters.size, 'is', 'are')} waiting for their values.`;
  const failsAtMs = Math.min(...waits.map((symptom) => symptom.failsAtMs ?? Infinity));
  return {
    subject: 'failure away',
    severity: isSevere ? 'bad' : 'caution',
    because: [],
    broken: names,
    blocked: [waiters],
    what: `${nameRangesText(names)} are offline`,
    moment: 'since',
    sinceMs: Math.min(...members.map(({ sinceMs = Infinity }) => sinceMs)),
    ...(failsAtMs < Infinity && { failsAtMs }),
    effect: waiters.size > 0 ? waitersText : isUnawaited ? 'No client is waiting for them.' : '',
    advice: 'If this is unexpected, start the nodes or their relays. The dashboard cannot do this.',
    detailsLink: {
      text: 'All offline nodes',
      topic: { kind: 'nodes', filter: 'offline', window: { from: 0, count: 50 } },
    },
  };
};
