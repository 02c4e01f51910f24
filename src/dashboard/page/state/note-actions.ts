/** The actions that change the viewer's note on an incident. */
import type { Action, IncidentRow } from '../../models/index.ts';

const hourMs = 3600 * 1000;
const snoozeDurations = [
  { text: '1 hour', ms: hourMs },
  { text: '8 hours', ms: 8 * hourMs },
  { text: '3 days', ms: 72 * hourMs },
] as const;

export const noteActionsFor = (
  { id: incident, notes }: Pick<IncidentRow, 'id' | 'notes'>,
  viewer: string,
): readonly Action[] => {
  const viewerNote = notes.find(({ who }) => who === viewer);
  const isOnIt = viewerNote?.isOnIt === true;
  // Claims and snoozes are both stored as the viewer's note. The dialog fills in `text` and the snooze duration, `forMs`.
  const request = { name: 'note', incident, text: viewerNote?.text ?? '', forMs: 0 } as const;
  const textField = { label: 'Note (optional)', isNeeded: false };
  const claim: Action = {
    request: { ...request, isOnIt: true },
    // A claim replaces the viewer's note, so it carries over an earlier snooze.
    ...(viewerNote?.snoozedUntilMs !== undefined && { snoozedUntilMs: viewerNote.snoozedUntilMs }),
    label: 'I’m on it',
    question: 'Everyone who views this cluster will see that you are handling this incident.',
    text: textField,
    isFinal: false,
  };
  const snooze: Action = {
    request: { ...request, isOnIt },
    label: 'Snooze',
    question: 'While snoozed, the incident moves to the end of the list and is not counted, for all viewers.',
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
  const actions = isOnIt ? [snooze] : [claim, snooze];
  if (viewerNote !== undefined) actions.push(removeNote);
  return actions;
};
