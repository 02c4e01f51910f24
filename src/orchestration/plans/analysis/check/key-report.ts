/** Lists the publishers of each key that a plan awaits, and reports keys with none or with several. */
import { nearestKey, placeText } from '../../../waits/index.ts';
import type { WaitLocation, Wait } from '../../../../protocol/waiting/index.ts';
import { matches, parsePattern } from '../../../../protocol/scopes/index.ts';
import { sharedNameOf, isLoop, type Plan } from '../../model/index.ts';
import { targetText } from './stuck.ts';
import type { KnownValues } from './values.ts';

export interface AwaitedKey {
  /** A key or a pattern. */
  readonly key: string;
  readonly publishedBy: readonly string[];
  readonly awaitedBy: readonly string[];
}

export interface KeyReport {
  readonly awaited: readonly AwaitedKey[];
  readonly problems: readonly string[];
  /** What the check could not determine. */
  readonly unknown: readonly string[];
}

/** Adds the resource's location, unless its title merely repeats the key. */
const withPlace = (target: string, key: string, place: WaitLocation): string => {
  const text = place.what?.includes(key) === true ? undefined : placeText(place);
  return text === undefined ? target : `${target} by ${text}`;
};

/** A long list shows this many names, and counts the rest. A single further name is shown instead of 'and 1 more'. */
const namesMax = 3;

export const abbreviatedList = (names: readonly string[]): string =>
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

const addNode = (nodesByKey: Map<string, Set<string>>, key: string, node: string): void => {
  const nodes = nodesByKey.get(key);
  if (nodes === undefined) nodesByKey.set(key, new Set([node]));
  else nodes.add(node);
};

/** What is known from earlier runs. */
export interface EarlierValues {
  /** Keys that have a value already, and who published it. */
  readonly publisherByKey: ReadonlyMap<string, string>;
  /** By node: the keys that its last Puppet run read. */
  readonly keysReadByNode: ReadonlyMap<string, readonly string[]>;
}

const noEarlierValues: EarlierValues = { publisherByKey: new Map(), keysReadByNode: new Map() };

/** Who publishes and who awaits each key. A target appears as a description for messages. */
interface KeyUsage {
  /** By key. */
  readonly publishingTargets: ReadonlyMap<string, readonly string[]>;
  /** By key. A node that publishes it in several steps is listed once. */
  readonly publishingNodes: ReadonlyMap<string, ReadonlySet<string>>;
  /** By key or pattern. */
  readonly waitingTargets: ReadonlyMap<string, readonly string[]>;
  /** By key: the nodes with unknown catalogs that read it in their last Puppet run. */
  readonly previousReaders: ReadonlyMap<string, ReadonlySet<string>>;
  readonly unknown: readonly string[];
}

/** `catalogs` has, by step and node, what each target waits for and publishes. */
export const keysOfPlan = (
  plan: Plan,
  catalogs: KnownValues,
  earlier: EarlierValues = noEarlierValues,
): KeyReport => {
  const usage = collectKeyUsage(plan, catalogs, earlier.keysReadByNode);
  const keys = new Set([...usage.waitingTargets.keys(), ...usage.previousReaders.keys()]);
  const awaited = [...keys].map((key): AwaitedKey => ({
    key,
    publishedBy: publishersOf(key, usage, earlier.publisherByKey.get(key)),
    awaitedBy: waitersOf(key, usage),
  }));
  const problems = [...missingPublisherProblems(awaited, usage), ...severalPublishersProblems(usage)];
  return { awaited, problems, unknown: usage.unknown };
};

const collectKeyUsage = (
  plan: Plan,
  catalogs: KnownValues,
  lastReadKeys: ReadonlyMap<string, readonly string[]>,
): KeyUsage => {
  const publishingTargets = new Map<string, string[]>();
  const publishingNodes = new Map<string, Set<string>>();
  const waitingTargets = new Map<string, string[]>();
  const previousReaders = new Map<string, Set<string>>();
  const unknown: string[] = [];
  // The copies of a step in a loop are reported together.
  for (const [sharedName, copies] of Map.groupBy(
    plan.steps.filter((step) => !isLoop(step)),
    ({ name }) => sharedNameOf(name),
  )) {
    const withoutCatalog = new Set<string>();
    for (const [step, node] of copies.flatMap(({ name, targets }) =>
      targets.map((one) => [name, one] as const),
    )) {
      const catalog = catalogs.get(step)?.get(node);
      if (catalog === undefined) {
        withoutCatalog.add(node);
        for (const key of lastReadKeys.get(node) ?? []) addNode(previousReaders, key, node);
        continue;
      }
      const target = targetText(step, node);
      for (const publication of catalog.owes) {
        append(publishingTargets, publication.key, withPlace(target, publication.key, publication));
        addNode(publishingNodes, publication.key, node);
      }
      for (const wait of catalog.waits)
        for (const key of awaitedIn(wait)) append(waitingTargets, key, target);
      for (const place of catalog.unknown)
        unknown.push(
          `${target} computes a key only at run time, at ${placeText(place) ?? 'an unknown resource'}`,
        );
    }
    if (withoutCatalog.size > 0)
      unknown.push(
        `what step ${sharedName} waits for and publishes on ${abbreviatedList([...withoutCatalog])}`,
      );
  }
  return { publishingTargets, publishingNodes, waitingTargets, previousReaders, unknown };
};

/** The targets that publish a matching key. If there are none: the publisher of the existing value, if any. */
const publishersOf = (
  keyOrPattern: string,
  { publishingTargets }: KeyUsage,
  earlierPublisher: string | undefined,
): readonly string[] => {
  const keys = keyOrPattern.includes('*')
    ? keysMatching(keyOrPattern, publishingTargets.keys())
    : [keyOrPattern];
  const targets = keys.flatMap((key) => publishingTargets.get(key) ?? []);
  if (targets.length > 0) return targets;
  return earlierPublisher === undefined ? [] : [`${earlierPublisher} (already published)`];
};

const keysMatching = (pattern: string, keys: Iterable<string>): readonly string[] => {
  const parsed = parsePattern(pattern);
  return parsed.ok ? [...keys].filter((key) => matches(parsed.pattern, key)) : [];
};

const waitersOf = (key: string, { waitingTargets, previousReaders }: KeyUsage): readonly string[] => {
  const waiters = [...(waitingTargets.get(key) ?? [])];
  for (const node of previousReaders.get(key) ?? []) waiters.push(`${node} in its last Puppet run`);
  return waiters;
};

/** Reports only the keys that a known catalog waits for, not those that a node merely read in its last Puppet run. */
const missingPublisherProblems = (
  awaited: readonly AwaitedKey[],
  { waitingTargets, publishingTargets }: KeyUsage,
): readonly string[] =>
  awaited
    .filter(({ key, publishedBy }) => publishedBy.length === 0 && waitingTargets.has(key))
    .map(({ key, awaitedBy }) => {
      const similarKey = nearestKey(key, publishingTargets.keys());
      const hint = similarKey === undefined ? '' : `: did you mean ${similarKey}?`;
      return `${abbreviatedList(awaitedBy)} waits for ${key}, which nothing in the plan publishes${hint}`;
    });

const severalPublishersProblems = ({ publishingNodes, publishingTargets }: KeyUsage): readonly string[] => {
  const problems: string[] = [];
  for (const [key, nodes] of publishingNodes) {
    const targets = publishingTargets.get(key) ?? [];
    if (nodes.size > 1) problems.push(`${key} is published by several nodes: ${abbreviatedList(targets)}`);
  }
  return problems;
};
