/**
 * Nets in which no transition can ever disable another one, such as plans without choices. All of their longest runs fire the
 * same transitions equally often and end in the same marking, so that a single run answers every question, in linear time.
 */
import { transitionsByPlace } from '../incidence.ts';
import type { Arcs, Incidence, TransitionsByPlace } from '../incidence.ts';
import { fireChecked, isEnabled } from '../token-game.ts';
import type { Marking } from '../token-game.ts';

export interface ConflictFreeRun {
  readonly trace: readonly number[];
  readonly marking: Marking;
}

/** A longer run probably loops, and is left to the other analyses. */
const stepsPerTransitionMax = 4;

/** Arcs are stored in flat arrays: those of transition `t` are at the indexes from `start[t]` up to `start[t + 1]`. */
const forEachArc = (arcs: Arcs, transition: number, visit: (place: number, weight: number) => void): void => {
  const end = arcs.start[transition + 1] as number;
  for (let arc = arcs.start[transition] as number; arc < end; arc += 1)
    visit(arcs.place[arc] as number, arcs.weight[arc] as number);
};

/** The transitions that take tokens from the place. They are stored like arcs, but by place. */
const consumersOf = ({ start, transition }: TransitionsByPlace, place: number): Int32Array =>
  transition.subarray(start[place], start[place + 1]);

const hasSeveralConsumers = ({ start }: TransitionsByPlace, place: number): boolean =>
  (start[place + 1] as number) - (start[place] as number) > 1;

/** Whether one transition can disable another: it removes tokens from a shared input place without putting them back. */
const hasChoice = (net: Incidence, consumers: TransitionsByPlace): boolean => {
  /** By place: the tokens that the current transition puts there. Cleared after each transition. */
  const produced = new Int32Array(net.placeCount);
  for (let transition = 0; transition < net.transitionCount; transition += 1) {
    forEachArc(net.outputs, transition, (place, weight) => {
      produced[place] = weight;
    });
    let drainedSharedPlaces = 0;
    forEachArc(net.inputs, transition, (place, consumed) => {
      if (hasSeveralConsumers(consumers, place) && consumed > (produced[place] as number))
        drainedSharedPlaces += 1;
    });
    if (drainedSharedPlaces > 0) return true;
    forEachArc(net.outputs, transition, (place) => {
      produced[place] = 0;
    });
  }
  return false;
};

/** Runs the net until nothing is enabled. Undefined if the net has choices, or the run is too long. */
export const conflictFreeRun = (net: Incidence): ConflictFreeRun | undefined => {
  const consumers = transitionsByPlace(net, net.inputs);
  if (hasChoice(net, consumers)) return undefined;
  const marking = net.initial.slice();
  const trace: number[] = [];
  /** The transitions that may be enabled. */
  const candidates = Array.from({ length: net.transitionCount }, (_, transition) => transition);
  const addConsumersToCandidates = (place: number): void => {
    for (const consumer of consumersOf(consumers, place)) candidates.push(consumer);
  };
  const stepsMax = stepsPerTransitionMax * net.transitionCount;
  for (let next = candidates.pop(); next !== undefined; next = candidates.pop()) {
    while (isEnabled(net, marking, next)) {
      if (trace.length > stepsMax) return undefined;
      fireChecked(net, marking, next);
      trace.push(next);
      // The new tokens may enable the consumers of the output places.
      forEachArc(net.outputs, next, addConsumersToCandidates);
    }
  }
  return { trace, marking };
};
