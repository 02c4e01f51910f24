/**
 * Three people who start two plans again and again without asking each other, on nodes that often overlap. They cancel, and after a failure
 * they resume, start anew, or repair a node by hand and resume the run that has stopped for it. Two schedules start the first plan too,
 * always at the same moment.
 */
import { resolveOperation } from '../../../src/client/index.ts';
import {
  approvalKey,
  nodeRecordKey,
  planResultKey,
  scheduleKey,
  stateKeyOfSchedule,
} from '../../../src/protocol/keys/index.ts';
import {
  confirmationWrite,
  type PlanResult,
  type PlanRun,
  type Schedule,
} from '../../../src/orchestration/plans/model/index.ts';
import {
  readPlanResult,
  readScheduleState,
  startRunWrite,
  withoutListedOrder,
  writePlanResult,
  writeSchedule,
  writeScheduleState,
} from '../../../src/orchestration/plans/records/index.ts';
import { resumedRun } from '../../../src/orchestration/plans/engine/index.ts';
import { otherPlanName, rolledPlanName } from '../checks/second-run-facts.ts';
import { hold, pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { turnName } from '../turn-takers.ts';
import { compiled, enough, forever, planName, type Text } from './plan-texts.ts';
import { endlessCommand, safeCommand } from './work.ts';

const meanPauseMs = 1500;
const meanPatienceMs = 5000;
const meanAnswerMs = 2000;
/** Long enough that the run often asks before it has the answer. */
const meanRollbackAnswerMs = 8000;
const scheduleNames = ['east', 'west'];
const meanSchedulePauseMs = 8000;
/** Less than a node of the theme stays offline. */
const impatience = { begin_within: '3s' };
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
const drawRolling = (random: Random, name: string, nodes: readonly string[], more: Text = {}): Text => {
  const limited = { wait_for_all: true, ...(random.chance(0.5) && impatience), ...more };
  return random.pick([
    { name, plan: 'one', for_each: { node: nodes }, concurrency: random.pick([1, 1, 2]), ...more },
    work(name, nodes, { concurrency: 1, ...limited }),
    work(name, nodes, { concurrency: 1, check: { command: safeCommand }, ...limited }),
    ...(random.chance(0.3) ? [work(name, nodes, { turn: turnName, wait_for_all: true, ...more })] : []),
  ]);
};

/** Some leave their node drained. */
const drawSubPlan = (random: Random, failureChance: number): Text => ({
  parameters: { node: { type: 'String' } },
  steps: [
    work('drain', '$node', random.chance(0.5) ? impatience : {}),
    work('enable', '$node', random.chance(failureChance) ? { command: endlessCommand, timeout: '1s' } : {}),
  ],
});

/** The checks go by the names: the steps `early…` and `late…` have a limit, and the latter follow an approval. */
const drawRollout = (random: Random, some: () => readonly string[]): readonly Text[] => {
  const steps = [
    ...(random.chance(0.6) ? [work('probe', some())] : []),
    drawRolling(random, 'early1', some()),
    ...(random.chance(0.2) ? [work('smoke', some())] : []),
    ...(random.chance(0.3)
      ? [drawRolling(random, 'early2', some(), random.chance(0.3) ? { require: [] } : {})]
      : []),
  ];
  if (random.chance(0.35)) {
    // A pipeline asks first.
    if (random.chance(0.3)) steps.length = 0;
    const above = steps.map(({ name }) => name);
    steps.push({ name: 'ask', approve: 'Continue?', require: above }, drawRolling(random, 'late', some()));
    if (random.chance(0.5))
      steps.push(work('cleanup_undo', some(), { when: ['ask.ok', 'late.failed'], always: true }));
  }
  if (random.chance(0.5)) steps.push(work('cleanup', some(), { always: true }));
  return steps;
};

const rollbackAfterAsking = (nodes: readonly string[]): readonly Text[] => [
  { name: 'early1', plan: 'one', for_each: { node: nodes } },
  { name: 'ask', approve: 'Roll back?', when: 'early1.failed' },
  work('late', nodes, { concurrency: 1, when: ['early1.failed', 'ask.ok'] }),
];

/** Without a limit: only the order of the steps keeps the other nodes in service. */
const oneAfterTheOther = (nodes: readonly string[]): readonly Text[] =>
  nodes.map((node, at) => work(`restart${at}`, node, { wait_for_all: true }));

/** Half of the runs keep to two nodes, so that a third can overlap both. */
const drawRun = (random: Random, all: readonly string[]): PlanRun => {
  const own = random.chance(0.5) ? random.shuffled(all).slice(0, random.whole(1, 2)) : all;
  const some = (): readonly string[] => random.shuffled(own).slice(0, random.whole(1, own.length));
  const asksToRollBack = random.chance(0.1);
  const otherSteps = random.chance(0.25) ? oneAfterTheOther(own) : drawRollout(random, some);
  const steps = asksToRollBack ? rollbackAfterAsking(some()) : otherSteps;
  const one = drawSubPlan(random, asksToRollBack ? 0.7 : 0.2);
  const known = all.map((name) => ({ name, nodeRecord }));
  const plan = compiled({ [planName]: { timeout: forever, steps }, one }, known);
  // As if a pattern had selected the nodes.
  const ordered = random.chance(0.7) ? withoutListedOrder(plan) : plan;
  return {
    plan: { ...ordered, name: random.chance(0.3) ? otherPlanName : rolledPlanName },
    noop: random.chance(0.05),
    skip: [],
    ...(random.chance(0.05) && { beside: true }),
  };
};

/** Each rolls one node, and reports to the first. */
const drawSchedule = (random: Random, name: string, nodes: readonly string[], atMs: number): Schedule => {
  const steps = [drawRolling(random, 'early1', [random.pick(nodes)]), work('report', nodes.slice(0, 1))];
  const texts = {
    [rolledPlanName]: { description: name, timeout: forever, steps },
    one: drawSubPlan(random, 0),
  };
  const files = Object.entries(texts).map(
    ([plan, text]) => [plan, { file: `${plan}.yaml`, text: JSON.stringify(text) }] as const,
  );
  return {
    plan: rolledPlanName,
    files: Object.fromEntries(files),
    tasks: {},
    parameters: {},
    noop: false,
    begins: { kind: 'once', atMs },
    zone: 'UTC',
    ...(random.chance(0.5) && { windowMs: 8000 }),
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
    const random = world.random('second runs/schedules');
    const planner = startProgram(world, 'planner of two', 0, { random, sessionGraceMs: 60_000 });
    hold(world, 'second runs', this.#schedule(planner, random, nodes));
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
      const mayResume = result?.outcome === 'failed' && result.newerRun === undefined;
      const isResumed = mayResume && random.chance(result.stoppedFor === undefined ? 0.5 : 0.8);
      resumed = isResumed ? resumedRun(run, id, result) : undefined;
      await pause(this.#world.time, person.life, random.exponential(meanPauseMs));
    }
  }

  async #schedule(planner: Program, random: Random, nodes: readonly string[]): Promise<void> {
    const { time } = this.#world;
    const { life, client } = planner;
    for (const node of nodes)
      await surely(time, life, () => client.await(nodeRecordKey(node), { timeoutMs: 5000 }));
    while (!this.#quiet) {
      this.#open.add('of the schedules');
      const nowMs = (await surely(time, life, () => client.clock())) ?? 0;
      const writes = scheduleNames.flatMap((name) => [
        resolveOperation(scheduleKey(name), writeSchedule(drawSchedule(random, name, nodes, nowMs + 500)), {
          supersede: true,
        }),
        resolveOperation(
          stateKeyOfSchedule(scheduleKey(name)),
          writeScheduleState({ sinceMs: nowMs, isPaused: false }),
          { supersede: true },
        ),
      ]);
      await surely(time, life, () => client.batch(writes));
      for (const name of scheduleNames) await this.#awaitScheduledRun(planner, name, nowMs + 500);
      this.#open.delete('of the schedules');
      await pause(time, life, random.exponential(meanSchedulePauseMs));
    }
  }

  async #awaitScheduledRun({ life, client }: Program, name: string, dueMs: number): Promise<void> {
    const { time } = this.#world;
    for (;;) {
      await pause(time, life, 500);
      const future = await surely(time, life, () => client.get(stateKeyOfSchedule(scheduleKey(name))));
      const state = readScheduleState(future?.value ?? new Uint8Array());
      if (!state.ok || state.value.sinceMs < dueMs) continue;
      const { run } = state.value;
      if (run !== undefined)
        await surely(time, life, () => client.await(planResultKey(run.plan, run.id), { timeoutMs: 5000 }));
      return;
    }
  }

  async #run(
    { life, client }: Program,
    random: Random,
    id: string,
    run: PlanRun,
  ): Promise<PlanResult | undefined> {
    const { time, trace, operations } = this.#world;
    const resultKey = planResultKey(run.plan.name, id);
    const ask = run.plan.steps.find(({ name }) => name === 'ask');
    trace.say(`the run ${id} starts: ${JSON.stringify(run)}`);
    // Without its precondition, the write can be repeated.
    const start = { ...startRunWrite(run, { id, atMs: 0 }), preconditions: {} };
    await surely(time, life, () => client.batch([start]));
    if (random.chance(0.25)) {
      await pause(time, life, random.exponential(meanPatienceMs));
      const cancelled = writePlanResult({ outcome: 'cancelled', cause: 'enough', steps: [] });
      await surely(time, life, () => client.resolve(resultKey, cancelled));
      operations.add('run of a plan cancelled');
    } else if (ask !== undefined) {
      await pause(time, life, random.exponential(ask.when.length > 0 ? meanRollbackAnswerMs : meanAnswerMs));
      const answer = confirmationWrite(approvalKey(run.plan.name, id, 'ask'), undefined);
      await surely(time, life, () => client.batch([answer]));
    }
    const ended = await surely(time, life, () => client.await(resultKey, { timeoutMs: 5000 }));
    const read = readPlanResult(ended?.value ?? new Uint8Array());
    return read.ok ? read.value : undefined;
  }
}
