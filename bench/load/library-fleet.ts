/**
 * Agents as a site has them: the client library with its defaults and the system's TLS settings. Each has its own certificate, a
 * subscription, and a pending future that is tied to its session. Parameters and results are plain data, for use across processes.
 */
import { randomBytes } from 'node:crypto';
import type { Client } from '../../src/client/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { prepareFleet, type FleetMember, type FleetOptions } from '../../test/agents/fleet.ts';
import { sleep } from '../../test/support/process-cluster.ts';

export interface Work {
  readonly latenciesMs: readonly number[];
  /** How many operations failed, by error code. */
  readonly failures: Readonly<Record<string, number>>;
}

export interface SiteLoad {
  readonly runIntervalMs: number;
  /** The names of each node's values, which must exist. */
  readonly values: readonly string[];
}

interface Agent {
  readonly client: Client;
  /** The keys that the agent may write start with this. */
  readonly prefix: string;
  readonly tiedKey: string;
}

const operationTimeoutMs = 30_000;
/** A relay reads cluster time this often. */
const clockIntervalMs = 60_000;
const floodValueBytes = 1_000_000;
const floodWritesInFlight = 16;

export class LibraryFleet {
  static readonly url = import.meta.url;
  readonly #options: FleetOptions;
  #members: readonly FleetMember[] = [];
  readonly #agents: Agent[] = [];
  #round = 0;
  #isWorking = false;

  constructor(options: FleetOptions) {
    this.#options = options;
  }

  async prepare(): Promise<void> {
    this.#members = await prepareFleet(this.#options);
  }

  /** Starts up to `count` new clients, which have no TLS tickets, `atOnce` at a time. Resolves when all have declared their futures. */
  async connect(atOnce: number, count: number): Promise<void> {
    this.#round += 1;
    const remaining = this.#members.slice(0, count).values();
    const connectRemaining = async (): Promise<void> => {
      for (const member of remaining) {
        const { name } = member.plan;
        const client = member.connect();
        const prefix = `nodes/${name}/out`;
        const tiedKey = `${prefix}/alive/${this.#round}`;
        this.#agents.push({ client, prefix, tiedKey });
        client.subscribe(`nodes/${name}/in/**`);
        await client.declare(tiedKey);
      }
    };
    await Promise.all(Array.from({ length: Math.min(atOnce, this.#members.length) }, connectRemaining));
  }

  /** Every agent reads its tied future. Resolves when all have been served, with the number that were reported as lost. */
  async countLost(): Promise<number> {
    const futures = await Promise.all(this.#agents.map(({ client, tiedKey }) => client.get(tiedKey)));
    return futures.filter((future) => future?.state !== 'pending').length;
  }

  async disconnect(): Promise<void> {
    await Promise.all(
      this.#agents.splice(0).map(async ({ client, tiedKey }) => {
        await client.delete(tiedKey);
        await client.close();
      }),
    );
  }

  /** Until `stop`, every agent publishes a small value about once a second, and reads it back. */
  async work(): Promise<Work> {
    return this.#repeat(this.#agents, 2_000, async ({ client, prefix }, number) => {
      const [key, timeoutMs] = [`${prefix}/value`, operationTimeoutMs];
      await client.resolve(key, String(number), { supersede: true, timeoutMs });
      const read = Buffer.from((await client.get(key, { timeoutMs }))?.value ?? []).toString();
      if (read !== String(number)) throw new Error(`${key} is '${read}' after ${number} was written`);
    });
  }

  /** Until `stop`, every agent writes large values. It deletes one after a refusal, so that it floods the log even when the store is full. */
  async flood(): Promise<Work> {
    const writers = this.#agents.flatMap((agent) => Array.from({ length: floodWritesInFlight }, () => agent));
    const value = randomBytes(floodValueBytes);
    const deletions: (() => Promise<unknown>)[] = [];
    return this.#repeat(writers, 0, async ({ client, prefix }, number) => {
      const key = `${prefix}/flood/${number}`;
      try {
        await client.resolve(key, value);
        deletions.push(() => client.delete(key));
      } catch (error) {
        await deletions.shift()?.();
        throw error;
      }
    });
  }

  /** Plays this process's share of a site's relays and Puppet runs, evenly splayed. A run awaits and replaces one value after another. */
  async playSite({ runIntervalMs, values }: SiteLoad, nodes: number, forMs: number): Promise<void> {
    const splayed = (intervalMs: number, work: (agent: Agent) => Promise<unknown>): Promise<unknown>[] =>
      this.#agents.flatMap((agent, index) => {
        const firstMs = (intervalMs * (this.#options.first + index)) / nodes;
        const length = Math.ceil((forMs - firstMs) / intervalMs);
        return Array.from({ length }, (_, turn) =>
          sleep(firstMs + turn * intervalMs).then(() => work(agent)),
        );
      });
    await Promise.all([
      ...splayed(clockIntervalMs, ({ client }) => client.clock()),
      ...splayed(runIntervalMs, async ({ client, prefix }) => {
        for (const name of values) {
          await client.await(`${prefix}/${name}`);
          await client.resolve(`${prefix}/${name}`, randomBytes(256), { supersede: true });
        }
      }),
    ]);
  }

  async stop(): Promise<void> {
    this.#isWorking = false;
  }

  async #repeat(
    agents: readonly Agent[],
    pauseMsMax: number,
    operation: (agent: Agent, number: number) => Promise<void>,
  ): Promise<Work> {
    const latenciesMs: number[] = [];
    const failures: Record<string, number> = {};
    let count = 0;
    this.#isWorking = true;
    const repeatFor = async (agent: Agent): Promise<void> => {
      while (this.#isWorking) {
        await sleep(Math.random() * pauseMsMax);
        const startMs = performance.now();
        try {
          await operation(agent, (count += 1));
          latenciesMs.push(performance.now() - startMs);
        } catch (error) {
          if (!(error instanceof FuturestoreError)) throw error;
          failures[error.code] = (failures[error.code] ?? 0) + 1;
        }
      }
    };
    await Promise.all(agents.map(repeatFor));
    return { latenciesMs, failures };
  }
}
