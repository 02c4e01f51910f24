/**
 * Guesses what a step is for from its words. To the engine, "check, drain, update" and "drain, update, enable" are the same plan, but only
 * one of them is safe if its first step is repeated. A guess decides only whether a plan is refused, and its author can overrule it.
 */
import { workText } from '../../model/index.ts';
import { draftIn } from '../outline.ts';
import { withInner, type Entry } from './entries.ts';

/** The words for taking something out of service, and those for putting it back. Any word is also reversed by `un` before it. */
const reversals: readonly (readonly [out: string, back: string])[] = [
  ['drain cordon evacuate', 'enable undrain uncordon ready resume refill'],
  ['disable deactivate', 'enable reenable activate reactivate'],
  ['stop', 'start restart allow resume'],
  ['pause suspend freeze', 'resume thaw'],
  ['mute silence downtime', 'unmute unsilence'],
  ['remove deregister unregister detach depool', 'add register attach pool repool'],
  ['block', 'allow'],
  ['off offline', 'on online'],
  ['down', 'up'],
  ['out', 'in back'],
  ['enter', 'leave exit'],
];
const backWordsByWord = new Map(
  reversals.flatMap(([out, back]) => out.split(' ').map((word) => [word, back.split(' ')] as const)),
);

const wordsIn = (text: string): readonly string[] =>
  text
    .replaceAll(/([a-z])([A-Z])/g, '$1 $2')
    .toLowerCase()
    .match(/[a-z]+/g) ?? [];

const wordsByEntry = new WeakMap<Entry, ReadonlySet<string>>();

/** The words of its name and of its action. */
const wordsOf = (entry: Entry): ReadonlySet<string> => {
  const known = wordsByEntry.get(entry);
  if (known !== undefined) return known;
  const texts = withInner(entry).map(({ name, item }) => {
    const work = draftIn(item)?.work;
    return work === undefined ? name : `${name} ${workText(work)}`;
  });
  const words = new Set(wordsIn(texts.join(' ')));
  wordsByEntry.set(entry, words);
  return words;
};

/** Returns a test for the steps that read as the opposite of `entry`, as `enable` does for `drain`. */
export const reverses = (entry: Entry): ((other: Entry) => boolean) => {
  const own = wordsOf(entry);
  const backWords = [...own]
    .flatMap((word) => [`un${word}`, ...(backWordsByWord.get(word) ?? [])])
    .filter((word) => !own.has(word));
  return (other) => backWords.some((word) => wordsOf(other).has(word));
};

const isNamed =
  (pattern: RegExp): ((entry: Entry) => boolean) =>
  ({ name }) =>
    wordsIn(name).some((word) => pattern.test(word));

const actionOf = ({ item }: Entry): string | undefined => draftIn(item)?.work.kind;

export const isDrain = ({ name }: Entry): boolean =>
  wordsIn(name).some((word, index) => word === 'drain' || (index === 0 && backWordsByWord.has(word)));

export const isTest = isNamed(/^(smoke|(pre|post)?check|test|verify|validate|health.*|ready|wait|soak)s?$/);

/** It only puts an earlier change into effect. */
export const isActivation = (entry: Entry): boolean =>
  actionOf(entry) === 'restart' ||
  actionOf(entry) === 'reboot' ||
  isNamed(/^((re)?start|reload|reboot|enable|undrain|uncordon)$/)(entry);

/** A step for a failure that is about telling people. */
const isReport = isNamed(/^(notify|alert|page|report|log|collect|diagnos.*|tell|mail|status|summary)s?$/);

const putsBack = isNamed(/^(start|(re)?enable|un(drain|cordon|mute))s?$/);

const undoWord =
  /^(undo|back|rollback|revert|restore|rescue|recover|downgrade|previous|old|reset|repair|(re|un)?install|redeploy|restart|reboot|stop)(ed|s)?$/;

/** Whether a step for a failure reads as one that changes a node, and so could harm one that is in service. */
export const isUndoing = (entry: Entry): boolean =>
  !isReport(entry) &&
  !putsBack(entry) &&
  (actionOf(entry) === 'apply' ||
    isDisruptive(entry) ||
    [...wordsOf(entry)].some((word) => undoWord.test(word)));

/** Whether it, or a step inside it, visibly interrupts a service. */
export const isDisruptive = (entry: Entry): boolean =>
  withInner(entry).some(({ item }) => {
    const { work, check, reboot } = draftIn(item) ?? {};
    const restarts = work?.kind === 'restart' || (work?.kind === 'reboot' && work.ifRequired !== true);
    return restarts || check !== undefined || reboot !== undefined;
  });
