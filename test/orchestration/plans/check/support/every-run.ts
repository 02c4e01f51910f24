/**
 * All runs of a small plan, by the engine itself and by nodes as simple as possible: a node carries out one order at a time, publishes
 * when what comes before is there, and can fail at any moment. Nothing is left out or folded here, so the check can be compared with it.
 */
import {
  decide,
  planView,
  type OrderFacts,
  type RunFacts,
} from '../../../../../src/orchestration/plans/engine/index.ts';
import type { KnownValues } from '../../../../../src/orchestration/plans/analysis/index.ts';
import type { Outcome, Plan } from '../../../../../src/orchestration/plans/model/index.ts';
import { finishedOrder, offeredOrder, startedOrder } from '../../../../support/order-facts.ts';

export interface EveryRun {
  readonly canGetStuck: boolean;
  /** Steps that some run carries out. */
  readonly carriedOut: ReadonlySet<string>;
}

interface Moment {
  readonly orders: ReadonlyMap<string, OrderFacts>;
  readonly approvals: RunFacts['approvals'];
  readonly published: ReadonlySet<string>;
}

const ended = (order: OrderFacts, outcome: Outcome): OrderFacts =>
  finishedOrder(order, { outcome, runs: [] }, 1);

const textOf = ({ orders, approvals, published }: Moment): string => {
  const parts = [...published];
  for (const [key, { begunAtMs = 0, result }] of orders) parts.push(`${key} ${begunAtMs} ${result?.outcome}`);
  for (const [step, approval] of approvals) parts.push(`${step} ${approval === 'approved' ? 'yes' : 'no'}`);
  return parts.sort().join();
};

class Model {
  readonly carriedOut = new Set<string>();
  readonly #plan: Plan;
  readonly #known: KnownValues;
  /** By key: the step and the node that publish it. */
  readonly #publishers: ReadonlyMap<string, readonly [step: string, node: string]>;

  constructor(plan: Plan, known: KnownValues) {
    this.#plan = plan;
    this.#known = known;
    this.#publishers = new Map(
      plan.steps.flatMap(({ name, targets }) =>
        targets.flatMap((node) =>
          (known.get(name)?.get(node)?.owes ?? []).map(({ key }) => [key, [name, node]] as const),
        ),
      ),
    );
  }

  /** Undefined: the run has ended. */
  after(
    moment: Moment,
  ): { readonly progress: readonly Moment[]; readonly failures: readonly Moment[] } | undefined {
    const run = { plan: this.#plan, noop: false, skip: [] };
    const facts: RunFacts = { run, plan: 'small', id: 'run', startedAtMs: 0, ...moment };
    const decision = decide(facts, 1);
    if (decision.result !== undefined) return undefined;
    const progress: Moment[] = [];
    const failures: Moment[] = [];
    if (decision.orders.length > 0) {
      const given = decision.orders.map(({ key, order }) => [key, offeredOrder(order, 1)] as const);
      progress.push({ ...moment, orders: new Map<string, OrderFacts>([...moment.orders, ...given]) });
    }
    const view = planView(facts);
    for (const { name, asks } of view.steps)
      if (asks !== undefined) {
        this.carriedOut.add(name);
        progress.push({ ...moment, approvals: new Map([...moment.approvals, [name, 'approved']]) });
        failures.push({ ...moment, approvals: new Map([...moment.approvals, [name, { refused: '' }]]) });
      }
    const isOver = (key: string): boolean => {
      const [name, node] = this.#publishers.get(key) ?? [];
      const step = view.steps.find((one) => one.name === name);
      const status = step?.targets.find((target) => target.node === node)?.status ?? step?.status ?? '';
      return !['waiting', 'ordered', 'working'].includes(status);
    };
    const busy = new Set<string>();
    for (const [key, { begunAtMs, result }] of moment.orders)
      if (begunAtMs !== undefined && result === undefined) busy.add(key.split('/')[1] ?? '');
    for (const [key, order] of moment.orders) {
      if (order.result !== undefined) continue;
      const [, node = '', , , number = ''] = key.split('/');
      const name = number.slice(0, -'.1'.length);
      const becomes = (facts_: OrderFacts): Moment => ({
        ...moment,
        orders: new Map([...moment.orders, [key, facts_]]),
      });
      if (order.begunAtMs === undefined) {
        if (!busy.has(node)) progress.push(becomes(startedOrder(order, 1)));
        continue;
      }
      this.carriedOut.add(name);
      failures.push(becomes(ended(order, 'failed')));
      const { waits = [], owes = [] } = this.#known.get(name)?.get(node) ?? {};
      /** Only keys that the plan publishes can cause a stuck wait here. */
      const awaited = waits.map((wait) =>
        wait.kind === 'sets' ? wait.sets.flat().filter((one) => this.#publishers.has(one)) : [],
      );
      const isThere = (wait: number): boolean =>
        (awaited[wait] ?? []).every((one) => moment.published.has(one));
      const owed = owes.filter((one) => !moment.published.has(one.key));
      for (const one of owed)
        if (one.after.every(isThere))
          progress.push({ ...moment, published: new Set([...moment.published, one.key]) });
      if (awaited.flat().some((one) => !moment.published.has(one) && isOver(one)))
        progress.push(becomes(ended(order, 'failed')));
      else if (owed.length === 0 && awaited.every((_, wait) => isThere(wait)))
        for (const outcome of ['changed', 'unchanged'] as const)
          progress.push(becomes(ended(order, outcome)));
    }
    return { progress, failures };
  }
}

export const everyRun = (plan: Plan, known: KnownValues): EveryRun => {
  const model = new Model(plan, known);
  const first: Moment = { orders: new Map(), approvals: new Map(), published: new Set() };
  const seen = new Set([textOf(first)]);
  const open = [first];
  let canGetStuck = false;
  for (let moment = open.pop(); moment !== undefined; moment = open.pop()) {
    const after = model.after(moment);
    if (after === undefined) continue;
    if (after.progress.length === 0) canGetStuck = true;
    for (const next of [...after.progress, ...after.failures]) {
      const text = textOf(next);
      if (seen.has(text)) continue;
      seen.add(text);
      open.push(next);
    }
  }
  return { canGetStuck, carriedOut: model.carriedOut };
};
