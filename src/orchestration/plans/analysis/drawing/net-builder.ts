/**
 * Builds a Petri net from transitions, and from facts that some transitions establish and others read.
 *
 * A reader is a named group of transitions that branches on facts, such as those that start or skip one step.
 */
import type { Net, NetArc } from '../../../nets/index.ts';
import { silentEvent, type Event } from './events.ts';

/**
 * A value that is determined once during a run, such as whether a step succeeded. Each reader has one place per possible value,
 * and consumes the token that it gets there. So every reader reads the fact once, and no token is left over.
 *
 * Example: a fact with the values `yes` and `no` and two readers has four places. Establishing `yes` puts a token into both `yes` places.
 */
export class Fact {
  readonly id: string;
  /** The label of each possible value. */
  readonly labels: ReadonlyMap<string, string>;
  readonly readers = new Set<string>();
  /** All readers take their tokens from the same places. Each must also read another fact, so that it cannot take two. */
  readonly #isPooled: boolean;

  constructor(id: string, labelByValue: Readonly<Record<string, string>>, isPooled: boolean) {
    this.id = id;
    this.#isPooled = isPooled;
    this.labels = new Map(Object.entries(labelByValue));
  }

  get values(): readonly string[] {
    return [...this.labels.keys()];
  }

  get isRead(): boolean {
    return this.readers.size > 0;
  }

  /** The output of a transition that establishes this value. */
  output(value: string): FactOutput {
    return { fact: this, value };
  }

  placeFor(reader: string, value: string): string {
    return this.#isPooled ? `${this.id}/${value}` : `${this.id}/${value} for ${reader}`;
  }
}

interface FactOutput {
  readonly fact: Fact;
  readonly value: string;
}

/** A place and how many tokens. */
export type Tokens = readonly [place: string, count: number];

export type Output = Tokens | FactOutput;

export interface PlannedTransition {
  readonly id: string;
  readonly name: string;
  readonly event: Event;
  readonly inputs: readonly Tokens[];
  readonly outputs: readonly Output[];
  /** Tokens that must be present, but are not consumed. */
  readonly needs?: readonly Tokens[];
}

/** Establishing a fact gives a token to each of its readers. Call this only after all readers have been added. */
const tokensOf = (output: Output): readonly Tokens[] => {
  if (!('fact' in output)) return [output];
  const { fact, value } = output;
  return [...fact.readers].map((reader) => [fact.placeFor(reader, value), 1]);
};

/** Adds up the tokens of each place. Places with none are omitted. */
const weightsByPlace = (tokens: readonly Tokens[]): ReadonlyMap<string, number> => {
  const weights = new Map<string, number>();
  for (const [place, count] of tokens) if (count > 0) weights.set(place, (weights.get(place) ?? 0) + count);
  return weights;
};

const arcBetween = (source: string, target: string, weight: number): NetArc => ({
  id: `${source} to ${target}`,
  source,
  target,
  weight,
});

export interface PlanNet {
  readonly net: Net;
  /** What each transition stands for, in the order of the net. */
  readonly events: readonly Event[];
  /** By the id of a place or transition: the step that it belongs to. '' for those of the plan as a whole. */
  readonly steps: ReadonlyMap<string, string>;
}

/** The Cartesian product: `[[a, b], [c]]` gives `[[a, c], [b, c]]`. */
const combinations = <T>(lists: readonly (readonly T[])[]): readonly (readonly T[])[] => {
  let product: readonly (readonly T[])[] = [[]];
  for (const list of lists)
    product = product.flatMap((prefix) => list.map((element) => [...prefix, element]));
  return product;
};

export class NetBuilder {
  /** The step whose part of the net is being made. '' for what belongs to the plan as a whole. */
  currentStep = '';
  readonly #placeLabels = new Map<string, string>();
  readonly #transitions: PlannedTransition[] = [];
  readonly #stepByElementId = new Map<string, string>();

  /** Declares a place with the label `name`, and returns its id. */
  place(id: string, name: string): string {
    this.#placeLabels.set(id, name);
    this.#assignToStep(id);
    return id;
  }

  #assignToStep(id: string): void {
    if (!this.#stepByElementId.has(id)) this.#stepByElementId.set(id, this.currentStep);
  }

  fact(id: string, labelByValue: Readonly<Record<string, string>>, { isPooled = false } = {}): Fact {
    return new Fact(id, labelByValue, isPooled);
  }

  addTransition(transition: PlannedTransition): void {
    this.#transitions.push(transition);
    this.#assignToStep(transition.id);
  }

  /**
   * Makes `reader` a reader of the facts. `transitionsFor` is called for each combination of their values, in the order of `facts`. The
   * transitions that it returns are added with the tokens of those values as further inputs.
   */
  branchOnFacts(
    reader: string,
    facts: readonly Fact[],
    transitionsFor: (...values: readonly string[]) => readonly PlannedTransition[],
  ): void {
    // A fact that is listed twice still has only one value and one token.
    const distinctFacts = [...new Set(facts)];
    for (const fact of distinctFacts) {
      fact.readers.add(reader);
      for (const [value, name] of fact.labels) this.place(fact.placeFor(reader, value), name);
    }
    for (const values of combinations(distinctFacts.map((fact) => fact.values))) {
      const valueOf = (fact: Fact): string => values[distinctFacts.indexOf(fact)] ?? '';
      const factTokens = distinctFacts.map((fact): Tokens => [fact.placeFor(reader, valueOf(fact)), 1]);
      for (const planned of transitionsFor(...facts.map(valueOf)))
        this.addTransition({ ...planned, inputs: [...factTokens, ...planned.inputs] });
    }
  }

  /** Derives a fact from others. `valueOf` returns undefined for impossible combinations. */
  derive(
    fact: Fact,
    from: readonly Fact[],
    valueOf: (...values: readonly string[]) => string | undefined,
  ): Fact {
    this.branchOnFacts(fact.id, from, (...values) => {
      const value = valueOf(...values);
      if (value === undefined) return [];
      return [
        {
          id: [fact.id, 'because', ...values].join('/'),
          name: fact.labels.get(value) ?? value,
          event: silentEvent,
          inputs: [],
          outputs: [fact.output(value)],
        },
      ];
    });
    return fact;
  }

  /** `start` gets the only token. Places without arcs are omitted. */
  build(id: string, start: string): PlanNet {
    const arcs: NetArc[] = [];
    const connectedPlaces = new Set([start]);
    for (const { id: transition, inputs, outputs, needs = [] } of this.#transitions) {
      // The transition takes the tokens of `needs`, and puts them back.
      const consumed = weightsByPlace([...inputs, ...needs]);
      const produced = weightsByPlace([...outputs.flatMap(tokensOf), ...needs]);
      for (const [place, weight] of consumed) arcs.push(arcBetween(place, transition, weight));
      for (const [place, weight] of produced) arcs.push(arcBetween(transition, place, weight));
      for (const place of [...consumed.keys(), ...produced.keys()]) connectedPlaces.add(place);
    }
    const places = [...this.#placeLabels]
      .filter(([place]) => connectedPlaces.has(place))
      .map(([place, name]) => ({ id: place, name, tokens: place === start ? 1 : 0 }));
    const transitions = this.#transitions.map(({ id: transition, name }) => ({ id: transition, name }));
    return {
      net: { id, name: id, places, transitions, arcs },
      events: this.#transitions.map(({ event }) => event),
      steps: this.#stepByElementId,
    };
  }
}
