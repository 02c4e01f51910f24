/**
 * A net as typed arrays: what all analyses work on. Places and transitions are numbers, in the order in which the net lists
 * them, so that a net of a million transitions costs no object for each.
 */
import { NetError, tokensMax } from './net.ts';
import type { Net } from './net.ts';

/** The arcs of all transitions on one side: those of transition `t` are at `start[t]` up to, not including, `start[t + 1]`. */
export interface Arcs {
  readonly start: Int32Array;
  readonly place: Int32Array;
  readonly weight: Int32Array;
}

export interface Incidence {
  readonly placeCount: number;
  readonly transitionCount: number;
  /** The initial marking: tokens by place. */
  readonly initial: Int32Array;
  /** What a transition needs and takes. */
  readonly inputs: Arcs;
  /** What a transition gives. */
  readonly outputs: Arcs;
  /** Each transition's priority. Absent if the net has no priorities. */
  readonly priorities?: Int32Array;
}

type ArcList = readonly (readonly [place: number, weight: number])[];

/** One transition as lists of [place, weight]. */
export interface TransitionArcs {
  readonly inputs: ArcList;
  readonly outputs: ArcList;
}

const arcsOf = (lists: readonly ArcList[]): Arcs => {
  const size = lists.reduce((sum, list) => sum + list.length, 0);
  const arcs = {
    start: new Int32Array(lists.length + 1),
    place: new Int32Array(size),
    weight: new Int32Array(size),
  };
  let at = 0;
  for (const [transition, list] of lists.entries()) {
    for (const [place, weight] of list) {
      arcs.place[at] = place;
      arcs.weight[at] = weight;
      at += 1;
    }
    arcs.start[transition + 1] = at;
  }
  return arcs;
};

export const incidenceOf = (
  initial: readonly number[],
  transitions: readonly TransitionArcs[],
): Incidence => ({
  placeCount: initial.length,
  transitionCount: transitions.length,
  initial: Int32Array.from(initial),
  inputs: arcsOf(transitions.map(({ inputs }) => inputs)),
  outputs: arcsOf(transitions.map(({ outputs }) => outputs)),
});

const arcListOf = ({ start, place, weight }: Arcs, transition: number): ArcList => {
  const list: [place: number, weight: number][] = [];
  const end = start[transition + 1] ?? 0;
  for (let at = start[transition] ?? 0; at < end; at += 1) list.push([place[at] ?? 0, weight[at] ?? 0]);
  return list;
};

/** The opposite of `incidenceOf`: for analyses that rewrite transitions. */
export const transitionsOf = ({ inputs, outputs, transitionCount }: Incidence): TransitionArcs[] =>
  Array.from({ length: transitionCount }, (_, transition) => ({
    inputs: arcListOf(inputs, transition),
    outputs: arcListOf(outputs, transition),
  }));

/** The transitions that have an arc with each place: those of place `p` are at `start[p]` up to, not including, `start[p + 1]`. */
export interface TransitionsByPlace {
  readonly start: Int32Array;
  readonly transition: Int32Array;
}

export const transitionsByPlace = (
  { placeCount, transitionCount }: Incidence,
  arcs: Arcs,
): TransitionsByPlace => {
  // A counting sort: count each place's arcs, turn the counts into offsets, and then fill in the transitions.
  const start = new Int32Array(placeCount + 1);
  for (const place of arcs.place) start[place + 1] = (start[place + 1] as number) + 1;
  for (let place = 0; place < placeCount; place += 1)
    start[place + 1] = (start[place + 1] as number) + (start[place] as number);
  const nextFree = start.slice();
  const transition = new Int32Array(arcs.place.length);
  for (let transitionIndex = 0; transitionIndex < transitionCount; transitionIndex += 1) {
    const end = arcs.start[transitionIndex + 1] as number;
    for (let at = arcs.start[transitionIndex] as number; at < end; at += 1) {
      const place = arcs.place[at] as number;
      transition[nextFree[place] as number] = transitionIndex;
      nextFree[place] = (nextFree[place] as number) + 1;
    }
  }
  return { start, transition };
};

/** Several arcs between the same two nodes count as one with the sum of their weights. */
const addWeight = (weights: Map<number, number>, place: number, weight: number, arc: string): void => {
  const sum = (weights.get(place) ?? 0) + weight;
  if (sum > tokensMax) throw new NetError(`arc ${arc} has a weight of ${sum}: the limit is ${tokensMax}`);
  weights.set(place, sum);
};

export const incidenceOfNet = (net: Net): Incidence => {
  const places = new Map(net.places.map(({ id }, index) => [id, index]));
  const weights = net.transitions.map(({ id }) => ({
    id,
    inputs: new Map<number, number>(),
    outputs: new Map<number, number>(),
  }));
  const transitions = new Map(weights.map((transition) => [transition.id, transition]));
  for (const { id, source, target, weight } of net.arcs) {
    const fromPlace = places.get(source);
    const toTransition = transitions.get(target);
    const fromTransition = transitions.get(source);
    const toPlace = places.get(target);
    if (fromPlace !== undefined && toTransition !== undefined)
      addWeight(toTransition.inputs, fromPlace, weight, id);
    else if (fromTransition !== undefined && toPlace !== undefined)
      addWeight(fromTransition.outputs, toPlace, weight, id);
    else
      throw new NetError(`arc ${id} goes from ${source} to ${target}: it must join a place and a transition`);
  }
  const incidence = incidenceOf(
    net.places.map(({ tokens }) => tokens),
    weights.map(({ inputs, outputs }) => ({ inputs: [...inputs], outputs: [...outputs] })),
  );
  return net.transitions.some(({ priority }) => priority !== undefined)
    ? { ...incidence, priorities: Int32Array.from(net.transitions, ({ priority = 0 }) => priority) }
    : incidence;
};
