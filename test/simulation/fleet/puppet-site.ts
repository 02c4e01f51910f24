/**
 * Automatic reruns on the fleet, with the real PuppetDB service. Each node exports a resource, collects those of the others, and reads a
 * value. Once changes and faults stop, every node must be up to date or be reported with a reason. A last change must then reach all nodes.
 */
import {
  planTexts,
  reportReruns,
  resumeReruns,
  type OperationContext,
  type RerunReport,
} from '../../../src/orchestration/operations/index.ts';
import { autoRerunPlanName } from '../../../src/orchestration/plans/index.ts';
import { QuestionService } from '../../../src/orchestration/puppetdb/index.ts';
import type { Change } from '../../../src/protocol/index.ts';
import {
  parseNodeKey,
  nodeRunKey,
  parsePlanKey,
  rerunDraftKey,
  rerunSettingsKey,
} from '../../../src/protocol/keys/index.ts';
import { MemoryPuppetDb, secret } from '../../orchestration/reruns/support/memory-puppet-db.ts';
import { wallStartMs } from '../clock.ts';
import { hold, pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { post } from './local-requests.ts';
import type { FleetNode } from './node.ts';
import type { Work, WorkObserver } from './work.ts';

const check = 'reruns';
const type = 'Member';
const valueKey = 'shared/version';
const meanChangeMs = 2500;
const lookEachMs = 2000;
/** Longer than the service needs to notice a deactivated node. */
const noticedMs = 8000;

interface PuppetRun {
  readonly id: string;
  readonly node: FleetNode;
  readonly collected: number;
  readonly generation: number;
  readonly hasCatalog: boolean;
}

export class PuppetSite implements WorkObserver {
  /** What it is waiting for. */
  unrest: string | undefined = 'reruns have not settled';
  readonly #world: ProgramWorld;
  readonly #nodes: readonly FleetNode[];
  readonly #random: Random;
  readonly #program: Program;
  readonly #concurrency: number;
  readonly #puppetDb = new MemoryPuppetDb();
  readonly #runs = new Map<string, PuppetRun>();
  readonly #ordered = new Map<Work, PuppetRun>();
  /** By node: the last run whose record has reached the store. */
  readonly #reported = new Map<string, PuppetRun>();
  readonly #openReruns = new Set<string>();
  #rerunCount = 0;
  #generation = 0;
  #service = new AbortController();
  #isQuiet = false;

  constructor(world: ProgramWorld, nodes: readonly FleetNode[]) {
    this.#world = world;
    this.#nodes = nodes;
    this.#random = world.random('reruns');
    this.#concurrency = this.#random.whole(1, 2);
    this.#program = startProgram(world, 'puppet server', 0, { random: this.#random, sessionGraceMs: 60_000 });
    hold(world, check, this.#operate());
  }

  rest(): void {
    this.#isQuiet = true;
  }

  applied(change: Change): void {
    const isResolved = change.kind === 'future' && change.future.state === 'resolved';
    if (change.key === valueKey) this.#generation = isResolved ? change.future.generation : 0;
    if (!isResolved) return;
    const ofNode = parseNodeKey(change.key);
    const run = ofNode?.kind === 'run' ? this.#runs.get(ofNode.run) : undefined;
    if (run !== undefined) this.#reported.set(run.node.name, run);
    const part = parsePlanKey(change.key);
    if (part?.plan !== autoRerunPlanName) return;
    if (part.kind === 'result') this.#openReruns.delete(part.run);
    if (part.kind !== 'run') return;
    this.#rerunCount += 1;
    this.#world.operations.add('automatic rerun');
    if (this.#openReruns.add(part.run).size > this.#concurrency)
      this.#world.fail(
        check,
        `${[...this.#openReruns].join(', ')} exceed the concurrency of ${this.#concurrency}`,
      );
  }

  started(work: Work): void {
    const node = this.#nodes.find(({ name }) => name === work.node);
    if (node !== undefined && work.orders.some((key) => key.includes(autoRerunPlanName)))
      this.#ordered.set(work, this.#compile(node));
  }

  finished(work: Work): void {
    const run = this.#ordered.get(work);
    if (run !== undefined && work.outcome !== 'lost') this.#report(run, work.outcome ?? 'failed');
  }

  async #operate(): Promise<void> {
    const settings = {
      mode: 'on',
      merge_delay_ms: 300,
      node_interval_ms: 500,
      producer_wait_ms: 2000,
      failures_max: 4,
    };
    await this.#write(rerunSettingsKey, { ...settings, concurrency: this.#concurrency });
    this.#restartService();
    while (!this.#isQuiet) {
      await this.#pause(this.#random.exponential(meanChangeMs));
      await this.#change();
    }
    this.#puppetDb.isDown = false;
    for (const { node, status } of await this.#settled())
      if (status === 'current' && !this.#isUpToDate(node))
        this.#world.fail(check, `${node} is out of date, but is reported as current`);
    await this.#proveLastChange();
    this.#service.abort();
    await this.#write(rerunSettingsKey, { mode: 'off' });
    this.unrest = undefined;
  }

  async #change(): Promise<void> {
    const random = this.#random;
    const producer = `plain-${random.whole(1, 5)}`;
    this.#puppetDb.isDown = random.chance(0.1);
    if (random.chance(0.1)) this.#restartService();
    if (random.chance(0.4)) this.#export(producer, String(random.whole(1, 2)));
    else if (random.chance(0.2)) this.#puppetDb.deactivate(producer);
    if (random.chance(0.3)) await this.#write(valueKey, { version: random.whole(1, 3) });
    else if (random.chance(0.15)) await this.#surely(() => this.#program.client.delete(valueKey));
    for (const node of this.#nodes)
      if (random.chance(this.#reported.has(node.name) ? 0.05 : 0.7)) this.#runRegularly(node);
  }

  /** Without faults, no reason is acceptable, and no node runs more often than the changes require. */
  async #proveLastChange(): Promise<void> {
    const { fail } = this.#world;
    for (const node of this.#nodes) this.#runRegularly(node);
    await this.#settled();
    await this.#surely(() => resumeReruns(this.#context(), []));
    const before = this.#rerunCount;
    const hasValue = this.#generation !== 0;
    if (hasValue && this.#random.chance(0.5)) await this.#surely(() => this.#program.client.delete(valueKey));
    else this.#export('last', '1');
    for (const { node, code, detail } of await this.#settled())
      if (!this.#isUpToDate(node)) fail(check, `the last change has not reached ${node}: ${code}, ${detail}`);
    if (this.#rerunCount - before > this.#nodes.length)
      fail(check, `one change has caused ${this.#rerunCount - before} reruns`);
  }

  async #settled(): Promise<RerunReport['nodes']> {
    for (let calmMs = 0; ;) {
      await this.#pause(lookEachMs);
      const { nodes = [] } = (await this.#surely(() => reportReruns(this.#context(), []))) ?? {};
      const open = nodes.find(
        ({ status, code }) =>
          status === 'waiting' || ['running', 'turn', 'offline', 'unknown'].includes(code),
      );
      const isDown = this.#nodes.some(({ process }) => process?.served === undefined);
      calmMs = open === undefined && !isDown ? calmMs + lookEachMs : 0;
      if (calmMs >= noticedMs) return nodes;
      if (open !== undefined)
        this.unrest = `the reruns of ${open.node} have not settled: ${open.code}, ${open.detail}`;
    }
  }

  #isUpToDate(node: string): boolean {
    const run = this.#reported.get(node);
    return (
      run?.generation === this.#generation && run.collected === this.#puppetDb.collect(node, type).digest
    );
  }

  #runRegularly(node: FleetNode): void {
    if (node.process?.served !== undefined) this.#report(this.#compile(node), 'changed');
  }

  #compile(node: FleetNode): PuppetRun {
    const input = this.#puppetDb.collect(node.name, type);
    const hasCatalog = this.#isQuiet || this.#random.chance(0.85);
    const run = {
      id: `run-${this.#runs.size}`,
      node,
      collected: input.digest,
      generation: this.#generation,
      hasCatalog,
    };
    this.#runs.set(run.id, run);
    if (hasCatalog) this.#export(node.name, '1');
    hold(
      this.#world,
      check,
      this.#write(rerunDraftKey(node.name, run.id), { complete: hasCatalog, inputs: [input] }),
    );
    return run;
  }

  #report({ id, node, generation, hasCatalog }: PuppetRun, outcome: string): void {
    const record = {
      outcome: hasCatalog ? outcome : 'failed',
      catalog: hasCatalog ? { uuid: id } : { cached: 'on_failure' },
      inputs: [{ key: valueKey, digest: generation }],
    };
    const body = { key: nodeRunKey(node.name, id), value: JSON.stringify(record), wait: 'queued' };
    hold(this.#world, check, post(node.process, '/v1/resolve', body, new AbortController().signal));
  }

  #export(node: string, value: string): void {
    this.#puppetDb.storeCatalog(node, { [type]: value }, wallStartMs + this.#world.time.nowMs);
  }

  #restartService(): void {
    this.#service.abort();
    this.#service = new AbortController();
    const sleep = async (delayMs: number, signal: AbortSignal): Promise<void> => {
      await this.#pause(delayMs);
      signal.throwIfAborted();
    };
    const service = new QuestionService({
      client: this.#program.client,
      send: async (query, signal) => {
        const rows = this.#puppetDb.answer(query);
        await sleep(this.#random.exponential(30), signal);
        return rows;
      },
      secret,
      queriesPerMinute: 600,
      recheckMs: 300_000,
      monotonicMs: () => this.#world.time.nowMs,
      sleep,
      logger: { warn: (_, message) => this.#world.trace.say(message) },
    });
    hold(this.#world, check, service.run(this.#service.signal));
  }

  #context(): OperationContext {
    return {
      client: this.#program.client,
      timeoutMs: 10_000,
      source: planTexts({}),
      now: () => 0,
      notify: () => undefined,
    };
  }

  #write(key: string, record: object): Promise<unknown> {
    return this.#surely(() => this.#program.client.resolve(key, JSON.stringify(record), { supersede: true }));
  }

  #pause(forMs: number): Promise<void> {
    return pause(this.#world.time, this.#program.life, forMs);
  }

  #surely<Answer>(ask: () => Promise<Answer>): Promise<Answer | undefined> {
    return surely(this.#world.time, this.#program.life, ask);
  }
}
