/**
 * The state of a run: which targets are working, waiting, finished or ready to start, and why. It is derived only from the facts
 * and the rules. Both decisions and views come from it, so they cannot contradict each other.
 *
 * The facts are the run's records in the store. A target starts when its gate is open, which means that the step's conditions and needs
 * (its dependencies on earlier steps) are met, and when the step's limits admit it (`target-admission.ts`).
 */
import {
  approvalRuleOf,
  isOk,
  isLoop,
  isNodeWork,
  isAdHoc,
  type Outcome,
  type Condition,
  type Step,
} from '../model/index.ts';
import { tallyText } from './tally.ts';
import { queueStop, stoppedBy, wasKeptBackByQueue, whySubPlanNeverStarted } from './cleanups.ts';
import type { RunFacts, StateFacts, Stop } from './facts.ts';
import type { WhyLeftOut } from './iteration-state.ts';
import { excludedLoop, loopProgress } from './loop-progress.ts';
import { fateInExcludedLoop } from './passed-over.ts';
import { preparedRun, type PreparedStep } from './prepared-run.ts';
import { rerunWaitProgress } from './rerun-waits.ts';
import {
  advancesPerTarget,
  conditionHolds,
  failsPlan,
  isMetBy,
  isBlockedByWindow,
  outcomeOfStep,
  voteOf,
  type StepEnd,
} from './rules.ts';
import type { ResolvedNeed, RunState, StepState } from './step-state.ts';
import { summarizeStep } from './step-summary.ts';
import type { EarlierTargets } from './step-values.ts';
import { TargetAdmission, type NewTarget, type TargetsBeforeAdmission } from './target-admission.ts';
import {
  isActive,
  noTargets,
  targetStateFromOrders,
  TargetStates,
  type TargetState,
} from './target-state.ts';
import type { WithheldBy } from './unknown-results.ts';
import {
  aboutToStart,
  finalStateWithoutOrder,
  skippedState,
  stateOfDoneTarget,
  stepWithValues,
  waitingState,
} from './unstarted-targets.ts';
import * as words from './words.ts';

type Clock = Pick<RunFacts, 'run' | 'startedAtMs' | 'place'>;

/** When the plan times out. The timeout stands still while the run waits in the queue. */
export const timeoutAtMs = ({ run, startedAtMs, place }: Clock, nowMs: number): number =>
  startedAtMs + run.plan.timeoutMs + (place?.waitedMs ?? 0) + Math.max(0, nowMs - (place?.sinceMs ?? nowMs));

const stopAt = (facts: Clock, nowMs: number): Stop | undefined => {
  if (facts.place?.stoppedFor !== undefined) return queueStop;
  if (nowMs < timeoutAtMs(facts, nowMs)) return undefined;
  return { outcome: 'timed_out', reason: words.planTimedOut(facts.run.plan.timeoutMs) };
};

/** The state at the given cluster time. After `untilMs`, the run's maintenance window is over, and no more targets start. */
export const runStateAt = (facts: StateFacts & Clock, nowMs: number): RunState => {
  const { untilMs = Infinity } = facts.run;
  const window = nowMs < untilMs ? undefined : 'closing';
  const { hasCleanups } = preparedRun(facts.run, facts.id);
  if (!hasCleanups) return runStateOf({ ...facts, window });
  const stop = stopAt(facts, nowMs);
  const state = runStateOf({ ...facts, window, stop });
  // Cleanups wait until the steps above have ended, which the steps that the window blocks do only when it is `closed`.
  const isClosed =
    window !== undefined && !state.currentSteps.some((one) => one.step.always !== true && isInProgress(one));
  return isClosed ? runStateOf({ ...facts, window: 'closed', stop }) : state;
};

export const runStateOf = (facts: StateFacts): RunState => {
  const { outerSteps, problem } = preparedRun(facts.run, facts.id);
  if (problem !== undefined) return { steps: [], currentSteps: [], problem: words.planCannotRun(problem) };
  const states = statesOf(facts, outerSteps);
  if (states.every(({ loop }) => loop === undefined)) return { steps: states, currentSteps: states };
  let steps: readonly StepState[] | undefined;
  return {
    currentSteps: states.flatMap((state) => [state, ...(state.loop?.currentSteps ?? [])]),
    get steps() {
      return (steps ??= states.flatMap((state) => [state, ...(state.loop?.allSteps() ?? [])]));
    },
  };
};

/** Takes the steps outside all loops, or those of one iteration with the nodes that their loop leaves out. */
const statesOf = (
  facts: StateFacts,
  steps: readonly PreparedStep[],
  leftOutByLoop?: WhyLeftOut,
): readonly StepState[] => {
  const earlier = new Map<string, StepState>();
  for (const prepared of steps) {
    const state = stepStateOf(facts, prepared, earlier, leftOutByLoop);
    earlier.set(
      prepared.step.name,
      facts.stop === undefined ? state : stoppedBy(facts.stop, prepared, state),
    );
  }
  return [...earlier.values()];
};

const stepStateOf = (
  facts: StateFacts,
  prepared: PreparedStep,
  earlier: ReadonlyMap<string, StepState>,
  leftOutByLoop: WhyLeftOut | undefined,
): StepState => {
  const { step, isSkipped, withheldBy } = prepared;
  const needs = resolveNeeds(prepared, earlier);
  const excluded = (reason: string, by: WithheldBy | undefined): StepState => ({
    step,
    needs,
    targets: noTargets,
    hasStarted: false,
    hasQueue: false,
    outcome: 'skipped',
    reason,
    isExcluded: true,
    ...(isLoop(step) && { loop: excludedLoop(prepared, reason) }),
    withheldBy: by,
  });
  if (isSkipped) return excluded(words.skippedByOperator, 'skip');
  const inclusion = inclusionOf(facts, step, earlier);
  const gates = new Gates(
    inclusion.kind === 'unknown'
      ? waitsFor(words.waitsForStep(inclusion.step))
      : cleanupGate(facts, step, needs),
    needs,
    queueGates(facts, step),
    leftOutByLoop,
  );
  const whyLeftOut: WhyLeftOut = (node) => leftOutState(step, gates, node)?.reason;
  const state = { step, needs, isExcluded: false, withheldBy, mayBeExcluded: inclusion.kind === 'unknown' };
  if (inclusion.kind === 'out') {
    const { condition } = inclusion;
    const reason = words.skippedByCondition(condition);
    // After a failure, the run fails anyway, and the next one may need the loop again.
    const hasFailed = (): boolean =>
      gates.of().kind === 'closed' || condition.steps.some((name) => hasFailedPlan(earlier.get(name)));
    const fate = isLoop(step) && !hasFailed() ? fateInExcludedLoop(prepared, earlier) : undefined;
    if (fate === undefined) return excluded(reason, optionBehind(condition, earlier));
    const stateAtGate = stateAt(gates.of()) ?? (fate === 'undecided' ? waitingState(reason) : undefined);
    const context = { stateAtGate, stateOfNode: () => skippedState(reason), earlier, statesOf, whyLeftOut };
    return { ...state, mayBeExcluded: stateAtGate !== undefined, ...loopProgress(facts, prepared, context) };
  }
  const earlierTargets: EarlierTargets = (name) => earlier.get(name);
  if (isNodeWork(step.work)) return { ...state, ...workProgress(facts, prepared, gates, earlierTargets) };
  if (!isLoop(step))
    return {
      ...state,
      targets: noTargets,
      hasQueue: false,
      ...progressWithoutTargets(facts, step, gates.inQueue(gates.of())),
    };
  // A loop waits for the earlier steps as a whole, so that its nodes start in order. It skips a node whose failure they have tolerated.
  const stateOfNode = (node: string): TargetState | undefined =>
    leftOutState(step, gates, node) ?? stateAt(gates.inQueue(gates.of(node), node));
  return {
    ...state,
    ...loopProgress(facts, prepared, {
      stateAtGate: stateAt(gates.of()),
      stateOfNode,
      earlier,
      statesOf,
      whyLeftOut,
    }),
  };
};

const hasFailedPlan = (state: StepState | undefined): boolean =>
  state !== undefined && failsPlan(state.step, endOf(state));

/** A cleanup waits for every target of the steps before it, even if it requires only its own targets to have succeeded. */
const cleanupGate = ({ stop }: StateFacts, step: Step, needs: readonly ResolvedNeed[]): Gate => {
  if (step.always !== true) return open;
  const unfinished = needs.find(({ state }) => state.outcome === undefined);
  if (unfinished !== undefined) return waitsFor(words.waitsForStep(unfinished.state.step.name));
  const reason = whySubPlanNeverStarted(step, needs, stop);
  return reason === undefined ? open : { kind: 'closed', reason };
};

const stateAt = (gate: Gate): TargetState | undefined => {
  if (gate.kind === 'open') return undefined;
  return gate.kind === 'waits' ? gate.state : skippedState(gate.reason);
};

/** The state of a node without which a required step has succeeded, if the step leaves such nodes out. */
const leftOutState = ({ leavesOutFailed }: Step, gates: Gates, node: string): TargetState | undefined => {
  const reason = leavesOutFailed === true ? gates.whyLeftOut(node) : undefined;
  return reason === undefined ? undefined : { ...skippedState(reason), isLeftOut: true };
};

/** Looks up the needed steps, and replaces each excluded one with its own needs. */
const resolveNeeds = (
  { needs }: PreparedStep,
  earlier: ReadonlyMap<string, StepState>,
): readonly ResolvedNeed[] => {
  const needByStep = new Map<StepState, ResolvedNeed>();
  const add = (state: StepState, mustSucceed: boolean): void => {
    // If a step is needed twice, the stricter need applies.
    needByStep.set(state, { state, ok: mustSucceed || needByStep.get(state)?.ok === true });
  };
  for (const need of needs) {
    const state = earlier.get(need.step);
    if (state === undefined) continue;
    if (state.isExcluded) {
      // An inherited need demands success only if both links of the chain do.
      for (const inherited of state.needs) add(inherited.state, inherited.ok && need.ok);
    } else {
      add(state, need.ok);
    }
  }
  return [...needByStep.values()];
};

/** Whether the step's conditions include it in the run. `unknown`: that depends on an unfinished step. */
type Inclusion =
  | { readonly kind: 'in' }
  | { readonly kind: 'unknown'; readonly step: string }
  | { readonly kind: 'out'; readonly condition: Condition };

/** `skipped` also holds for a step that was never meant to run, which the queue does not change. */
const isAboutFailure = ({ is }: Condition, { isExcluded, withheldBy }: StepState): boolean =>
  is === 'failed' || (is === 'skipped' && !isExcluded && withheldBy !== 'skip');

const inclusionOf = (
  facts: StateFacts,
  { when }: Step,
  earlier: ReadonlyMap<string, StepState>,
): Inclusion => {
  let inclusion: Inclusion = { kind: 'in' };
  for (const condition of when) {
    const tested = condition.steps.flatMap((name) => earlier.get(name) ?? []);
    const unfinished = tested.find(({ outcome, mayBeExcluded }) => outcome === undefined || mayBeExcluded);
    if (unfinished !== undefined) {
      inclusion = { kind: 'unknown', step: unfinished.step.name };
      // A later condition may already exclude the step.
      continue;
    }
    const votes = tested.map((state) =>
      isAboutFailure(condition, state) && wasKeptBackByQueue(facts, state)
        ? 'neither'
        : voteOf(condition, state.step, endOf(state)),
    );
    if (!conditionHolds(votes)) return { kind: 'out', condition };
  }
  return inclusion;
};

/** The option of the run that may have made the condition false, by keeping one of its steps from running. */
const optionBehind = (
  { steps }: Condition,
  earlier: ReadonlyMap<string, StepState>,
): WithheldBy | undefined => {
  const tested = steps.flatMap((name) => earlier.get(name) ?? []);
  if (tested.some(({ withheldBy }) => withheldBy === 'skip')) return 'skip';
  const isCutShort = ({ withheldBy, reason }: StepState): boolean =>
    withheldBy === 'window' || reason === words.windowClosed;
  return tested.some(isCutShort) ? 'window' : undefined;
};

const endOf = ({ outcome = 'skipped', isExcluded }: StepState): StepEnd => ({ outcome, isExcluded });

/** Whether conditions and needs let a step or a target start: now, perhaps later, or never. */
type Gate =
  | { readonly kind: 'open' }
  /** All targets that wait at this gate share `state`. */
  | { readonly kind: 'waits'; readonly reason: string; readonly state: TargetState }
  | { readonly kind: 'closed'; readonly reason: string };

const open: Gate = { kind: 'open' };
const waitsFor = (reason: string): Gate => ({ kind: 'waits', reason, state: waitingState(reason) });

/**
 * A waiting run starts nothing outside its loops, and so lets no node enter one. It may still ask for an approval, which is no order.
 */
const queueGates = ({ hold }: StateFacts, { name, iteration, work }: Step): ((node: string) => Gate) => {
  const isFree = iteration !== undefined || work.kind === 'approve' || hold?.freeSteps?.has(name) === true;
  if (hold === undefined || isFree) return () => open;
  const gate = waitsFor(words.heldBy(hold.run, hold.halfWayNodes));
  return (node) => (hold.freeNodes?.get(name)?.has(node) === true ? open : gate);
};

interface GatesOfNeed {
  readonly need: ResolvedNeed;
  /** For a target that depends on the earlier step as a whole. */
  readonly stepGate: Gate;
  /** For a target that is also in the earlier step, and has yet to finish there. */
  readonly targetGate: Gate;
}

/** The gates of one step's targets. They are built once and shared, because a run can have thousands of targets. */
class Gates {
  readonly #condition: Gate;
  readonly #needs: readonly GatesOfNeed[];
  readonly #queue: (node: string) => Gate;
  readonly #leftOutByLoop: WhyLeftOut | undefined;

  constructor(
    condition: Gate,
    needs: readonly ResolvedNeed[],
    queue: (node: string) => Gate,
    leftOutByLoop: WhyLeftOut | undefined,
  ) {
    this.#leftOutByLoop = leftOutByLoop;
    this.#queue = queue;
    this.#condition = condition;
    this.#needs = needs.map((need) => ({
      need,
      stepGate: gateAfterStep(need),
      targetGate: waitsFor(words.waitsForStepOnNode(need.state.step.name)),
    }));
  }

  /** The gate for one target, based on its own outcome in the earlier steps that include it. Without `node`, the whole step's gate. */
  of(node?: string): Gate {
    // While the condition is undecided, wait even if a need has failed: the step may yet be excluded, which is not a failure.
    if (this.#condition.kind !== 'open') return this.#condition;
    let combined = open;
    for (const gates of this.#needs) {
      const gate = node === undefined ? gates.stepGate : gateForNode(gates, node);
      // The first closed gate wins, and otherwise the first one that waits.
      if (gate.kind === 'closed') return gate;
      if (combined.kind === 'open') combined = gate;
    }
    return combined;
  }

  /** Set if the whole step may start, but a step that it or its loop requires has succeeded without this node. */
  whyLeftOut(node: string): string | undefined {
    if (this.of().kind !== 'open') return undefined;
    const gate = this.of(node);
    return gate.kind === 'closed' ? gate.reason : this.#leftOutByLoop?.(node);
  }

  /** The queue's gate comes last, so that a waiting run still skips what a failure or a refusal rules out. */
  inQueue(gate: Gate, node = ''): Gate {
    return gate.kind === 'open' ? this.#queue(node) : gate;
  }
}

const gateForNode = ({ need, stepGate, targetGate }: GatesOfNeed, node: string): Gate => {
  const earlierTarget = need.state.targets.get(node);
  if (earlierTarget === undefined) return stepGate;
  // Like any sub-plan, a loop finishes as one step.
  if (need.state.loop !== undefined && stepGate.kind !== 'open') return stepGate;
  return earlierTarget.outcome === undefined || need.state.mayBeExcluded === true
    ? targetGate
    : gateAfterTarget(need, node, earlierTarget.outcome, earlierTarget);
};

const gateAfterStep = (need: ResolvedNeed): Gate => {
  const { step, outcome, reason = '', mayBeExcluded = false } = need.state;
  if (outcome === undefined || mayBeExcluded) return waitsFor(words.waitsForStep(step.name));
  if (isMetBy(need, outcome)) return open;
  // A skipped step's reason already names the original failure.
  return {
    kind: 'closed',
    reason: outcome === 'skipped' ? reason : words.stepFailed(step, outcome, reason),
  };
};

const gateAfterTarget = (
  need: ResolvedNeed,
  node: string,
  outcome: Outcome,
  { reason = '' }: TargetState,
): Gate => {
  if (isMetBy(need, outcome)) return open;
  return {
    kind: 'closed',
    reason:
      outcome === 'skipped' ? reason : words.failedInEarlierStep(node, outcome, need.state.step.name, reason),
  };
};

const progressWithoutTargets = (
  facts: StateFacts,
  step: Step,
  gate: Gate,
): Pick<StepState, 'hasStarted' | 'outcome' | 'reason' | 'asks' | 'awaitsReruns'> => {
  if (gate.kind === 'closed') return { hasStarted: false, outcome: 'skipped', reason: gate.reason };
  if (step.work.kind === 'approve') return approvalProgress(facts, step, step.work.text, gate);
  return rerunWaitProgress(facts, step, gate.kind === 'waits' ? gate.reason : undefined);
};

const approvalProgress = (
  { run, approvals, questions, window }: StateFacts,
  step: Step,
  text: string,
  gate: Gate,
): Pick<StepState, 'hasStarted' | 'outcome' | 'reason' | 'asks'> => {
  const approval = approvals.get(step.name);
  // Don't ask: the steps after the approval could no longer start.
  if (isBlockedByWindow(step, window) && approval === undefined) {
    // A window is `closing` until the running targets have finished, and only then `closed`.
    if (window === 'closed') return { hasStarted: false, reason: words.windowClosed, outcome: 'skipped' };
    return { hasStarted: false, reason: words.windowClosed };
  }
  if (gate.kind === 'waits') return { hasStarted: false, reason: gate.reason };
  const rule = approvalRuleOf(step);
  // A dry run needs no confirmation. But nodes run code in it too, so an approval rule still applies.
  const isWaived = rule === undefined && (run.noop || step.noop);
  if (approval === 'approved' || isWaived) return { hasStarted: true, outcome: 'unchanged' };
  if (approval === undefined) {
    const asks = rule === undefined ? text : `${text} (${tallyText(rule, questions?.get(step.name))})`;
    return { hasStarted: false, reason: words.waitsForApproval(asks), asks };
  }
  // The approval was refused, which counts as one failed target.
  const outcome = outcomeOfStep(step, { hasChanged: false, bad: new Map([['failed', 1]]) });
  return { hasStarted: true, outcome, reason: words.refused(approval.refused, approval.by) };
};

/** Derives the states of the targets that already have orders, then admits the others in list order, as far as the rules allow. */
const workProgress = (
  facts: StateFacts,
  prepared: PreparedStep,
  gates: Gates,
  earlier: EarlierTargets,
): Pick<StepState, 'targets' | 'hasStarted' | 'hasQueue' | 'probes' | 'unclaimed' | 'outcome' | 'reason'> => {
  const targets = targetsBeforeAdmission(facts, prepared, gates, earlier);
  const admission = new TargetAdmission(facts, prepared, earlier, targets);
  const { states, hasQueue, probes, unclaimed } = admission.admitAll();
  // `--max-failures` only says when to stop. A command that has failed on a node must not exit with 0.
  const judged = isAdHoc(facts.run.plan)
    ? { ...prepared, step: { ...prepared.step, maxFailures: 0 } }
    : prepared;
  return {
    targets: new TargetStates(prepared, states),
    hasQueue,
    probes,
    unclaimed,
    ...summarizeStep(judged, states),
  };
};

/** Derives each target's state from its orders or its gate, and collects the targets that have yet to be admitted. */
const targetsBeforeAdmission = (
  facts: StateFacts,
  prepared: PreparedStep,
  gates: Gates,
  earlier: EarlierTargets,
): TargetsBeforeAdmission => {
  const { step, done: doneBeforeResume, firstOrders: firstOrderKeys, advice } = prepared;
  const newTargets: NewTarget[] = [];
  const withdrawn: number[] = [];
  let running = 0;
  let failed = 0;
  const states = step.targets.map((node, index) => {
    const doneState = doneBeforeResume.has(node) ? stateOfDoneTarget(prepared, earlier, node) : undefined;
    if (doneState !== undefined) return doneState;

    const firstOrder = facts.orders.get(firstOrderKeys[index] ?? '');
    if (firstOrder !== undefined) {
      const state = targetStateFromOrders(facts, stepWithValues(step, earlier, node), node, firstOrder);
      // A target with orders is `waiting` only if they were all withdrawn before its node started them.
      if (state.status === 'waiting') withdrawn.push(index);
      else if (state.outcome === undefined) running += 1;
      else if (!isOk(state.outcome)) failed += 1;
      if (state.outcome !== 'failed' || advice === undefined) return state;
      return { ...state, reason: words.withAdvice(state.reason ?? '', advice) };
    }

    const leftOut = leftOutState(step, gates, node);
    if (leftOut !== undefined) return leftOut;
    const gate = gates.inQueue(advancesPerTarget(step) ? gates.of(node) : gates.of(), node);
    if (gate.kind === 'closed') {
      // A skipped target also counts towards the step's failure limit.
      failed += 1;
      return skippedState(gate.reason);
    }
    const finalState = gate.kind === 'open' ? finalStateWithoutOrder(prepared, earlier, node) : undefined;
    if (finalState !== undefined) {
      if (finalState.outcome === 'failed') failed += 1;
      return finalState;
    }
    newTargets.push({ index, stateAtGate: gate.kind === 'waits' ? gate.state : undefined });
    // A placeholder, which the admission replaces.
    return aboutToStart;
  });
  return { states, newTargets, withdrawn, running, failed };
};

/** Whether the step is in progress: a target is running or kept from starting by a turn, or an approval or a wait is pending. */
export const isInProgress = ({ targets, asks, awaitsReruns, outcome }: StepState): boolean =>
  outcome === undefined && (asks !== undefined || awaitsReruns === true || targets.list.some(isActive));
