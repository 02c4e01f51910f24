/**
 * A greedy search for a nearby deadlock: always fires the transition that leaves the fewest enabled. Failure proves nothing, but
 * it finds the deadlock of 200 dining philosophers in 200 steps, where a full search faces 2^200 markings.
 */
import type { Arcs, Incidence } from '../incidence.ts';
import { enabledTransitions, fireChecked, isEnabled, unfire } from '../token-game.ts';
import type { Marking } from '../token-game.ts';

/** The number of attempts. Each breaks ties between transitions differently. */
const walksMax = 4;

/** A walk is abandoned after this many steps for each transition of the net. */
const stepsPerTransitionMax = 2;

/** The places that a transition's input or output arcs connect it to. The arcs of all transitions share flat arrays. */
const placesOf = ({ start, place }: Arcs, transition: number): Int32Array =>
  place.subarray(start[transition], start[transition + 1]);

/** For each transition: the transitions that it can enable or disable, because it changes the tokens in their input places. */
const affectedTransitions = (net: Incidence): readonly (readonly number[])[] => {
  const consumersByPlace: number[][] = Array.from({ length: net.placeCount }, () => []);
  const { inputs, outputs, transitionCount } = net;
  for (let transition = 0; transition < transitionCount; transition += 1) {
    for (const place of placesOf(inputs, transition)) consumersByPlace[place]?.push(transition);
  }
  return Array.from({ length: transitionCount }, (_, transition) => {
    const affected = new Set<number>();
    for (const place of [...placesOf(inputs, transition), ...placesOf(outputs, transition)]) {
      for (const consumer of consumersByPlace[place] ?? []) affected.add(consumer);
    }
    return [...affected];
  });
};

/** How firing the transition would change the number of enabled transitions. */
const changeInEnabled = (
  net: Incidence,
  marking: Marking,
  transition: number,
  affected: readonly number[],
): number => {
  let change = 0;
  for (const other of affected) if (isEnabled(net, marking, other)) change -= 1;
  fireChecked(net, marking, transition);
  for (const other of affected) if (isEnabled(net, marking, other)) change += 1;
  unfire(net, marking, transition);
  return change;
};

/** Scans all transitions, starting at `offset` and wrapping around, and returns the first one with the lowest score. */
const lowestScoring = (
  transitions: readonly number[],
  offset: number,
  scoreOf: (transition: number) => number,
): number => {
  let best = -1;
  let lowestScore = Infinity;
  for (let index = 0; index < transitions.length; index += 1) {
    const transition = transitions[(offset + index) % transitions.length] as number;
    const score = scoreOf(transition);
    if (score >= lowestScore) continue;
    lowestScore = score;
    best = transition;
  }
  return best;
};

/** The firing sequence to a marking in which nothing is enabled, or undefined. `isDeadlock` rules out the net's proper final marking. */
export const findDeadlockGreedily = (
  net: Incidence,
  isTimeOver: () => boolean,
  isDeadlock: (marking: Marking) => boolean,
): readonly number[] | undefined => {
  const affected = affectedTransitions(net);
  for (let walk = 0; walk < walksMax; walk += 1) {
    const marking = net.initial.slice();
    const trace: number[] = [];
    while (trace.length <= stepsPerTransitionMax * net.transitionCount && !isTimeOver()) {
      const enabled = enabledTransitions(net, marking);
      if (enabled.length === 0) {
        if (isDeadlock(marking)) return trace;
        break;
      }
      // Each walk scans from different offsets, and so breaks ties differently.
      const scanOffset = walk * trace.length;
      const best = lowestScoring(enabled, scanOffset, (transition) =>
        changeInEnabled(net, marking, transition, affected[transition] ?? []),
      );
      fireChecked(net, marking, best);
      trace.push(best);
    }
  }
  return undefined;
};
