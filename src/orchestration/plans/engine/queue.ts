/**
 * Which runs queue for each other, and what a waiting run may do. Each run's limits count only its own orders, so two at once would take
 * twice as many nodes out of service, act on each other's outdated probes, and undo each other's preparations.
 *
 * The leader keeps the order (`orchestrator/runs/run-queue.ts`).
 */
import { hasTurn, isWaiting, type TurnQueues } from '../../waits/index.ts';
import type { PlanRun, Step } from '../plan.ts';
import { isAdHoc } from '../runs/run-title.ts';
import { isPlainCleanup } from './cleanups.ts';
import type { Hold, RunFacts } from './facts.ts';
import { rolledNodes } from './half-way.ts';
import { preparedRun } from './prepared-run.ts';
import { cancelledResult } from './result.ts';
import { rolloutsOf } from './rollouts.ts';
import { failsPlan, isLimited, isRecoveryStep } from './rules.ts';
import { isInProgress, runStateAt } from './run-state.ts';

interface Membership {
  readonly nodes: ReadonlySet<string>;
  readonly hasLimit: boolean;
  readonly isQueued: boolean;
}

const memberships = new WeakMap<PlanRun, Membership>();

const findMembership = ({ plan, noop, skip, beside }: PlanRun): Membership => {
  if (noop || isAdHoc(plan)) return { nodes: new Set(), hasLimit: false, isQueued: false };
  const skipped = new Set(skip);
  const steps = plan.steps.filter(
    (step) => step.iteration === undefined && !step.noop && !skipped.has(step.name),
  );
  const nodes = new Set(steps.flatMap(({ targets }) => targets));
  const hasLimit = plan.steps.some(isLimited);
  return { nodes, hasLimit, isQueued: beside !== true && nodes.size >= (hasLimit ? 1 : 2) };
};

const membershipOf = (run: PlanRun): Membership => {
  const membership = memberships.get(run) ?? findMembership(run);
  memberships.set(run, membership);
  return membership;
};

/** The nodes that the run can share with another. A loop has its own nodes, but not a balancer on which it drains them. A dry run has none. */
export const nodesOfRun = (run: PlanRun): ReadonlySet<string> => membershipOf(run).nodes;

/** Whether the run waits for its rivals, and they for it. */
export const isQueued = (run: PlanRun): boolean => membershipOf(run).isQueued;

/** Whether its plan has a loop, or a step with a limit. */
export const hasLimit = (run: PlanRun): boolean => membershipOf(run).hasLimit;

const areSame = (one: ReadonlySet<string>, other: ReadonlySet<string>): boolean =>
  one.size === other.size && [...one].every((node) => other.has(node));

/** Whether a person's start of the same plan would queue behind `other`, with which it shares one of these nodes. Undefined nodes can be any. */
export const wouldQueueBehind = (nodes: ReadonlySet<string> | undefined, other: PlanRun): boolean =>
  isQueued(other) && (hasLimit(other) || nodes === undefined || areSame(nodes, nodesOfRun(other)));

type Identity = Pick<RunFacts, 'plan' | 'run' | 'scheduleId'>;

const haveConflict = (one: Identity, other: Identity): boolean => {
  // Two schedules meet in every window, so a shared monitoring host would let one use up the other's time for ever.
  const areOfTwoSchedules =
    one.scheduleId !== undefined && other.scheduleId !== undefined && one.scheduleId !== other.scheduleId;
  // Without a limit, a plan can still keep a group in service by the order of its steps. But runs that merely overlap may need each other.
  if (!areOfTwoSchedules && !(hasLimit(one.run) && hasLimit(other.run)))
    return areSame(nodesOfRun(one.run), nodesOfRun(other.run));
  const nodesOf = ({ run }: Identity): ReadonlySet<string> =>
    areOfTwoSchedules ? rolloutsOf(run).nodes : nodesOfRun(run);
  const theirs = nodesOf(other);
  return [...nodesOf(one)].some((node) => theirs.has(node));
};

const rivalries = new WeakMap<PlanRun, WeakMap<PlanRun, boolean>>();

/**
 * *Rivals* go one at a time. They are queued runs of one plan that:
 * - roll a common node, if different schedules have started them.
 * - otherwise share a node, if the plan has a limit, or have exactly the same nodes, and at least two, if it has none.
 */
export const areRivals = (one: Identity, other: Identity): boolean => {
  if (one.plan !== other.plan || !isQueued(one.run) || !isQueued(other.run)) return false;
  const known = rivalries.get(one.run) ?? new WeakMap<PlanRun, boolean>();
  const answer = known.get(other.run) ?? haveConflict(one, other);
  rivalries.set(one.run, known.set(other.run, answer));
  return answer;
};

/**
 * Whether the run keeps its place at an approval: it would leave a node half-way if it ended now. Without a limit, nothing shows when a
 * node is back in service, so any order counts.
 */
export const isMidway = (facts: RunFacts): boolean =>
  hasLimit(facts.run)
    ? rolledNodes(facts.run, cancelledResult(facts, '')).halfWay.size > 0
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
export const isEnding = (facts: RunFacts, nowMs: number): boolean => {
  const steps = runStateAt(facts, nowMs).currentSteps.filter(({ step }) => step.iteration === undefined);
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
