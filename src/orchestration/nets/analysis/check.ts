/**
 * Analyses a Petri net: boundedness, deadlocks, soundness, dead transitions and the number of reachable markings. Quick methods run first.
 * Exploring the whole state space answers the rest, as far as time and memory allow. An answer is proven, or it is `undefined`.
 *
 * A trace is a sequence of transitions from the initial marking. A workflow net has one source and one sink place, and `end` is its final
 * marking. It is sound if `end` always stays reachable and every transition can fire.
 */
import type { Incidence } from '../incidence.ts';
import { TooManyTokens } from '../net.ts';
import { enabledTransitions, fireChecked, replay } from '../token-game.ts';
import type { Marking } from '../token-game.ts';
import { conflictFreeRun } from './conflict-free.ts';
import { searchDeadlock } from './deadlock-search.ts';
import type { DeadlockSearch } from './deadlock-search.ts';
import { provablyTerminates, firedInRuns } from './ending.ts';
import { findGrowth, indexOfCoveredMarking } from './growth.ts';
import { bitsFor } from './packed-layout.ts';
import { placeBounds, unknownBound } from './place-bounds.ts';
import { reduceNet } from './reduction.ts';
import { StateSpace } from './state-space.ts';
import { workflowOf } from './workflow.ts';
import type { Workflow } from './workflow.ts';

export interface CheckOptions {
  readonly memoryBytes: number;
  /** The fraction of the time budget that is used, from 0 to 1. The analyses poll this instead of a clock. */
  readonly timeUsed: () => number;
}

/** A defect of the net, and a trace that shows it. */
export interface Trouble {
  readonly kind:
    | 'deadlock'
    /** The net is unbounded: the trace from step `repeatsFrom` on can repeat forever, and adds tokens each time. */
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
  /** The base-2 logarithm of a lower bound for `states`. 0 if nothing is known. */
  readonly statesAtLeastLog2: number;
  readonly isBounded: boolean | undefined;
  /** The most tokens that any place can have; only when all markings were visited. */
  readonly tokensMax: number | undefined;
  /** Whether a marking is reachable in which nothing is enabled, other than a workflow net's final marking. */
  readonly hasDeadlock: boolean | undefined;
  readonly deadTransitions: readonly number[] | undefined;
  /** Undefined if the net is not a workflow net. */
  readonly workflow: Workflow | undefined;
  /** Always false for a net that is not a workflow net. */
  readonly isSound: boolean | undefined;
  readonly trouble: Trouble | undefined;
}

/** The part of time and memory that the search for a deadlock may use; the state space gets the rest. */
const searchShare = 0.25;

/** The search for runs that fire every transition stops when this fraction of the time is used. */
const firingShare = 2 * searchShare;

/** The fraction of the time for computing the bounds of places. */
const boundsShare = 0.1;

/** The fraction of the time for counting markings once all other questions are answered. */
const countShare = 0.1;

/** The markings of a conflict-free net with more places are not counted, because each would use kilobytes. */
const countedPlacesMax = 2000;

/** The initial bit width of a place without a known bound. It doubles on each overflow. */
const initialBits = 4;
const bitsMax = 31;

/** A state takes 16 bytes at least. */
const bytesPerStateMin = 16;

/** Runs an analysis, and returns undefined if a token count overflows. Other analyses may still find an answer. */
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

/**
 * A deadlock of the reduced net can leave transitions of the original net enabled. Fires transitions in `marking` until none is enabled,
 * and returns them. Gives up after about four steps per transition, and then returns undefined.
 */
const fireUntilDead = (net: Incidence, marking: Marking): readonly number[] | undefined => {
  const trace: number[] = [];
  while (trace.length <= 4 * net.transitionCount) {
    const [next] = enabledTransitions(net, marking);
    if (next === undefined) return trace;
    fireChecked(net, marking, next);
    trace.push(next);
  }
  return undefined;
};

/** Throws `TooManyTokens` if a token count overflows. */
const searchWithReduction = (
  net: Incidence,
  { memoryBytes, timeUsed }: CheckOptions,
  end?: Marking,
): DeadlockSearch => {
  const limits = { memoryBytes: memoryBytes * searchShare, isTimeOver: () => timeUsed() > searchShare };
  // A net with an end is not reduced. The reduced net has other markings, in which the end could not be told from a deadlock.
  if (end !== undefined) return searchDeadlock(net, { ...limits, end });
  // Search a smaller net that has a deadlock exactly if this one does.
  const reduction = reduceNet(net);
  if (reduction.isNeverStuck) return { kind: 'none' };
  const search = searchDeadlock(reduction.net, limits);
  if (search.kind !== 'deadlock') return search;
  // Translate the trace back to the original transitions, and verify it on the original net.
  const trace = [
    ...reduction.initialFirings,
    ...search.trace.flatMap((transition) => reduction.steps[transition] ?? []),
  ];
  const replayed = replay(net, trace);
  const isInvalidTrace = 'stuckAt' in replayed;
  if (isInvalidTrace) return { kind: 'undecided' };
  const remainingSteps = fireUntilDead(net, replayed.marking);
  if (remainingSteps === undefined) return { kind: 'undecided' };
  return { kind: 'deadlock', trace: [...trace, ...remainingSteps] };
};

const deadlockVerdict = (net: Incidence, options: CheckOptions, end?: Marking): DeadlockSearch =>
  unlessTooManyTokens(() => searchWithReduction(net, options, end)) ?? { kind: 'undecided' };

/**
 * Finds a trace to a deadlock, using reductions and stubborn sets. Returns false if there is none, and undefined if that is undecided. The
 * marking `end` does not count as a deadlock.
 */
export const findDeadlock = (
  net: Incidence,
  options: CheckOptions,
  end?: Marking,
): readonly number[] | false | undefined => {
  const verdict = deadlockVerdict(net, options, end);
  if (verdict.kind === 'deadlock') return verdict.trace;
  return verdict.kind === 'none' ? false : undefined;
};

/**
 * Counts initially enabled transitions that share no place and change the marking. Each subset of them leads to a different marking, so n
 * such transitions prove at least 2^n markings.
 */
const countIndependentTransitions = (net: Incidence): number => {
  const touched = new Int32Array(net.placeCount);
  const { inputs, outputs } = net;
  let count = 0;
  for (const transition of enabledTransitions(net, net.initial)) {
    const places: number[] = [];
    // A transition's arcs are at the indexes from `start[transition]` up to `start[transition + 1]`.
    for (const { start, place } of [inputs, outputs]) {
      for (let at = start[transition] as number; at < (start[transition + 1] as number); at += 1)
        places.push(place[at] as number);
    }
    if (places.some((place) => touched[place] === 1)) continue;
    for (const place of places) touched[place] = 1;
    const after = net.initial.slice();
    fireChecked(net, after, transition);
    if (after.some((tokens, place) => tokens !== net.initial[place])) count += 1;
  }
  return count;
};

type ExplorationResult =
  | { readonly kind: 'complete'; readonly space: StateSpace }
  | { readonly kind: 'unbounded'; readonly growth: Trouble }
  | { readonly kind: 'too large' };

const areAllKnown = (bounds: Int32Array): boolean => bounds.every((bound) => bound < unknownBound);

const capacityOfBits = (bits: number): number => 2 ** Math.min(bitsMax, bits) - 1;

/** How many tokens each place must be able to hold: its bound if that is known, or else enough for its initial tokens and one firing. */
const initialCapacities = (net: Incidence, bounds: Int32Array): Int32Array => {
  const largestWeight = net.outputs.weight.reduce((most, weight) => Math.max(most, weight), 1);
  return bounds.map((bound, place) => {
    if (bound < unknownBound) return bound;
    const tokensAfterOneFiring = (net.initial[place] ?? 0) + largestWeight;
    return capacityOfBits(Math.max(initialBits, bitsFor(tokensAfterOneFiring)));
  });
};

/**
 * Explores the state space until `timeUsed` reaches `timeShare`. Markings are stored with a bit field for each place. When a place
 * overflows its field, the exploration restarts with a wider one, unless the net proves to be unbounded.
 */
const explore = (
  net: Incidence,
  bounds: Int32Array,
  end: Marking | undefined,
  { memoryBytes, timeUsed }: CheckOptions,
  timeShare: number,
): ExplorationResult => {
  const isTimeOver = (): boolean => timeUsed() >= timeShare;
  const tokensMax = initialCapacities(net, bounds);
  const isProven = areAllKnown(bounds);
  for (;;) {
    const space = StateSpace.of(net, {
      memoryBytes,
      isTimeOver,
      tokensMax,
      isProven,
      ...(end !== undefined && { end }),
    });
    if (space === undefined) return { kind: 'too large' };
    const result = space.explore();
    if (result.kind === 'complete') return { kind: 'complete', space };
    if (result.kind !== 'overflow') return { kind: 'too large' };
    // Growth proves nothing with priorities: the extra tokens can enable a transition that prevents the repetition.
    const growth = net.priorities === undefined ? growthOnTheWayTo(net, space, result.state) : undefined;
    if (growth !== undefined) return { kind: 'unbounded', growth };
    const bits = bitsFor(tokensMax[result.place] ?? 0);
    if (bits >= bitsMax) return { kind: 'too large' };
    tokensMax[result.place] = capacityOfBits(2 * bits);
  }
};

/** Looks on the path to `state` for a marking that exceeds an earlier one. The steps between the two can then repeat forever. */
const growthOnTheWayTo = (net: Incidence, space: StateSpace, state: number): Trouble | undefined => {
  const trace = space.traceTo(state);
  const marking = net.initial.slice();
  const markingsOnPath: Marking[] = [];
  for (const [step, transition] of trace.entries()) {
    markingsOnPath.push(marking.slice());
    fireChecked(net, marking, transition);
    const repeatsFrom = indexOfCoveredMarking(markingsOnPath, marking);
    if (repeatsFrom >= 0)
      return { kind: 'growth', trace: trace.slice(0, step + 1), repeatsFrom, isShortest: false };
  }
  return undefined;
};

const indexesOfZeros = (flags: Uint8Array): number[] =>
  [...flags.keys()].filter((index) => flags[index] === 0);

/** The findings before any analysis. Each method overrides those that it proves. */
const undecidedFindings = (workflow: Workflow | undefined): Findings => ({
  states: undefined,
  statesAtLeastLog2: 0,
  isBounded: undefined,
  tokensMax: undefined,
  hasDeadlock: undefined,
  deadTransitions: undefined,
  workflow,
  isSound: workflow === undefined ? false : undefined,
  trouble: undefined,
});

/** The first state from which the final marking is unreachable, if there is one. */
const firstStateWithoutExit = (space: StateSpace): number | undefined => {
  const hasFinalState = space.finalState >= 0;
  const reachesEndByState = space.canReach(hasFinalState ? [space.finalState] : []);
  const state = reachesEndByState.indexOf(0);
  return state < 0 ? undefined : state;
};

const findingsOfSpace = (space: StateSpace, workflow: Workflow | undefined): Findings => {
  const deadTransitions = indexesOfZeros(space.fired);
  const hasDeadlock = space.deadlockState >= 0;
  const isWorkflow = workflow !== undefined;
  const stateWithoutExit = isWorkflow ? firstStateWithoutExit(space) : undefined;
  const isSound = isWorkflow && stateWithoutExit === undefined && deadTransitions.length === 0;
  let trouble: Trouble | undefined;
  if (hasDeadlock)
    trouble = { kind: 'deadlock', trace: space.traceTo(space.deadlockState), isShortest: true };
  else if (stateWithoutExit !== undefined)
    trouble = { kind: 'no way to the end', trace: space.traceTo(stateWithoutExit), isShortest: true };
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

/** In a conflict-free net, no transition can disable another, so a single run answers all but the counts. Undefined for other nets. */
const findingsIfConflictFree = (net: Incidence, workflow: Workflow | undefined): Findings | undefined => {
  const run = unlessTooManyTokens(() => conflictFreeRun(net));
  if (run === undefined) return undefined;
  const fired = new Uint8Array(net.transitionCount);
  for (const transition of run.trace) fired[transition] = 1;
  const deadTransitions = indexesOfZeros(fired);
  const reachesEnd = isEnd(run.marking, workflow);
  return {
    ...undecidedFindings(workflow),
    isBounded: true,
    hasDeadlock: !reachesEnd,
    deadTransitions,
    isSound: reachesEnd && deadTransitions.length === 0,
    // All runs to the end fire the same transitions, so none is shorter.
    trouble: reachesEnd ? undefined : { kind: 'deadlock', trace: run.trace, isShortest: true },
  };
};

/** Proves a deadlock-free workflow net sound if all its runs are finite and every transition can fire. Otherwise undefined. */
const findingsIfTerminating = (
  net: Incidence,
  workflow: Workflow | undefined,
  { timeUsed }: CheckOptions,
): Findings | undefined => {
  if (workflow === undefined || !provablyTerminates(net)) return undefined;
  const fired = unlessTooManyTokens(() => firedInRuns(net, () => timeUsed() > firingShare));
  if (fired === undefined || fired.includes(0)) return undefined;
  return {
    ...undecidedFindings(workflow),
    isBounded: true,
    hasDeadlock: false,
    deadTransitions: [],
    isSound: true,
  };
};

const unboundedFindings = (trouble: Trouble, workflow: Workflow | undefined): Findings => ({
  ...undecidedFindings(workflow),
  statesAtLeastLog2: Infinity,
  isBounded: false,
  isSound: false,
  trouble,
});

/**
 * Checks a net with priorities by its state space. If that is too large, the net without priorities gives partial answers: priorities only
 * choose among enabled transitions, so they preserve boundedness and deadlock freedom.
 */
const checkWithPriorities = (net: Incidence, options: CheckOptions): Findings => {
  const { priorities: _, ...withoutPriorities } = net;
  const workflow = workflowOf(net);
  const bounds = placeBounds(withoutPriorities, () => options.timeUsed() > boundsShare);
  const deadlock = deadlockVerdict(withoutPriorities, options, workflow?.end);
  const exploration = explore(net, bounds, workflow?.end, options, /* timeShare */ 1);
  if (exploration.kind === 'complete') return findingsOfSpace(exploration.space, workflow);
  return {
    ...undecidedFindings(workflow),
    isBounded: areAllKnown(bounds) ? true : undefined,
    hasDeadlock: deadlock.kind === 'none' ? false : undefined,
  };
};

/** Searches for a deadlock. If there is none, tries to prove soundness without the state space. */
const findingsOfDeadlockSearch = (
  net: Incidence,
  bounds: Int32Array,
  workflow: Workflow | undefined,
  options: CheckOptions,
): Findings => {
  const findings: Findings = {
    ...undecidedFindings(workflow),
    isBounded: areAllKnown(bounds) ? true : undefined,
  };
  const verdict = deadlockVerdict(net, options, workflow?.end);
  if (verdict.kind === 'undecided') return findings;
  if (verdict.kind === 'none')
    return findingsIfTerminating(net, workflow, options) ?? { ...findings, hasDeadlock: false };
  const trouble: Trouble = { kind: 'deadlock', trace: verdict.trace, isShortest: false };
  return { ...findings, hasDeadlock: true, isSound: false, trouble };
};

/** Whether all questions are answered, except for the numbers of markings and tokens. */
const lacksOnlyCounts = ({ isBounded, hasDeadlock, deadTransitions, isSound }: Findings): boolean =>
  [isBounded, hasDeadlock, deadTransitions, isSound].every((answer) => answer !== undefined);

export const check = (net: Incidence, options: CheckOptions): Findings => {
  if (net.priorities !== undefined) return checkWithPriorities(net, options);
  const workflow = workflowOf(net);

  // 1. Try the shortcut for conflict-free nets. A small one continues below, only to have its markings counted.
  const conflictFreeFindings = findingsIfConflictFree(net, workflow);
  const isConflictFree = conflictFreeFindings !== undefined;
  if (isConflictFree && net.placeCount > countedPlacesMax) return conflictFreeFindings;

  // 2. Prove boundedness from the net's structure, or else look for a trace that grows forever.
  const bounds = placeBounds(net, () => options.timeUsed() > boundsShare);
  const isProvenBounded = isConflictFree || areAllKnown(bounds);
  if (!isProvenBounded) {
    const growth = unlessTooManyTokens(() => findGrowth(net, () => options.timeUsed() > searchShare));
    if (growth !== undefined)
      return unboundedFindings({ kind: 'growth', ...growth, isShortest: false }, workflow);
  }

  // 3. Answer as much as possible without the state space.
  const quickFindings = conflictFreeFindings ?? findingsOfDeadlockSearch(net, bounds, workflow, options);

  // 4. Explore the state space. If it is too large, report what the quick methods have proven.
  const statesAtLeastLog2 = countIndependentTransitions(net);
  const mayFitInMemory = 2 ** statesAtLeastLog2 * bytesPerStateMin <= options.memoryBytes;
  if (mayFitInMemory) {
    const timeShare = lacksOnlyCounts(quickFindings) ? Math.min(1, options.timeUsed() + countShare) : 1;
    const exploration = explore(net, bounds, workflow?.end, options, timeShare);
    if (exploration.kind === 'complete') return findingsOfSpace(exploration.space, workflow);
    if (exploration.kind === 'unbounded') return unboundedFindings(exploration.growth, workflow);
  }
  return { ...quickFindings, statesAtLeastLog2 };
};
