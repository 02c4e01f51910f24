/**
 * Derives the queue of each turn: which nodes hold it, which is next, and why a node is still waiting.
 *
 * A turn is a named permit that `atMost` nodes may hold at once. A node's local program requests it in the future `request`, and a plan
 * step in the future `plan`. The orchestrator grants it by resolving the node's future `granted`, also called the grant.
 */
import type { Future } from '../../protocol/index.ts';
import { turnAtWorkKey, parseTurnKey } from '../../protocol/keys/index.ts';
import type { ParsedTurnKey } from '../../protocol/keys/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import {
  isPlanGrant,
  notReleasedRejection,
  readPlanTurn,
  readTurnRequest,
  turnReleasedCode,
} from '../../protocol/waiting/index.ts';
import type { RequestedTurn, PlanTurn, TurnRequest } from '../../protocol/waiting/index.ts';
import type { CanSeeKey } from './phrases.ts';
import { shownText } from './shown-text.ts';

type ObservedFuture = Pick<
  Future,
  | 'key'
  | 'state'
  | 'generation'
  | 'revision'
  | 'contentType'
  | 'producer'
  | 'changedAtMs'
  | 'rejection'
  | 'producerGoneSinceMs'
> & { readonly value?: Uint8Array };

/** A node that has a turn, waits for it, or has lost it. */
export interface TurnParticipant {
  readonly turn: string;
  readonly node: string;
  /** The node's request. If both a local program and a plan have asked, it has the stricter of their limits. */
  readonly request: TurnRequest;
  /** What a step of a plan wants to do in the turn. */
  readonly planRequest?: TurnRequest;
  /** Pending: the node waits. Resolved: it has its turn. */
  readonly granted: ObservedFuture;
  /** The plan step that owns the grant. Also absent if `granted` was read without its value. */
  readonly plan?: PlanTurn;
  /** Pending while a program on the node uses or awaits the turn. Otherwise the program exited without releasing it. */
  readonly atWork?: ObservedFuture;
  /** The latest explanation of why the node is still queued. */
  readonly why?: ObservedFuture;
  /** The raw futures, from which conditional writes are built. */
  readonly futures: RequestedTurn;
}

export const hasTurn = ({ granted }: TurnParticipant): boolean => granted.state === 'resolved';
export const isWaiting = ({ granted }: TurnParticipant): boolean => granted.state === 'pending';

/** The futures that one node has for one turn. */
interface NodeTurnFutures {
  readonly turn: string;
  readonly node: string;
  readonly byKind: Partial<Record<ParsedTurnKey['kind'], ObservedFuture>>;
}

const groupByTurnAndNode = (futures: Iterable<ObservedFuture>): Iterable<NodeTurnFutures> => {
  const groups = new Map<string, NodeTurnFutures>();
  for (const future of futures) {
    const parsedKey = parseTurnKey(future.key);
    if (parsedKey === undefined) continue;
    const { turn, node, kind } = parsedKey;
    const id = `${turn}/${node}`;
    const group: NodeTurnFutures = groups.get(id) ?? { turn, node, byKind: {} };
    group.byKind[kind] = future;
    groups.set(id, group);
  }
  return groups.values();
};

/** Combines the requests of a local program and a plan step. If there is neither, `readTurnRequest` defaults to a limit of 1. */
const effectiveRequest = (
  programFuture: ObservedFuture | undefined,
  planRequest: TurnRequest | undefined,
): TurnRequest => {
  if (planRequest === undefined) return readTurnRequest(programFuture?.value);
  if (programFuture === undefined) return planRequest;
  const programRequest = readTurnRequest(programFuture.value);
  return { ...planRequest, atMost: Math.min(planRequest.atMost, programRequest.atMost) };
};

/** Undefined if the node has no grant, not even a pending one. */
const participantOf = ({ turn, node, byKind }: NodeTurnFutures): TurnParticipant | undefined => {
  const { granted, at_work: atWork, why } = byKind;
  if (granted === undefined) return undefined;
  const owningStep = isPlanGrant(granted) ? readPlanTurn(granted.value) : undefined;
  const planRequest = byKind.plan === undefined ? undefined : readTurnRequest(byKind.plan.value);
  return {
    turn,
    node,
    request: effectiveRequest(byKind.request, planRequest),
    ...(planRequest !== undefined && { planRequest }),
    granted,
    ...(owningStep !== undefined && { plan: owningStep }),
    ...(atWork !== undefined && { atWork }),
    ...(why !== undefined && { why }),
    futures: { node, turn, request: byKind.request, granted, atWork, plan: byKind.plan },
  };
};

const stateRanks = { resolved: 0, pending: 1, rejected: 2, expired: 3 } as const;

const byQueueOrder = (a: TurnParticipant, b: TurnParticipant): number =>
  stateRanks[a.granted.state] - stateRanks[b.granted.state] || a.granted.revision - b.granted.revision;

/** Groups futures into queues by turn name. Each has the holders, then the waiters in request order, then nodes that lost the turn. */
export const turnQueuesIn = (
  futures: Iterable<ObservedFuture>,
): ReadonlyMap<string, readonly TurnParticipant[]> => {
  const queues = new Map<string, TurnParticipant[]>();
  for (const group of groupByTurnAndNode(futures)) {
    const participant = participantOf(group);
    if (participant === undefined) continue;
    const queue = queues.get(group.turn) ?? [];
    queue.push(participant);
    queues.set(group.turn, queue);
  }
  for (const queue of queues.values()) queue.sort(byQueueOrder);
  return queues;
};

interface PlanRequestEntry {
  readonly future: ObservedFuture;
  readonly request: TurnRequest;
  /** The node still holds the turn or waits for it. */
  readonly isNodeInQueue: boolean;
}

/** The futures of all turns, kept up to date. */
export class TurnQueues {
  /** By turn name, then by key. */
  readonly #futures = new Map<string, Map<string, ObservedFuture>>();
  readonly #cachedQueues = new Map<string, readonly TurnParticipant[]>();

  /** `future` is undefined if it was deleted. Returns the turn's name, if the key belongs to a turn. */
  set(key: string, future: ObservedFuture | undefined): string | undefined {
    const turn = parseTurnKey(key)?.turn;
    if (turn === undefined) return undefined;
    const futures = this.#futures.get(turn) ?? new Map<string, ObservedFuture>();
    this.#futures.set(turn, futures);
    if (future === undefined) futures.delete(key);
    else futures.set(key, future);
    if (futures.size === 0) this.#futures.delete(turn);
    this.#cachedQueues.delete(turn);
    return turn;
  }

  get names(): Iterable<string> {
    return this.#futures.keys();
  }

  /** The requests of plan steps for this turn, including those whose nodes are no longer queued. */
  planRequests(turn: string): readonly PlanRequestEntry[] {
    const nodesInLine = new Set(holdersAndWaiters(this.get(turn)).map(({ node }) => node));
    const entries: PlanRequestEntry[] = [];
    for (const future of this.#futures.get(turn)?.values() ?? []) {
      const parsedKey = parseTurnKey(future.key);
      if (parsedKey?.kind !== 'plan') continue;
      entries.push({
        future,
        request: readTurnRequest(future.value),
        isNodeInQueue: nodesInLine.has(parsedKey.node),
      });
    }
    return entries;
  }

  /** The turn's queue, ordered as by `turnQueuesIn`. */
  get(turn: string): readonly TurnParticipant[] {
    const cachedQueue = this.#cachedQueues.get(turn);
    if (cachedQueue !== undefined) return cachedQueue;
    const queue = turnQueuesIn(this.#futures.get(turn)?.values() ?? []).get(turn) ?? [];
    this.#cachedQueues.set(turn, queue);
    return queue;
  }
}

/** The turn's holders, then its waiters in request order. */
export const queueFor = (turn: string, futures: Iterable<ObservedFuture>): readonly TurnParticipant[] =>
  holdersAndWaiters(turnQueuesIn(futures).get(turn) ?? []);

/** Omits the nodes that lost the turn. */
export const holdersAndWaiters = (queue: readonly TurnParticipant[]): readonly TurnParticipant[] =>
  queue.filter((participant) => hasTurn(participant) || isWaiting(participant));

/**
 * The waiters that can be granted the turn now: those with fewer than `atMost` nodes ahead, counting holders and earlier
 * requests. `queue` comes from `queueFor`.
 *
 * Even two concurrent leaders cannot exceed the limit, provided that each reads the queue after it has seen the request. Suppose
 * that too many nodes hold the turn, and consider the one that asked last. All the others asked earlier and have not released
 * since, so the leader that granted this last turn saw them all, and would not have granted it.
 */
export const nextToGrant = (queue: readonly TurnParticipant[]): readonly TurnParticipant[] => {
  const next: TurnParticipant[] = [];
  let atMost = Infinity;
  // A participant's index is the number of nodes before it.
  for (const [before, participant] of queue.entries()) {
    // The strictest limit so far applies to everyone behind it.
    atMost = Math.min(atMost, participant.request.atMost);
    if (hasTurn(participant)) continue;
    if (before >= atMost) break;
    next.push(participant);
  }
  return next;
};

// ---- messages ----

/** Why a holder is making no progress. Undefined if it is working, or if a plan owns the grant: a run always finishes. */
export const holderProblem = (participant: TurnParticipant): string | undefined => {
  const { atWork } = participant;
  if (isPlanGrant(participant.granted)) return undefined;
  // Without a program, the holder is idle, unless a plan step has requested the turn and is about to start.
  if (atWork === undefined)
    return participant.planRequest === undefined ? notReleasedRejection.message : undefined;
  const { state, producerGoneSinceMs, rejection } = atWork;
  if (state === 'pending') return producerGoneSinceMs === undefined ? undefined : 'it is offline';
  return rejection?.code === 'PRODUCER_LOST'
    ? 'its process was killed or lost its connection'
    : shownText(rejection?.message ?? 'it failed');
};

const joinNames = (names: readonly string[]): string =>
  names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1) ?? ''}`;

/** Explains why a node is still queued, with only the details that the reader may see: `web1 has the turn; it is offline`. */
export const turnWaitExplanation = (
  queue: readonly TurnParticipant[],
  participant: TurnParticipant,
  canSee: CanSeeKey,
): string => {
  const { turn, node } = participant;
  const holders = queue.filter(hasTurn);
  if (holders.length === 0) {
    const nodesAhead = queue.findIndex((queued) => queued.node === node);
    if (nodesAhead < 1) return `${node} is next`;
    return `${nodesAhead} ${nodesAhead === 1 ? 'node is' : 'nodes are'} ahead in the queue`;
  }
  const hasSeveralHolders = holders.length > 1;
  const names = joinNames(holders.map((holder) => holder.node));
  const clauses = [`${names} ${hasSeveralHolders ? 'have' : 'has'} the turn`];
  for (const holder of holders) {
    const problem = holderProblem(holder);
    if (problem === undefined) continue;
    const visibleProblem = canSee(turnAtWorkKey(holder.node, turn)) ? problem : 'it is not making progress';
    clauses.push(hasSeveralHolders ? `${holder.node}: ${visibleProblem}` : visibleProblem);
  }
  return clauses.join('; ');
};

/** The first holder, if all holders are idle and so block the queue. Otherwise undefined. */
export const blockingHolder = (queue: readonly TurnParticipant[]): TurnParticipant | undefined => {
  const holders = queue.filter(hasTurn);
  return holders.every((holder) => holderProblem(holder) !== undefined) ? holders[0] : undefined;
};

/** Tells an operator what to do about a blocking holder. */
export const turnAdvice = ({ turn, node, request: { run, step } }: TurnParticipant): string => {
  // The node controls `run`, and an administrator will paste this command, so it must be validated.
  const retryAdvice =
    run === undefined || step === undefined || !isSegment(run)
      ? 'run it again'
      : `run futurestore plan resume ${run}`;
  return `Fix ${node} and ${retryAdvice}: it still holds the turn. If it cannot be fixed, release the turn so that other nodes can continue: futurestore turns ${turn} --release ${node} --reason TEXT`;
};

/** The reason that an operator gave for taking the turn from the node, if that happened. */
export const forcedReleaseReason = ({ granted }: TurnParticipant): string | undefined =>
  granted.rejection?.code === turnReleasedCode ? shownText(granted.rejection.message) : undefined;
