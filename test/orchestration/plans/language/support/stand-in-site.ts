/** Nodes that carry out the real engine's orders with stand-ins for their commands, over a run and the runs that resume it. */
import { compilePlan } from '../../../../../src/orchestration/plans/language/index.ts';
import {
  planProblemText,
  type PlanResult,
  type PlanRun,
  type Work,
} from '../../../../../src/orchestration/plans/model/index.ts';
import {
  readPlanResult,
  readPlanRun,
  writePlanResult,
  writePlanRun,
} from '../../../../../src/orchestration/plans/records/index.ts';
import { resumedRun } from '../../../../../src/orchestration/plans/engine/index.ts';
import { finishedOrder } from '../../../../support/order-facts.ts';
import { ModelRun } from '../../engine/support/model.ts';

/** By name. */
export type PlanTexts = Readonly<Record<string, string>>;

/** Gets the node and the command's arguments. Returns the output, or false for a failure. */
type Program = (node: string, ...words: readonly string[]) => unknown;

export const sourcesOf = (texts: PlanTexts): Parameters<typeof compilePlan>[0] => ({
  read: (name) => {
    const text = texts[name];
    return text === undefined ? undefined : { file: `${name}.yaml`, content: Buffer.from(text) };
  },
});

export const compiledPlan = (
  texts: PlanTexts,
  name: string,
  context: Parameters<typeof compilePlan>[2],
): { readonly run: PlanRun; readonly warnings: readonly string[] } => {
  const result = compilePlan(sourcesOf(texts), name, context);
  if (!result.ok) throw new Error(result.problems.map(planProblemText).join('\n'));
  return {
    run: { plan: result.plan, noop: false, skip: [] },
    warnings: result.warnings.map(planProblemText),
  };
};

const valueOf = <T>(read: { ok: true; value: T } | { ok: false; problem: string }): T => {
  if (!read.ok) throw new Error(read.problem);
  return read.value;
};

/** A class is called like a command, with the values of its parameters. */
const callOf = (work: Work | undefined): string => {
  if (work?.kind === 'command') return work.command.replaceAll(/['"]/g, '');
  const section = work?.kind === 'apply' ? work.sections[0] : undefined;
  if (section?.kind !== 'class') throw new Error(`there is no stand-in for ${JSON.stringify(work)}`);
  return [section.name, ...Object.values(section.parameters).map(String)].join(' ');
};

export class StandInSite {
  /** The calls that succeeded, as `NODE: COMMAND`. */
  readonly calls: string[] = [];
  readonly #programs: Readonly<Record<string, Program>>;
  #last: { readonly run: PlanRun; readonly result: PlanResult } | undefined;

  /** Any other program succeeds without an effect. */
  constructor(programs: Readonly<Record<string, Program>>) {
    this.#programs = programs;
  }

  /** The calls in `failing` fail without an effect. Open orders are carried out in rounds, so nodes that may overlap do. */
  run(run: PlanRun, ...failing: readonly string[]): PlanResult['outcome'] {
    const model = new ModelRun(valueOf(readPlanRun(writePlanRun(run))));
    for (model.go(); model.result === undefined; model.go()) {
      const open = [...model.orders].filter(([, { result }]) => result === undefined);
      if (open.length === 0) throw new Error('the run is stuck');
      for (const [key, facts] of open) {
        const node = key.split('/')[1] ?? '';
        const command = callOf(facts.order?.work);
        const [program = '', ...words] = command.split(' ');
        const call = `${node}: ${command}`;
        const answer = !failing.includes(call) && this.#programs[program]?.(node, ...words);
        if (answer !== false) this.calls.push(call);
        const text = typeof answer === 'string' ? answer : '';
        const outcome = answer === false ? 'failed' : 'changed';
        const output = { text, bytes: text.length };
        model.orders.set(key, finishedOrder(facts, { outcome, runs: [], output }, model.nowMs));
      }
      // Lets the pause between the tries of a check pass.
      model.go();
      if (model.open.length === 0) model.nowMs += 1000;
    }
    this.#last = { run: model.run, result: valueOf(readPlanResult(writePlanResult(model.result))) };
    return model.result.outcome;
  }

  resume(...failing: readonly string[]): PlanResult['outcome'] {
    if (this.#last === undefined) throw new Error('there is no run to resume');
    return this.run(resumedRun(this.#last.run, 'r0', this.#last.result), ...failing);
  }
}
