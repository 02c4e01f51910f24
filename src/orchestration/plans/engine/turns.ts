/**
 * How targets acquire their step's turn, a named permit that `atMost` nodes can hold at once. Local programs, such as regular Puppet runs
 * and `futurestore turn`, use the same turns, so a target joins the same queue and starts when its node holds the turn.
 *
 * `facts` are the run's records in the store. A node's entry in the queue (`seeker`) goes through these stages:
 * 1. The step requests the turn. `seeker.planRequest` names the step, and the future `seeker.granted` (the grant) is pending.
 * 2. The grant is resolved: the node holds the turn.
 * 3. The step starts on the node. From then on it owns the grant, and `seeker.plan` names it.
 * 4. The step finishes. The node releases the turn, or keeps it after a failure.
 *
 * The node's local programs share its entry. The future `seeker.atWork` is pending while one of them uses or awaits the turn. It is
 * rejected, and so records the reason, when the node keeps the turn after a failure.
 */
import { orderKey } from '../../../protocol/keys/index.ts';
import {
  holderOf,
  isHolderLostBeforeStart,
  holderLostAfterStart,
  type PlanTurn,
} from '../../../protocol/waiting/index.ts';
import {
  hasTurn,
  holdersAndWaiters,
  isWaiting,
  nextToGrant,
  holderProblem,
  turnWaitExplanation,
  type TurnParticipant,
} from '../../waits/index.ts';
import { isOk, publicCause, type Step, type StepTurn } from '../model/index.ts';
import type { OrderFacts, RunFacts, StateFacts } from './facts.ts';
import { wasNeverBegun } from './order-state.ts';
import { isActive, type StepTargets, type TargetState } from './target-state.ts';
import * as words from './words.ts';

/** A change to one node's turn that the orchestrator must write. */
export type TurnMove =
  /** Join the queue. `before` holds the futures left over from the node's previous request. */
  | {
      readonly kind: 'ask';
      readonly node: string;
      readonly step: string;
      readonly turn: StepTurn;
      readonly before?: TurnParticipant;
    }
  /** Release the turn, so that the next node can start. */
  | { readonly kind: 'give_back'; readonly seeker: TurnParticipant }
  /** The node failed and keeps its turn, which stops others from failing too. Without `reason`, the stored reason stays. */
  | { readonly kind: 'keep'; readonly seeker: TurnParticipant; readonly reason?: string };

/** A node starts a step under this turn. From then on, the plan owns the grant. */
export interface TurnStart {
  readonly seeker: TurnParticipant;
  readonly step: string;
  readonly turn: StepTurn;
}

type Queue = readonly TurnParticipant[];

/** A dry run needs no turn. */
const turnOfStep = ({ run }: Pick<StateFacts, 'run'>, { turn, noop }: Step): StepTurn | undefined =>
  run.noop || noop ? undefined : turn;

const queueOf = (facts: Pick<StateFacts, 'run' | 'turns'>, step: Step): Queue => {
  const turn = turnOfStep(facts, step);
  return turn === undefined ? [] : (facts.turns?.get(turn.name) ?? []);
};

const refersToStep = (
  { id }: Pick<StateFacts, 'id'>,
  { name }: Step,
  plan: Partial<PlanTurn> | undefined,
): boolean => plan?.run === id && plan.step === name;

/** A step may reuse a turn that the node already holds, unless another step or run owns the grant. */
const mayUseHeldTurn = (facts: Pick<StateFacts, 'id'>, step: Step, seeker: TurnParticipant): boolean =>
  hasTurn(seeker) && (seeker.plan === undefined || refersToStep(facts, step, seeker.plan));

export const othersWaitForTurn = (facts: StateFacts, step: Step): boolean =>
  queueOf(facts, step).some(isWaiting);

/** The failed nodes that keep all permits of the turn until they are repaired, so that no node can overtake them. Empty if one can. */
export const nodesBlockingTurn = (facts: StateFacts, step: Step): readonly string[] => {
  const queue = queueOf(facts, step);
  const keepers = queue.filter((one) => hasTurn(one) && one.atWork?.state === 'rejected');
  // As in `nextToGrant`, the strictest limit applies to everyone behind it.
  const atMost = [...keepers, ...queue.filter(isWaiting)].reduce(
    (least, { request }) => Math.min(least, request.atMost),
    step.turn?.atMost ?? 0,
  );
  return keepers.length >= atMost ? keepers.map(({ node }) => node) : [];
};

/** Moves targets that already hold the turn to the front. Otherwise they would block the targets ahead of them. */
export const holdersFirst = <Target extends { readonly index: number }>(
  facts: StateFacts,
  step: Step,
  targets: readonly Target[],
): readonly Target[] => {
  const holders = new Set(
    queueOf(facts, step)
      .filter((seeker) => mayUseHeldTurn(facts, step, seeker))
      .map(({ node }) => node),
  );
  if (holders.size === 0) return targets;
  const isHolder = ({ index }: Target): boolean => holders.has(step.targets[index] ?? '');
  return [...targets.filter(isHolder), ...targets.filter((target) => !isHolder(target))];
};

/** A local program may have got the turn with a higher `atMost` than the step's. The step must then wait until its own limit is met. */
const exceedsStepLimit = (queue: Queue, seeker: TurnParticipant, { atMost }: StepTurn): boolean => {
  const wasRequestedByPlan = seeker.plan !== undefined || seeker.planRequest !== undefined;
  if (wasRequestedByPlan) return false;
  const otherWorkingHolders = queue.filter(
    (participant) =>
      participant !== seeker && hasTurn(participant) && holderProblem(participant) === undefined,
  );
  return otherWorkingHolders.length >= atMost;
};

/** Why a target cannot start yet. `turn` is `ask` (it must join the queue), `asked` (it is next) or `held_up` (others block it). */
type TurnWait = Pick<TargetState, 'reason' | 'turn' | 'sinceMs'>;

/** Why a node must wait although it holds the turn. Undefined if it may start. */
const waitOfHolder = (
  facts: StateFacts,
  step: Step,
  turn: StepTurn,
  seeker: TurnParticipant,
): TurnWait | undefined => {
  const queue = queueOf(facts, step);
  const owner = seeker.plan;
  if (owner !== undefined && !refersToStep(facts, step, owner))
    return { reason: words.waitsForTurnOf(turn.name, words.turnUsedByPlan(owner)), turn: 'held_up' };
  if (exceedsStepLimit(queue, seeker, turn))
    return {
      reason: words.waitsForTurnOf(turn.name, words.turnHasTooManyHolders(turn.atMost)),
      turn: 'held_up',
    };
  // The step can own the grant of a target that has not started only if it has given an order, and then withdrawn it.
  const wasOrderWithdrawn = owner !== undefined;
  if (wasOrderWithdrawn && queue.some(isWaiting)) return { reason: words.othersGoFirst };
  return undefined;
};

/** The wait of a node that does not hold the turn. */
const waitOfSeeker = (queue: Queue, turn: StepTurn, seeker: TurnParticipant | undefined): TurnWait => {
  if (seeker === undefined || !isWaiting(seeker))
    return { reason: words.waitsForTurnOf(turn.name), turn: 'ask' };
  const contenders = holdersAndWaiters(queue);
  const sinceMs = seeker.granted.changedAtMs;
  if (nextToGrant(contenders).includes(seeker))
    return { reason: words.waitsForTurnOf(turn.name), turn: 'asked', sinceMs };
  const canSeeEveryKey = (): boolean => true;
  const why = turnWaitExplanation(contenders, seeker, canSeeEveryKey);
  return { reason: words.waitsForTurnOf(turn.name, why), turn: 'held_up', sinceMs };
};

/** For a target that is otherwise ready to start: returns a waiting state if it must wait for its turn, and `state` if not. */
export const stateWithTurn = (
  facts: StateFacts,
  step: Step,
  node: string,
  state: TargetState,
): TargetState => {
  const turn = turnOfStep(facts, step);
  if (turn === undefined) return state;
  const queue = queueOf(facts, step);
  const seeker = queue.find((participant) => participant.node === node);
  const wait =
    seeker !== undefined && hasTurn(seeker)
      ? waitOfHolder(facts, step, turn, seeker)
      : waitOfSeeker(queue, turn, seeker);
  if (wait === undefined) return state;
  const { reason, ...queueStatus } = wait;
  return { status: 'waiting', reason, attempt: 0, runs: state.runs, ...queueStatus };
};

/** The grant that the step takes over when it starts on the node. Undefined if the step needs no turn, or already owns the grant. */
export const turnStartOf = (facts: StateFacts, step: Step, node: string): TurnStart | undefined => {
  const turn = turnOfStep(facts, step);
  const seeker = queueOf(facts, step).find((participant) => participant.node === node);
  if (turn === undefined || seeker === undefined) return undefined;
  const hasUnownedGrant = hasTurn(seeker) && seeker.plan === undefined;
  return hasUnownedGrant ? { seeker, step: step.name, turn } : undefined;
};

/** Queues the targets that need their turn, and releases or keeps the turns of those that have finished. */
export const turnMoves = (facts: RunFacts, steps: readonly StepTargets[]): readonly TurnMove[] =>
  steps.flatMap((stepTargets) => [
    ...movesToJoinQueue(facts, stepTargets),
    ...movesOfFinishedTargets(facts, stepTargets),
  ]);

const isRunInProgress = ({ result }: RunFacts): boolean => result === undefined;

const movesToJoinQueue = (facts: RunFacts, { step, targets }: StepTargets): readonly TurnMove[] => {
  const turn = turnOfStep(facts, step);
  if (turn === undefined || !isRunInProgress(facts)) return [];
  const queue = queueOf(facts, step);
  const moves: TurnMove[] = [];
  for (const [index, target] of targets.list.entries()) {
    if (target.turn !== 'ask') continue;
    const node = step.targets[index] ?? '';
    const before = queue.find((participant) => participant.node === node);
    const move = { kind: 'ask', node, step: step.name, turn } as const;
    moves.push(before === undefined ? move : { ...move, before });
  }
  return moves;
};

const movesOfFinishedTargets = (facts: RunFacts, { step, targets }: StepTargets): readonly TurnMove[] => {
  const moves: TurnMove[] = [];
  for (const seeker of queueOf(facts, step)) {
    if (!belongsToStep(facts, step, seeker)) continue;
    const target = targets.get(seeker.node);
    if (isRunInProgress(facts) && target !== undefined && isActive(target)) continue;
    // If a local program lost its session before it started, `atWork` does not show whether the node had failed earlier. Decide later,
    // when the orchestrator has undone that program's request.
    if (isHolderLostBeforeStart(seeker.futures)) continue;
    const orders = ordersOf(facts, step, seeker.node);
    const isProgramRunning = seeker.atWork?.state === 'pending';
    const hasUnfinishedOrder = orders.some(({ result }) => result === undefined);
    if (isProgramRunning || hasUnfinishedOrder) continue;
    moves.push(releaseOrKeep(facts, step, { seeker, target, orders }));
  }
  return moves;
};

/** Whether the step owns the grant, or has requested it and no other step or local program has used it. */
const belongsToStep = (facts: RunFacts, step: Step, seeker: TurnParticipant): boolean => {
  if (seeker.plan !== undefined) return refersToStep(facts, step, seeker.plan);
  if (!refersToStep(facts, step, seeker.planRequest)) return false;
  const hasUnusedGrant = hasTurn(seeker) && seeker.atWork === undefined;
  return isWaiting(seeker) || hasUnusedGrant;
};

interface FinishedTarget {
  readonly seeker: TurnParticipant;
  readonly target: TargetState | undefined;
  readonly orders: readonly OrderFacts[];
}

/** The node keeps its turn if either the step or a local program has failed there. */
const releaseOrKeep = (facts: RunFacts, step: Step, finished: FinishedTarget): TurnMove => {
  const { seeker } = finished;
  // The node never got the turn, so it only leaves the queue.
  if (isWaiting(seeker)) return { kind: 'give_back', seeker };
  const stepMove = moveForStepResult(facts, step, finished);
  // A local program that is still registered could later release the turn. Storing the step's failure as the reason prevents that.
  const isProgramRegistered = holderOf(seeker.futures) !== undefined;
  if (stepMove.kind === 'keep' && isProgramRegistered) return stepMove;
  if (hasLocalProgramFailed(seeker)) return { kind: 'keep', seeker };
  return stepMove;
};

/** Only for a node on which no local program is running, so that `atWork`, if it exists, records a failure. */
const hasLocalProgramFailed = ({ granted, atWork, futures }: TurnParticipant): boolean => {
  const hasFailedSinceGrant = atWork !== undefined && atWork.revision > granted.revision;
  const wasLostWhileWorking = holderLostAfterStart(futures) !== undefined;
  return hasFailedSinceGrant || wasLostWhileWorking;
};

/** Decides from the step's own result, ignoring local programs that share the turn. */
const moveForStepResult = (
  { run, result: runResult, id }: RunFacts,
  { name }: Step,
  { seeker, target, orders }: FinishedTarget,
): TurnMove => {
  const release: TurnMove = { kind: 'give_back', seeker };
  const keepBecause = (cause: string | undefined): TurnMove => ({
    kind: 'keep',
    seeker,
    reason: `step ${name} of ${run.plan.name} (${id}): ${words.causeSentence(publicCause(run.plan, cause ?? runResult?.cause ?? ''), 'failed')}`,
  });

  const hasStepStarted = seeker.plan !== undefined;
  if (hasStepStarted && orders.length === 0) {
    // The orders have been deleted since, but the run's result still lists the successful nodes in `done`, and the others in `leftOut`.
    const stepResult = runResult?.steps.find((step) => step.name === name);
    if (stepResult?.done.includes(seeker.node) === true) return release;
    return keepBecause(stepResult?.leftOut[seeker.node]?.cause);
  }
  if (orders.every(wasNeverBegun)) {
    // Nothing ran, so the step has neither broken nor repaired the node.
    const hasFailedEarlier = seeker.atWork !== undefined;
    return hasFailedEarlier ? { kind: 'keep', seeker } : release;
  }
  const hasSucceeded = target?.outcome !== undefined && isOk(target.outcome);
  return hasSucceeded ? release : keepBecause(target?.reason);
};

/** The node's orders in this step: for the work, the reboot and the check. */
const ordersOf = ({ id, orders }: RunFacts, { name }: Step, node: string): readonly OrderFacts[] =>
  [name, `${name}.reboot`, `${name}.check`].flatMap((phase) => {
    const found: OrderFacts[] = [];
    for (let number = 1; ; number += 1) {
      const order = orders.get(orderKey(node, id, `${phase}.${number}`));
      if (order === undefined) return found;
      found.push(order);
    }
  });
