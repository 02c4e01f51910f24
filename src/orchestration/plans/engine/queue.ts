/**
 * Which runs queue for each other, and what a waiting run may do. Each run's limits count only its own orders, so two at once would take
 * twice as many nodes out of service, act on each other's outdated probes, and undo each other's preparations.
 *
 * The leader keeps the order (`orchestrator/runs/run-queue.ts`).
 */
import { hasTurn, isWaiting, type TurnQueues } from '../../waits/index.ts';
import { isAdHoc, isLimited, type PlanRun, type Step } from '../model/index.ts';
import { isPlainCleanup } from './cleanups.ts';
import type { Hold, RunFacts } from './facts.ts';
import { rolledSteps } from './half-way.ts';
import { preparedRun } from './prepared-run.ts';
import { cancelledResult } from './result.ts';
import { rolloutsOf } from './rollouts.ts';
import { failsPlan, isRecoveryStep } from './rules.ts';
import { isInProgress, runStateAt } from './run-state.ts';
import type { RunState } from './step-state.ts';

interface Membership {
  /** The steps outside loops that give real orders. A loop has its own nodes, but not a balancer on which it drains them. */
  readonly steps: readonly Step[];
  readonly nodes: ReadonlySet<string>;
  readonly hasLimit: boolean;
}

const memberships = new WeakMap<PlanRun, Membership>();

const findMembership = ({ plan, noop, skip }: PlanRun): Membership => {
  if (noop || isAdHoc(plan)) return { steps: [], nodes: new Set(), hasLimit: false };
  const skipped = new Set(skip);
  const steps = plan.steps.filter(
    ({ name, iteration, targets, noop: isDryRun }) =>
      iteration === undefined && targets.length > 0 && !isDryRun && !skipped.has(name),
  );
  const nodes = new Set(steps.flatMap(({ targets }) => targets));
  return { steps, nodes, hasLimit: plan.steps.some(isLimited) };
};

const membershipOf = (run: PlanRun): Membership => {
  const membership = memberships.get(run) ?? findMembership(run);
  memberships.set(run, membership);
  return membership;
};

/** The nodes that the run can share with another. A dry run has none. */
export const nodesOfRun = (run: PlanRun): ReadonlySet<string> => membershipOf(run).nodes;

/** Whether the queue decides when the run may go. */
export const isQueued = (run: PlanRun): boolean => run.beside !== true && nodesOfRun(run).size > 0;

/** Whether its plan has a loop, or a step with a limit. */
export const hasLimit = (run: PlanRun): boolean => membershipOf(run).hasLimit;

/** A single step without a limit has no order to protect: it works on all nodes at once, and a node does one order at a time. */
export const mayWaitForOthers = (run: PlanRun): boolean =>
  isQueued(run) && (hasLimit(run) || membershipOf(run).steps.length > 1);

const targetSets = new WeakMap<Step, ReadonlySet<string>>();

export const targetSetOf = (step: Step): ReadonlySet<string> => {
  const targets = targetSets.get(step) ?? new Set(step.targets);
  targetSets.set(step, targets);
  return targets;
};

const haveSameTargets = (one: Step, other: Step): boolean => {
  const theirs = targetSetOf(other);
  return one.targets.length === theirs.size && one.targets.every((node) => theirs.has(node));
};

/**
 * The steps of `run` on the nodes that it is about, compared with another run of its plan. If the runs differ in their targets, an unlimited
 * step that has the same targets in both is on a host that merely serves them, such as a controller.
 */
export const ownStepsOf = (run: PlanRun, other: PlanRun): readonly Step[] => {
  const { steps } = membershipOf(run);
  const theirs = new Map(membershipOf(other).steps.map((step) => [step.name, step]));
  const common = steps.filter(({ name }) => theirs.has(name));
  const same = new Set(common.filter((step) => haveSameTargets(step, theirs.get(step.name) ?? step)));
  return same.size === common.length ? steps : steps.filter((step) => isLimited(step) || !same.has(step));
};

type Nodes = Pick<ReadonlySet<string>, 'has' | 'keys' | 'size'>;

export const meet = (one: Nodes, other: Nodes): boolean => {
  if (one.size > other.size) return meet(other, one);
  for (const node of one.keys()) if (other.has(node)) return true;
  return false;
};

type Identity = Pick<RunFacts, 'plan' | 'run' | 'scheduleId'>;

const haveConflict = (one: Identity, other: Identity): boolean => {
  if (one.plan !== other.plan) return meet(rolloutsOf(one.run).nodes, rolloutsOf(other.run).nodes);
  // Two schedules meet in every window, so a shared monitoring host would let one use up the other's time for ever.
  const areOfTwoSchedules =
    one.scheduleId !== undefined && other.scheduleId !== undefined && one.scheduleId !== other.scheduleId;
  if (!meet(nodesOfRun(one.run), nodesOfRun(other.run))) return false;
  if (hasLimit(one.run) && hasLimit(other.run) && !areOfTwoSchedules) return true;
  // Runs that only share a controller may need each other.
  const theirs = ownStepsOf(other.run, one.run).map(targetSetOf);
  return ownStepsOf(one.run, other.run).some((step) =>
    theirs.some((nodes) => meet(targetSetOf(step), nodes)),
  );
};

const knownPairs = new WeakMap<PlanRun, WeakMap<PlanRun, boolean>>();

/**
 * Whether the two go one at a time:
 * - Runs of different plans, if they roll a common node.
 * - Runs of one plan, if they share a node. Without a limit, and between two schedules, only `ownStepsOf` count.
 */
export const queueTogether = (one: Identity, other: Identity): boolean => {
  if (!mayWaitForOthers(one.run) || !mayWaitForOthers(other.run)) return false;
  const known = knownPairs.get(one.run) ?? new WeakMap<PlanRun, boolean>();
  const answer = known.get(other.run) ?? haveConflict(one, other);
  knownPairs.set(one.run, known.set(other.run, answer));
  return answer;
};

/**
 * Whether the run keeps its place at an approval: it would leave a node half-way if it ended now. Without a limit, nothing shows when a
 * node is back in service, so any order counts.
 */
export const isMidway = (facts: RunFacts): boolean =>
  hasLimit(facts.run)
    ? rolledSteps(facts.run, cancelledResult(facts, '')).some(({ halfWay }) => halfWay.length > 0)
    : facts.orders.size > 0;

/** Whether a waiting run has work to finish, such as a repair that sleeps before its next try. An approval outside a loop is no work. */
export const isAtWork = (facts: RunFacts, nowMs: number): boolean =>
  runStateAt(facts, nowMs).currentSteps.some(
    (state) => isInProgress(state) && (state.asks === undefined || state.step.iteration !== undefined),
  );

/**
 * Whether the run is over except for plain cleanups, or except for what the plan does after a failure that has happened, such as a refusal.
 * The plan expects those steps to run beside a half-way node.
 */
export const isEnding = ({ currentSteps }: RunState): boolean => {
  const steps = currentSteps.filter(({ step }) => step.iteration === undefined);
  const hasFailed = steps.some(
    ({ step, outcome, isExcluded }) => outcome !== undefined && failsPlan(step, { outcome, isExcluded }),
  );
  const mayRun = (step: Step): boolean =>
    hasFailed ? step.always === true || isRecoveryStep(step) : isPlainCleanup(step);
  return steps.every(({ step, outcome }) => outcome !== undefined || mayRun(step));
};

/** The names of those steps that are neither loops nor limited. */
export const unlimitedAmong = (run: PlanRun, steps: readonly Step[]): ReadonlySet<string> => {
  const { rolloutByStep } = rolloutsOf(run);
  const unlimited = steps.filter(
    ({ name, iteration }) => iteration === undefined && !rolloutByStep.has(name),
  );
  return new Set(unlimited.map(({ name }) => name));
};

/**
 * The one exception to the wait. If a run ahead needs a turn that a node has kept after a failure, the two runs would wait for each other.
 * So the waiting run may work on that node, which already counts as down, and do the steps above: the limited ones only on that node.
 */
export const repairsFor = (
  { run, id }: Pick<RunFacts, 'run' | 'id'>,
  turns: Pick<TurnQueues, 'get'>,
  runsAhead: ReadonlySet<string>,
): Pick<Hold, 'freeSteps' | 'freeNodes'> => {
  const { outerSteps, hasTurns } = preparedRun(run, id);
  if (!hasTurns) return {};
  const blockersByTurn = new Map<string, readonly string[]>();
  const blockersOf = (turn: string): readonly string[] => {
    const queue = turns.get(turn);
    if (!queue.some((one) => isWaiting(one) && runsAhead.has(one.planRequest?.run ?? ''))) return [];
    return queue.filter((one) => hasTurn(one) && one.atWork?.state === 'rejected').map(({ node }) => node);
  };
  const blockersIn = ({ turn, targets }: Step): readonly string[] => {
    if (turn === undefined) return [];
    const blockers = blockersByTurn.get(turn.name) ?? blockersOf(turn.name);
    blockersByTurn.set(turn.name, blockers);
    return blockers.filter((node) => targets.includes(node));
  };
  const freeNodes = new Map<string, ReadonlySet<string>>();
  for (const { step, iterations, done, isSkipped } of outerSteps) {
    const repairing = iterations?.filter(({ node, steps }) =>
      steps.some((inner) => blockersIn(inner.step).includes(node)),
    );
    const nodes = (repairing?.map(({ node }) => node) ?? blockersIn(step)).filter((node) => !done.has(node));
    if (nodes.length > 0 && !isSkipped) freeNodes.set(step.name, new Set(nodes));
  }
  const firstRepair = outerSteps.findIndex(({ step }) => freeNodes.has(step.name));
  if (firstRepair < 0) return {};
  const above = outerSteps.slice(0, firstRepair).flatMap(({ step }) => (step.always === true ? [] : step));
  const repaired = new Set([...freeNodes.values()].flatMap((nodes) => [...nodes]));
  for (const { name } of above) freeNodes.set(name, repaired);
  return { freeSteps: unlimitedAmong(run, above), freeNodes };
};
