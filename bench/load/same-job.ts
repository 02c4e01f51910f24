/** The loads of the workload `same-job`. The same code drives both stores, in the benchmark's own process. */
import process from 'node:process';
import type { PlannedAgent } from '../../test/agents/plan.ts';
import { failAfter } from './library-crowd.ts';
import { scopeOf } from './fleet.ts';
import type { LoadResult, LoadShape } from './load.ts';
import { openLoop } from './open-loop.ts';
import { value } from './operations.ts';

/** A connection with an agent's certificate. */
export interface AgentConnection {
  /** Rejects if the key exists. */
  create(key: string, value: string): Promise<void>;
  /** Resolves when the server waits for all keys. */
  watch(keys: readonly string[], told: (key: string) => void): Promise<unknown>;
  close(): void;
}

export interface JobAgent {
  readonly plan: PlannedAgent;
  readonly writer: AgentConnection;
  /** Connected to another server than `writer`. */
  readonly waiter: AgentConnection;
}

const patienceMs = 30_000;

const timed = async (load: (latenciesMs: number[]) => Promise<unknown>): Promise<LoadResult> => {
  const latenciesMs: number[] = [];
  const [startMs, before] = [performance.now(), process.cpuUsage()];
  await load(latenciesMs);
  const { user, system } = process.cpuUsage(before);
  const seconds = (performance.now() - startMs) / 1000;
  return { operations: latenciesMs.length, seconds, latenciesMs, generatorSeconds: (user + system) / 1e6 };
};

export class SameJob {
  readonly #agents: readonly JobAgent[];
  #keys = 0;

  constructor(agents: readonly JobAgent[]) {
    this.#agents = agents;
  }

  /** With fewer connections than agents, the agents take turns, so that the result does not depend on which server leads. */
  closedLoop({ connections, outstanding, seconds }: LoadShape): Promise<LoadResult> {
    const endMs = performance.now() + seconds * 1000;
    return timed((latenciesMs) =>
      Promise.all(
        Array.from({ length: connections * outstanding }, async (_, lane) => {
          for (let turn = lane; performance.now() < endMs; turn += connections) {
            const { agent, key } = this.#newKey(turn);
            const startMs = performance.now();
            await agent.writer.create(key, value);
            latenciesMs.push(performance.now() - startMs);
          }
        }),
      ),
    );
  }

  fixedRate(perSecond: number, seconds: number): Promise<LoadResult> {
    return timed((latenciesMs) =>
      openLoop(perSecond, perSecond * seconds, async (turn, atMs) => {
        const { agent, key } = this.#newKey(turn);
        await agent.writer.create(key, value);
        latenciesMs.push(performance.now() - atMs);
      }),
    );
  }

  /** Like `fixedRate`, but a latency lasts until the key's waiter has the value. All waits start before the first write. */
  awaited(perSecond: number, seconds: number): Promise<LoadResult> {
    const writes = Array.from({ length: perSecond * seconds }, (_, turn) => this.#newKey(turn));
    const listeners = new Map<string, () => void>();
    return timed(async (latenciesMs) => {
      for (const one of new Set(writes.map(({ agent }) => agent))) {
        const keys = writes.filter(({ agent }) => agent === one).map(({ key }) => key);
        await one.waiter.watch(keys, (key) => listeners.get(key)?.());
      }
      const load = openLoop(perSecond, writes.length, (turn, atMs) => {
        const { agent, key } = writes[turn] as (typeof writes)[number];
        const told = new Promise<void>((resolve) => listeners.set(key, resolve));
        return Promise.all([
          agent.writer.create(key, value),
          told.then(() => latenciesMs.push(performance.now() - atMs)),
        ]);
      });
      await Promise.race([load, failAfter(seconds * 1000 + patienceMs)]);
    });
  }

  #newKey(turn: number): { readonly agent: JobAgent; readonly key: string } {
    const agent = this.#agents[turn % this.#agents.length];
    if (agent === undefined) throw new Error('the job has no agents');
    this.#keys += 1;
    return { agent, key: `${scopeOf(agent.plan)}out/${this.#keys}`.padEnd(32, '_') };
  }
}
