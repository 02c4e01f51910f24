/**
 * Handles an operator's requests to drain a server, which moves all its agents (clients) elsewhere, and to rebalance the agents among the
 * servers. The agents get `graceMs` to leave.
 *
 * The server that receives a request issues an order to each server concerned, possibly itself, and gets an outcome in reply. These orders
 * are unrelated to those of plans. Messages can get lost, so the sender repeats an order until it is answered, and the receiver
 * recognises duplicates.
 */
import type { AgentsOrder, AgentsOutcome, NumberedOrder, NumberedOutcome } from '../../peers/index.ts';
import type { AnswerBody, ErrorCode, ServerShare } from '../../../protocol/index.ts';
import { departureGraceMs, type Drain } from './drain.ts';
import type { Environment } from '../environment.ts';
import type { Membership } from '../members/membership.ts';
import type { Outgoing } from '../outgoing.ts';
import type { GatewayRequest } from '../port.ts';
import { planMoves, type Load } from './rebalance.ts';
import type { InFlight } from '../requests/in-flight.ts';
import type { PeerStatuses } from '../members/peer-statuses.ts';

type DrainRequest = Extract<GatewayRequest, { readonly kind: 'drain_server' }>;
type RebalanceRequest = Extract<GatewayRequest, { readonly kind: 'rebalance' }>;

/** An order fails after this many election timeouts. Handing leadership over may take one of them. */
const electionTimeoutsMax = 4;

export interface AgentsRequestsOptions {
  readonly self: number;
  /** Carries out orders on this server. */
  readonly drain: Drain;
  readonly membership: Membership;
  readonly statuses: PeerStatuses;
  readonly outgoing: Outgoing;
  /** How many agents are connected here. */
  readonly agentCount: () => number;
  readonly environment: Environment;
  readonly electionTimeoutMs: number;
  /** Only the first answer to a request is sent. */
  readonly answer: (inFlight: InFlight, body: AnswerBody) => void;
}

type Result =
  | { readonly ok: true; readonly outcome: AgentsOutcome }
  | { readonly ok: false; readonly code: ErrorCode; readonly message: string };

interface PendingOrder {
  readonly id: number;
  readonly member: number;
  readonly order: AgentsOrder;
  readonly done: (result: Result) => void;
  readonly untilMs: number;
  retryAtMs: number;
}

/** How many orders of a peer are remembered, to recognise repeated ones. A peer has one or two under way. */
const rememberedOrdersMax = 16;

/** The latest orders from one incarnation (process lifetime) of a peer, by ascending id. */
interface ReceivedOrders {
  readonly incarnation: number;
  readonly outcomes: Map<number, AgentsOutcome | 'in progress'>;
}

const failed = (code: ErrorCode, message: string): AnswerBody => ({
  kind: 'failed',
  failure: { code, message },
});

export class AgentsRequests {
  readonly #options: AgentsRequestsOptions;
  #lastId = 0;
  #pending: PendingOrder[] = [];
  readonly #receivedByPeer = new Map<number, ReceivedOrders>();

  constructor(options: AgentsRequestsOptions) {
    this.#options = options;
  }

  request(inFlight: InFlight, request: DrainRequest | RebalanceRequest): void {
    if (request.kind === 'rebalance') this.#rebalance(inFlight, request);
    else this.#drain(inFlight, request);
  }

  /** Drains the server `member`, or with `end` makes it accept agents again. */
  #drain(inFlight: InFlight, { member, graceMs, end }: DrainRequest): void {
    const { membership, answer } = this.#options;
    if (!membership.directory.current.some(({ id }) => id === member)) {
      answer(inFlight, failed('DRAIN_REFUSED', `there is no member ${member}: see futurestore member list`));
      return;
    }
    const drainOrder: AgentsOrder = graceMs === undefined ? { kind: 'drain' } : { kind: 'drain', graceMs };
    this.#issueOrder(member, end ? { kind: 'admit' } : drainOrder, (result) => {
      if (!result.ok) return answer(inFlight, failed(result.code, result.message));
      const { agents, graceMs: actualGraceMs, leader } = result.outcome;
      const drainStatus = { member, draining: !end, agents, graceMs: actualGraceMs, leader };
      answer(inFlight, { kind: 'drained', standing: drainStatus });
    });
  }

  /** Orders each server with too many agents to move some. Answers when all have replied, or at the first failure. */
  #rebalance(inFlight: InFlight, request: RebalanceRequest): void {
    const { answer } = this.#options;
    const loads = this.#loads();
    const movesByMember = planMoves(loads);
    const agentsToMove = [...movesByMember.values()].flat().reduce((sum, { agents }) => sum + agents, 0);
    const graceMs = request.graceMs ?? departureGraceMs(agentsToMove);
    const moving = new Map<number, number>();
    let unanswered = movesByMember.size;
    if (unanswered === 0) return answer(inFlight, this.#rebalanceAnswer(loads, moving, graceMs));
    for (const [member, moves] of movesByMember) {
      this.#issueOrder(member, { kind: 'move', graceMs, moves }, (result) => {
        if (!result.ok) return answer(inFlight, failed(result.code, result.message));
        moving.set(member, result.outcome.agents);
        unanswered -= 1;
        if (unanswered === 0) answer(inFlight, this.#rebalanceAnswer(loads, moving, graceMs));
      });
    }
  }

  /** The loads of the servers that take part in rebalancing. */
  #loads(): Load[] {
    const { membership, environment } = this.#options;
    const nowMs = environment.monotonicMs();
    const loads: Load[] = [];
    for (const { id, agentsUrl } of membership.directory.current) {
      const agents = this.#agentCountIfAvailable(id, nowMs);
      if (agents !== undefined) loads.push({ member: id, agents, endpoint: agentsUrl });
    }
    return loads;
  }

  /** Undefined if the server is draining, is unreachable, or has not reported recently. */
  #agentCountIfAvailable(member: number, nowMs: number): number | undefined {
    const { self, membership, statuses, agentCount, drain } = this.#options;
    if (member === self) return drain.isDraining ? undefined : agentCount();
    const count = statuses.agentsOf(member, nowMs);
    if (count === undefined || statuses.isDraining(member) || !membership.isReachable(member))
      return undefined;
    return count;
  }

  /** `moving`: how many agents leave each member. A member that is not in `loads` is reported as `leftOut`. */
  #rebalanceAnswer(loads: readonly Load[], moving: ReadonlyMap<number, number>, graceMs: number): AnswerBody {
    const servers = [...this.#options.membership.directory.current]
      .sort((a, b) => a.id - b.id)
      .map(({ id, name }): ServerShare => {
        const load = loads.find(({ member }) => member === id);
        return {
          member: id,
          name,
          agents: load?.agents ?? 0,
          moving: moving.get(id) ?? 0,
          leftOut: load === undefined,
        };
      });
    return { kind: 'rebalanced', rebalanced: { servers, graceMs } };
  }

  // ---- orders ----

  #issueOrder(member: number, order: AgentsOrder, done: (result: Result) => void): void {
    const { self, drain, membership, environment, electionTimeoutMs } = this.#options;
    if (member === self) return drain.carryOut(order, (outcome) => done(this.#resultOf(member, outcome)));
    if (!membership.isReachable(member)) {
      const message = `${this.#displayName(member)} is unreachable from the server that received the request: try another server, or check the connection between them`;
      return done({ ok: false, code: 'UNAVAILABLE', message });
    }
    this.#lastId += 1;
    const nowMs = environment.monotonicMs();
    const untilMs = nowMs + electionTimeoutsMax * electionTimeoutMs;
    const pending: PendingOrder = { id: this.#lastId, member, order, done, untilMs, retryAtMs: nowMs };
    this.#pending.push(pending);
    this.#send(pending, nowMs);
  }

  /** If there is no link to the peer, `retryAtMs` is unchanged, so the next tick tries again. */
  #send(pending: PendingOrder, nowMs: number): void {
    const { outgoing, electionTimeoutMs } = this.#options;
    const { id, member, order } = pending;
    if (outgoing.sendOrder(member, { id, order })) pending.retryAtMs = nowMs + electionTimeoutMs;
  }

  /** Whether no order awaits an outcome. */
  get isIdle(): boolean {
    return this.#pending.length === 0;
  }

  tick(nowMs: number): void {
    if (this.#pending.length === 0) return;
    const timedOut = this.#pending.filter(({ untilMs }) => nowMs >= untilMs);
    this.#pending = this.#pending.filter(({ untilMs }) => nowMs < untilMs);
    for (const pending of this.#pending) if (nowMs >= pending.retryAtMs) this.#send(pending, nowMs);
    for (const { member, done } of timedOut) {
      const message = `${this.#displayName(member)} did not answer within ${electionTimeoutsMax} election timeouts: it is safe to retry`;
      done({ ok: false, code: 'UNAVAILABLE', message });
    }
  }

  receiveOutcome(from: number, { id, outcome }: NumberedOutcome): void {
    const pending = this.#pending.find((candidate) => candidate.id === id && candidate.member === from);
    if (pending === undefined) return;
    this.#pending = this.#pending.filter((candidate) => candidate !== pending);
    pending.done(this.#resultOf(from, outcome));
  }

  /** Carries out a peer's order, whose id is unique within the peer's incarnation. */
  receiveOrder(from: number, incarnation: number, { id, order }: NumberedOrder): void {
    const { drain, outgoing } = this.#options;
    const { outcomes } = this.#receivedFrom(from, incarnation);
    // A repeated order is not carried out again. Its outcome is sent again, if there is one yet.
    const earlierOutcome = outcomes.get(id);
    if (earlierOutcome === 'in progress') return;
    if (earlierOutcome !== undefined) {
      outgoing.sendOutcome(from, { id, outcome: earlierOutcome });
      return;
    }
    // An unknown order that precedes a remembered one was carried out long ago, or was lost and overtaken. Carrying it out
    // now could undo the later one, so its sender is left to time out.
    const rememberedIds = [...outcomes.keys()];
    if (rememberedIds.some((rememberedId) => rememberedId > id)) return;
    if (outcomes.size >= rememberedOrdersMax) outcomes.delete(Math.min(...rememberedIds));
    outcomes.set(id, 'in progress');
    drain.carryOut(order, (outcome) => {
      // Newer orders may have evicted this one meanwhile.
      if (outcomes.has(id)) outcomes.set(id, outcome);
      outgoing.sendOutcome(from, { id, outcome });
    });
  }

  #receivedFrom(from: number, incarnation: number): ReceivedOrders {
    const existing = this.#receivedByPeer.get(from);
    if (existing?.incarnation === incarnation) return existing;
    const received: ReceivedOrders = { incarnation, outcomes: new Map() };
    this.#receivedByPeer.set(from, received);
    return received;
  }

  // ---- messages ----

  #resultOf(member: number, outcome: AgentsOutcome): Result {
    const { refusal } = outcome;
    if (refusal === undefined) return { ok: true, outcome };
    return { ok: false, code: 'DRAIN_REFUSED', message: `${this.#displayName(member)} refused: ${refusal}` };
  }

  #displayName(member: number): string {
    const name = this.#options.membership.directory.current.find(({ id }) => id === member)?.name ?? '';
    return name === '' ? `member ${member}` : `${name} (member ${member})`;
  }
}
