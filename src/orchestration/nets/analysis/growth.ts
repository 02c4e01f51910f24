/**
 * Looks for unbounded growth: a trace that reaches a marking which strictly covers an earlier one. The transitions between the
 * two can then repeat indefinitely.
 */
import { enabledTransitions, fireChecked } from '../token-game.ts';
import type { Marking } from '../token-game.ts';
import type { Arcs, Incidence } from '../incidence.ts';

export interface Growth {
  readonly trace: readonly number[];
  /** The part of the trace from this index on can repeat forever. */
  readonly repeatsFrom: number;
}

/** The search's budget, in comparisons of token counts: about a third of a second. */
const comparisonsMax = 1e8;

/** Deeper traces are cut off: others may grow sooner. */
const depthMax = 2000;

/** Whether `marking` has at least as many tokens as `than` in every place, and more in some. */
export const strictlyCovers = (marking: Marking, than: Marking): boolean => {
  let more = false;
  for (let place = 0; place < marking.length; place += 1) {
    const difference = (marking[place] as number) - (than[place] as number);
    if (difference < 0) return false;
    if (difference > 0) more = true;
  }
  return more;
};

/** The index of the first marking on the path that `last` strictly covers, or -1. */
export const indexOfCoveredMarking = (path: readonly Marking[], last: Marking): number =>
  path.findIndex((passed) => strictlyCovers(last, passed));

interface SearchFrame {
  readonly marking: Marking;
  readonly untried: number[];
}

/** The total weight of one transition's arcs, which are at the indexes from `start[transition]` up to `start[transition + 1]`. */
const totalWeight = ({ start, weight }: Arcs, transition: number): number => {
  const end = start[transition + 1] as number;
  let total = 0;
  for (let at = start[transition] as number; at < end; at += 1) total += weight[at] as number;
  return total;
};

/** Each transition's effect on the total number of tokens. */
const gains = ({ inputs, outputs, transitionCount }: Incidence): Int32Array => {
  const gain = new Int32Array(transitionCount);
  for (let transition = 0; transition < transitionCount; transition += 1)
    gain[transition] = totalWeight(outputs, transition) - totalWeight(inputs, transition);
  return gain;
};

/** A depth-first search for growth. Undefined if none was found, which does not prove the net bounded. */
export const findGrowth = (net: Incidence, isTimeOver: () => boolean): Growth | undefined => {
  const gain = gains(net);
  // In ascending order of gain, so that `pop` first tries the transition that adds the most tokens.
  const untriedIn = (marking: Marking): number[] =>
    enabledTransitions(net, marking).sort((one, other) => (gain[one] as number) - (gain[other] as number));
  const seen = new Set([net.initial.join()]);
  const stack: SearchFrame[] = [{ marking: net.initial, untried: untriedIn(net.initial) }];
  const trace: number[] = [];
  let comparisons = 0;
  for (;;) {
    const frame = stack.at(-1);
    if (frame === undefined) return undefined;
    const transition = stack.length > depthMax ? undefined : frame.untried.pop();
    if (transition === undefined) {
      stack.pop();
      trace.pop();
      continue;
    }
    const marking = frame.marking.slice();
    fireChecked(net, marking, transition);
    const markingKey = marking.join();
    if (seen.has(markingKey)) continue;
    seen.add(markingKey);
    trace.push(transition);
    const path = stack.map((ancestor) => ancestor.marking);
    const repeatsFrom = indexOfCoveredMarking(path, marking);
    if (repeatsFrom >= 0) return { trace, repeatsFrom };
    stack.push({ marking, untried: untriedIn(marking) });
    comparisons += stack.length * net.placeCount;
    if (comparisons > comparisonsMax || isTimeOver()) return undefined;
  }
};
