/** The actions that change the viewer's note on an incident. */
import { noteLengthMax, type Action, type IncidentRow } from '../../models/index.ts';

const hourMs = 3600 * 1000;
const snoozeDurations = [
  { text: '1 hour', ms: hourMs },
  { text: '8 hours', ms: 8 * hourMs },
  { text: '3 days', ms: 72 * hourMs },
] as const;

export const noteActionsFor = (
  { id: incident, notes, nodeCount }: Pick<IncidentRow, 'id' | 'notes' | 'nodeCount'>,
  viewer: string,
): readonly Action[] => {
  const viewerNote = notes.find(({ who }) => who === viewer);
  const isOnIt = viewerNote?.isOnIt === true;
  // A new note covers all of the incident's nodes, so extending a claim to further nodes is a claim of its own.
  const hasClaimedAll = isOnIt && viewerNote.excludes === undefined;
  // Claims and snoozes are both stored as the viewer's note. The dialog fills in `text` and the snooze duration, `forMs`.
  const request = { name: 'note', incident, text: viewerNote?.text ?? '', forMs: 0, nodeCount } as const;
  const textField = { label: `Note (optional, up to ${noteLengthMax} characters)`, isNeeded: false };
  // The viewer's note is replaced, so an earlier snooze is carried over.
  const earlierSnooze = viewerNote?.snoozedUntilMs !== undefined && {
    snoozedUntilMs: viewerNote.snoozedUntilMs,
  };
  const claim: Action = {
    request: { ...request, isOnIt: true },
    ...earlierSnooze,
    label: 'I’m on it',
    question: 'Everyone who views this cluster will see that you are handling this incident.',
    text: textField,
    isFinal: false,
  };
  const editNote: Action = {
    request: { ...request, isOnIt },
    ...earlierSnooze,
    label: request.text === '' ? 'Add a note' : 'Edit my note',
    question: 'Everyone who views this cluster will see your note.',
    text: textField,
    isFinal: false,
  };
  const snooze: Action = {
    request: { ...request, isOnIt },
    label: 'Snooze',
    question:
      'While snoozed, the incident moves to the end of the list and is not counted, for all viewers. The snooze ends early if further nodes fail, or if a warning starts to block clients.',
    text: textField,
    spans: snoozeDurations,
    isFinal: false,
  };
  const removeNote: Action = {
    request: { name: 'take-back-note', incident },
    label: 'Remove my note',
    question: 'This removes your note, your claim and your snooze from the incident.',
    isFinal: false,
  };
  const actions = [hasClaimedAll ? editNote : claim, snooze];
  if (viewerNote !== undefined) actions.push(removeNote);
  return actions;
};
