/** Builds the orders that one decision issues for one step of a run. */
import assert from 'node:assert/strict';
import { reconnectMs, type Order, type Work, type Plan, type Step } from '../model/index.ts';
import type { RunFacts } from './facts.ts';
import type { Probe } from './rolling.ts';
import type { TargetState } from './target-state.ts';
import { turnStartOf, type TurnStart } from './turns.ts';

export interface NewOrder {
  readonly key: string;
  readonly order: Order;
  /** Set if the step uses a turn: a permit that only a limited number of nodes can hold at once. */
  readonly turn?: TurnStart;
  /** The node must not start the work from this cluster time on, even if it has claimed the order in time. */
  readonly windowEndMs?: number;
  /** Set for a reboot that the step's check follows. The node then does not wait for its boot to finish. */
  readonly hasCheck?: true;
}

/** The key and the work of the order that a target needs next. */
type NextOrder = NonNullable<TargetState['next']>;

export const purposeOf = ({ name }: Plan, step: Step): string => `${name}, step ${step.name}`;

export class OrderBuilder {
  readonly #facts: RunFacts;
  readonly #step: Step;
  readonly #nowMs: number;
  // Targets with the same work share one Order object, so that it is serialised only once.
  readonly #sharedFirstOrders = new Map<Work, Order>();
  readonly #sharedFollowUpOrders = new Map<Work, Order>();

  constructor(facts: RunFacts, step: Step, nowMs: number) {
    this.#facts = facts;
    this.#step = step;
    this.#nowMs = nowMs;
  }

  /** A target's first order in the step. Only this one can be limited by the run's maintenance window. */
  firstOrder(next: NextOrder, node: string, windowEndMs: number | undefined): NewOrder {
    const order = this.#orderForTarget(next, this.#sharedFirstOrders, windowEndMs);
    const turn = turnStartOf(this.#facts, this.#step, node);
    assert(this.#nowMs < (windowEndMs ?? Infinity), 'a node would start after the window');
    return {
      key: next.key,
      order,
      ...this.#checkAfter(next),
      ...(windowEndMs !== undefined && { windowEndMs }),
      ...(turn !== undefined && { turn }),
    };
  }

  /** A retry, the reboot or the check of a target that has already started. */
  followUpOrder(next: NextOrder): NewOrder {
    return {
      key: next.key,
      order: this.#orderForTarget(next, this.#sharedFollowUpOrders),
      ...this.#checkAfter(next),
    };
  }

  /** A health check of one node, which the step needs before it takes another node down. */
  probeOrder({ key, work, noop }: Probe): NewOrder {
    return { key, order: { ...this.#createOrder(work), noop } };
  }

  #checkAfter({ work }: NextOrder): Pick<NewOrder, 'hasCheck'> {
    return work.kind === 'reboot' && this.#step.check !== undefined ? { hasCheck: true } : {};
  }

  #orderForTarget(next: NextOrder, sharedOrders: Map<Work, Order>, windowEndMs?: number): Order {
    assert(!this.#facts.orders.has(next.key), 'an order would be given twice');
    const order = sharedOrders.get(next.work) ?? this.#createOrder(next.work, windowEndMs);
    sharedOrders.set(next.work, order);
    if (next.isExtension !== true) return order;
    // An extension replaces an order whose start deadline passed just after an election. It only gives the node time to reconnect.
    return { ...order, beginByMs: Math.min(order.beginByMs, this.#nowMs + reconnectMs) };
  }

  #createOrder(work: Work, windowEndMs = Infinity): Order {
    const { run } = this.#facts;
    const step = this.#step;
    const lastStartInWindowMs = windowEndMs - 1;
    const timeoutMs = work.kind === 'reboot' ? Math.min(step.timeoutMs, work.backWithinMs) : step.timeoutMs;
    return {
      work,
      noop: run.noop || step.noop,
      beginByMs: Math.min(this.#nowMs + step.beginWithinMs, lastStartInWindowMs, Number.MAX_SAFE_INTEGER),
      timeoutMs: Math.max(1, timeoutMs),
      purpose: purposeOf(run.plan, step),
      ...(step.signedPlan !== undefined && { signedPlan: step.signedPlan }),
    };
  }
}
