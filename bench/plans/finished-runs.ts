/** What finished runs cost: commands on 1,000 of 5,000 nodes, each of which prints 4 KB. */
import { resolveOperation, type Client } from '../../src/client/index.ts';
import {
  orderResultKey,
  planResultKey,
  planRunKey,
  parsePlanOrOrderKey,
} from '../../src/protocol/keys/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import {
  readPlanResult,
  writeOrderResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import type { Operation } from '../../src/protocol/index.ts';
import { processorSeconds, residentBytes } from '../machine.ts';
import { percentile } from '../statistics.ts';
import type { RunningFuturestore } from '../systems/futurestore.ts';
import { registerNodes } from './register-nodes.ts';

const nodes = Array.from({ length: 5000 }, (_, index) => `web${index}.example.com`);
const targetsEach = 1000;
const lastSamples = 15;
const patient = { timeoutMs: 600_000 };

const text = 'line '.repeat(800);
const result = writeOrderResult({
  outcome: 'changed',
  runs: [],
  exitCode: 0,
  output: { text, bytes: text.length },
});

export interface FinishedRunsCost {
  /** The resident memory of the largest server: the median after each of the last commands. */
  readonly bytes: number;
  /** The highest of all. It includes the tables that LevelDB maps while it compacts them, which the system can take back. */
  readonly peakBytes: number;
  /** Of the new leader with all its threads, from the death of the old one until a command on one node has finished. */
  readonly takeOverSeconds: number;
}

export class FinishedRuns {
  readonly #system: RunningFuturestore;
  readonly #client: Client;
  readonly #stopped = new AbortController();
  #working: Promise<void> | undefined;
  #count = 0;

  constructor(system: RunningFuturestore, client: Client) {
    this.#system = system;
    this.#client = client;
  }

  async start(): Promise<void> {
    await registerNodes(this.#client, nodes, patient);
    this.#working = this.#carryOutOrders().catch((error: unknown) => {
      if (!this.#stopped.signal.aborted) throw error;
    });
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#working;
  }

  /** Runs commands until there have been `total` of them, and then kills the leader. */
  async measure(total: number): Promise<FinishedRunsCost> {
    const system = this.#system;
    const samples: number[] = [];
    for (; this.#count < total; this.#count += 1) {
      const from = (this.#count * targetsEach) % nodes.length;
      await this.#run(`c${this.#count}`, nodes.slice(from, from + targetsEach));
      samples.push(Math.max(...system.pids.map((pid) => residentBytes([pid]))));
    }
    const old = await system.leader();
    const { pids } = system;
    const before = pids.map((pid) => processorSeconds([pid]));
    await system.kill(old);
    await this.#run(`after-${total}`, nodes.slice(0, 1));
    const used = pids.map((pid, index) => processorSeconds([pid]) - (before[index] ?? 0));
    const takeOverSeconds = used[await system.leader()] ?? Number.NaN;
    await system.restart(old);
    return {
      bytes: percentile(samples.slice(-lastSamples), 0.5),
      peakBytes: Math.max(...samples),
      takeOverSeconds,
    };
  }

  async #run(id: string, targets: readonly string[]): Promise<void> {
    const plan = planOfWork('command', { kind: 'command', command: 'uptime' }, targets, {});
    const run = writePlanRun({ plan, noop: false, skip: [] });
    await this.#client.resolve(planRunKey('command', id), run, patient);
    const { value } = await this.#client.await(planResultKey('command', id), patient);
    const ended = readPlanResult(value ?? new Uint8Array(0));
    if (!ended.ok || ended.value.outcome !== 'ok')
      throw new Error(`the run ${id} has failed: ${JSON.stringify(ended).slice(0, 500)}`);
  }

  async #carryOutOrders(): Promise<void> {
    const waiting: Operation[] = [];
    let writing: Promise<void> | undefined;
    const write = async (): Promise<void> => {
      while (waiting.length > 0) await this.#client.batch(waiting.splice(0, 100), patient);
      writing = undefined;
    };
    const { signal } = this.#stopped;
    for await (const event of this.#client.subscribe('nodes/*/orders/*/*', { signal })) {
      if (event.kind !== 'future' || parsePlanOrOrderKey(event.key)?.kind !== 'order') continue;
      waiting.push(resolveOperation(orderResultKey(event.key), result, {}));
      writing ??= write();
    }
  }
}
