/** A run of a plan without servers: the facts are a map, and a test or chance says what the nodes do. */
import {
  decide,
  type Approval,
  type Decision,
  type OrderFacts,
  type RunFacts,
} from '../../../../../src/orchestration/plans/engine/index.ts';
import { orderKey } from '../../../../../src/protocol/keys/index.ts';
import type {
  OrderResult,
  Outcome,
  PlanResult,
  PlanRun,
} from '../../../../../src/orchestration/plans/model/index.ts';
import { finishedOrder, offeredOrder, startedOrder } from '../../../../support/order-facts.ts';

export class ModelRun implements RunFacts {
  readonly run: PlanRun;
  readonly plan: string;
  readonly id = 'r1';
  readonly startedAtMs = 1_000_000;
  readonly orders = new Map<string, OrderFacts>();
  readonly approvals = new Map<string, Approval>();
  result?: PlanResult;
  nowMs = this.startedAtMs;
  heardSinceMs = 0;

  constructor(run: PlanRun) {
    this.run = run;
    this.plan = run.plan.name;
  }

  /** Decides and carries it out, until there is nothing more to do now. Returns all new orders, as NODE/ORDER. */
  go(): readonly string[] {
    const begun: string[] = [];
    for (;;) {
      const decision = decide(this, this.nowMs, this.heardSinceMs);
      if (decision.orders.length + decision.ordersToEnd.length === 0 && decision.result === undefined)
        return begun;
      begun.push(...this.carryOut(decision));
    }
  }

  /** As the store does it: what is there stays. */
  carryOut({ orders, ordersToEnd: end, result }: Decision): readonly string[] {
    if (result !== undefined) this.result ??= result;
    for (const { key, result: ended } of end) this.#end(key, ended);
    const created = orders.filter(({ key }) => !this.orders.has(key));
    for (const { key, order } of created) this.orders.set(key, offeredOrder(order, this.nowMs));
    return created.map(({ key }) => shortOf(key));
  }

  /** Orders that their nodes could begin or end, as NODE/ORDER. */
  get open(): readonly string[] {
    return [...this.orders].flatMap(([key, { result }]) => (result === undefined ? [shortOf(key)] : []));
  }

  begin(short: string): void {
    const key = this.#keyOf(short);
    const order = this.orders.get(key);
    if (order?.kind === 'offered') this.orders.set(key, startedOrder(order, this.nowMs));
  }

  end(short: string, outcome: Outcome = 'changed', cause?: string): void {
    this.#end(this.#keyOf(short), { outcome, ...(cause !== undefined && { cause }), runs: [] });
  }

  #end(key: string, result: OrderResult): void {
    const order = this.orders.get(key);
    if (order === undefined) throw new Error(`there is no order ${key}`);
    if (order.result === undefined) this.orders.set(key, finishedOrder(order, result, this.nowMs));
  }

  #keyOf(short: string): string {
    const [node = '', order = ''] = short.split('/');
    return orderKey(node, this.id, order);
  }
}

const shortOf = (key: string): string => {
  const [, node = '', , , order = ''] = key.split('/');
  return `${node}/${order}`;
};
