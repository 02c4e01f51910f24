/**
 * How a run deals with the nodes that other runs have left half-way. The queue stores them in the run's place (`queue-place.ts`).
 *
 * Until the run has taken such a node, no other node starts a loop or a limited step that this node has not finished:
 *
 *     steps      fetch on web*, then a loop over web*      web2 is half-way
 *     the run    fetches everywhere, takes web2 through the loop, and then web1 and web3
 *
 * If that leaves the run nothing to do, it is *blocked*, and the queue stops it. That happens if a canary comes first, if a comparison does
 * not select the node, or if the step lists its nodes in an order.
 */
import { isLoop, type LeftHalfWay, type PlanRun, type Step } from '../model/index.ts';
import type { Hold, QueuePlace, RunFacts } from './facts.ts';
import { isEnding, targetSetOf } from './queue.ts';
import { rolloutsOf } from './rollouts.ts';
import { isRecoveryStep } from './rules.ts';
import { isInProgress, runStateAt } from './run-state.ts';
import type { RunState, StepState } from './step-state.ts';
import { isActive } from './target-state.ts';

/** The loops and limited steps, without probes, which take no node out of service. */
const workingSteps = (run: PlanRun): readonly Step[] =>
  rolloutsOf(run).steps.filter((step) => isLoop(step) || !step.catchErrors);

const isInNormalCourse = (step: Step): boolean => !isRecoveryStep(step) && step.always !== true;

/**
 * The steps that take a node which was left half-way in the step `leftIn`: that step, any loop, or else the node's last limited step. Another
 * limited step may be only a throttled download, and so may the last one of a run that skips steps.
 */
export const takingSteps = (run: PlanRun, node: string, leftIn: string): readonly Step[] => {
  const own = workingSteps(run).filter((step) => targetSetOf(step).has(node));
  const taking = own.filter((step) => isLoop(step) || step.name === leftIn);
  if (taking.some(isInNormalCourse) || run.skip.length > 0) return taking;
  return [...taking, ...own.filter(isInNormalCourse).slice(-1)];
};

const nodesIn = (left: readonly LeftHalfWay[]): ReadonlySet<string> =>
  new Set(left.flatMap(({ nodes }) => nodes));

/** A failure counts too: the step's `max_failures` then decides whether others follow. */
const hasPassed = ({ targets }: StepState, node: string): boolean => {
  const { attempt = 0, outcome } = targets.get(node) ?? {};
  return attempt > 0 && outcome !== undefined;
};

const hasToDo = ({ targets }: StepState, node: string): boolean => {
  const target = targets.get(node);
  return target !== undefined && target.outcome === undefined;
};

/** `left` without the nodes for which one of their taking steps satisfies `isTaken`. */
const withoutTaken = (
  run: PlanRun,
  left: readonly LeftHalfWay[],
  steps: readonly StepState[],
  isTaken: (state: StepState, node: string) => boolean,
): readonly LeftHalfWay[] =>
  left.flatMap((one) => {
    const nodes = one.nodes.filter((node) => {
      const taking = takingSteps(run, node, one.step);
      return !steps.some((state) => taking.includes(state.step) && isTaken(state, node));
    });
    return nodes.length === 0 ? [] : { ...one, nodes };
  });

/**
 * What to store in the run's place, so that it takes these nodes first. Undefined if it is already certain that the run would be blocked:
 * it should then not even start its first steps.
 */
export const takingFirst = (
  facts: RunFacts,
  left: readonly LeftHalfWay[],
  nowMs: number,
): Pick<QueuePlace, 'halfWay' | 'remainingSteps'> | undefined => {
  const working = new Set(workingSteps(facts.run));
  const { currentSteps } = runStateAt(facts, nowMs);
  const remaining = currentSteps.filter(({ step, outcome }) => working.has(step) && outcome === undefined);
  const fields = { halfWay: left, remainingSteps: remaining.map(({ step }) => step.name) };
  const nodes = nodesIn(left);
  const firstOtherIn = (state: StepState): number =>
    state.step.targets.findIndex((node) => !nodes.has(node) && hasToDo(state, node));
  const first = remaining.find((state) => isInNormalCourse(state.step) && firstOtherIn(state) >= 0);
  if (first === undefined) return fields;
  if (withoutTaken(facts.run, left, remaining, hasToDo).length > 0) return undefined;
  const { targets, listsOrder, turn, only, when } = first.step;
  if (only !== undefined || when.length > 0) return fields;
  // A node that has kept its turn goes first in any order.
  const keepsOrder = listsOrder === true && turn === undefined;
  const inTime = new Set(keepsOrder ? targets.slice(0, firstOtherIn(first)) : targets);
  const untaken = withoutTaken(facts.run, left, remaining.slice(0, remaining.indexOf(first)), hasToDo);
  return [...nodesIn(untaken)].every((node) => inTime.has(node)) ? fields : undefined;
};

/** `state` is the step's state without a hold. A node that needs no order is free, so that the step can end without it. */
const freeNodesIn = (state: StepState, halfWay: ReadonlySet<string>): ReadonlySet<string> => {
  const { step, targets, loop } = state;
  return new Set(
    step.targets.filter((node) => {
      const target = targets.get(node);
      if (target === undefined || target.outcome !== undefined) return true;
      const isNext = isActive(target) || loop?.startingNodes.has(node) === true;
      return halfWay.has(node) && (step.listsOrder !== true || isNext);
    }),
  );
};

interface OrderedState {
  readonly state: RunState;
  /** The half-way nodes that the run has yet to take. */
  readonly untaken: readonly LeftHalfWay[];
  readonly isBlocked: boolean;
}

/** Like `runStateAt`, with the half-way nodes first. */
export const stateWithHalfWayFirst = (facts: RunFacts, nowMs: number): OrderedState => {
  const { run, place } = facts;
  const free = runStateAt(facts, nowMs);
  if (place?.halfWay === undefined || place.stoppedFor !== undefined || facts.hold !== undefined)
    return { state: free, untaken: [], isBlocked: false };
  const remaining = new Set(place.remainingSteps);
  const steps = free.currentSteps.filter(({ step }) => remaining.has(step.name));
  const untaken = withoutTaken(run, place.halfWay, steps, hasPassed);
  if (untaken[0] === undefined || isEnding(free)) return { state: free, untaken, isBlocked: false };

  const [pending, halfWay] = [nodesIn(untaken), nodesIn(place.halfWay)];
  const held = steps.filter((state) => ![...pending].every((node) => hasPassed(state, node)));
  const freeNodes = new Map(held.map((state) => [state.step.name, freeNodesIn(state, halfWay)]));
  const others = free.currentSteps.map(({ step }) => step.name).filter((name) => !freeNodes.has(name));
  const hold: Hold = { run: untaken[0].run, halfWayNodes: pending, freeSteps: new Set(others), freeNodes };
  const state = runStateAt({ ...facts, hold }, nowMs);
  const isBlocked = free.currentSteps.some(isInProgress) && !state.currentSteps.some(isInProgress);
  return { state, untaken, isBlocked };
};
