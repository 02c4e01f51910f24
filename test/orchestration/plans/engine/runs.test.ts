/** Random plans with random results, losses, delays and cancellations. */
import { fc, test } from '@fast-check/vitest';
import { expect } from 'vitest';
import {
  cancelledResult,
  decide,
  planView,
  type OrderFacts,
} from '../../../../src/orchestration/plans/engine/index.ts';
import {
  isOk,
  type Plan,
  type Step,
  type TargetView,
} from '../../../../src/orchestration/plans/model/index.ts';
import { orderKey } from '../../../../src/protocol/keys/index.ts';
import { isRecoveryStep } from '../../../../src/orchestration/plans/engine/rules.ts';
import { runs } from '../../waits/support/runs.ts';
import { events, happen } from './support/events.ts';
import { ModelRun } from './support/model.ts';
import { plans, runOf } from './support/plans.ts';

const isLeftOut = (reason = ''): boolean => /^(not needed:|skipped at the operator's request)/.test(reason);

/** Everything that is open ends well, until the run has ended. */
const finish = (model: ModelRun): void => {
  for (let turn = 0; model.result === undefined; turn += 1) {
    if (turn > 200) throw new Error(`the run does not end: ${JSON.stringify(planView(model))}`);
    model.go();
    for (const order of model.open) model.end(order);
    for (const { name, work } of model.run.plan.steps)
      if (work.kind === 'approve' && !model.approvals.has(name)) model.approvals.set(name, 'approved');
    model.nowMs += 10_000;
  }
};

const ordersOf = (model: ModelRun, step: string, node: string): readonly OrderFacts[] => {
  const all: OrderFacts[] = [];
  for (const kind of [step, `${step}.reboot`, `${step}.check`])
    for (let attempt = 1; ; attempt += 1) {
      const order = model.orders.get(orderKey(node, model.id, `${kind}.${attempt}`));
      if (order === undefined) break;
      all.push(order);
    }
  return all;
};

/** As simple as possible, to be compared with the engine. */
const isThrough = (model: ModelRun, step: Step, node: string): boolean => {
  const last = ordersOf(model, step.name, node).at(-1);
  const hasAll = (['reboot', 'check'] as const).every(
    (part) =>
      step[part] === undefined || model.orders.has(orderKey(node, model.id, `${step.name}.${part}.1`)),
  );
  return last?.result !== undefined && isOk(last.result.outcome) && hasAll;
};

/** Each step that has begun on a target was allowed to. `before` is the moment before the decision. */
const checkBeginning = (model: ModelRun, plan: Plan, order: string): void => {
  const [node = '', name = ''] = order.split('/');
  const step = plan.steps.find((one) => `${one.name}.1` === name);
  if (step === undefined) return;
  for (const required of plan.steps.filter((one) => step.require.includes(one.name))) {
    const stand = planView(model).steps.find((one) => one.name === required.name);
    if (isLeftOut(stand?.reason)) continue;
    if (required.targets.includes(node)) expect(isThrough(model, required, node)).toBe(true);
    else if (required.work.kind === 'approve') expect(model.approvals.get(required.name)).toBe('approved');
    else {
      const failed = required.targets.filter((target) => !isThrough(model, required, target));
      expect(failed.length).toBeLessThanOrEqual(required.maxFailures ?? 0);
    }
  }
};

const checkBounds = (model: ModelRun, { steps }: Plan): void => {
  for (const { name, targets, concurrency = Infinity } of steps) {
    const atWork = targets.filter((node) =>
      ordersOf(model, name, node).some(({ result }) => result === undefined),
    );
    expect(atWork.length).toBeLessThanOrEqual(concurrency);
  }
};

const isSilent = ({ status, reason }: TargetView): boolean =>
  status !== 'working' && status !== 'checking' && status !== 'changed' && status !== 'unchanged' && !reason;

const checkView = (model: ModelRun): void => {
  const { steps } = planView(model);
  expect(steps.flatMap(({ targets }) => targets.filter(isSilent))).toEqual([]);
  expect(steps.filter(({ status, reason }) => status === 'waiting' && !reason)).toEqual([]);
};

test.prop([plans, events], runs(100))(
  'a run ends, and nothing starts too early or exceeds the limits',
  (plan, script) => {
    const model = new ModelRun(runOf(plan));
    for (const event of script) {
      happen(model, event);
      for (const order of model.go()) checkBeginning(model, plan, order);
      checkBounds(model, plan);
      checkView(model);
    }
    finish(model);
    checkView(model);
    const failed = planView(model).steps.some(
      ({ status, reason = '' }, index) =>
        !['changed', 'unchanged'].includes(status) &&
        !isLeftOut(reason) &&
        plan.steps[index]?.catchErrors === false,
    );
    expect(model.result?.outcome).toBe(failed ? 'failed' : 'ok');
  },
);

test.prop([plans, events], runs(100))('two concurrent deciders make the same decisions', (plan, script) => {
  const model = new ModelRun(runOf(plan));
  for (const event of script) {
    happen(model, event);
    const [one, other] = [decide(model, model.nowMs), decide(model, model.nowMs + 5)];
    expect(other.orders.map(({ key }) => key)).toEqual(one.orders.map(({ key }) => key));
    model.carryOut(one);
    expect(model.carryOut(other)).toEqual([]);
    checkBounds(model, plan);
  }
});

test.prop([plans, events, fc.nat(40)], runs(100))(
  'a run can be cancelled at any moment, and its view agrees with its result',
  (plan, script, moment) => {
    const model = new ModelRun(runOf(plan));
    for (const event of script.slice(0, moment)) {
      happen(model, event);
      model.go();
    }
    const before = planView(model);
    model.result ??= cancelledResult(model, 'by ann');
    expect(model.go()).toEqual([]);
    expect(model.open).toEqual([]);
    checkView(model);
    for (const [index, { targets }] of planView(model).steps.entries())
      for (const [at, target] of targets.entries()) {
        const earlier = before.steps[index]?.targets[at];
        const had =
          earlier !== undefined && ['changed', 'failed', 'lost', 'unchanged'].includes(earlier.status);
        expect(target.status).toBe(had ? earlier.status : target.status);
      }
  },
);

test.prop([plans, events], runs(100))(
  'a run that is resumed does the rest, and nothing a second time',
  (plan, script) => {
    const first = new ModelRun(runOf(plan));
    for (const event of script) {
      happen(first, event);
      first.go();
    }
    first.result ??= cancelledResult(first, 'by ann');
    const done = Object.fromEntries(first.result.steps.map((step) => [step.name, step.done]));
    const second = new ModelRun(runOf(plan, { resumes: { run: first.id, done } }));
    finish(second);
    for (const key of second.orders.keys()) {
      const [, node = '', , , order = ''] = key.split('/');
      // A rolling step checks its other members again.
      if (!order.includes('.probe')) expect(done[order.split('.')[0] ?? '']).not.toContain(node);
    }
    // Only conditions on failures can leave steps out.
    if (plan.steps.every(({ when }) => when.length === 0)) expect(second.result?.outcome).toBe('ok');
  },
);

test.prop([plans, events, fc.nat(12)], runs(100))(
  'after its window has closed, a run starts only repairs, and ends when no order is running',
  (plan, script, later) => {
    const untilMs = new ModelRun(runOf(plan)).startedAtMs + later * 5000;
    const model = new ModelRun(runOf(plan, { untilMs }));
    const repairs = new Set(plan.steps.filter(isRecoveryStep).map(({ name }) => `${name}.1`));
    const first = new Set(plan.steps.map(({ name }) => `${name}.1`));
    const isBound = (order: string): boolean => first.has(order) && !repairs.has(order);
    for (const event of script) {
      happen(model, event);
      const begun = model.go().map((order) => order.split('/')[1] ?? '');
      if (model.nowMs >= untilMs) expect(begun.filter(isBound)).toEqual([]);
      checkBounds(model, plan);
      checkView(model);
    }
    for (const [key, { order }] of model.orders)
      if (isBound(key.split('/').at(-1) ?? '')) expect(order?.beginByMs).toBeLessThan(untilMs);
    finish(model);
    checkView(model);
    if (model.result?.isUnfinished === true) expect(model.result.outcome).not.toBe('ok');
  },
);
