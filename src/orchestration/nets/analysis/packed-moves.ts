/**
 * Computes all successors of a Petri net's marking (the token counts of its places) or, on the reversed net, all predecessors. A move is an
 * enabled transition with the marking that it leads to.
 *
 * A marking is packed into `layout.words` 32-bit words: place `p` has `(marking[word[p]] >>> shift[p]) & mask[p]` tokens. Arcs, and the
 * tables below, are parallel flat arrays: the entries of transition `t` are at the indexes from `start[t]` up to `start[t + 1]`.
 */
import type { Arcs, Incidence } from '../incidence.ts';
import type { PackedLayout } from './packed-layout.ts';

/** The net with every arc reversed. Priorities are dropped, because they do not apply backwards. */
export const reversed = (net: Incidence): Incidence => {
  const { priorities: _, ...plain } = net;
  return { ...plain, inputs: net.outputs, outputs: net.inputs };
};

/** By place: how many tokens a transition adds, minus those that it removes. */
type TokenChanges = ReadonlyMap<number, number>;

const tokenChangesOf = ({ inputs, outputs }: Incidence, transition: number): TokenChanges => {
  const changes = new Map<number, number>();
  const addAll = ({ start, place, weight }: Arcs, sign: number): void => {
    for (let at = start[transition] as number; at < (start[transition + 1] as number); at += 1) {
      const index = place[at] as number;
      changes.set(index, (changes.get(index) ?? 0) + sign * (weight[at] as number));
    }
  };
  addAll(inputs, -1);
  addAll(outputs, 1);
  return changes;
};

/**
 * What each transition adds to the words of a marking. One addition updates all fields of a word, because no field carries into its
 * neighbour. For example, moving a token from the field at bit 0 to the field at bit 4 adds -1 + 16 = 15.
 */
interface WordDeltas {
  readonly start: Int32Array;
  readonly word: Int32Array;
  readonly delta: Int32Array;
}

const wordDeltasOf = (net: Incidence, layout: PackedLayout): WordDeltas => {
  const start = new Int32Array(net.transitionCount + 1);
  const words: number[] = [];
  const deltas: number[] = [];
  for (let transition = 0; transition < net.transitionCount; transition += 1) {
    const deltaByWord = new Map<number, number>();
    for (const [place, change] of tokenChangesOf(net, transition)) {
      const word = layout.word[place] as number;
      const shiftedChange = change * 2 ** (layout.shift[place] as number);
      deltaByWord.set(word, (deltaByWord.get(word) ?? 0) + shiftedChange);
    }
    for (const [word, delta] of deltaByWord) {
      words.push(word);
      deltas.push(delta);
    }
    start[transition + 1] = deltas.length;
  }
  return { start, word: Int32Array.from(words), delta: Int32Array.from(deltas) };
};

/** The places that each transition adds tokens to, and the most tokens that each may hold beforehand without overflowing its field. */
interface OverflowLimits {
  readonly start: Int32Array;
  readonly place: Int32Array;
  readonly tokensMax: Int32Array;
}

const overflowLimitsOf = (net: Incidence, layout: PackedLayout): OverflowLimits => {
  const start = new Int32Array(net.transitionCount + 1);
  const places: number[] = [];
  const tokensMax: number[] = [];
  for (let transition = 0; transition < net.transitionCount; transition += 1) {
    for (const [place, change] of tokenChangesOf(net, transition)) {
      if (change <= 0) continue;
      const fieldCapacity = layout.mask[place] as number;
      places.push(place);
      tokensMax.push(fieldCapacity - change);
    }
    start[transition + 1] = places.length;
  }
  return { start, place: Int32Array.from(places), tokensMax: Int32Array.from(tokensMax) };
};

const noPlace = -1;

export class PackedMoves {
  /** The results of `computeFrom`: the enabled transitions, and their successor markings, concatenated. */
  readonly transitions: Int32Array;
  readonly markings: Int32Array;
  /** If `computeFrom` omitted a move because a place would get more tokens than its field holds: that place. */
  overflowedPlace: number = noPlace;

  readonly #layout: PackedLayout;
  readonly #transitionCount: number;
  readonly #inputs: Arcs;
  readonly #priorities: Int32Array | undefined;
  readonly #wordDeltas: WordDeltas;
  readonly #overflowLimits: OverflowLimits | undefined;

  /** `cannotOverflow`: it is proven that no place ever has more tokens than its field holds, so the check is skipped. */
  constructor(net: Incidence, layout: PackedLayout, cannotOverflow = false) {
    const { transitionCount } = net;
    this.#layout = layout;
    this.#transitionCount = transitionCount;
    this.#inputs = net.inputs;
    this.#priorities = net.priorities;
    this.transitions = new Int32Array(transitionCount);
    this.markings = new Int32Array(transitionCount * layout.words);
    this.#wordDeltas = wordDeltasOf(net, layout);
    this.#overflowLimits = cannotOverflow ? undefined : overflowLimitsOf(net, layout);
  }

  /**
   * Computes the moves from the marking at `offset` in `source`, and returns their number. If the net has priorities, only the enabled
   * transitions with the highest one fire.
   */
  computeFrom(source: Int32Array, offset: number): number {
    const { start: inputStart, place: inputPlace, weight: inputWeight } = this.#inputs;
    const { word, shift, mask } = this.#layout;
    const priorities = this.#priorities;
    this.overflowedPlace = noPlace;
    let moveCount = 0;
    let highestPriority = 0;
    nextTransition: for (let transition = 0; transition < this.#transitionCount; transition += 1) {
      // Skip the transition unless all its input places have enough tokens.
      const inputEnd = inputStart[transition + 1] as number;
      for (let arc = inputStart[transition] as number; arc < inputEnd; arc += 1) {
        const place = inputPlace[arc] as number;
        const packedWord = source[offset + (word[place] as number)] as number;
        const tokens = (packedWord >>> (shift[place] as number)) & (mask[place] as number);
        if (tokens < (inputWeight[arc] as number)) continue nextTransition;
      }
      if (priorities !== undefined) {
        const priority = priorities[transition] as number;
        if (priority < highestPriority) continue;
        if (priority > highestPriority) {
          // Discard the moves found so far, which have a lower priority.
          highestPriority = priority;
          moveCount = 0;
          this.overflowedPlace = noPlace;
        }
      }
      const overflowingPlace = this.#findOverflowingPlace(transition, source, offset);
      if (overflowingPlace !== noPlace) {
        this.overflowedPlace = overflowingPlace;
        continue;
      }
      this.#storeMove(moveCount, transition, source, offset);
      moveCount += 1;
    }
    return moveCount;
  }

  #findOverflowingPlace(transition: number, source: Int32Array, offset: number): number {
    const limits = this.#overflowLimits;
    if (limits === undefined) return noPlace;
    const { word, shift, mask } = this.#layout;
    const end = limits.start[transition + 1] as number;
    for (let at = limits.start[transition] as number; at < end; at += 1) {
      const place = limits.place[at] as number;
      const packedWord = source[offset + (word[place] as number)] as number;
      const tokens = (packedWord >>> (shift[place] as number)) & (mask[place] as number);
      if (tokens > (limits.tokensMax[at] as number)) return place;
    }
    return noPlace;
  }

  /** Fires the transition: copies the source marking into the results, and adds the transition's deltas to the copy. */
  #storeMove(moveIndex: number, transition: number, source: Int32Array, offset: number): void {
    const { markings } = this;
    const { start, word, delta } = this.#wordDeltas;
    const wordCount = this.#layout.words;
    const copyOffset = moveIndex * wordCount;
    for (let index = 0; index < wordCount; index += 1)
      markings[copyOffset + index] = source[offset + index] as number;
    const end = start[transition + 1] as number;
    for (let at = start[transition] as number; at < end; at += 1) {
      const index = copyOffset + (word[at] as number);
      markings[index] = (markings[index] as number) + (delta[at] as number);
    }
    this.transitions[moveIndex] = transition;
  }
}
