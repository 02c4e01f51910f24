/** Plans with loops and cleanups, run by the real compiler, stored forms and engine. An order is written `STEP NODE`, such as `web.drain@a lb`. */
import { cancelledResult, resumedRun } from '../../../../src/orchestration/plans/engine/index.ts';
import { compilePlan, type CompiledPlan } from '../../../../src/orchestration/plans/language/index.ts';
import {
  planProblemText,
  type Outcome,
  type PlanResult,
  type PlanRun,
} from '../../../../src/orchestration/plans/model/index.ts';
import {
  readPlanRun,
  readResultOfRun,
  writePlanResult,
  writePlanRun,
} from '../../../../src/orchestration/plans/records/index.ts';
import { finishedOrder } from '../../../support/order-facts.ts';
import { ModelRun } from '../engine/support/model.ts';

export const planText = (head: string, ...steps: readonly string[]): string =>
  [head, 'steps:', ...steps.map((keywords) => `  - { ${keywords} }`)].join('\n');

export const step = (name: string, targets: string, ...more: readonly string[]): string =>
  [`name: ${name}`, 'command: work', `targets: "${targets}"`, ...more].join(', ');

export const loop = (...more: readonly string[]): string =>
  ['name: web', 'plan: one', 'for_each: { node: [a, b, c] }', ...more].join(', ');

export const subPlan = (...steps: readonly string[]): string =>
  planText('parameters: { node: { type: String } }', ...steps);

export const drainAndUpdate = subPlan(
  'name: drain, command: drain $node, targets: lb',
  step('update', '$node'),
);

export const compiled = (
  main: string,
  one = drainAndUpdate,
  nodes = ['a', 'b', 'c', 'lb'],
  isStored = false,
): CompiledPlan =>
  compilePlan(
    { read: (name) => ({ file: `${name}.yaml`, content: Buffer.from(name === 'main' ? main : one) }) },
    'main',
    {
      parameters: {},
      nodes: nodes.map((name) => ({ name })),
      isStored,
    },
  );

export const problemsOf = (...files: Parameters<typeof compiled>): readonly string[] => {
  const result = compiled(...files);
  return result.ok ? [] : result.problems.map(planProblemText);
};

export const runOf = (...files: Parameters<typeof compiled>): PlanRun => {
  const result = compiled(...files);
  if (!result.ok) throw new Error(result.problems.map(planProblemText).join('\n'));
  return { plan: result.plan, noop: false, skip: [] };
};

/** For a plan with a hazard, which only a schedule or a publication can still have. */
export const storedRunOf = (main: string): PlanRun => runOf(main, undefined, undefined, /* isStored */ true);

const valueOf = <T>(read: { ok: true; value: T } | { ok: false; problem: string }): T => {
  if (!read.ok) throw new Error(read.problem);
  return read.value;
};

const written = (short: string): string => short.replace(/^(.*)\/(.*)\.\d+$/, '$2 $1');

export class Rollout {
  readonly model: ModelRun;

  constructor(run: PlanRun) {
    this.model = new ModelRun(valueOf(readPlanRun(writePlanRun(run))));
    this.model.go();
  }

  get open(): readonly string[] {
    return this.model.open.map(written).toSorted();
  }

  get result(): PlanResult | undefined {
    return this.model.result && this.stored(this.model.result);
  }

  /** What a reader gets if this run has stored such a result. */
  stored(result: PlanResult): PlanResult {
    return valueOf(readResultOfRun(this.model.run, writePlanResult(result, this.model.run.plan)));
  }

  #find(order: string): string {
    const short = this.model.open.find((one) => written(one) === order);
    if (short === undefined) throw new Error(`${order} is not open, only ${this.open.join(', ')}`);
    return short;
  }

  begin(order: string): void {
    this.model.begin(this.#find(order));
  }

  /** Returns the orders that are open afterwards. */
  end(order: string, outcome: Outcome = 'changed'): readonly string[] {
    this.model.end(this.#find(order), outcome);
    return this.wait(0);
  }

  print(order: string, text: string): void {
    const [node, name] = this.#find(order).split('/');
    const key = `nodes/${node}/orders/r1/${name}`;
    const output = { text, bytes: text.length };
    const given = this.model.orders.get(key);
    if (given !== undefined)
      this.model.orders.set(key, finishedOrder(given, { outcome: 'changed', runs: [], output }));
    this.model.go();
  }

  wait(ms: number): readonly string[] {
    this.model.nowMs += ms;
    this.model.go();
    return this.open;
  }

  /** Ends the orders one at a time, and returns them. Those in `failing` fail. */
  finish(...failing: readonly string[]): readonly string[] {
    const ended: string[] = [];
    for (let [order] = this.open; order !== undefined; [order] = this.open) {
      ended.push(order);
      this.end(order, failing.includes(order) ? 'failed' : 'changed');
    }
    return ended;
  }

  cancel(): void {
    this.model.result = cancelledResult(this.model, 'cancelled by alice');
    this.model.go();
  }

  resumed(): Rollout {
    const { result } = this;
    if (result === undefined) throw new Error('the run has not finished');
    return new Rollout(resumedRun(this.model.run, 'r0', result));
  }
}

export const started = (...files: Parameters<typeof compiled>): Rollout => new Rollout(runOf(...files));

export const warningsOf = (...files: Parameters<typeof compiled>): readonly string[] => {
  const result = compiled(...files);
  return (result.ok ? result.warnings : result.problems).map(planProblemText);
};
