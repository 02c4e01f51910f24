/**
 * Decides which notes apply to an active incident. A note covers only what its author saw: it records the incident's nodes, and whether
 * the incident was only a warning. Clients that start to wait later change nothing, unless they make a warning severe.
 */
import type { IncidentNote } from '../../models/index.ts';
import { notesFromMs } from '../history/continuity.ts';
import type { Note, NoteValue } from '../history/records.ts';
import type { Snapshot } from '../views/snapshot.ts';
import { incidentIdOf, type Incident } from './incidents.ts';
import { nameRangesText } from './texts.ts';

type Inputs = Pick<Snapshot, 'facts'>;

/** Release 0.5 stored the notes on all offline nodes without waiters under this one id. */
export const formerOfflineId = incidentIdOf('failure away');

/** The nodes that an incident is about, starting with those of its root cause. Held nodes are not broken, but a hold is about them. */
export const nodesOf = ({ subject, broken, blocked }: Incident): readonly string[] =>
  subject.startsWith('reruns ') ? [...blocked] : [...broken];

const isWarning = ({ symptoms }: Incident): boolean => symptoms[0].severity === 'caution';

/** What a new note records about its incident. */
export const coverageOf = (incident: Incident): Pick<NoteValue, 'nodes' | 'wasWarning'> => ({
  nodes: [...nodesOf(incident)],
  wasWarning: isWarning(incident),
});

/** The notes of release 0.5 that were written while this node was offline. */
export const formerNotesOf = ({ facts }: Inputs, { symptoms: [rootCause] }: Incident): readonly Note[] => {
  const notes = rootCause.offlineNode === undefined ? undefined : facts.history.notes.get(formerOfflineId);
  return [...(notes?.values() ?? [])]
    .filter(({ atMs }) => atMs >= (rootCause.sinceMs ?? 0))
    .map((note) => ({ ...note, wasWarning: true }));
};

export const notesOf = (inputs: Inputs, incident: Incident): readonly IncidentNote[] => {
  const { history, nowMs } = inputs.facts;
  const { id, sinceMs = nowMs, symptoms } = incident;
  const fromMs = notesFromMs({ ...symptoms[0], sinceMs }, history.records.get(id)?.times ?? []);
  const notes = [...formerNotesOf(inputs, incident), ...(history.notes.get(id)?.values() ?? [])];
  const byAuthor = new Map(notes.filter(({ atMs }) => atMs >= fromMs).map((note) => [note.who, note]));
  const isUnbroken = ({ atMs }: Note): boolean =>
    atMs >= Math.min(incident.sinceMs ?? 0, history.recordedSinceMs ?? Infinity);
  return [...byAuthor.values()].map((note) => shownNote(note, incident, isUnbroken(note)));
};

/** `isUnbroken`: the incident is known to have lasted since the note. Otherwise a snooze could hide a new outage. */
const shownNote = (note: Note, incident: Incident, isUnbroken: boolean): IncidentNote => {
  const { who, atMs, isOnIt, text, snoozedUntilMs, nodes, wasWarning } = note;
  const seen = new Set(nodes);
  const unseen = nodes === undefined ? [] : nodesOf(incident).filter((node) => !seen.has(node));
  const hasWorsened = unseen.length > 0 || (wasWarning === true && !isWarning(incident));
  const snoozeEndedBy = hasWorsened ? 'worsening' : isUnbroken ? undefined : 'gap';
  return {
    id: who,
    who,
    atMs,
    isOnIt,
    text,
    ...(unseen.length > 0 && { excludes: nameRangesText(unseen) }),
    ...(snoozedUntilMs !== undefined &&
      (snoozeEndedBy === undefined ? { snoozedUntilMs } : { snoozeEndedBy })),
  };
};
