/**
 * All markings that a net can reach, breadth first: the state space. Its shortest traces need no memory: markings are numbered
 * in the order of their discovery, and of those from which one is reached in a single step the first in that order is the one
 * that discovered it.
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

/** Asked once for so many markings, since a clock costs more than a marking. */
const statesPerLookMax = 4096;

/** In a large net it is asked sooner: one marking can cost a copy of all its words for each transition. */
const wordsPerLook = 2 ** 22;

export interface StateSpaceOptions {
  /** By place: how many tokens its field has to hold. */
  readonly tokensMax: Int32Array;
  /** No place can ever have more: the search need not look out for it. */
  readonly isProven: boolean;
  readonly memoryBytes: number;
  readonly isTimeOver: () => boolean;
  /** The marking in which the net has done its work: nothing is enabled there, and it is no deadlock. */
  readonly end?: Marking;
}

export class StateSpace {
  /** By transition: 1 if it is enabled in a marking that was found. */
  readonly fired: Uint8Array;
  /** The first marking in which nothing is enabled, without `end`; -1: none was found. */
  deadlock = -1;
  /** The number of `end`; -1: it was not found. */
  end = -1;

  readonly #net: Incidence;
  readonly #layout: PackedLayout;
  readonly #table: MarkingTable;
  readonly #moves: PackedMoves;
  readonly #isTimeOver: () => boolean;
  readonly #end: Marking | undefined;
  #backwards: PackedMoves | undefined;
  #next = 0;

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
    this.#end = options.end;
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
    const { words, word, shift, mask } = this.#layout;
    const { states } = this.#table;
    let most = 0;
    for (let place = 0; place < word.length; place += 1) {
      const at = word[place] as number;
      for (let state = 0; state < this.count; state += 1) {
        const field = states[state * words + at] as number;
        const tokens = (field >>> (shift[place] as number)) & (mask[place] as number);
        if (tokens > most) most = tokens;
      }
    }
    return most;
  }

  explore(): Exploration {
    const { transitions, markings } = this.#moves;
    const { words } = this.#layout;
    const slots = new Int32Array(this.#net.transitionCount);
    const statesPerLook = Math.min(statesPerLookMax, Math.ceil(wordsPerLook / markings.length));
    const { fired } = this;
    const table = this.#table;
    for (; this.#next < table.count; this.#next += 1) {
      const state = this.#next;
      if (state % statesPerLook === 0 && this.#isTimeOver()) return { kind: 'time' };
      if (table.isFull) return { kind: 'memory' };
      const count = this.#moves.from(table.states, state * words);
      if (this.#moves.overflow >= 0) return { kind: 'overflow', place: this.#moves.overflow, state };
      if (count === 0) this.#stuck(state);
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

  #stuck(state: number): void {
    const marking = this.#end && this.marking(state);
    if (marking !== undefined && this.#end?.every((tokens, place) => marking[place] === tokens) === true)
      this.end = state;
    else if (this.deadlock < 0) this.deadlock = state;
  }

  /** A shortest trace from the initial marking. */
  traceTo(state: number): number[] {
    const trace: number[] = [];
    for (let at = state; at !== 0;) {
      let transition = -1;
      let before = at;
      this.#eachBefore(at, (found, by) => {
        if (found >= before) return;
        before = found;
        transition = by;
      });
      trace.push(transition);
      at = before;
    }
    return trace.reverse();
  }

  /** By state: 1 if one of these can be reached from it. */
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
      this.#eachBefore(queue[at] as number, (found) => {
        if (reaches[found] === 1) return;
        reaches[found] = 1;
        queue[end] = found;
        end += 1;
      });
    }
    return reaches;
  }

  /** Every state from which this one is reached in a single step. */
  #eachBefore(state: number, visit: (before: number, transition: number) => void): void {
    this.#backwards ??= new PackedMoves(reversed(this.#net), this.#layout);
    const moves = this.#backwards;
    const { words } = this.#layout;
    // A marking with more tokens than the fields hold is none that was found, so it may be left out.
    const count = moves.from(this.#table.states, state * words);
    for (let index = 0; index < count; index += 1) {
      const before = this.#table.find(moves.markings, index * words);
      const transition = moves.transitions[index] as number;
      if (before >= 0 && this.#isAllowed(before, transition)) visit(before, transition);
    }
  }

  /** Whether no transition with a higher priority goes first. */
  #isAllowed(state: number, transition: number): boolean {
    if (this.#net.priorities === undefined) return true;
    const count = this.#moves.from(this.#table.states, state * this.#layout.words);
    return this.#moves.transitions.subarray(0, count).includes(transition);
  }
}
