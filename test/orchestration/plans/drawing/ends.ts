/** All ends that a plan can come to: by its net, and by the engine. An end says for each step how each target has ended. */
import { enabledTransitions, fire, incidenceOfNet } from '../../../../src/orchestration/nets/index.ts';
import {
  decide,
  planView,
  type OrderFacts,
  type RunFacts,
} from '../../../../src/orchestration/plans/engine/index.ts';
import type { Plan } from '../../../../src/orchestration/plans/model/index.ts';
import type { PlanNet } from '../../../../src/orchestration/plans/analysis/index.ts';
import { finishedOrder, offeredOrder } from '../../../support/order-facts.ts';

type End = Readonly<Record<string, string>>;

const textOf = (end: End): string =>
  Object.keys(end)
    .sort()
    .map((name) => `${name}: ${end[name]}`)
    .join(', ');

const targetsOf = (plan: Plan, step: string): readonly string[] => {
  const targets = plan.steps.find(({ name }) => name === step)?.targets ?? [];
  return targets.length === 0 ? [''] : targets;
};

/** Throws if the net stops anywhere else than at its end, or leaves something over there. */
export const endsOfNet = (plan: Plan, { net, events }: PlanNet): ReadonlySet<string> => {
  const incidence = incidenceOfNet(net);
  const last = net.places.findIndex(({ id }) => id === 'end');
  const ends = new Set<string>();
  const seen = new Set<string>();
  const next: { readonly marking: Int32Array; readonly end: End }[] = [
    { marking: incidence.initial, end: {} },
  ];
  for (let state = next.pop(); state !== undefined; state = next.pop()) {
    const { marking, end } = state;
    const enabled = enabledTransitions(incidence, marking);
    if (enabled.length === 0) {
      const left = net.places.filter((_, place) => marking[place] !== (place === last ? 1 : 0));
      if (left.length > 0)
        throw new Error(`stuck with ${textOf(end)}; wrong: ${left.map(({ id }) => id).join(', ')}`);
      ends.add(textOf(end));
    }
    for (const transition of enabled) {
      const after = marking.slice();
      fire(incidence, after, transition);
      const found = { ...end, ...changeOf(plan, events[transition]) };
      const name = `${after.join()} ${textOf(found)}`;
      if (seen.has(name)) continue;
      seen.add(name);
      next.push({ marking: after, end: found });
    }
  }
  return ends;
};

const changeOf = (plan: Plan, event: PlanNet['events'][number] | undefined): End => {
  if (event?.kind === 'target' && event.what !== 'begins') {
    const isGood = ['ok', 'changed', 'unchanged'].includes(event.what);
    return {
      [`${event.step}/${event.node}`]: isGood ? 'ok' : event.what,
      ...Object.fromEntries((event.skips ?? []).map((node) => [`${event.step}/${node}`, 'skipped'])),
    };
  }
  if (event?.kind !== 'step' || event.what === 'begins') return {};
  return Object.fromEntries(
    // The engine's view says the same of a question that is left out, and of one that is skipped.
    targetsOf(plan, event.step).map((node) => [
      `${event.step}/${node}`,
      node === '' ? 'skipped' : event.what,
    ]),
  );
};

const runOf = (plan: Plan): Omit<RunFacts, 'orders' | 'approvals'> => ({
  run: { plan, noop: false, skip: [] },
  plan: plan.name,
  id: 'run',
  startedAtMs: 0,
});

const outcomes = ['changed', 'unchanged', 'failed'] as const;

/** Every order in which the nodes can end, and the engine can look at them. */
export const endsOfEngine = (plan: Plan): ReadonlySet<string> => {
  const asks = plan.steps.filter(({ work }) => work.kind === 'approve').map(({ name }) => name);
  const ends = new Set<string>();
  for (let answers = 0; answers < 2 ** asks.length; answers += 1) {
    const approvals: RunFacts['approvals'] = new Map(
      asks.map((name, index) => [name, (answers >> index) % 2 === 0 ? 'approved' : { refused: 'no' }]),
    );
    const seen = new Set<string>();
    const next: ReadonlyMap<string, OrderFacts>[] = [new Map()];
    for (let orders = next.pop(); orders !== undefined; orders = next.pop()) {
      const facts: RunFacts = { ...runOf(plan), approvals, orders };
      const decision = decide(facts, 1);
      if (decision.result !== undefined) {
        ends.add(textOf(endOf(plan, facts)));
        continue;
      }
      const changed: ReadonlyMap<string, OrderFacts>[] = [];
      if (decision.orders.length > 0)
        changed.push(
          new Map<string, OrderFacts>([
            ...orders,
            ...decision.orders.map(({ key, order }): [string, OrderFacts] => [key, offeredOrder(order, 1)]),
          ]),
        );
      for (const [key, order] of orders)
        if (order.result === undefined)
          for (const outcome of outcomes)
            changed.push(new Map([...orders, [key, finishedOrder(order, { outcome, runs: [] }, 1)]]));
      if (changed.length === 0) throw new Error('the engine waits for nothing');
      for (const one of changed) {
        const name = [...one]
          .map(([key, { result }]) => `${key} ${result?.outcome}`)
          .sort()
          .join();
        if (seen.has(name)) continue;
        seen.add(name);
        next.push(one);
      }
    }
  }
  return ends;
};

const endOf = (plan: Plan, facts: RunFacts): End => {
  const found: Record<string, string> = {};
  for (const { name, targets, status } of planView(facts).steps) {
    // The net draws a loop as one step.
    if (name.includes('@')) continue;
    const statuses = new Map(targets.map((target) => [target.node, target.status]));
    for (const node of targetsOf(plan, name)) {
      const own = node === '' ? status : (statuses.get(node) ?? 'left out');
      found[`${name}/${node}`] = own === 'changed' || own === 'unchanged' ? 'ok' : own;
    }
  }
  return found;
};
