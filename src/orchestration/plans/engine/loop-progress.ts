/**
 * The state of a loop (`model/loops.ts`). Each target's state sums up its iteration, and the usual limits decide which node starts next.
 *
 * A node has *entered* the loop if its iteration has an order. It then keeps its concurrency slot until all its steps have ended, even after
 * the window has closed, because it may be out of service. Any other node must be admitted, in order. Only orders count, so that every
 * leader finds the same nodes inside, and an approval that is given in advance lets no node overtake.
 */
import assert from 'node:assert/strict';
import { stopOfLoop } from './cleanups.ts';
import type { StateFacts } from './facts.ts';
import { passedOverNodes, type PassedOver } from './passed-over.ts';
import { iterationState, idleSteps, type IterationContext, type IterationState } from './iteration-state.ts';
import type { PreparedIteration, PreparedStep } from './prepared-run.ts';
import { admissionOf } from './rules.ts';
import { concurrencyOf } from '../model/index.ts';
import type { LoopProgress, StepState } from './step-state.ts';
import { summarizeStep } from './step-summary.ts';
import { countsAsFailed, TargetStates, type TargetState } from './target-state.ts';
import {
  aboutToStart,
  finalStateWithoutOrder,
  skippedState,
  unchangedState,
  waitingState,
} from './unstarted-targets.ts';

interface LoopContext extends IterationContext {
  /** The state of all nodes, if the earlier steps keep the whole loop from starting. */
  readonly stateAtGate: TargetState | undefined;
  /** The node's state if it cannot start, for example because an earlier step has tolerated its failure. */
  readonly stateOfNode: (node: string) => TargetState | undefined;
  readonly earlier: ReadonlyMap<string, StepState>;
}

type Progress = Pick<StepState, 'targets' | 'hasStarted' | 'hasQueue' | 'outcome' | 'reason' | 'loop'>;

const inPlanOrder = ({ iterations = [] }: PreparedStep): readonly PreparedIteration[] =>
  iterations.toSorted((a, b) => a.index - b.index);

export const excludedLoop = (prepared: PreparedStep, reason: string): LoopProgress => ({
  currentSteps: [],
  allSteps: () =>
    inPlanOrder(prepared).flatMap((iteration) => idleSteps(iteration, { excludedBecause: reason })),
  startingNodes: new Set(),
  hasDealtWith: () => false,
  hasStrandedNode: false,
});

const hasOrders = ({ orders }: StateFacts, { steps }: PreparedIteration): boolean =>
  steps.some(({ firstOrders }) => firstOrders.some((key) => orders.get(key) !== undefined));

export const loopProgress = (facts: StateFacts, prepared: PreparedStep, context: LoopContext): Progress => {
  const { step, done, iterations = [] } = prepared;
  const states = step.targets.map(() => aboutToStart);
  /** By the node's index. A decision visits every node, so this function avoids maps and copies. */
  const evaluated: (IterationState | undefined)[] = Array.from({ length: states.length });
  const inside: (readonly [PreparedIteration, IterationState])[] = [];
  const counts = { running: 0, failed: 0 };
  const settle = ({ index }: PreparedIteration, state: TargetState): void => {
    states[index] = state;
    if (countsAsFailed(state)) counts.failed += 1;
  };
  const include = (iteration: PreparedIteration, state: IterationState): void => {
    evaluated[iteration.index] = state;
    states[iteration.index] = state.target;
    if (state.target.outcome === undefined) counts.running = inside.push([iteration, state]);
    // A node stops further ones as soon as it is certain to fail, although its rollback or cleanup may still be running.
    if (state.hasFailed) counts.failed += 1;
  };
  /** All iterations ask about the same few nodes, such as balancers. */
  const reasons = new Map<string, string | undefined>();
  const shared: IterationContext = {
    statesOf: context.statesOf,
    whyLeftOut: (node) => reasons.getOrInsertComputed(node, context.whyLeftOut),
  };
  const stateOf = (iteration: PreparedIteration): IterationState => iterationState(facts, iteration, shared);

  const queue: PreparedIteration[] = [];
  const passedOver: PassedOver[] = [];
  const earlier = (name: string): StepState | undefined => context.earlier.get(name);
  let overtakenCount = 0;
  for (const iteration of iterations) {
    const { node, halfWay } = iteration;
    if (done.has(node)) {
      settle(iteration, unchangedState);
      continue;
    }
    const state = hasOrders(facts, iteration) ? stateOf(iteration) : undefined;
    if (state?.hasEntered === true) {
      include(iteration, state);
      overtakenCount = queue.length;
      continue;
    }
    const outside =
      context.stateAtGate ?? context.stateOfNode(node) ?? finalStateWithoutOrder(prepared, earlier, node);
    if (outside === undefined) queue.push(iteration);
    else if (halfWay === undefined || context.stateAtGate !== undefined || outside.outcome === undefined)
      settle(iteration, outside);
    else passedOver.push({ iteration, halfWay, state: outside });
  }

  const othersWait = queue.some(({ halfWay }) => halfWay === undefined);
  const left = passedOverNodes(step, passedOver, othersWait, context.earlier);
  for (const { iteration, state } of passedOver) {
    const ownState = left.states.get(iteration.index) ?? state;
    // A stranded node does not keep the other half-way ones from finishing.
    if (left.stranded.has(iteration.node)) states[iteration.index] = ownState;
    else settle(iteration, ownState);
  }

  // An earlier node may have finished without any order, for example because its approval was refused.
  const stillQueued = queue.filter((iteration, position) => {
    if (position >= overtakenCount) return true;
    const state = stateOf(iteration);
    if (state.target.outcome !== undefined) include(iteration, state);
    return state.target.outcome === undefined;
  });

  const stop = stopOfLoop(facts, step);
  const admit = (iteration: PreparedIteration): void => {
    assert(
      counts.failed <= (step.maxFailures ?? Infinity),
      'a node would enter a loop after too many failures',
    );
    assert(facts.stop === undefined || step.always === true, 'a node would enter a loop of a stopped run');
    include(iteration, stateOf(iteration));
    assert(inside.length <= concurrencyOf(step), 'more nodes would be inside a loop than it allows');
  };
  /** Such a node leaves no trace. So it must not count as skipped when the run is stopped later, or its window closes. */
  const stateIfFinishedWithoutOrder = (
    iteration: PreparedIteration,
    running: number,
  ): IterationState | undefined => {
    if (stop === undefined && facts.window === undefined) return undefined;
    if (admissionOf(step, { ...counts, running }).kind !== 'now') return undefined;
    const state = iterationState({ ...facts, stop: undefined }, iteration, shared);
    return state.target.outcome === undefined ? undefined : state;
  };
  let blockedState: TargetState | undefined;
  for (const iteration of stillQueued) {
    // A half-way node needs no further slot, and comes before all others in the queue.
    if (iteration.halfWay === undefined) blockedState ??= left.stateOfOthers;
    if (blockedState === undefined) {
      const running = counts.running + (iteration.halfWay === undefined ? left.slots : 0);
      const finished = stateIfFinishedWithoutOrder(iteration, running);
      if (finished !== undefined) {
        include(iteration, finished);
        continue;
      }
      const admission = admissionOf(step, { ...counts, running }, facts.window);
      if (admission.kind === 'never') blockedState = skippedState(admission.reason);
      else if (stop !== undefined) blockedState = skippedState(stop.reason);
      else if (admission.kind === 'later') blockedState = waitingState(admission.reason);
    }
    if (blockedState === undefined) admit(iteration);
    else states[iteration.index] = blockedState;
  }

  const stepsOf = (iteration: PreparedIteration): readonly StepState[] => {
    const state = states[iteration.index] ?? aboutToStart;
    const excludedBecause = state.isUnselected === true ? state.reason : undefined;
    return (
      evaluated[iteration.index]?.steps ??
      idleSteps(iteration, excludedBecause === undefined ? { state } : { excludedBecause })
    );
  };
  const hasStrandedNode = left.stranded.size > 0;
  return {
    targets: new TargetStates(prepared, states),
    hasQueue: false,
    ...summarizeStep(hasStrandedNode ? { ...prepared, step: { ...step, maxFailures: 0 } } : prepared, states),
    loop: {
      currentSteps: inside.flatMap(([, { steps }]) => steps),
      allSteps: () => inPlanOrder(prepared).flatMap(stepsOf),
      startingNodes: new Set(inside.filter(([, { hasBegun }]) => !hasBegun).map(([{ node }]) => node)),
      hasDealtWith: (node) =>
        left.stranded.has(node) ||
        evaluated[prepared.indexByNode.get(node) ?? -1]?.target.outcome !== undefined,
      hasStrandedNode,
    },
  };
};
