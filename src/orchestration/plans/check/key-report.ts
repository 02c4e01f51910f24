/** Who publishes each key that a plan's work waits for, and what is wrong with that. */
import { nearestKey, placeText } from '../../waits/index.ts';
import type { Place, Wait } from '../../../protocol/waiting/index.ts';
import { matches, parsePattern } from '../../../protocol/scopes/index.ts';
import type { Plan } from '../plan.ts';
import { targetText } from './stuck.ts';
import type { KnownValues } from './values.ts';

export interface AwaitedKey {
  /** Or a pattern. */
  readonly key: string;
  readonly publishedBy: readonly string[];
  readonly awaitedBy: readonly string[];
}

export interface KeyReport {
  readonly awaited: readonly AwaitedKey[];
  /** Sentences. */
  readonly problems: readonly string[];
  readonly unknown: readonly string[];
}

/** The name of a resource is mostly that of its key, so only another one says more. */
const withPlace = (target: string, key: string, place: Place): string => {
  const text = place.what?.includes(key) === true ? undefined : placeText(place);
  return text === undefined ? target : `${target} by ${text}`;
};

/** More names than these are only counted. */
const namesMax = 3;

export const someOf = (names: readonly string[]): string =>
  names.length <= namesMax + 1
    ? names.join(', ')
    : `${names.slice(0, namesMax).join(', ')} and ${names.length - namesMax} more`;

const awaitedIn = (wait: Wait): readonly string[] =>
  wait.kind === 'pattern' ? [wait.pattern] : [...new Set(wait.sets.flat())];

const append = (lists: Map<string, string[]>, key: string, text: string): void => {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [text]);
  else list.push(text);
};

/** What is known from earlier runs. */
export interface EarlierValues {
  /** Keys that have a value already, and who published it. */
  readonly there: ReadonlyMap<string, string>;
  /** By node: the keys that its last run was given. */
  readonly used: ReadonlyMap<string, readonly string[]>;
}

const nothing: EarlierValues = { there: new Map(), used: new Map() };

export const keysOfPlan = (
  plan: Plan,
  known: KnownValues,
  { there, used }: EarlierValues = nothing,
): KeyReport => {
  const published = new Map<string, string[]>();
  /** By key: the nodes that publish it. One of them may do it in several steps. */
  const publishers = new Map<string, Set<string>>();
  const awaited = new Map<string, string[]>();
  const unknown: string[] = [];
  /** Of nodes whose work nobody knows: what they were given last time. */
  const earlier = new Map<string, Set<string>>();
  for (const { name: step, targets } of plan.steps) {
    const blind: string[] = [];
    for (const node of targets) {
      const values = known.get(step)?.get(node);
      if (values === undefined) {
        blind.push(node);
        for (const key of used.get(node) ?? []) earlier.set(key, (earlier.get(key) ?? new Set()).add(node));
        continue;
      }
      const target = targetText(step, node);
      for (const owed of values.owes) {
        append(published, owed.key, withPlace(target, owed.key, owed));
        publishers.set(owed.key, new Set(publishers.get(owed.key)).add(node));
      }
      for (const wait of values.waits) for (const key of awaitedIn(wait)) append(awaited, key, target);
      for (const place of values.unknown)
        unknown.push(
          `${target} computes a key only at run time, at ${placeText(place) ?? 'an unknown resource'}`,
        );
    }
    if (blind.length > 0) unknown.push(`what step ${step} waits for and publishes on ${someOf(blind)}`);
  }
  const names = new Set([...awaited.keys(), ...earlier.keys()]);
  const keys = [...names].map((key): AwaitedKey => {
    const parsed = parsePattern(key);
    const found = key.includes('*')
      ? [...published.keys()].filter((one) => parsed.ok && matches(parsed.pattern, one))
      : [key];
    const own = found.flatMap((one) => published.get(one) ?? []);
    const publisher = there.get(key);
    return {
      key,
      publishedBy: own.length === 0 && publisher !== undefined ? [`${publisher} (already published)`] : own,
      awaitedBy: [
        ...(awaited.get(key) ?? []),
        ...[...(earlier.get(key) ?? [])].map((node) => `${node} in its last Puppet run`),
      ],
    };
  });
  const missing = keys.filter(({ key, publishedBy }) => publishedBy.length === 0 && awaited.has(key));
  return {
    awaited: keys,
    problems: [
      ...missing.map(({ key, awaitedBy }) => {
        const near = nearestKey(key, published.keys());
        const hint = near === undefined ? '' : `: did you mean ${near}?`;
        return `${someOf(awaitedBy)} waits for ${key}, which nothing in the plan publishes${hint}`;
      }),
      ...[...publishers]
        .filter(([, nodes]) => nodes.size > 1)
        .map(([key]) => `${key} is published by several nodes: ${someOf(published.get(key) ?? [])}`),
    ],
    unknown,
  };
};
