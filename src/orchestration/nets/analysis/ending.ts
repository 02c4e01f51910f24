/**
 * Two proofs about a Petri net that do not enumerate its states: that every run (firing sequence from the initial marking) is finite, and
 * that each transition can fire. A workflow net with both properties is sound, provided that a run can stop only in the final marking.
 *
 * Places and transitions are numbered. A place's producers are the transitions that add tokens to it, and its consumers remove tokens.
 */
import { transitionsOf } from '../incidence.ts';
import type { Incidence } from '../incidence.ts';
import { playOut } from '../play-out.ts';

interface TokenFlow {
  readonly producerCountByPlace: Int32Array;
  readonly consumersByPlace: readonly (readonly number[])[];
  /** The places to which each transition adds tokens. */
  readonly fedPlacesByTransition: readonly (readonly number[])[];
}

/** Only the balance matters: a transition that takes a token and puts it back is neither a producer nor a consumer. */
const tokenFlowOf = (net: Incidence): TokenFlow => {
  const producerCountByPlace = new Int32Array(net.placeCount);
  const consumersByPlace: number[][] = Array.from({ length: net.placeCount }, () => []);
  const fedPlacesByTransition: number[][] = Array.from({ length: net.transitionCount }, () => []);
  for (const [transition, { inputs, outputs }] of transitionsOf(net).entries()) {
    const balanceByPlace = new Map(outputs);
    for (const [place, weight] of inputs)
      balanceByPlace.set(place, (balanceByPlace.get(place) ?? 0) - weight);
    for (const [place, balance] of balanceByPlace) {
      if (balance < 0) {
        consumersByPlace[place]?.push(transition);
      } else if (balance > 0) {
        fedPlacesByTransition[transition]?.push(place);
        producerCountByPlace[place] = (producerCountByPlace[place] ?? 0) + 1;
      }
    }
  }
  return { producerCountByPlace, consumersByPlace, fedPlacesByTransition };
};

/**
 * Whether every firing sequence is provably finite. A place without producers gets finitely many tokens, so its consumers fire finitely
 * often. The same then holds for the places that only those transitions feed, and so on.
 */
export const provablyTerminates = (net: Incidence): boolean => {
  const { producerCountByPlace, consumersByPlace, fedPlacesByTransition } = tokenFlowOf(net);
  /** By place: how many of its producers are not yet proven to fire finitely often. */
  const unprovenProducers = producerCountByPlace.slice();
  const finitePlaces = [...unprovenProducers.keys()].filter((place) => unprovenProducers[place] === 0);
  const firesFinitely = new Uint8Array(net.transitionCount);
  // `finitePlaces` is a work queue: the loop also visits the places that it appends.
  for (const place of finitePlaces) {
    for (const transition of consumersByPlace[place] ?? []) {
      if (firesFinitely[transition] === 1) continue;
      firesFinitely[transition] = 1;
      for (const fedPlace of fedPlacesByTransition[transition] ?? []) {
        unprovenProducers[fedPlace] = (unprovenProducers[fedPlace] ?? 0) - 1;
        if (unprovenProducers[fedPlace] === 0) finitePlaces.push(fedPlace);
      }
    }
  }
  return firesFinitely.every((flag) => flag === 1);
};

/**
 * By transition: 1 if a run was found in which it fires. Each run prefers the transitions that have fired least, to cover all choices
 * quickly. All runs of the net must be finite.
 */
export const firedInRuns = (net: Incidence, isTimeOver: () => boolean): Uint8Array => {
  const firingCounts = new Int32Array(net.transitionCount);
  const countOf = (transition: number): number => firingCounts[transition] ?? 0;
  const chooseAndCount = (enabled: ReadonlySet<number>): number | undefined => {
    let leastFired: number | undefined;
    for (const transition of enabled)
      if (leastFired === undefined || countOf(transition) < countOf(leastFired)) leastFired = transition;
    if (leastFired !== undefined) firingCounts[leastFired] = countOf(leastFired) + 1;
    return leastFired;
  };
  // The number of runs is limited, because some transitions may be unable to fire.
  for (let run = 0; run <= net.transitionCount; run += 1) {
    const haveAllFired = !firingCounts.includes(0);
    if (haveAllFired || isTimeOver()) break;
    playOut(net, chooseAndCount);
  }
  return Uint8Array.from(firingCounts, (count) => Math.min(count, 1));
};
