/**
 * Bounds the number of tokens in each place of a Petri net, without exploring its states. It uses weighted sums of tokens that no
 * transition increases. If `2·a + b` never grows and begins as 6, then `a` has at most 3 tokens.
 *
 * The sums are found by Farkas' elimination. It starts with one sum for each place, and then handles one transition at a time: each sum
 * that the transition increases is replaced by combinations with sums that it decreases. For example, a transition that takes one token
 * from `a` and puts two into `b` increases the sum `b` and decreases the sum `a`, so `b` is replaced by `2·a + b`.
 *
 * The number of sums can grow exponentially, so it is limited. Dropping a sum can only make a bound larger or unknown, never wrong.
 */
import { transitionsOf } from '../incidence.ts';
import type { Arcs, Incidence } from '../incidence.ts';

/** Stands for "no bound was found". */
export const unknownBound = 2 ** 31 - 1;

/** The limit on places × transitions for the elimination. A thousand places by ten thousand transitions take a second. */
const cellsMax = 1e7;

/** How many shrinking sums each growing sum is combined with. More would crowd out useful sums in a large net. */
const partnersMax = 4;

/** The limit on the entries of all sums together, about 100 MB. Beyond it, no more combinations are made. */
const entriesMax = 2e6;

interface WeightedSum {
  /** By place: its factor in the sum. */
  readonly weights: ReadonlyMap<number, number>;
  /** By transition: how much firing it changes the sum. Zeros are omitted. */
  readonly changes: ReadonlyMap<number, number>;
}

/** Sums with a larger weight are dropped, so that the products in the next combination stay exact. */
const weightMax = 2 ** 20;

const gcd = (a: number, b: number): number => (b === 0 ? a : gcd(b, a % b));

/** `one · oneFactor + other · otherFactor`, for sparse vectors. */
const combined = (
  one: ReadonlyMap<number, number>,
  oneFactor: number,
  other: ReadonlyMap<number, number>,
  otherFactor: number,
): Map<number, number> => {
  const sum = new Map<number, number>();
  for (const [key, value] of one) sum.set(key, value * oneFactor);
  for (const [key, value] of other) {
    const total = (sum.get(key) ?? 0) + value * otherFactor;
    if (total === 0) sum.delete(key);
    else sum.set(key, total);
  }
  return sum;
};

const divided = (values: ReadonlyMap<number, number>, by: number): ReadonlyMap<number, number> =>
  by === 1 ? values : new Map([...values].map(([key, value]) => [key, value / by]));

/** Combines two sums so that the transition's effects on them cancel out. Returns undefined if a weight would exceed `weightMax`. */
const cancellingCombination = (
  transition: number,
  growing: WeightedSum,
  shrinking: WeightedSum,
): WeightedSum | undefined => {
  const increase = growing.changes.get(transition) ?? 0;
  const decrease = -(shrinking.changes.get(transition) ?? 0);
  const common = gcd(increase, decrease);
  const growingFactor = decrease / common;
  const shrinkingFactor = increase / common;
  const weights = combined(growing.weights, growingFactor, shrinking.weights, shrinkingFactor);
  const changes = combined(growing.changes, growingFactor, shrinking.changes, shrinkingFactor);
  // Reduce to lowest terms.
  let divisor = 0;
  for (const weight of weights.values()) divisor = gcd(weight, divisor);
  for (const change of changes.values()) divisor = gcd(Math.abs(change), divisor);
  const sum = { weights: divided(weights, divisor), changes: divided(changes, divisor) };
  for (const weight of sum.weights.values()) if (weight > weightMax) return undefined;
  return sum;
};

const entryCountOf = ({ weights, changes }: WeightedSum): number => weights.size + changes.size;

/** The `max` sums with the fewest places, which tend to give the tightest bounds. May reorder `sums`. */
const withFewestPlaces = (sums: WeightedSum[], max: number): WeightedSum[] =>
  sums.length <= max ? sums : sums.sort((one, other) => one.weights.size - other.weights.size).slice(0, max);

/** For each place, the sum that consists of only that place. */
const singlePlaceSums = (net: Incidence): WeightedSum[] => {
  const changesByPlace = Array.from({ length: net.placeCount }, () => new Map<number, number>());
  const addChange = (place: number, transition: number, tokens: number): void => {
    const changes = changesByPlace[place];
    if (changes === undefined) return;
    const total = (changes.get(transition) ?? 0) + tokens;
    if (total === 0) changes.delete(transition);
    else changes.set(transition, total);
  };
  for (const [transition, { inputs, outputs }] of transitionsOf(net).entries()) {
    for (const [place, weight] of inputs) addChange(place, transition, -weight);
    for (const [place, weight] of outputs) addChange(place, transition, weight);
  }
  return changesByPlace.map((changes, place) => ({ weights: new Map([[place, 1]]), changes }));
};

/** Sums, grouped by how one transition changes them. */
interface SumsByEffect {
  readonly growing: WeightedSum[];
  readonly shrinking: WeightedSum[];
  readonly unchanged: WeightedSum[];
}

const groupByEffect = (transition: number, sums: readonly WeightedSum[]): SumsByEffect => {
  const groups: SumsByEffect = { growing: [], shrinking: [], unchanged: [] };
  for (const sum of sums) {
    const change = sum.changes.get(transition) ?? 0;
    if (change > 0) groups.growing.push(sum);
    else if (change < 0) groups.shrinking.push(sum);
    else groups.unchanged.push(sum);
  }
  return groups;
};

/** Combines each growing sum with a few shrinking ones, as far as `entriesMax` allows. */
const replacementsForGrowing = (
  transition: number,
  { growing, shrinking, unchanged }: SumsByEffect,
  isTimeOver: () => boolean,
): WeightedSum[] | 'timed_out' => {
  const replacements: WeightedSum[] = [];
  let entryCount = 0;
  for (const sum of shrinking) entryCount += entryCountOf(sum);
  for (const sum of unchanged) entryCount += entryCountOf(sum);
  const partners = withFewestPlaces(shrinking, partnersMax);
  for (const sum of growing) {
    if (isTimeOver()) return 'timed_out';
    if (entryCount > entriesMax) break;
    for (const partner of partners) {
      const combination = cancellingCombination(transition, sum, partner);
      if (combination === undefined) continue;
      replacements.push(combination);
      entryCount += entryCountOf(combination);
    }
  }
  return replacements;
};

const sumsThatNeverGrow = (net: Incidence, isTimeOver: () => boolean): readonly WeightedSum[] => {
  const newSumsMax = 4 * net.placeCount + 256;
  const sumsMax = 2 * newSumsMax;
  let sums = singlePlaceSums(net);
  for (let transition = 0; transition < net.transitionCount; transition += 1) {
    const groups = groupByEffect(transition, sums);
    if (groups.growing.length === 0) continue;
    const replacements = replacementsForGrowing(transition, groups, isTimeOver);
    // The sums prove nothing until all transitions are processed, so return none.
    if (replacements === 'timed_out') return [];
    const newSums = withFewestPlaces(replacements, newSumsMax);
    sums = withFewestPlaces([...groups.unchanged, ...groups.shrinking, ...newSums], sumsMax);
  }
  return sums;
};

const totalOfRange = (numbers: Int32Array, start: number, end: number): number => {
  let sum = 0;
  for (let at = start; at < end; at += 1) sum += numbers[at] as number;
  return sum;
};

/** How many tokens a transition's arcs carry. The arcs of transition `t` are stored from `start[t]` up to `start[t + 1]`. */
const tokensOnArcs = ({ start, weight }: Arcs, transition: number): number =>
  totalOfRange(weight, start[transition] as number, start[transition + 1] as number);

/** The initial number of tokens, which bounds every place if no transition increases it. Otherwise `unknownBound`. */
const totalTokensBound = ({ inputs, outputs, initial, transitionCount }: Incidence): number => {
  for (let transition = 0; transition < transitionCount; transition += 1) {
    if (tokensOnArcs(outputs, transition) > tokensOnArcs(inputs, transition)) return unknownBound;
  }
  return Math.min(totalOfRange(initial, 0, initial.length), unknownBound);
};

/** An upper bound for each place's tokens, or `unknownBound`. */
export const placeBounds = (net: Incidence, isTimeOver = (): boolean => false): Int32Array => {
  const bounds = new Int32Array(net.placeCount).fill(totalTokensBound(net));
  if (net.placeCount * net.transitionCount > cellsMax) return bounds;
  for (const { weights } of sumsThatNeverGrow(net, isTimeOver)) {
    let initialValue = 0;
    for (const [place, weight] of weights) initialValue += weight * (net.initial[place] ?? 0);
    for (const [place, weight] of weights) {
      bounds[place] = Math.min(bounds[place] ?? unknownBound, Math.floor(initialValue / weight));
    }
  }
  return bounds;
};
