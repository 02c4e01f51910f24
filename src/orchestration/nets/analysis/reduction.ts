/**
 * Makes a net smaller and keeps what matters for deadlocks: the smaller net can get stuck exactly if the original can. Each
 * transition that is left says which original ones it stands for, in the order in which they fire.
 *
 * The rules are those of Berthelot and Murata. They are applied until none fits:
 * - a place that never keeps a transition from firing goes;
 * - of two transitions with the same effect, the one that needs more goes;
 * - a transition after which another one can always follow becomes one with it ("post-agglomeration");
 * - a transition that only prepares another one waits until that fires ("pre-agglomeration").
 */
import { incidenceOf, transitionsOf } from '../incidence.ts';
import type { Incidence } from '../incidence.ts';
import { countedTokensMax, TooManyTokens } from '../net.ts';

type Weights = Map<number, number>;

interface Part {
  readonly inputs: Weights;
  readonly outputs: Weights;
  readonly steps: readonly number[];
}

export interface ReducedNet {
  readonly net: Incidence;
  /** By transition of the reduced net: the original ones that it stands for. */
  readonly steps: readonly (readonly number[])[];
  /** Fired before anything else: their effect is in the initial marking. */
  readonly before: readonly number[];
  /** Some transition is enabled in every reachable marking, so there is no deadlock. */
  readonly isNeverStuck: boolean;
}

/** Rounds over all places; each makes the net smaller, so that few are needed. */
const roundsMax = 50;

/** Merging transitions of a place with many producers and consumers would make more of them, not fewer. */
const mergedMax = 8;

/** A chain of very many steps in one transition would be copied again and again. */
const stepsMax = 10_000;

class Reduction {
  readonly #tokens: number[];
  readonly #removed: boolean[];
  #parts: Part[];
  #before: number[] = [];
  #producers: Set<Part>[] = [];
  #consumers: Set<Part>[] = [];

  constructor(net: Incidence) {
    this.#tokens = [...net.initial];
    this.#removed = this.#tokens.map(() => false);
    this.#parts = transitionsOf(net).map(({ inputs, outputs }, transition) => ({
      inputs: new Map(inputs),
      outputs: new Map(outputs),
      steps: [transition],
    }));
    this.#index();
  }

  run(): ReducedNet {
    for (let round = 0, changed = true; changed && round < roundsMax; round += 1) {
      changed = false;
      if (this.#dropParts()) changed = true;
      this.#index();
      for (let place = 0; place < this.#tokens.length; place += 1) {
        if (this.#removed[place] === true) continue;
        if (this.#dropPlace(place) || this.#mergeAfter(place) || this.#mergeBefore(place)) changed = true;
      }
      this.#parts = this.#parts.filter((part) => !this.#gone.has(part));
      this.#gone.clear();
    }
    return this.#result();
  }

  readonly #gone = new Set<Part>();

  #index(): void {
    this.#producers = this.#tokens.map(() => new Set());
    this.#consumers = this.#tokens.map(() => new Set());
    for (const part of this.#parts) this.#add(part);
  }

  #add(part: Part): void {
    for (const place of part.inputs.keys()) this.#consumers[place]?.add(part);
    for (const place of part.outputs.keys()) this.#producers[place]?.add(part);
  }

  #remove(part: Part): void {
    this.#gone.add(part);
    for (const place of part.inputs.keys()) this.#consumers[place]?.delete(part);
    for (const place of part.outputs.keys()) this.#producers[place]?.delete(part);
  }

  /** Transitions with the same effect as another one that needs no more than they do. */
  #dropParts(): boolean {
    const byEffect = new Map<string, Part[]>();
    const kept: Part[] = [];
    // Those with fewer inputs first: only they can make others superfluous.
    for (const part of [...this.#parts].sort((one, other) => one.inputs.size - other.inputs.size)) {
      const effect = effectName(part);
      const alike = byEffect.get(effect) ?? [];
      if (alike.length < mergedMax && alike.some((other) => needsNoMore(other, part))) continue;
      alike.push(part);
      byEffect.set(effect, alike);
      kept.push(part);
    }
    const changed = kept.length < this.#parts.length;
    this.#parts = kept;
    return changed;
  }

  /** The place always has enough for every transition that needs it, or no transition needs it. */
  #dropPlace(place: number): boolean {
    let needed = 0;
    for (const part of this.#consumers[place] ?? []) {
      const weight = part.inputs.get(place) ?? 0;
      if ((part.outputs.get(place) ?? 0) < weight) return false;
      needed = Math.max(needed, weight);
    }
    if (needed > (this.#tokens[place] ?? 0)) return false;
    for (const part of this.#consumers[place] ?? []) part.inputs.delete(place);
    for (const part of this.#producers[place] ?? []) part.outputs.delete(place);
    this.#removed[place] = true;
    return true;
  }

  /**
   * Whoever takes from this place needs nothing else. So it is never empty in vain, and each token can be taken at once by
   * whoever takes it in the end.
   */
  #mergeAfter(place: number): boolean {
    const producers = [...(this.#producers[place] ?? [])];
    const consumers = [...(this.#consumers[place] ?? [])];
    if (consumers.length === 0 || producers.length === 0) return false;
    if (
      consumers.some(
        ({ inputs, outputs }) => inputs.size > 1 || inputs.get(place) !== 1 || outputs.has(place),
      )
    )
      return false;
    if (producers.some(({ inputs, outputs }) => outputs.get(place) !== 1 || inputs.has(place))) return false;
    if (!isWorthMerging(producers, consumers)) return false;
    if (!this.#takeInitialTokens(place, consumers)) return false;
    this.#replace(place, producers, consumers);
    return true;
  }

  /** Tokens that are there from the beginning are taken before everything else, which needs a single consumer. */
  #takeInitialTokens(place: number, consumers: readonly Part[]): boolean {
    const tokens = this.#tokens[place] ?? 0;
    const [only] = consumers;
    if (tokens === 0 || only === undefined) return true;
    if (consumers.length > 1 || tokens * only.steps.length > stepsMax) return false;
    for (let count = 0; count < tokens; count += 1) this.#before = [...this.#before, ...only.steps];
    for (const [to, weight] of only.outputs) this.#tokens[to] = (this.#tokens[to] ?? 0) + tokens * weight;
    this.#tokens[place] = 0;
    return true;
  }

  /**
   * The only transition that gives to this place gives nothing else, and nobody else wants what it takes. So it may as well
   * wait until its token is needed.
   */
  #mergeBefore(place: number): boolean {
    const producers = [...(this.#producers[place] ?? [])];
    const consumers = [...(this.#consumers[place] ?? [])];
    const [producer] = producers;
    if (producer === undefined || producers.length > 1 || consumers.length === 0) return false;
    if ((this.#tokens[place] ?? 0) > 0 || producer.inputs.size === 0) return false;
    if (producer.outputs.size > 1 || producer.outputs.get(place) !== 1 || producer.inputs.has(place))
      return false;
    if ([...producer.inputs.keys()].some((needed) => this.#consumers[needed]?.size !== 1)) return false;
    if (consumers.some(({ inputs, outputs }) => inputs.get(place) !== 1 || outputs.has(place))) return false;
    if (!isWorthMerging(producers, consumers)) return false;
    this.#replace(place, producers, consumers);
    return true;
  }

  #replace(place: number, producers: readonly Part[], consumers: readonly Part[]): void {
    for (const part of [...producers, ...consumers]) this.#remove(part);
    for (const producer of producers) {
      for (const consumer of consumers) {
        const part = inOneStep(producer, consumer, place);
        this.#parts.push(part);
        this.#add(part);
      }
    }
    this.#removed[place] = true;
  }

  #result(): ReducedNet {
    const kept = [...this.#tokens.keys()].filter((place) => this.#removed[place] !== true);
    const numbers = new Map(kept.map((place, index) => [place, index]));
    const listOf = (weights: Weights) =>
      [...weights].map(([place, weight]): [number, number] => [numbers.get(place) ?? 0, counted(weight)]);
    return {
      net: incidenceOf(
        kept.map((place) => counted(this.#tokens[place] ?? 0)),
        this.#parts.map(({ inputs, outputs }) => ({ inputs: listOf(inputs), outputs: listOf(outputs) })),
      ),
      steps: this.#parts.map(({ steps }) => steps),
      before: this.#before,
      isNeverStuck: this.#parts.some(({ inputs }) => inputs.size === 0),
    };
  }
}

/** Merged transitions have the sums of their weights, which a net's arrays may be unable to hold. */
const counted = (tokens: number): number => {
  if (tokens > countedTokensMax) throw new TooManyTokens();
  return tokens;
};

const isWorthMerging = (producers: readonly Part[], consumers: readonly Part[]): boolean => {
  const merged = producers.length * consumers.length;
  if (merged > Math.max(mergedMax, producers.length + consumers.length)) return false;
  if (producers.some((part) => consumers.includes(part))) return false;
  const longest = (parts: readonly Part[]): number => Math.max(...parts.map(({ steps }) => steps.length));
  return longest(producers) + longest(consumers) <= stepsMax;
};

const sumOf = (one: Weights, other: Weights, without: number): Weights => {
  const sum = new Map(one);
  for (const [place, weight] of other) sum.set(place, (sum.get(place) ?? 0) + weight);
  sum.delete(without);
  return sum;
};

/** The consumer directly after the producer. What the one gives and the other takes need not be there before. */
const inOneStep = (producer: Part, consumer: Part, place: number): Part => {
  const given = new Map(producer.outputs);
  const inputs = new Map(producer.inputs);
  for (const [needed, weight] of consumer.inputs) {
    const left = (given.get(needed) ?? 0) - weight;
    if (left >= 0) given.set(needed, left);
    else {
      given.delete(needed);
      inputs.set(needed, (inputs.get(needed) ?? 0) - left);
    }
  }
  for (const [left, weight] of given) if (weight === 0) given.delete(left);
  return {
    inputs,
    outputs: sumOf(given, consumer.outputs, place),
    steps: [...producer.steps, ...consumer.steps],
  };
};

const effectName = ({ inputs, outputs }: Part): string => {
  const effects: [number, number][] = [];
  for (const place of new Set([...inputs.keys(), ...outputs.keys()])) {
    const effect = (outputs.get(place) ?? 0) - (inputs.get(place) ?? 0);
    if (effect !== 0) effects.push([place, effect]);
  }
  return effects.sort(([one], [other]) => one - other).join(' ');
};

const needsNoMore = (one: Part, than: Part): boolean =>
  [...one.inputs].every(([place, weight]) => weight <= (than.inputs.get(place) ?? 0));

export const reduced = (net: Incidence): ReducedNet => new Reduction(net).run();
