/** Completes an action's request with the input from its dialog. */
import type { Action, ActionRequest } from '../../models/index.ts';

export const initialText = ({ request }: Action): string => (request.name === 'note' ? request.text : '');

interface DialogInput {
  readonly text: string;
  /** The chosen duration of a snooze. 0 if the action offers no durations. */
  readonly forMs: number;
}

export const withInput = (
  { request, snoozedUntilMs }: Action,
  { text, forMs }: DialogInput,
  nowMs: number,
): ActionRequest => {
  switch (request.name) {
    case 'refuse':
    case 'release':
      return { ...request, reason: text };
    case 'note': {
      if (snoozedUntilMs === undefined) return { ...request, text, forMs };
      // The note replaces one that snoozed the incident, and keeps the rest of that snooze.
      const snoozeLeftMs = Math.max(0, Math.round(snoozedUntilMs - nowMs));
      return { ...request, text, forMs: snoozeLeftMs };
    }
    case 'name-cluster':
      return { ...request, text };
    default:
      return request;
  }
};
