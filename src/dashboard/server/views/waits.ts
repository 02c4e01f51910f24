/**
 * The views of the list of missing values, and of the chain from one wait to its cause.
 *
 * A key is stalled if nothing is working on it. A `place` is a location in a manifest.
 */
import {
  principalDisplayName,
  placeText,
  type JudgedWaiter,
  type MissingKey,
  type Diagnosis,
} from '../../../orchestration/waits/index.ts';
import type {
  ChainLink,
  MissingKey as MissingRow,
  Rows,
  ViewOf,
  Waiter,
  RowRange,
} from '../../models/index.ts';
import { selectNodesByFilter } from './chosen-nodes.ts';
import type { Snapshot } from './snapshot.ts';
import { nameSampleOf, rowsInRange } from './rows.ts';
import { entryOfKey, keyToExplain, turnGrantedBy } from './turn-waits.ts';

export const waitsView = (
  snapshot: Snapshot,
  { filter, window }: { readonly filter: string; readonly window: RowRange },
): ViewOf<'waits'> => {
  const shown = missingKeysMatching(snapshot, filter);
  return {
    kind: 'waits',
    missing: rowsInRange(shown, window, missingRow),
    stalled: shown.filter(({ isStalled }) => isStalled).length,
    unseen: snapshot.facts.missingDataWarnings,
  };
};

/** The missing keys that contain the filter, or have a waiter that matches it. */
const missingKeysMatching = (snapshot: Snapshot, filter: string): readonly MissingKey[] => {
  const { missing } = snapshot.waits;
  const selectedNodes = selectNodesByFilter(snapshot, filter);
  if (filter === '') return missing;
  const searchText = filter.toLowerCase();
  const containsFilter = (text: string): boolean => text.toLowerCase().includes(searchText);
  const waiterMatches = ({ principal }: JudgedWaiter): boolean => {
    const isValidSelector = typeof selectedNodes === 'object';
    return isValidSelector ? selectedNodes.has(principalDisplayName(principal)) : containsFilter(principal);
  };
  return missing.filter(({ key, waiters }) => containsFilter(key) || waiters.some(waiterMatches));
};

/** Replaces the key with "it", because the heading above the sentence already shows the key. */
export const withKeyAsPronoun = (explanation: string, key: string): string => {
  // The explanation of a queue starts with the turn's name instead, which must keep its case.
  const turn = turnGrantedBy(key);
  if (turn !== undefined && explanation.startsWith(`${turn}: `)) return `Queued for turn ${explanation}`;
  const text = explanation.replace(key, () => 'it');
  return text.charAt(0).toUpperCase() + text.slice(1);
};

const missingRow = (missing: MissingKey): MissingRow => {
  const { key, explanation, isStalled, waiters } = missing;
  const [first] = waiters;
  const turn = turnGrantedBy(key);
  const linkedKey = keyToExplain(missing);
  return {
    id: key,
    what: turn === undefined ? key : `Turn ${turn}`,
    ...(linkedKey !== undefined && { key: linkedKey }),
    story: withKeyAsPronoun(explanation, key),
    isStalled,
    sinceMs: first?.sinceMs ?? 0,
    waiters: nameSampleOf(waiters.map(({ principal }) => principalDisplayName(principal))),
  };
};

export const waitView = (
  { waits, facts }: Snapshot,
  { key, window }: { readonly key: string; readonly window: RowRange },
): ViewOf<'wait'> => {
  const { diagnosis, text: diagnosisText } = waits.explainKey(key);
  // Undefined if no client waits for the key.
  const missing = entryOfKey(waits, key);
  const turn = turnGrantedBy(key);
  // With `delays`, the root cause is about another key, at the end of the chain.
  const isResolved = diagnosis.rootCause.kind === 'resolved' && diagnosis.delays.length === 0;
  const explanation = {
    // A turn's entry explains only the wait of one of its nodes.
    story: withKeyAsPronoun(missing?.key === key ? missing.explanation : diagnosisText, key),
    ...(missing && { advice: missing.advice }),
  };
  // `states` has only the keys that the viewer could read.
  const maySee = (chainKey: string): boolean => facts.waits.states.has(chainKey);
  return {
    kind: 'wait',
    key,
    ...(turn !== undefined && { turn }),
    ...(!isResolved && explanation),
    isStalled: missing?.isStalled === true,
    ...chainOf(diagnosis, maySee),
    waiters: waiterRows(missing?.waiters ?? [], window),
    actions: [],
  };
};

export const waiterRows = (waiters: readonly JudgedWaiter[], window: RowRange): Rows<Waiter> =>
  rowsInRange(waiters, window, (waiter, rowIndex) => waiterRow(waiter, rowIndex));

const waiterRow = (
  { principal, wait, run, open, sinceMs, isStalled, record, index }: JudgedWaiter,
  rowIndex: number,
): Waiter => {
  const location = placeText(wait);
  return {
    // `open` is the await on a server. Without one, the wait is known only by its index in a waiting record.
    id: open === undefined ? `${record} ${index}` : `${principal} ${open.server} ${sinceMs} ${rowIndex}`,
    who: principalDisplayName(principal),
    node: principalDisplayName(principal),
    ...(location !== undefined && { place: location }),
    ...(run !== undefined && { run }),
    ...(open !== undefined && { server: open.server }),
    sinceMs,
    isStalled,
  };
};

interface Chain {
  readonly chain: readonly ChainLink[];
  /** Set for a deadlock: the key of an earlier link, which the last link awaits. */
  readonly closes?: string;
}

/**
 * The chain of waits from a key to its root cause. Each of the `delays` is a producer that must wait before it can publish its key.
 * For example, if web1 publishes `url` but first awaits `port` from db1, the links are `url` (web1) and `port` (db1).
 *
 * The chain stops early at a key that the viewer may not see, or at a wait that is not for a single key.
 */
const chainOf = (
  { key: firstKey, delays, rootCause }: Diagnosis,
  maySee: (key: string) => boolean,
): Chain => {
  const chain: ChainLink[] = [];
  if (!maySee(firstKey)) return { chain };
  let key = firstKey;
  for (const { principal, by: publishingResource, at: waitLocation, awaits } of delays) {
    const nextKey = awaits.kind === 'key' && maySee(awaits.key) ? awaits.key : undefined;
    const publishedBy = placeText(publishingResource);
    // The location of a wait often contains the awaited key, so it is shown only if that key is.
    const waitsAt = nextKey === undefined ? undefined : placeText(waitLocation);
    chain.push({
      id: key,
      key,
      who: principalDisplayName(principal),
      ...(publishedBy !== undefined && { publishedBy }),
      ...(waitsAt !== undefined && { waitsAt }),
    });
    if (nextKey === undefined) return { chain };
    key = nextKey;
  }
  if (rootCause.kind === 'deadlock') return { chain, closes: key };
  if ('producer' in rootCause) chain.push({ id: key, key, who: principalDisplayName(rootCause.producer) });
  else if (rootCause.kind === 'turn') chain.push({ id: key, key, turn: rootCause.waiter.turn });
  else chain.push({ id: key, key });
  return { chain };
};
