/**
 * Grants turns, and reports to waiting nodes why they wait. A turn is a named permit that only a limited number of nodes can hold at once.
 * Its queue lists the holders, and then the waiting nodes.
 *
 * A participant is one node's entry in a turn's queue, with these futures:
 * - `granted`: declared to join the queue. This job resolves it to grant the turn.
 * - `atWork`: pending while a program on the node uses or awaits the turn.
 * - `why`: this job's explanation of the wait, for people.
 */
import assert from 'node:assert/strict';
import type { Change, Operation } from '../../../protocol/index.ts';
import {
  explainWait,
  grantTurn,
  isHolderLostBeforeStart,
  dequeueDisconnectedNode,
  reclaimTurn,
  turnAtWorkKey,
  turnKey,
  turnSubkeysPattern,
  turnPlanKey,
  turnsGrantedPattern,
} from '../../../protocol/waiting/index.ts';
import { orchestratorName } from '../../../protocol/events/index.ts';
import {
  hasTurn,
  holdersAndWaiters,
  queueFor,
  nextToGrant,
  TurnQueues,
  turnWaitExplanation,
  type TurnParticipant,
} from '../../waits/index.ts';
import { sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import { futureAfter, type Job, type JobContext } from '../runtime/job.ts';
import { canSeeKey, type Actor } from '../runtime/rights.ts';

/** Changes within this time are handled together. */
const batchMs = 20;
/** After a failed write, or if the next node is disconnected. */
const retryMs = 1000;
/** A node that has been disconnected for this long when its turn comes loses its place. A restart of its server takes less. */
const dequeueAfterMs = 15_000;
/** Shorter waits get no explanation. */
const explainAfterMs = 2000;
/** Explanations are refreshed by a timer, because no change reports that a node has disconnected. */
const explainEachMs = 30_000;
/** Nodes further back in the queue get one explanation, which is not updated. */
const explainedMax = 32;

export class TurnsJob implements Job {
  readonly patterns = [
    turnsGrantedPattern,
    turnKey('*', '*'),
    turnAtWorkKey('*', '*'),
    turnPlanKey('*', '*'),
  ];
  readonly #context: JobContext;
  readonly #actorOfRun: (run: string) => Actor | undefined;
  /** The queues of all turns, as the subscription has reported them. */
  readonly #queues = new TurnQueues();
  /** The turns that have changed since `#serve` last examined them. */
  readonly #changedTurns = new Set<string>();
  #isCaughtUp = false;
  #hasWarnedOfRefusal = false;

  constructor(context: JobContext, actorOfRun: (run: string) => Actor | undefined) {
    this.#context = context;
    this.#actorOfRun = actorOfRun;
  }

  changed(changes: readonly Change[], caughtUp: boolean): void {
    for (const change of changes) {
      const turn = this.#queues.set(change.key, futureAfter(change));
      if (turn !== undefined) this.#changedTurns.add(turn);
    }
    this.#isCaughtUp ||= caughtUp;
    if (!this.#isCaughtUp) return;
    for (const turn of this.#changedTurns)
      this.#context.driver.spawnUnlessRunning(`serve ${turn}`, this.#serve(turn));
  }

  /** Runs until the turn has nothing left to reclaim or to grant. */
  *#serve(turn: string): Coroutine {
    yield* sleep(batchMs);
    for (;;) {
      this.#changedTurns.delete(turn);
      const participants = this.#queues.get(turn);
      const queue = holdersAndWaiters(participants);
      const hasWaiters = !queue.every(hasTurn);
      if (hasWaiters) this.#context.driver.spawnUnlessRunning(`explain ${turn}`, this.#explainWaits(turn));
      const abandoned = participants.filter(({ futures }) => isHolderLostBeforeStart(futures));
      if (abandoned.length === 0 && nextToGrant(queue).length === 0) return;

      const successes: boolean[] = [];
      // These programs lost their sessions before they started any work, so their places and grants are taken back.
      for (const participant of abandoned)
        successes.push(yield* this.#write(participant, reclaimTurn(participant.futures)));
      // Read the queue again before granting: a subscription that lags reports only each key's latest change, so a node that is ahead
      // may still be missing from `queue`.
      const currentQueue = yield* this.#readQueue(turn);
      for (const participant of nextToGrant(currentQueue))
        successes.push(yield* this.#grantOrDequeue(participant, currentQueue));
      const shouldBackOff = successes.includes(false) && !this.#changedTurns.has(turn);
      yield* sleep(shouldBackOff ? retryMs : batchMs);
    }
  }

  *#readQueue(turn: string): Coroutine<readonly TurnParticipant[]> {
    const { store } = this.#context;
    const turnFutures = yield* store.list(turnSubkeysPattern(turn));
    const requests = yield* store.list(turnKey('*', turn));
    return queueFor(turn, [...turnFutures, ...requests]);
  }

  /** Grants the turn, or removes a long-disconnected node from the queue. Returns whether either was written. */
  *#grantOrDequeue(participant: TurnParticipant, queue: readonly TurnParticipant[]): Coroutine<boolean> {
    const { key, state, producerGoneSinceMs } = participant.granted;
    const { atMost } = participant.request;
    assert(state === 'pending', `${key} would be granted although it is ${state}`);
    assert(queue.indexOf(participant) < atMost, `${key} would be granted beyond its limit of ${atMost}`);
    const isConnected = producerGoneSinceMs === undefined;
    if (isConnected) return yield* this.#write(participant, grantTurn(participant.futures));
    // The node is disconnected, and would not use the turn. Skipping it is unsafe, because another leader could be granting it the turn. So
    // the queue waits for a while, and then the node's request is rejected.
    const nowMs = yield* this.#context.store.clusterTimeMs();
    if (nowMs - producerGoneSinceMs < dequeueAfterMs) return false;
    return yield* this.#write(participant, dequeueDisconnectedNode(participant.futures));
  }

  /** Runs until no node waits for the turn. */
  *#explainWaits(turn: string): Coroutine {
    yield* sleep(explainAfterMs);
    for (;;) {
      const queue = yield* this.#readQueue(turn);
      if (queue.every(hasTurn)) return;
      for (const participant of queue)
        if (!hasTurn(participant)) yield* this.#updateExplanation(participant, queue);
      yield* this.#waitForNewcomer(turn, queue);
    }
  }

  /** Waits until the explanations are due again, or a node that is not in `explained` has been waiting for a moment. */
  *#waitForNewcomer(turn: string, explained: readonly TurnParticipant[]): Coroutine {
    const newestRevision = explained.reduce((newest, { granted }) => Math.max(newest, granted.revision), 0);
    const isNewcomer = ({ granted }: TurnParticipant): boolean =>
      granted.state === 'pending' && granted.revision > newestRevision;
    for (let waitedMs = 0; waitedMs < explainEachMs; waitedMs += explainAfterMs) {
      const hasNewcomer = this.#queues.get(turn).some(isNewcomer);
      yield* sleep(explainAfterMs);
      if (hasNewcomer) return;
    }
  }

  *#updateExplanation(participant: TurnParticipant, queue: readonly TurnParticipant[]): Coroutine {
    const { granted, why } = participant;
    const isFarBack = queue.indexOf(participant) >= explainedMax;
    if (isFarBack && why?.state === 'resolved') return;
    const text = isFarBack
      ? `more than ${explainedMax} nodes are ahead in the queue`
      : turnWaitExplanation(queue, participant, (key) =>
          canSeeKey(this.#context.policies(), granted.producer, key),
        );
    const value = new TextEncoder().encode(text);
    if (why?.value !== undefined && Buffer.compare(why.value, value) === 0) return;
    yield* this.#write(participant, explainWait(participant.futures, value));
  }

  /** The identity that asked for the turn. */
  #requesterOf({ granted, planRequest, atWork }: TurnParticipant): Actor {
    const runAuthor = this.#actorOfRun(planRequest?.run ?? '');
    if (granted.producer !== orchestratorName) return granted.producer;
    // The orchestrator wrote `granted` on behalf of a plan run's author, or else of a program on the node.
    const onBehalfOf = runAuthor ?? atWork?.producer;
    return onBehalfOf || orchestratorName;
  }

  /** Writes with the rights of the turn's requester. Returns whether it succeeded. */
  *#write(participant: TurnParticipant, operations: readonly Operation[]): Coroutine<boolean> {
    const { store, logger } = this.#context;
    const actor = this.#requesterOf(participant);
    const outcome = yield* store.write(actor, operations);
    if (outcome.kind === 'refused' && !this.#hasWarnedOfRefusal) {
      this.#hasWarnedOfRefusal = true;
      logger.warn({ producer: actor }, `a turn could not be granted: ${outcome.failure.message}`);
    }
    return outcome.kind === 'written';
  }
}
