/**
 * Answers the questions that people have about a net: is it bounded, can it get stuck and how, is it sound, which transitions can
 * never fire, how many markings are there. Quick methods come first; the whole state space answers what they leave open,
 * as far as time and memory allow. An answer is proven, or it is `undefined`.
 */
import type { Incidence } from '../incidence.ts';
import { TooManyTokens } from '../net.ts';
import { enabledTransitions, fireExactly, replay } from '../token-game.ts';
import type { Marking } from '../token-game.ts';
import { onlyRun } from './conflict-free.ts';
import { searchDeadlock } from './deadlock-search.ts';
import { alwaysEnds, firedInRuns } from './ending.ts';
import { findGrowth, growsFrom } from './growth.ts';
import { bitsFor } from './packed-layout.ts';
import { placeBounds, unknownBound } from './place-bounds.ts';
import { reduced } from './reduction.ts';
import { StateSpace } from './state-space.ts';
import { workflowOf } from './workflow.ts';
import type { Workflow } from './workflow.ts';

export interface CheckOptions {
  readonly memoryBytes: number;
  /** Which part of the time has passed, from 0 to 1. The analyses look at no clock: they ask this, and end in time. */
  readonly timeUsed: () => number;
}

/** Why a net is in trouble, and a way that leads there. */
export interface Trouble {
  readonly kind:
    | 'deadlock'
    /** Tokens can become more and more: what happens from step `repeatsFrom` on can be repeated for ever. */
    | 'growth'
    /** A workflow net's end can no longer be reached, or something would be left over there. */
    | 'no way to the end';
  readonly trace: readonly number[];
  readonly isShortest: boolean;
  readonly repeatsFrom?: number;
}

export interface Findings {
  /** How many markings can be reached. */
  readonly states: number | undefined;
  /** There are at least 2 to the power of this; 0 where nothing is known. */
  readonly statesAtLeastLog2: number;
  readonly isBounded: boolean | undefined;
  /** The most tokens that any place can have; only when all markings were visited. */
  readonly tokensMax: number | undefined;
  /** A marking in which nothing is enabled; the end of a workflow net is none. */
  readonly hasDeadlock: boolean | undefined;
  readonly deadTransitions: readonly number[] | undefined;
  /** undefined: the net is no workflow net. */
  readonly workflow: Workflow | undefined;
  /** false for every other net. */
  readonly isSound: boolean | undefined;
  readonly trouble: Trouble | undefined;
}

/** The part of time and memory that the search for a deadlock may use; the state space gets the rest. */
const searchShare = 0.25;

/** A share of the time, as above, for the bounds of places. */
const boundsShare = 0.1;

/**
 * Where everything else is answered, the markings are only counted if that is quick. A share of the time, as above.
 */
const countShare = 0.1;

/** And only of nets with no more places: a marking of a larger one takes kilobytes. */
const countedPlacesMax = 2000;

/** A place without a known bound gets a field of so many bits at first, and twice as many when these are too few. */
const bitsAtFirst = 4;
const bitsMax = 31;

/** A state takes 16 bytes at least. */
const bytesPerStateMin = 16;

/** A method that comes to a marking which it cannot count has no answer. The others may still find one. */
const unlessTooManyTokens = <Answer>(method: () => Answer): Answer | undefined => {
  try {
    return method();
  } catch (error) {
    if (error instanceof TooManyTokens) return undefined;
    throw error;
  }
};

const isEnd = (marking: Marking, workflow: Workflow | undefined): boolean =>
  workflow?.end.every((tokens, place) => tokens === marking[place]) === true;

const finish = (net: Incidence, marking: Marking, trace: number[]): boolean => {
  // What the reduction put off is done by now, or the trace is none to a deadlock.
  for (let steps = 0; steps <= 4 * net.transitionCount; steps += 1) {
    const [next] = enabledTransitions(net, marking);
    if (next === undefined) return true;
    fireExactly(net, marking, next);
    trace.push(next);
  }
  return false;
};

const traceToDeadlock = (
  net: Incidence,
  { memoryBytes, timeUsed }: CheckOptions,
  end?: Marking,
): readonly number[] | false | undefined => {
  const limits = { memoryBytes: memoryBytes * searchShare, isTimeOver: () => timeUsed() > searchShare };
  if (end !== undefined) {
    // A reduced net has other markings, in which the end could not be told from a deadlock.
    const search = searchDeadlock(net, { ...limits, end });
    return search.kind === 'deadlock' ? search.trace : search.kind === 'none' ? false : undefined;
  }
  const smaller = reduced(net);
  if (smaller.isNeverStuck) return false;
  const search = searchDeadlock(smaller.net, limits);
  if (search.kind === 'undecided') return undefined;
  if (search.kind === 'none') return false;
  const trace = [...smaller.before, ...search.trace.flatMap((transition) => smaller.steps[transition] ?? [])];
  const played = replay(net, trace);
  return !('stuckAt' in played) && finish(net, played.marking, trace) ? trace : undefined;
};

/**
 * The trace to some deadlock, by reductions and stubborn sets; false: there is none; undefined: undecided. `end`: a marking
 * that is no deadlock.
 */
export const findDeadlock = (
  net: Incidence,
  options: CheckOptions,
  end?: Marking,
): readonly number[] | false | undefined => unlessTooManyTokens(() => traceToDeadlock(net, options, end));

/**
 * Transitions that are enabled together, each with a place that only itself takes from: any selection of them can fire, and each
 * one leads to another marking. So there are at least 2 to the power of their number.
 */
const independentAtFirst = (net: Incidence): number => {
  const touched = new Int32Array(net.placeCount);
  const { inputs, outputs } = net;
  let count = 0;
  for (const transition of enabledTransitions(net, net.initial)) {
    const places: number[] = [];
    for (const { start, place } of [inputs, outputs]) {
      for (let at = start[transition] as number; at < (start[transition + 1] as number); at += 1)
        places.push(place[at] as number);
    }
    if (places.some((place) => touched[place] === 1)) continue;
    for (const place of places) touched[place] = 1;
    const after = net.initial.slice();
    fireExactly(net, after, transition);
    if (after.some((tokens, place) => tokens !== net.initial[place])) count += 1;
  }
  return count;
};

interface Explored {
  readonly space?: StateSpace;
  readonly growth?: Trouble;
}

/** All markings, with fields that grow until they are wide enough, or until a growth without end has been found. */
const explore = (
  net: Incidence,
  bounds: Int32Array,
  end: Marking | undefined,
  { memoryBytes, timeUsed }: CheckOptions,
  timeShare: number,
): Explored => {
  const isTimeOver = (): boolean => timeUsed() >= timeShare;
  const heaviest = net.outputs.weight.reduce((most, weight) => Math.max(most, weight), 1);
  const tokensMax = bounds.map((bound, place) =>
    bound < unknownBound
      ? bound
      : 2 ** Math.min(bitsMax, Math.max(bitsAtFirst, bitsFor((net.initial[place] ?? 0) + heaviest))) - 1,
  );
  const isProven = bounds.every((bound) => bound < unknownBound);
  for (;;) {
    const space = StateSpace.of(net, {
      memoryBytes,
      isTimeOver,
      tokensMax,
      isProven,
      ...(end !== undefined && { end }),
    });
    const result = space?.explore();
    if (space === undefined || result === undefined) return {};
    if (result.kind === 'complete') return { space };
    if (result.kind !== 'overflow') return {};
    // With priorities, more tokens can stop what could be repeated before.
    const growth = net.priorities === undefined ? growthOnTheWayTo(net, space, result.state) : undefined;
    if (growth !== undefined) return { growth };
    const bits = bitsFor(tokensMax[result.place] ?? 0);
    if (bits >= bitsMax) return {};
    tokensMax[result.place] = 2 ** Math.min(bitsMax, 2 * bits) - 1;
  }
};

const growthOnTheWayTo = (net: Incidence, space: StateSpace, state: number): Trouble | undefined => {
  const trace = space.traceTo(state);
  const marking = net.initial.slice();
  const way: Marking[] = [];
  for (const [step, transition] of trace.entries()) {
    way.push(marking.slice());
    fireExactly(net, marking, transition);
    const repeatsFrom = growsFrom(way, marking);
    if (repeatsFrom >= 0)
      return { kind: 'growth', trace: trace.slice(0, step + 1), repeatsFrom, isShortest: false };
  }
  return undefined;
};

const zeros = (flags: Uint8Array): number[] => [...flags.keys()].filter((index) => flags[index] === 0);

const findingsOfSpace = (space: StateSpace, workflow: Workflow | undefined): Findings => {
  const deadTransitions = zeros(space.fired);
  const hasDeadlock = space.deadlock >= 0;
  let trouble: Trouble | undefined;
  let isSound = workflow !== undefined;
  if (hasDeadlock) trouble = { kind: 'deadlock', trace: space.traceTo(space.deadlock), isShortest: true };
  if (isSound) {
    const lost = space.canReach(space.end < 0 ? [] : [space.end]).indexOf(0);
    if (lost >= 0) trouble ??= { kind: 'no way to the end', trace: space.traceTo(lost), isShortest: true };
    isSound = lost < 0 && deadTransitions.length === 0;
  }
  return {
    states: space.count,
    statesAtLeastLog2: Math.floor(Math.log2(space.count)),
    isBounded: true,
    tokensMax: space.mostTokens(),
    hasDeadlock,
    deadTransitions,
    workflow,
    isSound,
    trouble,
  };
};

/** All that one run says of a net without choices. */
const findingsOfOnlyRun = (net: Incidence, workflow: Workflow | undefined): Findings | undefined => {
  const run = unlessTooManyTokens(() => onlyRun(net));
  if (run === undefined) return undefined;
  const fired = new Uint8Array(net.transitionCount);
  for (const transition of run.trace) fired[transition] = 1;
  const deadTransitions = zeros(fired);
  const ends = isEnd(run.marking, workflow);
  return {
    states: undefined,
    statesAtLeastLog2: 0,
    isBounded: true,
    tokensMax: undefined,
    hasDeadlock: !ends,
    deadTransitions,
    workflow,
    isSound: ends && deadTransitions.length === 0,
    // All runs to the end fire the same transitions, so none is shorter.
    trouble: ends ? undefined : { kind: 'deadlock', trace: run.trace, isShortest: true },
  };
};

/** For a workflow net without a deadlock: whether that is enough to call it sound. */
const findingsOfEndingRuns = (
  net: Incidence,
  workflow: Workflow | undefined,
  { timeUsed }: CheckOptions,
): Findings | undefined => {
  if (workflow === undefined || !alwaysEnds(net)) return undefined;
  const fired = unlessTooManyTokens(() => firedInRuns(net, () => timeUsed() > 2 * searchShare));
  if (fired === undefined || fired.includes(0)) return undefined;
  return {
    states: undefined,
    statesAtLeastLog2: 0,
    isBounded: true,
    tokensMax: undefined,
    hasDeadlock: false,
    deadTransitions: [],
    workflow,
    isSound: true,
    trouble: undefined,
  };
};

const unboundedFindings = (trouble: Trouble, workflow: Workflow | undefined): Findings => ({
  states: undefined,
  statesAtLeastLog2: Infinity,
  isBounded: false,
  tokensMax: undefined,
  hasDeadlock: undefined,
  deadTransitions: undefined,
  workflow,
  isSound: false,
  trouble,
});

/**
 * The state space answers everything. If it is too large, this still holds: priorities take away runs, and never all of them, so a net
 * that is bounded or never stuck without them is so with them.
 */
const checkWithPriorities = (net: Incidence, options: CheckOptions): Findings => {
  const { priorities: _, ...plain } = net;
  const workflow = workflowOf(net);
  const bounds = placeBounds(plain, () => options.timeUsed() > boundsShare);
  const isNeverStuck = findDeadlock(plain, options, workflow?.end) === false;
  const { space } = explore(net, bounds, workflow?.end, options, 1);
  if (space !== undefined) return findingsOfSpace(space, workflow);
  return {
    states: undefined,
    statesAtLeastLog2: 0,
    isBounded: bounds.every((bound) => bound < unknownBound) || undefined,
    tokensMax: undefined,
    hasDeadlock: isNeverStuck ? false : undefined,
    deadTransitions: undefined,
    workflow,
    isSound: workflow === undefined ? false : undefined,
    trouble: undefined,
  };
};

export const check = (net: Incidence, options: CheckOptions): Findings => {
  if (net.priorities !== undefined) return checkWithPriorities(net, options);
  const workflow = workflowOf(net);
  const run = findingsOfOnlyRun(net, workflow);
  if (run !== undefined && net.placeCount > countedPlacesMax) return run;
  const bounds = placeBounds(net, () => options.timeUsed() > boundsShare);
  const isBounded = run !== undefined || bounds.every((bound) => bound < unknownBound) || undefined;
  const growth =
    isBounded === undefined
      ? unlessTooManyTokens(() => findGrowth(net, () => options.timeUsed() > searchShare))
      : undefined;
  if (growth !== undefined)
    return unboundedFindings({ kind: 'growth', ...growth, isShortest: false }, workflow);
  const deadlock = run === undefined ? findDeadlock(net, options, workflow?.end) : undefined;
  const answered = run ?? (deadlock === false ? findingsOfEndingRuns(net, workflow, options) : undefined);

  const statesAtLeastLog2 = independentAtFirst(net);
  if (2 ** statesAtLeastLog2 * bytesPerStateMin <= options.memoryBytes) {
    const share = answered === undefined ? 1 : Math.min(1, options.timeUsed() + countShare);
    const explored = explore(net, bounds, workflow?.end, options, share);
    if (explored.space !== undefined) return findingsOfSpace(explored.space, workflow);
    if (explored.growth !== undefined) return unboundedFindings(explored.growth, workflow);
  }
  if (answered !== undefined) return { ...answered, statesAtLeastLog2 };
  const isStuckSomewhere = deadlock === undefined ? undefined : deadlock !== false;
  return {
    states: undefined,
    statesAtLeastLog2,
    isBounded,
    tokensMax: undefined,
    hasDeadlock: isStuckSomewhere,
    deadTransitions: undefined,
    workflow,
    isSound: workflow !== undefined && isStuckSomewhere !== true ? undefined : false,
    trouble: deadlock ? { kind: 'deadlock', trace: deadlock, isShortest: false } : undefined,
  };
};
