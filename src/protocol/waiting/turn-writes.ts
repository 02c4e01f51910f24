/**
 * Builds the operations with which the orchestrator, plans, operators and a restore change a node's turn.
 *
 * A turn is a named permit that only a limited number of nodes can hold at once. On a node, one program at a time uses the turn or waits for
 * it: the holder. After failed or unfinished work, the node keeps the turn instead of releasing it.
 *
 * Each function takes a view of these futures of the node, as they were read. Any of them may be absent:
 *
 *     request   the node's request, which names the holder
 *     granted   pending: the node is queued; resolved: it has the turn
 *     atWork    pending: the holder is running; rejected: why it exited without releasing the turn (its key ends in `at_work`)
 *     plan      the request of a plan's step, while the step needs the turn
 */
import { defaultContentType, rejectionCodes, resolveTo } from '../index.ts';
import type { Operation } from '../index.ts';
import { turnAtWorkKey, turnGrantedKey, turnKey, turnPlanKey, turnWaitReasonKey } from '../keys/index.ts';
import {
  declareIf,
  deleteIfUnchanged,
  requireUnchanged,
  rejectIfUnchanged,
  deleteEvenIfAbsent,
  replaceWithJson,
  unchangedSince,
} from './turn-operations.ts';
import {
  isHolderLostBeforeStart,
  notReleasedRejection,
  turnFailure,
  holderLostAfterStart,
} from './turn-steps.ts';
import {
  holderOf,
  readTurnRequest,
  turnMissedCode,
  turnReleasedCode,
  writePlanTurn,
  writeTurnRequest,
} from './turns.ts';
import type { NodeTurn, PlanTurn, TurnFuture, TurnRequest } from './turns.ts';

/** A node that is queued, holds the turn, or has lost it. */
export interface RequestedTurn extends NodeTurn {
  readonly granted: TurnFuture;
}

const resolveGrant = (granted: TurnFuture, text: string): Operation =>
  resolveTo(granted.key, new TextEncoder().encode(text), {
    contentType: defaultContentType,
    supersede: granted.state === 'resolved',
    preconditions: unchangedSince(granted),
  });

/**
 * Grants the turn to a queued node. An old failure in `atWork` is deleted, or the new grant would look like a turn kept after that
 * failure.
 */
export const grantTurn = (view: RequestedTurn): readonly Operation[] => {
  const { node, turn, granted, atWork } = view;
  const grant = resolveGrant(granted, `${node} has its turn of ${turn}`);
  if (atWork === undefined || atWork.state === 'pending') return [grant];
  // A holder that lost its session before it started has done no work, so its rejected `atWork` is not a failure.
  if (isHolderLostBeforeStart(view)) return [grant];
  return [grant, deleteIfUnchanged(atWork)];
};

/** Removes a node from the queue because it is disconnected when its turn comes. */
export const dequeueDisconnectedNode = ({ node, granted }: RequestedTurn): readonly Operation[] => [
  rejectIfUnchanged(granted.key, granted, {
    code: turnMissedCode,
    message: `${node} was disconnected when its turn came`,
  }),
];

/** Publishes why the node is still queued. */
export const explainWait = (
  { node, turn, granted }: RequestedTurn,
  explanation: Uint8Array,
): readonly Operation[] => [
  requireUnchanged(granted),
  resolveTo(turnWaitReasonKey(node, turn), explanation, { contentType: defaultContentType, supersede: true }),
];

export type PlanTurnRequest = TurnRequest & PlanTurn;

/** Queues the node on behalf of a plan's step. */
export const requestTurnForPlan = (
  { node, turn, granted }: NodeTurn,
  request: PlanTurnRequest,
): readonly Operation[] => [
  replaceWithJson(turnPlanKey(node, turn), writeTurnRequest(request)),
  declareIf(turnGrantedKey(node, turn), unchangedSince(granted)),
];

/** Makes a plan's step the owner of the node's grant. The node's programs can then use the turn, but cannot release it. */
export const assignGrantToPlan = (view: RequestedTurn, request: PlanTurnRequest): readonly Operation[] => {
  const { node, turn, granted, atWork, plan } = view;
  const operations = [
    replaceWithJson(granted.key, writePlanTurn(request), unchangedSince(granted)),
    replaceWithJson(turnPlanKey(node, turn), writeTurnRequest(request)),
  ];
  // If neither a program nor a plan was using the turn, the node had kept it. Record that in `atWork`, so that the node still keeps the
  // turn if the step never starts there.
  if (atWork === undefined && plan === undefined)
    operations.push(
      rejectIfUnchanged(turnAtWorkKey(node, turn), /* before */ undefined, notReleasedRejection),
    );
  return operations;
};

/** Releases a plan's turn. The write fails if a program of the node has joined since `atWork` was read. */
export const releasePlanTurn = ({ node, turn, granted, atWork }: RequestedTurn): readonly Operation[] => [
  ...deleteEvenIfAbsent(turnAtWorkKey(node, turn), unchangedSince(atWork)),
  deleteIfUnchanged(granted),
  ...deleteEvenIfAbsent(turnWaitReasonKey(node, turn)),
  ...deleteEvenIfAbsent(turnKey(node, turn)),
  ...deleteEvenIfAbsent(turnPlanKey(node, turn)),
];

/** Ends a plan's ownership of `granted`. A node that has the turn becomes its owner, and a queued node leaves the queue. */
export const abandonPlanGrant = ({ node, turn, granted }: RequestedTurn): Operation =>
  granted.state === 'resolved'
    ? resolveGrant(granted, `${node} keeps its turn of ${turn}`)
    : deleteIfUnchanged(granted);

/** The plan's request, encoded to become the node's own when the node keeps the turn after `planFailure`. */
const requestInheritedFromPlan = (view: RequestedTurn, planFailure: string): Uint8Array | undefined => {
  const { atWork, plan } = view;
  const lostHolder = holderLostAfterStart(view);
  if (lostHolder === undefined || atWork === undefined) return plan?.value;
  // A program that lost its session may still be running. It stays the holder, so that the node's next program waits for its processes.
  // A holder is valid only if it names the current generation of `atWork`, and `keepTurnAfterPlan` starts the next one by rejecting it.
  const holder = { ...lostHolder, generation: atWork.generation + 1, planFailure };
  return writeTurnRequest(readTurnRequest(plan?.value), holder);
};

/**
 * Ends a plan's use of the turn, but lets the node keep it for its next program. A node that is only queued leaves the queue. `reason` is
 * stored as the rejection of `atWork`; without one, an existing `atWork` stays as it is.
 */
export const keepTurnAfterPlan = (view: RequestedTurn, reason?: string): readonly Operation[] => {
  const { node, turn, granted, atWork } = view;
  const planRemoval = deleteEvenIfAbsent(turnPlanKey(node, turn));
  const abandonment = abandonPlanGrant(view);
  if (granted.state !== 'resolved') return [abandonment, ...planRemoval];
  if (reason === undefined && atWork !== undefined)
    return [abandonment, requireUnchanged(atWork), ...planRemoval];
  const rejection = reason === undefined ? notReleasedRejection : turnFailure(reason);
  const request = requestInheritedFromPlan(view, rejection.message);
  const operations: Operation[] = [
    abandonment,
    rejectIfUnchanged(turnAtWorkKey(node, turn), atWork, rejection),
  ];
  if (request !== undefined) operations.push(replaceWithJson(turnKey(node, turn), request));
  return [...operations, ...planRemoval];
};

/** How long the reason for an operator's release stays readable. */
const revocationTtlMs = 7 * 24 * 3600 * 1000;

/** An operator takes the turn from the node, or removes its request. */
export const revokeTurn = (view: RequestedTurn, reason: string): readonly Operation[] => {
  const { granted, atWork } = view;
  const isQueued = granted.state === 'pending' || holderOf(view)?.phase === 'queued';
  const hasQueuedProgram = atWork?.state === 'pending' && isQueued;
  const rejection = { code: turnReleasedCode, message: reason };
  const revocation = { ...rejectIfUnchanged(granted.key, granted, rejection), ttlMs: revocationTtlMs };
  // A queued program keeps its `atWork`, and so stays the holder until it has seen the revocation.
  if (atWork === undefined || hasQueuedProgram) return [revocation];
  return [revocation, deleteIfUnchanged(atWork)];
};

/**
 * After a restore, rejects the pending futures of the node's programs, as a lost session does. The programs may have exited since the
 * snapshot, while their relay's session continues. Those that are still running claim the turn again.
 */
export const detachRestored = ({ granted, atWork, plan }: NodeTurn): readonly Operation[] => {
  const rejection = {
    code: rejectionCodes.producerLost,
    message: 'The cluster was restored from a snapshot.',
  };
  const operations: Operation[] = [];
  if (atWork?.state === 'pending') operations.push(rejectIfUnchanged(atWork.key, atWork, rejection));
  // If a plan has queued the node, `granted` belongs to the plan, and is left alone.
  if (granted?.state === 'pending' && plan === undefined)
    operations.push(rejectIfUnchanged(granted.key, granted, rejection));
  return operations;
};

/**
 * Like `detachRestored`, for a cluster whose new generations start far above the snapshot's. Programs of all releases expect the next
 * generation of `atWork` to be one higher, so the restore makes that jump for them. It cannot know the new generation, so the holder is
 * recorded without one, after `atWork` has changed, and `holderOf` compares revisions instead.
 */
export const detachRenumbered = (view: NodeTurn): readonly Operation[] => {
  const { request, atWork } = view;
  const operations = [...detachRestored(view)];
  if (atWork?.rejection !== undefined)
    operations.push(rejectIfUnchanged(atWork.key, atWork, atWork.rejection));
  const holder = holderOf(view);
  if (request === undefined || holder === undefined) return operations;
  const value = writeTurnRequest(readTurnRequest(request.value), { ...holder, generation: undefined });
  // The request is deleted first, so that it gets a new revision even if its value is the same.
  return [...operations, deleteIfUnchanged(request), replaceWithJson(request.key, value)];
};
