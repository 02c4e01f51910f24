/**
 * An operator whose schedule begins runs of a plan. Each schedule has one time and is then replaced by the next one, now and then while its run
 * still continues. `PlanChecks` judges that these runs never overlap, and that no node begins after the window of its run has closed.
 */
import { resolveOperation } from '../../../src/client/index.ts';
import {
  nodeRecordKey,
  planResultKey,
  scheduleKey,
  stateKeyOfSchedule,
} from '../../../src/protocol/keys/index.ts';
import {
  readScheduleState,
  writeSchedule,
  writeScheduleState,
} from '../../../src/orchestration/plans/records/index.ts';
import type { Schedule, ScheduleState } from '../../../src/orchestration/plans/model/index.ts';
import { scheduledPlanName } from '../checks/step-rules.ts';
import { pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { scheduledLoopTexts } from './loop-texts.ts';

const textFor = (first: string): string => `
steps:
  - { name: all, agent: true, targets: '*', concurrency: 1, timeout: 20s }
  - { name: one, agent: true, targets: ${first}, timeout: 20s }
`;

const filesFor = ([first = '']: readonly string[], hasLoops: boolean): Schedule['files'] => {
  const texts = hasLoops
    ? Object.entries(scheduledLoopTexts(scheduledPlanName, first)).map(
        ([name, text]) => [name, JSON.stringify(text)] as const,
      )
    : [[scheduledPlanName, textFor(first)] as const];
  return Object.fromEntries(texts.map(([name, text]) => [name, { file: `${name}.yaml`, text }]));
};

const key = scheduleKey('often');
const stateKey = stateKeyOfSchedule(key);
const meanDelayMs = 700;
const windowsMs = [300, 2000, Infinity];
const lookEachMs = 200;
/** Among the programs, after the nodes that take turns. */
const ownNumber = 9;

export class ScheduledRuns {
  readonly #world: ProgramWorld;
  readonly #program: Program;
  readonly #random: Random;
  /** As it was read last. */
  #last: Partial<ScheduleState> = {};
  #quiet = false;
  #isOver = false;

  constructor(world: ProgramWorld) {
    this.#world = world;
    this.#random = world.random('plans/planner');
    this.#program = startProgram(world, 'planner', ownNumber, {
      random: this.#random,
      sessionGraceMs: 60_000,
    });
  }

  start(nodes: readonly string[]): void {
    this.#operate(nodes).catch((error: unknown) => {
      const problem = error instanceof Error ? error.stack : String(error);
      this.#world.fail('runs of plans', `the planner failed: ${problem}`);
    });
  }

  rest(): void {
    this.#quiet = true;
  }

  get unrest(): string | undefined {
    return this.#isOver ? undefined : 'a schedule is still there, or its last run has not ended';
  }

  async #operate(nodes: readonly string[]): Promise<void> {
    const { client } = this.#program;
    for (const node of nodes) await this.#surely(() => client.await(nodeRecordKey(node)));
    const files = filesFor(nodes, this.#world.plan.fleet?.workload === 'loops');
    while (!this.#quiet) await this.#scheduleOnce(files);
    await this.#surely(() => client.delete(key));
    await this.#surely(() => client.delete(stateKey));
    // The run that the schedule may have begun just before.
    const { run } = this.#last;
    if (run !== undefined) await client.await(planResultKey(run.plan, run.id));
    this.#isOver = true;
  }

  /** One time, and whatever comes of it. */
  async #scheduleOnce(files: Schedule['files']): Promise<void> {
    const { time, operations, trace } = this.#world;
    const { client, life } = this.#program;
    const revision = await this.#readState();
    const nowMs = (await this.#surely(() => client.clock())) ?? 0;
    const atMs = nowMs + Math.ceil(this.#random.exponential(meanDelayMs));
    const windowMs = this.#random.pick(windowsMs);
    const schedule: Schedule = {
      plan: scheduledPlanName,
      files,
      tasks: {},
      parameters: {},
      noop: false,
      begins: { kind: 'once', atMs },
      zone: 'UTC',
      ...(windowMs < Infinity && { windowMs }),
    };
    const { run } = this.#last;
    const state = { sinceMs: nowMs, isPaused: false, ...(run !== undefined && { run }) };
    const supersede = true;
    await this.#surely(() =>
      client.batch([
        resolveOperation(key, writeSchedule(schedule), { supersede }),
        resolveOperation(stateKey, writeScheduleState(state), {
          supersede,
          ...(revision === undefined ? { ifAbsent: true } : { ifRevision: revision }),
        }),
      ]),
    );
    trace.say(`a run is scheduled for ${atMs}`);
    const looksMax = this.#random.chance(0.7) ? Infinity : 5;
    for (let looks = 0; !this.#quiet && looks < looksMax; looks += 1) {
      await pause(time, life, lookEachMs);
      await this.#readState();
      if ((this.#last.sinceMs ?? 0) < atMs) continue;
      operations.add(this.#last.leftOut === undefined ? 'scheduled run' : 'scheduled run left out');
      return;
    }
  }

  /** Returns its revision. */
  async #readState(): Promise<number | undefined> {
    const { client } = this.#program;
    const future = await this.#surely(() => client.get(stateKey));
    const read = readScheduleState(future?.value ?? new Uint8Array(0));
    if (read.ok) this.#last = read.value;
    return future?.revision;
  }

  #surely<Answer>(ask: () => Promise<Answer>): Promise<Answer | undefined> {
    return surely(this.#world.time, this.#program.life, ask);
  }
}
