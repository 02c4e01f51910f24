/** The actions for claiming, snoozing and annotating an incident. All viewers see the result. */
import type { JSX } from 'preact';
import type { IncidentRow } from '../../models/index.ts';
import { noteActionsFor } from '../state/note-actions.ts';
import { useConnections } from './context.ts';
import { Actions } from './action-dialog.tsx';

export function IncidentNoteActions({ incident }: { readonly incident: IncidentRow }): JSX.Element | null {
  const { serverConnection } = useConnections();
  if (!incident.mayReply || serverConnection.kind !== 'open') return null;
  // Notes name their author without the principal's realm.
  const viewer = serverConnection.principal.slice(serverConnection.principal.indexOf(':') + 1);
  return <Actions actions={noteActionsFor(incident, viewer)} />;
}
