/** Programs that declare a tied future and never settle it, and a watcher that reads these futures. The history checker judges them. */
import { FuturestoreError, resolveOperation } from '../../../src/client/index.ts';
import type { HistoryProducer, Rule } from '../../history/index.ts';
import { Recorder } from '../../workloads/index.ts';
import { hold, pause, startProgram, type Program } from '../programs.ts';
import type { World } from '../world.ts';

export interface Producer {
  readonly program: Program;
  readonly key: string;
  readonly graceMs: number;
  isDeclared: boolean;
}

export const producerRules: readonly Rule[] = ['dead producers are reported', 'no living producer is lost'];

/** The numbers of the programs (programs.ts), so that a fault can cut off the living producers alone. */
const numbers = { watcher: 7, dying: 8, living: 9 } as const;
/** In the history, beyond those of the agents. */
const firstClientId = 1000;
const readEveryMs = 1000;
/** Beyond the bound of every scenario. */
const watchMs = 200_000;

export class Producers {
  readonly #world: World;
  readonly #watcher: Recorder;
  #count = 0;

  constructor(world: World) {
    this.#world = world;
    this.#watcher = this.#recorderOf(this.#program('watcher', 60_000, world.programs.endpoints));
  }

  #program(role: keyof typeof numbers, sessionGraceMs: number, endpoints: readonly string[]): Program {
    const { programs } = this.#world;
    const name = `producers/${role}-${(this.#count += 1)}`;
    const random = programs.random(name);
    return startProgram({ ...programs, endpoints }, name, numbers[role], { random, sessionGraceMs });
  }

  #recorderOf({ client, life }: Program): Recorder {
    const { time, history, programs } = this.#world;
    const stage = {
      history,
      nowMs: () => time.nowMs,
      sleep: (ms: number) => pause(time, life, ms),
      random: programs.random(`${life.name}/stage`).next,
      isOver: () => false,
    };
    return new Recorder(stage, client, firstClientId + this.#count);
  }

  start(role: 'dying' | 'living', graceMs: number, endpoints = this.#world.programs.endpoints): Producer {
    const program = this.#program(role, graceMs, endpoints);
    const producer = { program, key: program.life.name, graceMs, isDeclared: false };
    const declared = this.#recorderOf(program).write([
      { kind: 'declare', key: producer.key, preconditions: {}, renew: false, tied: true },
    ]);
    hold(
      this.#world.programs,
      'producers',
      declared.then(
        (results) => (producer.isDeclared = results !== undefined),
        (error: unknown) => {
          // The store may be full.
          if (!(error instanceof FuturestoreError && error.code === 'QUOTA_EXCEEDED')) throw error;
        },
      ),
    );
    return producer;
  }

  /** A write of a bystander. */
  startWrite(): void {
    const write = resolveOperation(`producers/bystander-${this.#count}`, 'written');
    hold(this.#world.programs, 'producers', this.#watcher.write([write]));
  }

  /** Kills its process. Returns the record for the history, unless it has not declared its future. */
  kill({ program, key, graceMs, isDeclared }: Producer): HistoryProducer | undefined {
    const { agentNetwork, time, trace } = this.#world;
    trace.say(`the producer of ${key} dies`);
    program.life.alive = false;
    agentNetwork.agentGone(program.agent, false);
    return isDeclared ? { kind: 'producer', key, graceMs, awayMs: Infinity, diedMs: time.nowMs } : undefined;
  }

  /** Records the producer. Reads its future once if it lives, and otherwise until it is reported. */
  async watch(record: HistoryProducer | undefined): Promise<void> {
    if (record === undefined) return;
    const { history, time } = this.#world;
    history.push(record);
    for (
      const endMs = time.nowMs + watchMs;
      time.nowMs < endMs;
      await this.#watcher.stage.sleep(readEveryMs)
    ) {
      const seen = await this.#watcher.get(record.key, { timeoutMs: watchMs });
      if (seen !== undefined && (seen.state !== 'pending' || record.diedMs === undefined)) return;
    }
  }

  /** The cluster may have been unable to take agents back during this time. */
  recordOutage(name: string, beginMs: number, endMs = this.#world.time.nowMs): void {
    this.#world.history.push({ kind: 'fault', name, beginMs, endMs, isOutage: true });
  }

  /** Runs the world until the work is done. Returns false if the run has failed. */
  runUntilDone(work: Promise<unknown>): boolean {
    const world = this.#world;
    let isDone = false;
    const isRunning = (): boolean => !isDone;
    hold(
      world.programs,
      'producers',
      work.then(() => (isDone = true)),
    );
    for (const endMs = world.time.nowMs + 10 * watchMs; isRunning();) {
      if (world.time.nowMs > endMs) world.fail('every request ends', 'the producers have not finished');
      if (!world.runUntil(world.time.nowMs + readEveryMs / 5)) return false;
    }
    return true;
  }
}
