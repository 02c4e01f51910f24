/** Describes an incident in a few sentences, for the page and the history. */
import type { IncidentSummary } from '../../models/index.ts';
import type { Incident } from './incidents.ts';
import { pluralize } from './texts.ts';

/** Further consequences appear only in the details. */
const consequencesMax = 2;

const list = new Intl.ListFormat('en-GB');

/**
 * The headline (`what`) is that of the root cause, which is the first symptom. The `effect` adds the other symptoms that block clients, and
 * the plan runs that the incident has stalled.
 */
export const summarizeIncident = ({ id, symptoms, stopped, sinceMs }: Incident): IncidentSummary => {
  const [rootCause, ...others] = symptoms;
  const consequences = others
    .filter((symptom) => symptom.blocked.length > 0)
    .map((symptom) => symptom.consequence ?? symptom.effect);
  const sentences = [rootCause.effect, ...consequences.slice(0, consequencesMax)];
  const plans = [...new Set(stopped.map(({ plan }) => plan))];
  if (plans.length > 0)
    sentences.push(`${list.format(plans)} ${pluralize(plans.length, 'is', 'are')} stalled.`);
  return {
    id,
    what: rootCause.what,
    moment: rootCause.moment,
    ...(sinceMs !== undefined && { sinceMs }),
    effect: joinSentences(sentences.filter((sentence) => sentence !== '')),
  };
};

/** Adds a missing full stop to each sentence but the last. */
const joinSentences = (sentences: readonly string[]): string =>
  sentences
    .map((sentence, index) => {
      const isLast = index === sentences.length - 1;
      return isLast || /[.!?…:]$/.test(sentence) ? sentence : `${sentence}.`;
    })
    .join(' ');
