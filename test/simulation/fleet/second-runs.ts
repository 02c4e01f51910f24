/** Three people who start the same plan again and again without asking each other, on nodes that often overlap. They cancel and resume. */
import {
  approvalKey,
  confirmationWrite,
  planResultKey,
  planRunKey,
  readPlanResult,
  resumedRun,
  writePlanResult,
  writePlanRun,
  type PlanResult,
  type PlanRun,
} from '../../../src/orchestration/plans/index.ts';
import { rolledPlanName } from '../checks/second-run-checks.ts';
import { hold, pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { turnName } from '../turn-takers.ts';
import { compiled, enough, forever, planName, type Text } from './plan-texts.ts';
import { safeCommand } from './work.ts';

const meanPauseMs = 1500;
const meanPatienceMs = 5000;
const meanAnswerMs = 2000;
const nodeRecord = {
  version: '1',
  takes: ['command'],
  knows: ['command'],
  variables: {},
  start: '1',
} as const;

const work = (name: string, targets: unknown, more: Text = {}): Text => ({
  name,
  command: safeCommand,
  targets,
  timeout: enough,
  begin_within: forever,
  ...more,
});

/** A loop or a step with a limit. */
const drawRolling = (random: Random, name: string, nodes: readonly string[], more: Text = {}): Text =>
  random.pick([
    { name, plan: 'one', for_each: { node: nodes }, concurrency: random.pick([1, 1, 2]), ...more },
    work(name, nodes, { concurrency: 1, wait_for_all: true, ...more }),
    work(name, nodes, { concurrency: 1, wait_for_all: true, check: { command: safeCommand }, ...more }),
    ...(random.chance(0.3) ? [work(name, nodes, { turn: turnName, wait_for_all: true, ...more })] : []),
  ]);

/** The checks go by the names: the steps `late…` follow an approval. Half of the runs keep to two nodes, so that a third can overlap both. */
const drawRun = (random: Random, all: readonly string[]): PlanRun => {
  const own = random.chance(0.5) ? random.shuffled(all).slice(0, random.whole(1, 2)) : all;
  const some = (): readonly string[] => random.shuffled(own).slice(0, random.whole(1, own.length));
  const steps = [
    ...(random.chance(0.6) ? [work('probe', some())] : []),
    drawRolling(random, 'early1', some()),
    ...(random.chance(0.2) ? [work('smoke', some())] : []),
    ...(random.chance(0.3)
      ? [drawRolling(random, 'early2', some(), random.chance(0.3) ? { require: [] } : {})]
      : []),
  ];
  if (random.chance(0.3)) {
    // A pipeline asks first.
    if (random.chance(0.4)) steps.length = 0;
    const above = steps.map(({ name }) => name);
    steps.push({ name: 'ask', approve: 'Continue?', require: above }, drawRolling(random, 'late', some()));
  }
  if (random.chance(0.5)) steps.push(work('cleanup', some(), { always: true }));
  const one = {
    parameters: { node: { type: 'String' } },
    steps: [work('drain', '$node'), work('enable', '$node')],
  };
  const known = all.map((name) => ({ name, nodeRecord }));
  const plan = compiled({ [planName]: { timeout: forever, steps }, one }, known);
  return {
    plan: { ...plan, name: rolledPlanName },
    noop: random.chance(0.05),
    skip: [],
    ...(random.chance(0.05) && { beside: true }),
  };
};

export class SecondRuns {
  readonly #world: ProgramWorld;
  readonly #open = new Set<string>();
  #count = 0;
  #quiet = false;

  constructor(world: ProgramWorld, nodes: readonly string[]) {
    this.#world = world;
    for (const name of ['first starter', 'second starter', 'third starter']) {
      const random = world.random(`second runs/${name}`);
      const person = startProgram(world, name, 0, { random, sessionGraceMs: 60_000 });
      hold(world, 'second runs', this.#operate(person, random, nodes));
    }
  }

  rest(): void {
    this.#quiet = true;
  }

  get unrest(): string | undefined {
    return this.#open.size === 0 ? undefined : `the runs ${[...this.#open].join(', ')} have not finished`;
  }

  async #operate(person: Program, random: Random, nodes: readonly string[]): Promise<void> {
    let resumed: PlanRun | undefined;
    while (!this.#quiet) {
      this.#count += 1;
      const id = `s${this.#count}`;
      const run = resumed ?? drawRun(random, nodes);
      this.#open.add(id);
      const result = await this.#run(person, random, id, run);
      this.#open.delete(id);
      const isResumed = result?.outcome === 'failed' && random.chance(0.7);
      resumed = isResumed ? resumedRun(run, id, result) : undefined;
      await pause(this.#world.time, person.life, random.exponential(meanPauseMs));
    }
  }

  async #run(
    { life, client }: Program,
    random: Random,
    id: string,
    run: PlanRun,
  ): Promise<PlanResult | undefined> {
    const { time, trace, operations } = this.#world;
    const resultKey = planResultKey(rolledPlanName, id);
    trace.say(`the run ${id} starts: ${JSON.stringify(run)}`);
    await surely(time, life, () => client.resolve(planRunKey(rolledPlanName, id), writePlanRun(run)));
    if (random.chance(0.25)) {
      await pause(time, life, random.exponential(meanPatienceMs));
      const cancelled = writePlanResult({ outcome: 'cancelled', cause: 'enough', steps: [] });
      await surely(time, life, () => client.resolve(resultKey, cancelled));
      operations.add('run of a plan cancelled');
    } else if (run.plan.steps.some(({ name }) => name === 'ask')) {
      await pause(time, life, random.exponential(meanAnswerMs));
      const answer = confirmationWrite(approvalKey(rolledPlanName, id, 'ask'), undefined);
      await surely(time, life, () => client.batch([answer]));
    }
    const ended = await surely(time, life, () => client.await(resultKey, { timeoutMs: 5000 }));
    const read = readPlanResult(ended?.value ?? new Uint8Array());
    return read.ok ? read.value : undefined;
  }
}
