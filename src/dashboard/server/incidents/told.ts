/** Describes an incident in a few sentences, for the page and the history. */
import type { ToldIncident } from '../../models/index.ts';
import type { Incident } from './incidents.ts';
import { verb } from './texts.ts';

/** More consequences than this are only in the details. */
const consequencesTold = 2;

const list = new Intl.ListFormat('en-GB');

export const toldOf = ({ id, symptoms, stopped, sinceMs }: Incident): ToldIncident => {
  const [first, ...others] = symptoms;
  const consequences = others.flatMap(({ effect, consequence = effect, held }) =>
    held.length > 0 ? [consequence] : [],
  );
  const plans = [...new Set(stopped.map(({ plan }) => plan))];
  const sentences = [
    first.effect,
    ...consequences.slice(0, consequencesTold),
    plans.length === 0 ? '' : `${list.format(plans)} ${verb(plans.length, 'is', 'are')} stalled.`,
  ];
  return {
    id,
    what: first.what,
    moment: first.moment,
    ...(sinceMs !== undefined && { sinceMs }),
    effect: sentences
      .filter((sentence) => sentence !== '')
      .map(asSentence)
      .join(' '),
  };
};

/** What programs say often has no full stop, and another sentence may follow. */
const asSentence = (text: string, place: number, all: readonly string[]): string =>
  place === all.length - 1 || /[.!?…:]$/.test(text) ? text : `${text}.`;
