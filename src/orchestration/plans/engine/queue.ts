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
import { preparedRun } from './prepared-run.ts';
import { rolloutsOf } from './rollouts.ts';
import { failsPlan, isLimited, isRecoveryStep } from './rules.ts';
import { isInProgress, runStateAt } from './run-state.ts';

interface Membership {
  readonly nodes: ReadonlySet<string>;
  readonly isQueued: boolean;
}

const memberships = new WeakMap<PlanRun, Membership>();

const findMembership = ({ plan, noop, skip, beside }: PlanRun): Membership => {
  if (noop || isAdHoc(plan)) return { nodes: new Set(), isQueued: false };
  const skipped = new Set(skip);
  const steps = plan.steps.filter(
    (step) => step.iteration === undefined && !step.noop && !skipped.has(step.name),
  );
  const nodes = new Set(steps.flatMap(({ targets }) => targets));
  return { nodes, isQueued: beside !== true && nodes.size > 0 && plan.steps.some(isLimited) };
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

const overlaps = new WeakMap<PlanRun, WeakMap<PlanRun, boolean>>();

/** *Rivals* are queued runs of one plan that share a node. They go one at a time. */
export const areRivals = (
  one: Pick<RunFacts, 'plan' | 'run'>,
  other: Pick<RunFacts, 'plan' | 'run'>,
): boolean => {
  if (one.plan !== other.plan || !isQueued(one.run) || !isQueued(other.run)) return false;
  const theirs = nodesOfRun(other.run);
  const known = overlaps.get(one.run) ?? new WeakMap<PlanRun, boolean>();
  const overlap = known.get(other.run) ?? [...nodesOfRun(one.run)].some((node) => theirs.has(node));
  overlaps.set(one.run, known.set(other.run, overlap));
  return overlap;
};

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
