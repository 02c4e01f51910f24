/**
 * Makes a net smaller and keeps what matters for deadlocks: the smaller net can get stuck exactly if the original can. Each
 * transition that is left says which original ones it stands for, in the order in which they fire.
 *
 * A place's producers are the transitions that add tokens to it, and its consumers those that take them.
 *
 * The rules are those of Berthelot and Murata. They are applied until none fits:
 * - a place that never keeps a transition from firing is removed;
 * - of two transitions with the same effect, the one that needs more tokens is removed;
 * - if B can always fire directly after A, they are merged into one transition AB ("post-agglomeration");
 * - if A does nothing but supply a token to B, A can be delayed until B fires, and they are merged too ("pre-agglomeration").
 */
import { incidenceOf, transitionsOf } from '../incidence.ts';
import type { Incidence } from '../incidence.ts';
import { countedTokensMax, TooManyTokens } from '../net.ts';

/** Arc weights by place. */
type Weights = Map<number, number>;

/** A transition of the reduced net. `steps` are the original transitions that it stands for. */
interface MergedTransition {
  readonly inputs: Weights;
  readonly outputs: Weights;
  readonly steps: readonly number[];
}

export interface ReducedNet {
  readonly net: Incidence;
  /** By transition of the reduced net: the original ones that it stands for. */
  readonly steps: readonly (readonly number[])[];
  /** The original transitions that fire first. The reduced net's initial marking includes their effect. */
  readonly initialFirings: readonly number[];
  /** Some transition is enabled in every reachable marking, so there is no deadlock. */
  readonly isNeverStuck: boolean;
}

/** Rounds over all places; each makes the net smaller, so that few are needed. */
const roundsMax = 50;

/** A merge makes one transition for each pair of a producer and a consumer. It may increase their number only up to this many. */
const mergedMax = 8;

/** How many transitions with the same effect are compared with each other. */
const comparedMax = 8;

/** The most original transitions that one merged transition may stand for, because each merge copies that list. */
const stepsMax = 10_000;

/** The transition takes exactly one token from the place, and adds none. */
const takesOneToken = ({ inputs, outputs }: MergedTransition, place: number): boolean =>
  inputs.get(place) === 1 && !outputs.has(place);

/** The transition adds exactly one token to the place, and takes none. */
const addsOneToken = ({ inputs, outputs }: MergedTransition, place: number): boolean =>
  outputs.get(place) === 1 && !inputs.has(place);

class Reduction {
  readonly #tokens: number[];
  readonly #isPlaceRemoved: boolean[];
  #transitions: MergedTransition[];
  #initialFirings: number[] = [];
  /** Transitions that were merged in this round. They stay in `#transitions` until the round ends. */
  readonly #removedTransitions = new Set<MergedTransition>();
  /** The index: each place's producers and consumers. */
  #producers: Set<MergedTransition>[] = [];
  #consumers: Set<MergedTransition>[] = [];

  constructor(net: Incidence) {
    this.#tokens = [...net.initial];
    this.#isPlaceRemoved = this.#tokens.map(() => false);
    this.#transitions = transitionsOf(net).map(({ inputs, outputs }, original) => ({
      inputs: new Map(inputs),
      outputs: new Map(outputs),
      steps: [original],
    }));
    this.#rebuildIndex();
  }

  run(): ReducedNet {
    for (let round = 0; round < roundsMax; round += 1) {
      const hasChanged = this.#reduceOnce();
      if (!hasChanged) break;
    }
    return this.#result();
  }

  /** Tries every rule. Like the method for each rule, it returns whether the net has changed. */
  #reduceOnce(): boolean {
    let hasChanged = this.#dropRedundantTransitions();
    this.#rebuildIndex();
    for (let place = 0; place < this.#tokens.length; place += 1) {
      if (this.#isPlaceRemoved[place] === true) continue;
      if (this.#dropPlace(place) || this.#postAgglomerate(place) || this.#preAgglomerate(place))
        hasChanged = true;
    }
    this.#transitions = this.#transitions.filter((transition) => !this.#removedTransitions.has(transition));
    this.#removedTransitions.clear();
    return hasChanged;
  }

  #rebuildIndex(): void {
    this.#producers = this.#tokens.map(() => new Set());
    this.#consumers = this.#tokens.map(() => new Set());
    for (const transition of this.#transitions) this.#addToIndex(transition);
  }

  #addToIndex(transition: MergedTransition): void {
    for (const place of transition.inputs.keys()) this.#consumers[place]?.add(transition);
    for (const place of transition.outputs.keys()) this.#producers[place]?.add(transition);
  }

  #remove(transition: MergedTransition): void {
    this.#removedTransitions.add(transition);
    for (const place of transition.inputs.keys()) this.#consumers[place]?.delete(transition);
    for (const place of transition.outputs.keys()) this.#producers[place]?.delete(transition);
  }

  /** Removes each transition that has the same effect as another one which needs no more tokens. */
  #dropRedundantTransitions(): boolean {
    const byEffect = new Map<string, MergedTransition[]>();
    const kept: MergedTransition[] = [];
    // Those with fewer inputs first: only they can make others superfluous.
    const byInputCount = this.#transitions.toSorted((one, other) => one.inputs.size - other.inputs.size);
    for (const transition of byInputCount) {
      const effect = effectKey(transition);
      const alike = byEffect.get(effect) ?? [];
      // Stop comparing once many transitions have this effect, which would take quadratic time. Keeping a redundant one is harmless.
      if (alike.length < comparedMax && alike.some((other) => needsNoMore(other, transition))) continue;
      alike.push(transition);
      byEffect.set(effect, alike);
      kept.push(transition);
    }
    const changed = kept.length < this.#transitions.length;
    this.#transitions = kept;
    return changed;
  }

  /** Removes the place if it never blocks a consumer: it starts with enough tokens for each, and each puts back what it takes. */
  #dropPlace(place: number): boolean {
    let neededTokens = 0;
    for (const transition of this.#consumers[place] ?? []) {
      const weight = transition.inputs.get(place) ?? 0;
      if ((transition.outputs.get(place) ?? 0) < weight) return false;
      neededTokens = Math.max(neededTokens, weight);
    }
    if (neededTokens > (this.#tokens[place] ?? 0)) return false;
    for (const transition of this.#consumers[place] ?? []) transition.inputs.delete(place);
    for (const transition of this.#producers[place] ?? []) transition.outputs.delete(place);
    this.#isPlaceRemoved[place] = true;
    return true;
  }

  /** Post-agglomeration: if the place's consumers need nothing else, they can fire directly after a producer, and are merged with it. */
  #postAgglomerate(place: number): boolean {
    const producers = [...(this.#producers[place] ?? [])];
    const consumers = [...(this.#consumers[place] ?? [])];
    if (consumers.length === 0 || producers.length === 0) return false;
    if (!consumers.every((consumer) => consumer.inputs.size === 1 && takesOneToken(consumer, place)))
      return false;
    if (!producers.every((producer) => addsOneToken(producer, place))) return false;
    if (!isWorthMerging(producers, consumers)) return false;
    const initialTokens = this.#tokens[place] ?? 0;
    if (initialTokens > 0) {
      // The place will be removed, so its tokens must be consumed first. With several consumers, that would decide a choice among them.
      const consumer = consumers.length === 1 ? consumers[0] : undefined;
      if (consumer === undefined || initialTokens * consumer.steps.length > stepsMax) return false;
      this.#consumeInitialTokens(place, consumer);
    }
    this.#mergeAcross(place, producers, consumers);
    return true;
  }

  /** Empties the place by firing its consumer in advance, once for each token. */
  #consumeInitialTokens(place: number, consumer: MergedTransition): void {
    const tokens = this.#tokens[place] ?? 0;
    for (let count = 0; count < tokens; count += 1)
      this.#initialFirings = [...this.#initialFirings, ...consumer.steps];
    for (const [to, weight] of consumer.outputs) this.#tokens[to] = (this.#tokens[to] ?? 0) + tokens * weight;
    this.#tokens[place] = 0;
  }

  /**
   * Pre-agglomeration: if the place's only producer has no other output and shares no input, it can wait until its token is needed, and is
   * merged with each consumer.
   */
  #preAgglomerate(place: number): boolean {
    const producers = [...(this.#producers[place] ?? [])];
    const consumers = [...(this.#consumers[place] ?? [])];
    const [producer] = producers;
    if (producer === undefined || producers.length > 1 || consumers.length === 0) return false;
    if ((this.#tokens[place] ?? 0) > 0) return false;
    // A producer without inputs can always fire. Delaying it could add a deadlock.
    if (producer.inputs.size === 0) return false;
    const feedsOnlyThisPlace = producer.outputs.size === 1 && addsOneToken(producer, place);
    if (!feedsOnlyThisPlace) return false;
    const sharesAnInput = [...producer.inputs.keys()].some((input) => this.#consumers[input]?.size !== 1);
    if (sharesAnInput) return false;
    if (!consumers.every((consumer) => takesOneToken(consumer, place))) return false;
    if (!isWorthMerging(producers, consumers)) return false;
    this.#mergeAcross(place, producers, consumers);
    return true;
  }

  /** Removes the place, and replaces its transitions with one for each pair of a producer and a consumer. */
  #mergeAcross(
    place: number,
    producers: readonly MergedTransition[],
    consumers: readonly MergedTransition[],
  ): void {
    for (const transition of [...producers, ...consumers]) this.#remove(transition);
    for (const producer of producers) {
      for (const consumer of consumers) {
        const transition = mergeInSequence(producer, consumer, place);
        this.#transitions.push(transition);
        this.#addToIndex(transition);
      }
    }
    this.#isPlaceRemoved[place] = true;
  }

  #result(): ReducedNet {
    const kept = [...this.#tokens.keys()].filter((place) => this.#isPlaceRemoved[place] !== true);
    const newPlaceNumbers = new Map(kept.map((place, index) => [place, index]));
    const renumberedArcs = (weights: Weights) =>
      [...weights].map(([place, weight]): [number, number] => [
        newPlaceNumbers.get(place) ?? 0,
        checkedCount(weight),
      ]);
    return {
      net: incidenceOf(
        kept.map((place) => checkedCount(this.#tokens[place] ?? 0)),
        this.#transitions.map(({ inputs, outputs }) => ({
          inputs: renumberedArcs(inputs),
          outputs: renumberedArcs(outputs),
        })),
      ),
      steps: this.#transitions.map(({ steps }) => steps),
      initialFirings: this.#initialFirings,
      isNeverStuck: this.#transitions.some(({ inputs }) => inputs.size === 0),
    };
  }
}

/** Throws if a count does not fit the net's arrays, which can happen because merging adds up weights. */
const checkedCount = (tokens: number): number => {
  if (tokens > countedTokensMax) throw new TooManyTokens();
  return tokens;
};

const isWorthMerging = (
  producers: readonly MergedTransition[],
  consumers: readonly MergedTransition[],
): boolean => {
  const merged = producers.length * consumers.length;
  if (merged > Math.max(mergedMax, producers.length + consumers.length)) return false;
  if (producers.some((transition) => consumers.includes(transition))) return false;
  const longest = (transitions: readonly MergedTransition[]): number =>
    Math.max(...transitions.map(({ steps }) => steps.length));
  return longest(producers) + longest(consumers) <= stepsMax;
};

const addWeight = (weights: Weights, place: number, weight: number): void => {
  weights.set(place, (weights.get(place) ?? 0) + weight);
};

/** Merges two transitions that fire in sequence. Tokens that the producer passes to the consumer cancel out. */
const mergeInSequence = (
  producer: MergedTransition,
  consumer: MergedTransition,
  place: number,
): MergedTransition => {
  const inputs = new Map(producer.inputs);
  const outputs = new Map(producer.outputs);
  // The consumer takes what it can from the producer's outputs. Any shortfall becomes an input of the merged transition.
  for (const [input, needed] of consumer.inputs) {
    const supplied = Math.min(outputs.get(input) ?? 0, needed);
    addWeight(outputs, input, -supplied);
    if (supplied < needed) addWeight(inputs, input, needed - supplied);
  }
  for (const [output, weight] of outputs) if (weight === 0) outputs.delete(output);
  for (const [output, weight] of consumer.outputs) addWeight(outputs, output, weight);
  outputs.delete(place);
  return { inputs, outputs, steps: [...producer.steps, ...consumer.steps] };
};

/** The transition's net change of each place. '2,-1 5,1' means that place 2 loses a token and place 5 gains one. */
const effectKey = ({ inputs, outputs }: MergedTransition): string => {
  const effects: [number, number][] = [];
  for (const place of new Set([...inputs.keys(), ...outputs.keys()])) {
    const effect = (outputs.get(place) ?? 0) - (inputs.get(place) ?? 0);
    if (effect !== 0) effects.push([place, effect]);
  }
  return effects.sort(([one], [other]) => one - other).join(' ');
};

const needsNoMore = (one: MergedTransition, than: MergedTransition): boolean =>
  [...one.inputs].every(([place, weight]) => weight <= (than.inputs.get(place) ?? 0));

export const reduceNet = (net: Incidence): ReducedNet => new Reduction(net).run();
