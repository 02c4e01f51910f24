/**
 * Looks for a deadlock in a Petri net without visiting every marking. Independent transitions are tried in only one order (Valmari's
 * stubborn sets). Every deadlock that the net can reach is still found.
 *
 * In each marking, the search fires only the enabled members of one stubborn set. The set grows from one enabled transition, by two rules:
 * - For an enabled member, add the transitions that conflict with it.
 * - For a disabled member, choose one input place that lacks tokens, and add the transitions that can fill it.
 *
 * Arcs are stored in flat arrays: those of transition `t` are at the indexes from `start[t]` up to `start[t + 1]`.
 */
import { transitionsByPlace } from '../incidence.ts';
import type { Arcs, Incidence } from '../incidence.ts';
import { fireChecked, isEnabled, unfire } from '../token-game.ts';
import type { Marking } from '../token-game.ts';
import { findDeadlockGreedily } from './hasty-walk.ts';
import { MarkingTable } from './marking-table.ts';
import { layoutFor, pack } from './packed-layout.ts';
import type { PackedLayout } from './packed-layout.ts';
import { placeBounds } from './place-bounds.ts';

export type DeadlockSearch =
  | { readonly kind: 'deadlock'; readonly trace: readonly number[] }
  | { readonly kind: 'none' }
  | { readonly kind: 'undecided' };

/** How many stubborn sets are computed for one marking. The one with the fewest enabled transitions is used. */
const triesMax = 12;

const statesPerTimeCheck = 256;

/** With more pairs of transitions that share a place, lists of them would take too much time and memory. */
const pairsMax = 5e6;

/** An upper bound on the pairs of transitions in which one takes tokens from a place that the other also uses. */
const sharingPairs = (net: Incidence): number => {
  // The consumers of place `p` are listed from `start[p]` up to `start[p + 1]`.
  const { start } = transitionsByPlace(net, net.inputs);
  const consumerCountOf = (place: number): number => (start[place + 1] as number) - (start[place] as number);
  let pairs = 0;
  for (const place of net.inputs.place) pairs += consumerCountOf(place);
  for (const place of net.outputs.place) pairs += consumerCountOf(place);
  return pairs;
};

const placesOf = ({ start, place }: Arcs, transition: number): Int32Array =>
  place.subarray(start[transition], start[transition + 1]);

const tokenChangeOf = ({ inputs, outputs }: Incidence, transition: number, place: number): number => {
  const weightIn = ({ start, place: places, weight }: Arcs): number => {
    for (let at = start[transition] as number; at < (start[transition + 1] as number); at += 1) {
      if (places[at] === place) return weight[at] as number;
    }
    return 0;
  };
  return weightIn(outputs) - weightIn(inputs);
};

/** What must be in a stubborn set with a transition. */
interface Dependencies {
  /** By transition: those that it can disable, or that can disable it. */
  readonly conflicts: readonly Int32Array[];
  /** By place: the transitions that increase its token count. */
  readonly producers: readonly Int32Array[];
}

const dependenciesOf = (net: Incidence): Dependencies => {
  /** By place: the transitions that require its tokens, even if they put them back. */
  const needing: number[][] = Array.from({ length: net.placeCount }, () => []);
  /** By place: the transitions that leave it with fewer tokens. */
  const taking: number[][] = Array.from({ length: net.placeCount }, () => []);
  const producers: number[][] = Array.from({ length: net.placeCount }, () => []);
  const { inputs, outputs, transitionCount } = net;
  for (let transition = 0; transition < transitionCount; transition += 1) {
    for (const place of placesOf(inputs, transition)) {
      needing[place]?.push(transition);
      if (tokenChangeOf(net, transition, place) < 0) taking[place]?.push(transition);
    }
    for (const place of placesOf(outputs, transition)) {
      if (tokenChangeOf(net, transition, place) > 0) producers[place]?.push(transition);
    }
  }
  const conflicts = Array.from({ length: transitionCount }, (_, transition) => {
    const found = new Set<number>();
    for (const place of placesOf(inputs, transition)) {
      // Two transitions that need the same place conflict if at least one of them leaves it with fewer tokens.
      const others = tokenChangeOf(net, transition, place) < 0 ? needing[place] : taking[place];
      for (const other of others ?? []) if (other !== transition) found.add(other);
    }
    return Int32Array.from(found);
  });
  return { conflicts, producers: producers.map((list) => Int32Array.from(list)) };
};

class StubbornSets {
  readonly #net: Incidence;
  readonly #dependencies: Dependencies;
  /** By transition: the number of the last set that it was in. Each set gets a new number, so this array is never cleared. */
  readonly #memberOf: Int32Array;
  /** The members of the set that is being built, which also serve as its work queue. */
  readonly #members: Int32Array;
  #setNumber = 0;

  constructor(net: Incidence) {
    this.#net = net;
    this.#dependencies = dependenciesOf(net);
    this.#memberOf = new Int32Array(net.transitionCount);
    this.#members = new Int32Array(net.transitionCount);
  }

  /** The enabled transitions of a stubborn set; empty only if no transition is enabled at all. */
  transitionsToFire(marking: Marking): number[] {
    let best: number[] | undefined;
    let tries = 0;
    for (let first = 0; first < this.#net.transitionCount && tries < triesMax; first += 1) {
      if (!isEnabled(this.#net, marking, first)) continue;
      tries += 1;
      const found = this.#closureOf(first, marking, best?.length ?? Infinity);
      if (found !== undefined) best = found;
      if (best?.length === 1) break;
    }
    return best ?? [];
  }

  /** Builds the stubborn set that contains `first`, and returns its enabled transitions. Gives up once it has `countToBeat` of them. */
  #closureOf(first: number, marking: Marking, countToBeat: number): number[] | undefined {
    const members = this.#members;
    this.#setNumber += 1;
    const setNumber = this.#setNumber;
    let size = 0;
    const add = (transition: number): void => {
      if (this.#memberOf[transition] === setNumber) return;
      this.#memberOf[transition] = setNumber;
      members[size] = transition;
      size += 1;
    };
    add(first);
    const enabled: number[] = [];
    for (let at = 0; at < size; at += 1) {
      const transition = members[at] as number;
      if (isEnabled(this.#net, marking, transition)) {
        enabled.push(transition);
        if (enabled.length >= countToBeat) return undefined;
        for (const other of this.#dependencies.conflicts[transition] ?? []) add(other);
      } else {
        for (const producer of this.#cheapestEnablers(transition, marking, setNumber)) add(producer);
      }
    }
    return enabled;
  }

  /** The producers of one input place that lacks tokens. Picks the place that adds the fewest new transitions to the set. */
  #cheapestEnablers(transition: number, marking: Marking, setNumber: number): Int32Array {
    const { start, place, weight } = this.#net.inputs;
    let enablers: Int32Array = new Int32Array(0);
    let fewest = Infinity;
    for (let at = start[transition] as number; at < (start[transition + 1] as number); at += 1) {
      const inputPlace = place[at] as number;
      const hasEnoughTokens = (marking[inputPlace] as number) >= (weight[at] as number);
      if (hasEnoughTokens) continue;
      const producers = this.#dependencies.producers[inputPlace] as Int32Array;
      let added = 0;
      for (const producer of producers) if (this.#memberOf[producer] !== setNumber) added += 1;
      if (added >= fewest) continue;
      fewest = added;
      enablers = producers;
    }
    return enablers;
  }
}

export interface DeadlockSearchOptions {
  readonly memoryBytes: number;
  readonly isTimeOver: () => boolean;
  /** The final marking, which does not count as a deadlock. */
  readonly end?: Marking;
}

export const searchDeadlock = (net: Incidence, options: DeadlockSearchOptions): DeadlockSearch => {
  const { isTimeOver, end } = options;
  if (sharingPairs(net) > pairsMax) return { kind: 'undecided' };
  const isEnd = (marking: Marking): boolean =>
    end?.every((tokens, place) => tokens === marking[place]) === true;
  // Try a cheap greedy search first.
  const greedyTrace = findDeadlockGreedily(net, isTimeOver, (marking) => !isEnd(marking));
  if (greedyTrace !== undefined) return { kind: 'deadlock', trace: greedyTrace };
  // Visited markings are stored packed, with a bit field for each place. That needs a small enough bound on each place's tokens.
  const layout = layoutFor(placeBounds(net, isTimeOver));
  if (layout === undefined) return { kind: 'undecided' };
  return searchDepthFirst(net, layout, isEnd, options);
};

/** Keeps a single marking: it fires a transition to go deeper, and undoes that firing to backtrack. */
const searchDepthFirst = (
  net: Incidence,
  layout: PackedLayout,
  isEnd: (marking: Marking) => boolean,
  { memoryBytes, isTimeOver }: DeadlockSearchOptions,
): DeadlockSearch => {
  const table = new MarkingTable(layout.words, memoryBytes);
  const packed = new Int32Array(layout.words);
  const stubborn = new StubbornSets(net);
  const marking = net.initial.slice();
  /** Records the current marking as visited, and returns whether it is new. */
  const addIfNew = (): boolean => {
    pack(layout, marking, packed, 0);
    const countBefore = table.count;
    table.grow(1);
    table.add(packed, 0, table.slotOf(packed, 0));
    return table.count > countBefore;
  };
  const isDeadlock = (enabled: readonly number[]): boolean => enabled.length === 0 && !isEnd(marking);

  addIfNew();
  const trace: number[] = [];
  /** The stack of a depth-first search: for each marking on the trace, the transitions that remain to be tried. */
  const untried = [stubborn.transitionsToFire(marking)];
  if (isDeadlock(untried[0] ?? [])) return { kind: 'deadlock', trace };
  for (;;) {
    const untriedHere = untried.at(-1);
    if (untriedHere === undefined) return { kind: 'none' };
    const transition = untriedHere.pop();
    if (transition === undefined) {
      // Everything has been tried in this marking, so backtrack.
      untried.pop();
      const last = trace.pop();
      if (last !== undefined) unfire(net, marking, last);
      continue;
    }
    fireChecked(net, marking, transition);
    if (!addIfNew()) {
      unfire(net, marking, transition);
      continue;
    }
    trace.push(transition);
    const next = stubborn.transitionsToFire(marking);
    if (isDeadlock(next)) return { kind: 'deadlock', trace };
    untried.push(next);
    if (table.isFull || (table.count % statesPerTimeCheck === 0 && isTimeOver()))
      return { kind: 'undecided' };
  }
};
