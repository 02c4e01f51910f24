/**
 * An operator who starts one run of a plan after the other, watches their output, cancels some, and resumes some. When a step asks whether
 * to continue, the operator and a colleague may both answer. Each run must finish.
 */
import {
  confirmationWrite,
  type KnownNode,
  type PlanResult,
  type PlanRun,
} from '../../../src/orchestration/plans/model/index.ts';
import {
  approvalKey,
  nodeRecordKey,
  ordersOfRunPattern,
  planResultKey,
  planRunKey,
} from '../../../src/protocol/keys/index.ts';
import {
  awaitsRecord,
  provisionalResult,
  readRunFacts,
  resumedRun,
} from '../../../src/orchestration/plans/engine/index.ts';
import {
  readNodeRecord,
  readPlanResult,
  writePlanResult,
  writePlanRun,
} from '../../../src/orchestration/plans/records/index.ts';
import { type Future, type SnapshotReadPart } from '../../../src/protocol/index.ts';
import type { ScriptedRun } from '../plan.ts';
import { hold, pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { drawLoopPlan } from './loop-texts.ts';
import { compiled, drawCompiledPlan, drawPlanOf, planName } from './plan-texts.ts';
import { saveSnapshot } from './restore.ts';
import { safeCommand } from './work.ts';

const meanAnswerMs = 150;
const meanPauseMs = 500;
const meanSlowLinkMs = 300;
/** Until somebody cancels a run that does not finish by itself. */
const meanPatienceMs = 4000;
/** Most of these cancellations find a node inside a loop. */
const meanLoopPatienceMs = 2000;
/** A relay with a short grace period that is killed at the start of a run has lost its session by then. */
const lostWithinMs = 5000;
const windowsMs = [300, 2000, 6000];
const check = 'runs of plans';

interface Person extends Program {
  readonly random: Random;
}

export class PlannedRuns {
  readonly #world: ProgramWorld;
  readonly #nodes: readonly string[];
  readonly #operator: Person;
  readonly #colleague: Person;
  /** The run that has not finished. */
  #open: string | undefined = 'r1';
  #count = 0;
  #quiet = false;

  constructor(world: ProgramWorld, nodes: readonly string[]) {
    this.#world = world;
    this.#nodes = nodes;
    this.#operator = this.#person('operator');
    this.#colleague = this.#person('colleague');
  }

  start(): void {
    this.#quiet = false;
    hold(this.#world, check, this.#operate());
  }

  /** No other run is started. */
  rest(): void {
    this.#quiet = true;
  }

  get unrest(): string | undefined {
    return this.#open === undefined ? undefined : `the run ${this.#open} of a plan has not finished`;
  }

  async saveSnapshot(): Promise<readonly SnapshotReadPart[]> {
    return (await this.#surely(() => saveSnapshot(this.#operator.client))) ?? [];
  }

  /** Without faults, a harmless command must succeed on all nodes: no relay may be stuck on what has happened before. */
  proveNodes(): void {
    const id = this.#nextId();
    const prove = async (): Promise<void> => {
      const steps = [{ name: 'all', command: safeCommand, targets: '$nodes' }];
      const plan = compiled({ [planName]: { steps } }, await this.#knownNodes());
      const result = await this.#run(id, { plan, noop: false, skip: [] });
      if (result?.outcome !== 'ok')
        this.#world.fail(check, `without faults, ${id} is not ok: ${result?.cause}`);
      this.#open = undefined;
    };
    hold(this.#world, check, prove());
  }

  #person(name: string): Person {
    const random = this.#world.random(`plans/${name}`);
    return { ...startProgram(this.#world, name, 0, { random, sessionGraceMs: 60_000 }), random };
  }

  #nextId(): string {
    this.#count += 1;
    this.#open = `r${this.#count}`;
    return this.#open;
  }

  async #knownNodes(): Promise<readonly KnownNode[]> {
    const known: KnownNode[] = [];
    for (const name of this.#nodes) {
      const future = await this.#surely(() => this.#operator.client.await(nodeRecordKey(name)));
      const nodeRecord = readNodeRecord(future?.value ?? new Uint8Array());
      if (!nodeRecord.ok) throw new Error(`the node record of ${name} cannot be read: ${nodeRecord.problem}`);
      known.push({ name, nodeRecord: nodeRecord.value });
    }
    return known;
  }

  async #operate(): Promise<void> {
    const { operations, time, plan } = this.#world;
    const { life, client, random } = this.#operator;
    const nodes = await this.#knownNodes();
    const workload = plan.fleet?.workload;
    if (typeof workload === 'object') return this.#runScripted(workload, nodes);
    let resumed: PlanRun | undefined;
    while (!this.#quiet) {
      const id = this.#nextId();
      const hasLoops = workload === 'loops';
      const isEndless =
        !hasLoops && (workload === 'endless' || (resumed === undefined && random.chance(0.15)));
      let run = resumed ?? {
        plan:
          workload === undefined
            ? drawCompiledPlan(random, nodes, isEndless)
            : hasLoops
              ? drawLoopPlan(random, nodes)
              : drawPlanOf(workload, random, nodes),
        noop: random.chance(0.05),
        skip: [],
      };
      if (random.chance(0.3)) {
        const nowMs = (await this.#surely(() => client.clock())) ?? 0;
        run = { ...run, untilMs: nowMs + random.pick(windowsMs) };
      }
      const isCancelled = isEndless || random.chance(hasLoops ? 0.4 : 0.15);
      const leastMs = workload === 'endless' ? lostWithinMs : 0;
      const patienceMs = isCancelled
        ? leastMs + random.exponential(hasLoops ? meanLoopPatienceMs : meanPatienceMs)
        : undefined;
      const result = await this.#run(id, run, patienceMs);
      operations.add(resumed === undefined ? 'run of a plan' : 'resumed run of a plan');
      const resumes =
        result !== undefined && result.outcome !== 'ok' && !isEndless && random.chance(hasLoops ? 0.75 : 0.5);
      resumed = resumes ? resumedRun(run, id, result) : undefined;
      await pause(time, life, random.exponential(meanPauseMs));
    }
    this.#open = undefined;
  }

  async #runScripted(
    { atMs, steps, loopSteps, windowMs }: ScriptedRun,
    nodes: readonly KnownNode[],
  ): Promise<void> {
    const { time, operations } = this.#world;
    await pause(time, this.#operator.life, Math.max(0, atMs - time.nowMs));
    const plan = compiled(
      {
        [planName]: {
          steps: steps.map((step) => ('for_each' in step ? step : { ...step, targets: '$nodes' })),
        },
        one: { parameters: { node: { type: 'String' } }, steps: loopSteps },
      },
      nodes,
    );
    const id = this.#nextId();
    const window = windowMs !== undefined && {
      untilMs: ((await this.#surely(() => this.#operator.client.clock())) ?? 0) + windowMs,
    };
    await this.#run(id, { plan, noop: false, skip: [], ...window });
    operations.add('run of a plan');
    this.#open = undefined;
  }

  /** Undefined if the cluster was restored from a snapshot that is older than the run. */
  async #run(id: string, run: PlanRun, cancelAfterMs?: number): Promise<PlanResult | undefined> {
    const { time, trace } = this.#world;
    const { life, client } = this.#operator;
    trace.say(`the run ${id} starts: ${JSON.stringify(run)}`);
    const started = this.#surely(() => client.resolve(planRunKey(planName, id), writePlanRun(run)));
    if (this.#world.plan.fleet?.workload === 'regretted' && !this.#quiet) await this.#regret(id);
    await started;
    const answers = run.plan.steps
      .filter(({ work }) => work.kind === 'approve')
      .flatMap(({ name }) => [this.#operator, this.#colleague].map((one) => this.#answer(one, id, name)));
    if (cancelAfterMs !== undefined) {
      await pause(time, life, cancelAfterMs);
      await this.#cancel(id);
    }
    const ended = await this.#resultOf(id);
    await Promise.all(answers);
    const read = readPlanResult(ended?.value ?? new Uint8Array());
    trace.say(`the run ${id} has finished: ${JSON.stringify(read)}`);
    return read.ok ? read.value : undefined;
  }

  async #resultOf(id: string): Promise<Future | undefined> {
    const { client } = this.#operator;
    return this.#surely(async () => {
      if ((await client.get(planRunKey(planName, id))) === undefined) return undefined;
      const key = planResultKey(planName, id);
      const result = await client.await(key, { timeoutMs: 5000 });
      // The leader must record where each cancelled run stood, whatever happens to it meanwhile.
      if (!awaitsRecord(result)) return result;
      return client.await(key, { timeoutMs: 5000, leastGeneration: result.generation + 1 });
    });
  }

  async #cancel(id: string): Promise<void> {
    const { client, life, random } = this.#operator;
    const key = planRunKey(planName, id);
    await this.#surely(async () => {
      const futures = new Map<string, Future>();
      for (const pattern of [key, `${key}/**`, ordersOfRunPattern(id)])
        for await (const future of client.listAll(pattern, { values: true })) futures.set(future.key, future);
      const facts = readRunFacts(futures);
      if (facts === undefined) return;
      // Over a slow link, the run advances before the cancellation arrives.
      if (random.chance(0.5)) await pause(this.#world.time, life, random.exponential(meanSlowLinkMs));
      await client.resolve(planResultKey(planName, id), writePlanResult(provisionalResult(facts, 'enough')));
      this.#world.operations.add('run of a plan cancelled');
    });
  }

  /** Cancels without reading anything, so that the cancellation can be in the log while the leader is deciding. */
  async #regret(id: string): Promise<void> {
    const { time, plan, operations } = this.#world;
    const { life, client, random } = this.#operator;
    await pause(time, life, random.exponential(random.pick([1, 4]) * plan.network.latencyMs));
    const result = writePlanResult({ outcome: 'cancelled', cause: 'a mistake', steps: [] });
    await this.#surely(() => client.resolve(planResultKey(planName, id), result));
    operations.add('run of a plan cancelled');
  }

  /** Reads the question, thinks about it, and answers. Somebody else may have answered meanwhile. */
  async #answer({ life, client, random }: Person, run: string, step: string): Promise<void> {
    const { time } = this.#world;
    const key = approvalKey(planName, run, step);
    const before = await surely(time, life, () => client.get(key));
    if (before !== undefined) return;
    // A loop's questions come one after the other. Some are answered in advance, and some keep their node waiting.
    const slowness = step.includes('@') ? 20 : 1;
    await pause(time, life, random.exponential(slowness * meanAnswerMs));
    const answer = confirmationWrite(key, before, random.chance(0.3) ? 'not today' : undefined);
    await surely(time, life, () => client.batch([answer]));
  }

  #surely<Answer>(ask: () => Promise<Answer>): Promise<Answer | undefined> {
    return surely(this.#world.time, this.#operator.life, ask);
  }
}
