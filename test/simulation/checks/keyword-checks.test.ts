/** The simulation's plans and checks for `lockstep`, `for_each` and `always`, on the engine alone. That is much faster than a cluster. */
import { expect, test } from 'vitest';
import {
  cancelledResult,
  decide,
  resumedRun,
  type OrderFacts,
} from '../../../src/orchestration/plans/engine/index.ts';
import {
  withdrawnResult,
  type OrderResult,
  type Plan,
  type PlanResult,
  type PlanRun,
} from '../../../src/orchestration/plans/model/index.ts';
import { ModelRun } from '../../orchestration/plans/engine/support/model.ts';
import { loop, planText, runOf, step as stepText, subPlan } from '../../orchestration/plans/loops/support.ts';
import { finishedOrder, startedOrder, unclaimedOrder } from '../../support/order-facts.ts';
import { drawLoopPlan } from '../fleet/loop-texts.ts';
import { Random } from '../random.ts';
import { Counts } from '../statistics.ts';
import { KeywordChecks } from './keyword-checks.ts';

const seeds = 360;
const kinds = ['agent', 'restart', 'reboot', 'command'] as const;
const nodeRecord = { version: '1', takes: kinds, knows: kinds, variables: {}, start: '1' };
const nodes = ['a', 'b', 'c', 'd'].map((name) => ({ name, nodeRecord }));

/** One run, in which chance decides what the nodes and the operator do. */
class PlayedRun {
  readonly #model: ModelRun;
  readonly #id: string;
  readonly #random: Random;
  readonly #checks: KeywordChecks;
  readonly #story: string[];

  constructor(run: PlanRun, id: string, random: Random, checks: KeywordChecks, story: string[]) {
    // The model has no turns.
    const steps = run.plan.steps.map((step) => {
      const { turn: _, ...rest } = step;
      return rest;
    });
    this.#model = new ModelRun({ ...run, plan: { ...run.plan, steps } });
    this.#id = id;
    this.#random = random;
    this.#checks = checks;
    this.#story = story;
  }

  /** `slowChance` is how often nothing happens until the run's next deadline. */
  play(slowChance: number): PlanResult {
    const model = this.#model;
    const cancelAt = this.#random.chance(0.4) ? this.#random.whole(0, 25) : Infinity;
    this.#story.push(`${this.#id} starts: ${JSON.stringify([model.run.untilMs, model.run.resumes])}`);
    this.#checks.runStarted(this.#id, model.run);
    for (let events = 0; events < 2000; events += 1) {
      const wakeAtMs = this.#decide();
      if (events === cancelAt) model.result ??= cancelledResult(model, 'enough');
      if (model.result !== undefined) {
        this.#story.push(`${this.#id} ends: ${model.result.outcome}, ${model.result.cause}`);
        this.#checks.runEnded(this.#id, model.result);
        return model.result;
      }
      this.#happen(wakeAtMs, slowChance);
    }
    throw new Error('the run does not end');
  }

  #keyOf(key: string): string {
    return key.replace(`/${this.#model.id}/`, `/${this.#id}/`);
  }

  #close(key: string, order: OrderFacts, result: OrderResult): void {
    const finish = order.kind === 'offered' ? unclaimedOrder : finishedOrder;
    this.#model.orders.set(key, finish(order, result, this.#model.nowMs));
    this.#story.push(`${key} is ${result.outcome} ${result.output?.text ?? result.cause}`);
    this.#checks.closed(
      this.#keyOf(key),
      result === withdrawnResult ? 'withdrawn' : result.outcome,
      result.cause,
    );
  }

  /** Returns the time of the next deadline. */
  #decide(): number {
    const model = this.#model;
    for (let round = 0; round < 100; round += 1) {
      const decision = decide(model, model.nowMs);
      const { orders, ordersToEnd, wakeAtMs = Infinity } = decision;
      for (const { key, result } of ordersToEnd) {
        const order = model.orders.get(key);
        if (order !== undefined && order.result === undefined) this.#close(key, order, result);
      }
      for (const { key } of orders) this.#checks.ordered(this.#keyOf(key));
      model.carryOut({ ...decision, ordersToEnd: [] });
      if (orders.length + ordersToEnd.length === 0) return wakeAtMs;
    }
    throw new Error('the decisions do not end');
  }

  #happen(wakeAtMs: number, slowChance: number): void {
    const [model, random] = [this.#model, this.#random];
    const open = [...model.orders].filter(([, { result }]) => result === undefined);
    const questions = model.run.plan.steps.filter(
      ({ name, work }) => work.kind === 'approve' && !model.approvals.has(name),
    );
    if (questions.length > 0 && (open.length === 0 || random.chance(0.1))) {
      const { name } = random.pick(questions);
      const isRefused = random.chance(0.15);
      model.approvals.set(name, isRefused ? { refused: 'no' } : 'approved');
      this.#story.push(`${name} is ${isRefused ? 'refused' : 'approved'}`);
      if (isRefused) this.#checks.refused(this.#id, name);
      return;
    }
    if (open.length === 0 || random.chance(slowChance)) {
      model.nowMs = wakeAtMs;
      return;
    }
    const [key, order] = random.pick(open);
    if (order.kind === 'offered') {
      model.orders.set(key, startedOrder(order, model.nowMs));
      this.#story.push(`${key} starts`);
      this.#checks.started(this.#keyOf(key));
    } else {
      const outcome = random.chance(0.1) ? 'failed' : random.pick(['changed', 'unchanged'] as const);
      const text = random.pick(['yes', 'yes', 'no']);
      this.#checks.finished(this.#keyOf(key));
      this.#close(key, order, { outcome, runs: [], output: { text, bytes: text.length } });
    }
    model.nowMs += random.whole(0, 300);
  }
}

/** Plays a random plan, and resumes it a few times. Returns the first broken promise, with what led to it. */
const problemOf = (seed: number, counts: Counts, given?: Plan, slowChance = 0.01): string | undefined => {
  const random = new Random(seed, 'loops in memory');
  const story: string[] = [];
  const fail = (check: string, problem: string): never => {
    throw new Error(`${check}: ${problem}`);
  };
  const checks = new KeywordChecks({ fail, count: (what) => counts.add(what), decidesAtOnce: true });
  const plan = given ?? drawLoopPlan(random, nodes);
  let run: PlanRun = { plan, noop: false, skip: [] };
  try {
    for (const id of ['r1', 'r2', 'r3', 'r4']) {
      const window = random.chance(0.25) && {
        untilMs: new ModelRun(run).startedAtMs + random.whole(1, 4000),
      };
      const result = new PlayedRun({ ...run, ...window }, id, random, checks, story).play(slowChance);
      if (result.outcome === 'ok') break;
      run = resumedRun(run, id, result);
    }
    return undefined;
  } catch (error) {
    const steps = plan.steps
      .filter(({ iteration }) => (iteration?.node ?? 'a') === 'a')
      .map((step) => JSON.stringify(step));
    return [`seed ${seed}: ${String(error)}`, plan.description, ...steps, ...story].join('\n');
  }
};

// Promise: lockstep-plans-run-step-by-step
// Promise: loops-keep-their-limit
// Promise: cleanups-run-or-are-named
test(
  'random plans keep the promises of lockstep, for_each and always, across failures, timeouts, windows, cancellations and resumes',
  () => {
    const counts = new Counts();
    for (let seed = 0; seed < seeds; seed += 1) expect(problemOf(seed, counts)).toBeUndefined();
    for (const what of [
      'interrupted node of a loop resumed',
      'half-way node taken over',
      'half-way node named',
      'shared comparison in a resumed run',
      'opposite comparison in a resumed run',
      'failure in a loop with always',
      'order behind its own run',
      'half-way node announced',
      'cleanup named as missed',
      'cleanup in a run that ends failed',
      'cleanup in a run that ends timed_out',
    ])
      expect(counts.get(what), what).toBeGreaterThan(10);
  },
  seeds * 1000,
);

test('no slow drain on a controller makes another one fail', () => {
  const drain = 'name: drain, command: drain $node, targets: lb, begin_within: 10s';
  const { plan } = runOf(planText('timeout: 1d', loop('concurrency: 3')), subPlan(drain));
  const counts = new Counts();
  for (let seed = 0; seed < 30; seed += 1) expect(problemOf(seed, counts, plan, 0.2)).toBeUndefined();
  expect(counts.get('order behind its own run')).toBeGreaterThan(5);
});

test.each([
  { limit: 'concurrency: 1', isStopped: true, failures: [] },
  { limit: 'concurrency: 1', isStopped: false, failures: ['cleanups'] },
  { limit: 'tries: 1', isStopped: true, failures: ['cleanups'] },
])('only a stop by the queue excuses a cleanup, and only one with a limit: %j', (example) => {
  const failures: string[] = [];
  const fail = (check: string): void => void failures.push(check);
  const checks = new KeywordChecks({ fail, count: () => undefined, decidesAtOnce: true });
  const cleanup = stepText('cleanup', 'a,b', 'always: true', example.limit);
  const key = 'nodes/a/orders/r1/work.1';
  checks.runStarted('r1', runOf(planText('timeout: 1d', stepText('work', 'a,b'), cleanup)));
  checks.ordered(key);
  checks.started(key);
  checks.finished(key);
  checks.closed(key, 'changed');
  checks.runEnded('r1', {
    outcome: 'failed',
    cause: 'the cleanup cleanup did not run to the end',
    steps: [],
    ...(example.isStopped && { stoppedFor: [{ run: 'r0', step: 'work', nodes: ['b'] }] }),
  });
  expect(failures).toEqual(example.failures);
});
