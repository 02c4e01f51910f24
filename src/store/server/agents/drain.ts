/**
 * Draining: a drained server accepts no agents, moves its current ones to other servers, and does not lead. It stays a
 * voter. The drain is a state of the process. It is neither in the log nor on disk, and a restart ends it.
 *
 * A drain must never leave the cluster without a leader. So a drained leader keeps leading until it can hand over to a
 * server that is not drained, is reachable and lacks few entries. If the other servers have not elected a leader within two
 * election timeouts, the drained server stands for election after all (raft's `reluctance` input sets this delay), and
 * hands over again as soon as possible.
 *
 * An order here is an operator's instruction to this server: drain, admit agents again, or move some. The grace is the time that agents
 * get to leave. `AgentAdmission` passes these instructions to the gateways, which hold the agents' connections.
 */
import { errorMessage } from '../../../lib/values/index.ts';
import type { AgentsOrder, AgentsOutcome } from '../../peers/index.ts';
import type { Raft, SoftState } from '../../raft/index.ts';
import type { Environment, Logger } from '../environment.ts';
import type { Leadership } from '../members/leadership.ts';
import type { Membership } from '../members/membership.ts';
import type { AgentAdmission } from '../port.ts';
import type { PeerStatuses } from '../members/peer-statuses.ts';
import { ProgressLog } from '../progress-log.ts';

/**
 * Writes wait during a transfer of leadership, for up to one election timeout. So after the deadline of a failed transfer, this many
 * election timeouts pass before the next attempt.
 */
const transferCooldownElections = 4;

/**
 * The default grace grows with the number of agents. They leave within its first half, and each TLS handshake costs the receiving server
 * 2.7 ms.
 */
const graceMsMin = 5_000;
const graceMsPerAgent = 10;

/** The grace for this many agents, if the operator names none. */
export const departureGraceMs = (agents: number): number => graceMsMin + agents * graceMsPerAgent;

const noGateway: AgentAdmission = {
  drain: () => Promise.resolve(),
  admit: () => Promise.resolve(),
  sendAway: () => Promise.resolve(0),
};

/**
 * Two servers may be drained at the same moment, each unaware of the other. Drains count as concurrent within this fraction of an election
 * timeout.
 */
const concurrentDrainFraction = 0.5;

/** The answer to a drain order waits this fraction of an election timeout, so that other servers can report concurrent drains first. */
const answerDelayFraction = 0.25;

/** If no server accepts agents for this long, a drained one does. A server that was only restarted is back by then. */
const noAcceptingServerMsMax = 30_000;

const noOtherServerRefusal =
  'it cannot reach any other server that accepts agents, so its agents would have nowhere to go: start a server or end a drain first';

const newerDrainRefusal = 'another drain started while this one was being ended, and stays in effect';

const stoppingRefusal = 'it is stopping, and no longer accepts agents';

const drainEndedRefusal = 'the drain was ended before a leader was found';

export interface DrainOptions {
  readonly self: { readonly id: number };
  readonly agentAdmission?: AgentAdmission;
  readonly raft: Raft;
  /** Raft's current role, term and leader. */
  readonly raftState: () => SoftState;
  readonly leadership: Leadership;
  readonly membership: Membership;
  readonly statuses: PeerStatuses;
  /** How many agents are connected here. */
  readonly agentCount: () => number;
  readonly environment: Environment;
  readonly logger: Logger;
  readonly electionTimeoutMs: number;
  /** Tells the peers at once whether this server is drained. */
  readonly announce: () => void;
  /** Runs work that does not come from an iteration. An exception in it ends the server. */
  readonly guard: (work: () => void) => void;
}

type Done = (outcome: AgentsOutcome) => void;

/** An order to drain that has not been answered yet. The answer names the leader, so it waits until that is settled. */
interface PendingDrain {
  readonly done: Done;
  /** How many agents there were when the order came. */
  readonly agents: number;
  /** The earliest and the latest time for the answer. */
  readonly earliestMs: number;
  readonly latestMs: number;
}

export class Drain {
  readonly #options: DrainOptions;
  readonly #admission: AgentAdmission;
  /** The grace of the current drain. Undefined if the server is not drained. */
  #graceMs: number | undefined;
  #progressLog: ProgressLog | undefined;
  /** Counts the drains, so that ending one cannot end a later one. */
  #drainCount = 0;
  /** Until this time, a drain of another server counts as concurrent with this one. */
  #concurrentUntilMs = -Infinity;
  /** The other servers that were drained already when this drain began. */
  #drainedBefore: readonly number[] = [];
  /** The process is stopping, so this drain cannot be ended. */
  #isStopping = false;
  /** Since when no other server accepts agents. Undefined if one does, or if this server could not serve agents anyway. */
  #noAcceptingServerSinceMs: number | undefined;
  #unansweredOrders: PendingDrain[] = [];
  /** When raft abandons the latest transfer of leadership. */
  #transferDeadlineMs = -Infinity;
  /** The queue of calls to `#admission`. They run in order and asynchronously, so a gateway is never re-entered. */
  #admissionWork = Promise.resolve();

  constructor(options: DrainOptions) {
    this.#options = options;
    this.#admission = options.agentAdmission ?? noGateway;
  }

  get isDraining(): boolean {
    return this.#graceMs !== undefined;
  }

  /** All orders are answered. */
  get isIdle(): boolean {
    return this.#unansweredOrders.length === 0;
  }

  /** Carries out an order, and calls `done` once, now or later. */
  carryOut(order: AgentsOrder, done: Done): void {
    switch (order.kind) {
      case 'drain':
        if (this.isDraining || this.#hasOtherAcceptingServer()) this.#acceptDrainOrder(order.graceMs, done);
        else done(this.#refusal(noOtherServerRefusal));
        return;
      case 'admit':
        if (this.#isStopping) return done(this.#refusal(stoppingRefusal));
        this.#endDrain(done);
        return;
      case 'move':
        if (this.isDraining)
          return done(this.#refusal('it is drained, so all of its agents are already leaving'));
        this.#sendAway(order, done);
        return;
      default:
        order satisfies never;
    }
  }

  /** If the server is already drained, the order sets a new grace. `#answerPending` calls `done` later. */
  #acceptDrainOrder(graceMs: number | undefined, done: Done): void {
    const { environment, electionTimeoutMs, logger } = this.#options;
    const agents = this.#options.agentCount();
    const nowMs = environment.monotonicMs();
    if (!this.isDraining) {
      this.#concurrentUntilMs = nowMs + concurrentDrainFraction * electionTimeoutMs;
      this.#drainedBefore = this.#drainedOthers();
    }
    // While the process is stopping, keep the stop's grace period: with a longer one, the process would be ended as hung.
    if (!this.#isStopping)
      this.#startDrain(graceMs ?? departureGraceMs(agents)).catch((error: unknown) => {
        logger.error({ err: error }, 'failed to move agents to other servers');
      });
    const earliestMs = nowMs + answerDelayFraction * electionTimeoutMs;
    this.#unansweredOrders.push({ done, agents, earliestMs, latestMs: nowMs + electionTimeoutMs });
  }

  /** Drains the server because its process is stopping. Resolves when no agent is left. */
  drainBeforeStop(graceMs: number): Promise<void> {
    this.#isStopping = true;
    return this.#startDrain(graceMs);
  }

  /** Resolves when no agent is left, or the drain has been ended. */
  #startDrain(graceMs: number): Promise<void> {
    const { raft, environment, announce, logger } = this.#options;
    this.#graceMs = graceMs;
    this.#drainCount += 1;
    raft.step({ kind: 'reluctance', reluctant: true });
    this.#transferDeadlineMs = -Infinity;
    this.#tryTransferLeadership(environment.monotonicMs());
    announce();
    logger.info({ agents: this.#options.agentCount(), graceMs }, 'this server no longer accepts agents');
    this.#progressLog = new ProgressLog(this.#options, 'agents are still leaving');
    return new Promise((resolve, reject) => {
      this.#enqueue(() => {
        this.#admission.drain(graceMs).then(resolve, reject);
        // Release the queue at once, so that the drain can be ended before all agents have left.
        return Promise.resolve();
      });
    });
  }

  tick(nowMs: number): void {
    if (!this.isDraining) return;
    const agents = this.#options.agentCount();
    if (agents > 0) this.#progressLog?.report(() => ({ agents }));
    this.#endDrainIfNoServerAccepts(nowMs);
    this.#tryTransferLeadership(nowMs);
    this.#answerPending(nowMs);
  }

  roleChanged(): void {
    this.#answerPending(this.#options.environment.monotonicMs());
  }

  #hasOtherAcceptingServer(): boolean {
    const { membership, statuses, environment } = this.#options;
    const nowMs = environment.monotonicMs();
    const hasReportedRecently = (id: number): boolean => statuses.agentsOf(id, nowMs) !== undefined;
    return membership.otherMemberIds.some(
      (id) => membership.isReachable(id) && hasReportedRecently(id) && !statuses.isDraining(id),
    );
  }

  /** If no server accepts agents, one of the drained servers must end its drain. Ends this one when it is this server's turn. */
  #endDrainIfNoServerAccepts(nowMs: number): void {
    const { raftState, logger } = this.#options;
    const couldServeAgents = !this.#isStopping && raftState().leader !== undefined;
    if (!couldServeAgents || this.#hasOtherAcceptingServer()) {
      this.#noAcceptingServerSinceMs = undefined;
      return;
    }
    this.#noAcceptingServerSinceMs ??= nowMs;
    const drained = this.#drainedOthers();
    const waitedMs = nowMs - this.#noAcceptingServerSinceMs;
    if (waitedMs < this.#waitBeforeEndingDrainMs(drained, nowMs)) return;
    // Ending the drain is asynchronous and may fail. Restart the wait, so that the next tick does not end it again.
    this.#noAcceptingServerSinceMs = nowMs;
    this.#concurrentUntilMs = -Infinity;
    logger.warn({ drained }, 'no other server accepts agents: ending the drain of this server');
    this.#refusePending(noOtherServerRefusal);
    this.#endDrain(() => {});
  }

  /** How long this server stays drained while no server accepts agents. */
  #waitBeforeEndingDrainMs(drainedOthers: readonly number[], nowMs: number): number {
    const { self } = this.#options;
    // If the last accepting servers were drained concurrently, the one with the lowest id ends its drain at once.
    const newlyDrained = drainedOthers.filter((id) => !this.#drainedBefore.includes(id));
    const hasConcurrentDrain = nowMs < this.#concurrentUntilMs && newlyDrained.length > 0;
    if (hasConcurrentDrain && newlyDrained.every((id) => id > self.id)) return 0;
    // Otherwise the servers end their drains in the order of their ids, until one accepts agents.
    const serversAhead = drainedOthers.filter((id) => id < self.id).length;
    return (1 + serversAhead) * noAcceptingServerMsMax;
  }

  /** Refuses all orders that have not been answered yet. */
  #refusePending(refusal: string): void {
    const pending = this.#unansweredOrders;
    this.#unansweredOrders = [];
    for (const { done } of pending) done(this.#refusal(refusal));
  }

  #drainedOthers(): readonly number[] {
    const { membership, statuses } = this.#options;
    return membership.otherMemberIds.filter((id) => membership.isReachable(id) && statuses.isDraining(id));
  }

  #tryTransferLeadership(nowMs: number): void {
    const { leadership, electionTimeoutMs } = this.#options;
    if (nowMs < this.#transferDeadlineMs + transferCooldownElections * electionTimeoutMs) return;
    if (leadership.transferForDrain()) this.#transferDeadlineMs = nowMs + electionTimeoutMs;
  }

  /** Answers each drain order once it is clear who leads, but not before its earliest time, and in any case at its latest. */
  #answerPending(nowMs: number): void {
    if (this.#unansweredOrders.length === 0) return;
    const { role, leader } = this.#options.raftState();
    const isHandingOver = role === 'leader' && nowMs < this.#transferDeadlineMs;
    const isLeaderSettled = role === 'leader' ? !isHandingOver : leader !== undefined;
    const stillUnanswered: PendingDrain[] = [];
    for (const order of this.#unansweredOrders) {
      const answerAtMs = isLeaderSettled ? order.earliestMs : order.latestMs;
      if (nowMs < answerAtMs) stillUnanswered.push(order);
      else order.done({ ...this.#success(), agents: order.agents });
    }
    this.#unansweredOrders = stillUnanswered;
  }

  #endDrain(done: Done): void {
    if (!this.isDraining) return done(this.#success());
    const { logger, guard } = this.#options;
    const drainCount = this.#drainCount;
    this.#enqueue(async () => {
      try {
        await this.#admission.admit();
      } catch (error) {
        logger.error({ err: error }, 'failed to accept agents again');
        const reason = errorMessage(error);
        const refusal = `it cannot listen for agents again, and stays drained: ${reason}`;
        return guard(() => done(this.#refusal(refusal)));
      }
      // A drain that started meanwhile stays in effect: its queued call makes the gateways refuse agents again.
      if (this.#drainCount !== drainCount) guard(() => done(this.#refusal(newerDrainRefusal)));
      else guard(() => this.#drainEnded(done));
    });
  }

  #drainEnded(done: Done): void {
    const { raft, announce, logger } = this.#options;
    this.#graceMs = undefined;
    raft.step({ kind: 'reluctance', reluctant: false });
    announce();
    logger.info({}, 'this server accepts agents again');
    // Open orders must be answered here, since `tick` does nothing any more.
    this.#refusePending(drainEndedRefusal);
    done(this.#success());
  }

  #sendAway({ moves, graceMs }: Extract<AgentsOrder, { kind: 'move' }>, done: Done): void {
    const { logger, guard } = this.#options;
    this.#enqueue(async () => {
      let agents: number;
      try {
        agents = await this.#admission.sendAway(moves, graceMs);
      } catch (error) {
        logger.error({ err: error }, 'failed to move agents to other servers');
        return guard(() => done(this.#refusal(`it cannot move its agents: ${errorMessage(error)}`)));
      }
      logger.info({ agents, graceMs }, 'moving agents to servers that have fewer');
      guard(() => done({ ...this.#success(), agents, graceMs }));
    });
  }

  #enqueue(work: () => Promise<void>): void {
    this.#admissionWork = this.#admissionWork.then(work).catch((error: unknown) => {
      this.#options.logger.error({ err: error }, 'a gateway failed to drain, admit or move agents');
    });
  }

  #success(): AgentsOutcome {
    const { agentCount, raftState } = this.#options;
    return {
      refusal: undefined,
      agents: agentCount(),
      graceMs: this.#graceMs ?? 0,
      leader: raftState().leader,
    };
  }

  #refusal(refusal: string): AgentsOutcome {
    return { ...this.#success(), refusal };
  }
}
