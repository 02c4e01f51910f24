/**
 * Explores all reachable markings of a Petri net, breadth first. A state is a marking's number, in the order of discovery.
 *
 * Markings are stored packed: each takes `words` 32-bit words, with a bit field for each place. A move is an enabled transition together
 * with the marking that it leads to.
 */
import type { Incidence } from '../incidence.ts';
import type { Marking } from '../token-game.ts';
import { MarkingTable } from './marking-table.ts';
import { layoutFor, pack, unpack } from './packed-layout.ts';
import type { PackedLayout } from './packed-layout.ts';
import { PackedMoves, reversed } from './packed-moves.ts';

export type Exploration =
  /** Every reachable marking was found. */
  | { readonly kind: 'complete' }
  /** In this marking a transition gives a place more tokens than the caller said it can have. */
  | { readonly kind: 'overflow'; readonly place: number; readonly state: number }
  | { readonly kind: 'time' }
  | { readonly kind: 'memory' };

/** The time limit is checked once per this many markings, since reading a clock costs more than visiting a marking. */
const statesPerTimeCheckMax = 4096;

/** A large net checks the time more often: one marking can cost a copy of all its words for each transition. */
const wordsPerTimeCheck = 2 ** 22;

export interface StateSpaceOptions {
  /** By place: how many tokens its field has to hold. */
  readonly tokensMax: Int32Array;
  /** Whether `tokensMax` is a proven bound, so that overflow checks can be skipped. */
  readonly isProven: boolean;
  readonly memoryBytes: number;
  readonly isTimeOver: () => boolean;
  /** The final marking, which does not count as a deadlock. */
  readonly end?: Marking;
}

export class StateSpace {
  /** By transition: 1 if it is enabled in a marking that was found. */
  readonly fired: Uint8Array;
  /** The first state other than `finalState` in which nothing is enabled, or -1. */
  deadlockState = -1;
  /** The state of the final marking, or -1 if it was not reached. */
  finalState = -1;

  readonly #net: Incidence;
  readonly #layout: PackedLayout;
  /** A hash set of the markings found. Its array `states` holds them back to back, so a state's offset is `state * words`. */
  readonly #table: MarkingTable;
  /** `computeFrom` writes one marking's moves into the reused arrays `transitions` and `markings`, and returns their number. */
  readonly #moves: PackedMoves;
  readonly #isTimeOver: () => boolean;
  readonly #finalMarking: Marking | undefined;
  #backwardMoves: PackedMoves | undefined;
  #nextState = 0;

  /** undefined: a place needs more tokens than a word can count. */
  static of(net: Incidence, options: StateSpaceOptions): StateSpace | undefined {
    const layout = layoutFor(options.tokensMax);
    return layout && new StateSpace(net, layout, options);
  }

  private constructor(net: Incidence, layout: PackedLayout, options: StateSpaceOptions) {
    this.#net = net;
    this.#layout = layout;
    this.#moves = new PackedMoves(net, layout, options.isProven);
    this.#table = new MarkingTable(layout.words, options.memoryBytes);
    this.#isTimeOver = options.isTimeOver;
    this.#finalMarking = options.end;
    this.fired = new Uint8Array(net.transitionCount);
    const initial = new Int32Array(layout.words);
    pack(layout, net.initial, initial, 0);
    this.#table.add(initial, 0, this.#table.slotOf(initial, 0));
  }

  /** How many markings were found. */
  get count(): number {
    return this.#table.count;
  }

  marking(state: number): Marking {
    return unpack(this.#layout, this.#table.states, state * this.#layout.words);
  }

  /** The most tokens that any place has in any of the markings. */
  mostTokens(): number {
    const { words, word: wordByPlace, shift, mask } = this.#layout;
    const { states } = this.#table;
    let most = 0;
    for (let place = 0; place < wordByPlace.length; place += 1) {
      const wordIndex = wordByPlace[place] as number;
      for (let state = 0; state < this.count; state += 1) {
        const word = states[state * words + wordIndex] as number;
        const tokens = (word >>> (shift[place] as number)) & (mask[place] as number);
        if (tokens > most) most = tokens;
      }
    }
    return most;
  }

  explore(): Exploration {
    const { transitions, markings } = this.#moves;
    const { words } = this.#layout;
    const slots = new Int32Array(this.#net.transitionCount);
    const wordsPerState = this.#net.transitionCount * words;
    const statesPerTimeCheck = Math.min(statesPerTimeCheckMax, Math.ceil(wordsPerTimeCheck / wordsPerState));
    const { fired } = this;
    const table = this.#table;
    // The table is also the queue of the search: the states from `#nextState` on have been found, but not visited.
    for (; this.#nextState < table.count; this.#nextState += 1) {
      const state = this.#nextState;
      if (state % statesPerTimeCheck === 0 && this.#isTimeOver()) return { kind: 'time' };
      if (table.isFull) return { kind: 'memory' };
      const count = this.#moves.computeFrom(table.states, state * words);
      if (this.#moves.overflowedPlace >= 0)
        return { kind: 'overflow', place: this.#moves.overflowedPlace, state };
      if (count === 0) this.#recordDeadState(state);
      // Hash all successors first, so that their slots in the table can be prefetched together, and then add them.
      table.grow(count);
      for (let index = 0; index < count; index += 1) slots[index] = table.slotOf(markings, index * words);
      table.prefetch(slots, count);
      for (let index = 0; index < count; index += 1) {
        fired[transitions[index] as number] = 1;
        table.add(markings, index * words, slots[index] as number);
      }
    }
    return { kind: 'complete' };
  }

  /** Records a state in which nothing is enabled. */
  #recordDeadState(state: number): void {
    if (this.#isFinal(state)) this.finalState = state;
    else if (this.deadlockState < 0) this.deadlockState = state;
  }

  #isFinal(state: number): boolean {
    if (this.#finalMarking === undefined) return false;
    const marking = this.marking(state);
    return this.#finalMarking.every((tokens, place) => marking[place] === tokens);
  }

  /**
   * A shortest trace from the initial marking, which is state 0. It walks backwards, and needs no stored parent pointers: a state was
   * discovered from its lowest-numbered predecessor.
   */
  traceTo(state: number): number[] {
    const trace: number[] = [];
    let current = state;
    while (current !== 0) {
      let parent = current;
      let transitionFromParent = -1;
      this.#forEachPredecessor(current, (predecessor, transition) => {
        if (predecessor >= parent) return;
        parent = predecessor;
        transitionFromParent = transition;
      });
      trace.push(transitionFromParent);
      current = parent;
    }
    return trace.reverse();
  }

  /** By state: 1 if one of the target states can be reached from it. */
  canReach(targets: Iterable<number>): Uint8Array {
    const reaches = new Uint8Array(this.count);
    const queue = new Int32Array(this.count);
    let end = 0;
    for (const target of targets) {
      reaches[target] = 1;
      queue[end] = target;
      end += 1;
    }
    for (let at = 0; at < end; at += 1) {
      this.#forEachPredecessor(queue[at] as number, (predecessor) => {
        if (reaches[predecessor] === 1) return;
        reaches[predecessor] = 1;
        queue[end] = predecessor;
        end += 1;
      });
    }
    return reaches;
  }

  /** Every state from which this one is reached in a single step. */
  #forEachPredecessor(state: number, visit: (before: number, transition: number) => void): void {
    this.#backwardMoves ??= new PackedMoves(reversed(this.#net), this.#layout);
    const moves = this.#backwardMoves;
    const { words } = this.#layout;
    // Overflows can be ignored here: a predecessor that does not fit the fields cannot be in the table.
    const count = moves.computeFrom(this.#table.states, state * words);
    for (let index = 0; index < count; index += 1) {
      const before = this.#table.find(moves.markings, index * words);
      const transition = moves.transitions[index] as number;
      if (before >= 0 && this.#prioritiesAllow(before, transition)) visit(before, transition);
    }
  }

  /** False if a transition with a higher priority is enabled in the state. The forward moves already take that into account. */
  #prioritiesAllow(state: number, transition: number): boolean {
    if (this.#net.priorities === undefined) return true;
    const count = this.#moves.computeFrom(this.#table.states, state * this.#layout.words);
    return this.#moves.transitions.subarray(0, count).includes(transition);
  }
}
