/** Words a finished incident as past. The history stores what was shown while the incident was active, in the wording of that time. */
import type { Occurrence } from '../history/records.ts';

/** The verbs in the symptoms' headlines. Names and keys contain no spaces, so they are never changed. */
const pastTenses: readonly (readonly [present: string, past: string])[] = [
  [' is ', ' was '],
  [' are ', ' were '],
  [' has ', ' had '],
  [' still holds ', ' still held '],
  [' values match ', ' values matched '],
];

/** The effect can quote any error message, so it is labelled instead of reworded. */
export const inPastTense = ({ what, effect }: Occurrence): Pick<Occurrence, 'what' | 'effect'> => ({
  what: pastTenses.reduce((text, [present, past]) => text.replace(present, past), what),
  effect: effect === '' ? '' : `At the time: ${effect}`,
});
