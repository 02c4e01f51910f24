/**
 * Plays Puppet on the fleet, beside the real PuppetDB service: each node exports a resource, collects those of the others, and reads a
 * value. It knows what each node has really seen, which the checks of reruns compare with what is reported.
 */
import {
  planTexts,
  reportReruns,
  resumeReruns,
  type OperationContext,
  type RerunReport,
} from '../../../src/orchestration/operations/index.ts';
import { autoRerunPlanName } from '../../../src/orchestration/plans/model/index.ts';
import { QuestionService } from '../../../src/orchestration/puppetdb/index.ts';
import type { Change } from '../../../src/protocol/index.ts';
import {
  parseNodeKey,
  nodeRunKey,
  parsePlanKey,
  rerunDraftKey,
  rerunSettingsKey,
} from '../../../src/protocol/keys/index.ts';
import {
  MemoryPuppetDb,
  secret,
  type RunOptions,
} from '../../orchestration/reruns/support/memory-puppet-db.ts';
import { wallStartMs } from '../clock.ts';
import { hold, pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { request } from './local-requests.ts';
import type { FleetNode } from './node.ts';
import type { Work, WorkObserver } from './work.ts';

export const check = 'reruns';
export const exportedType = 'Member';
/** An export with this value makes the restart of its consumers fail. */
export const badValue = 'bad';
const valueKey = 'shared/version';
const lookEachMs = 2000;
/** Longer than the service needs to notice a deactivated node. */
const noticedMs = 8000;

interface PuppetRun {
  readonly id: string;
  readonly node: FleetNode;
  readonly collected: number;
  readonly generation: number;
  readonly hasCatalog: boolean;
  readonly isBroken: boolean;
  /** All exports, as JSON. */
  readonly exports: string;
}

export class PlayedPuppet implements WorkObserver {
  readonly puppetDb = new MemoryPuppetDb();
  readonly random: Random;
  /** The nodes that have started a rerun, in that order. */
  readonly rerunNodes: string[] = [];
  /** The nodes on which a rerun's Puppet is running. */
  readonly rerunning = new Set<string>();
  /** How many reruns the orchestrator has started. */
  rerunCount = 0;
  /** Why `settled` is still waiting. */
  unsettled: string | undefined;
  /** Compilations and reruns fail at random. */
  isFlaky = true;
  /** Each run exports a new value. */
  exportsTime = false;
  onRerun: (node: string) => void = () => undefined;
  onReport: (node: string) => void = () => undefined;
  readonly #world: ProgramWorld;
  readonly #nodes: readonly FleetNode[];
  readonly #program: Program;
  readonly #runs = new Map<string, PuppetRun>();
  readonly #ordered = new Map<Work, PuppetRun>();
  /** By node: the last run whose record has reached the store. */
  readonly #reported = new Map<string, PuppetRun>();
  readonly #openReruns = new Set<string>();
  #concurrency = 1;
  #generation = 0;
  #service = new AbortController();

  constructor(world: ProgramWorld, nodes: readonly FleetNode[]) {
    this.#world = world;
    this.#nodes = nodes;
    this.random = world.random('reruns');
    this.#program = startProgram(world, 'puppet server', 0, { random: this.random, sessionGraceMs: 60_000 });
  }

  get hasValue(): boolean {
    return this.#generation !== 0;
  }

  get nowMs(): number {
    return wallStartMs + this.#world.time.nowMs;
  }

  applied(change: Change): void {
    const isResolved = change.kind === 'future' && change.future.state === 'resolved';
    if (change.key === valueKey) this.#generation = isResolved ? change.future.generation : 0;
    if (!isResolved) return;
    const ofNode = parseNodeKey(change.key);
    const run = ofNode?.kind === 'run' ? this.#runs.get(ofNode.run) : undefined;
    if (run !== undefined) {
      this.#reported.set(run.node.name, run);
      this.onReport(run.node.name);
    }
    const part = parsePlanKey(change.key);
    if (part?.plan !== autoRerunPlanName) return;
    if (part.kind === 'result') this.#openReruns.delete(part.run);
    if (part.kind !== 'run') return;
    this.rerunCount += 1;
    this.#world.operations.add('automatic rerun');
    if (this.#openReruns.add(part.run).size > this.#concurrency)
      this.#world.fail(
        check,
        `${[...this.#openReruns].join(', ')} exceed the concurrency of ${this.#concurrency}`,
      );
  }

  started(work: Work): void {
    const node = this.#nodes.find(({ name }) => name === work.node);
    if (node === undefined || !work.orders.some((key) => key.includes(autoRerunPlanName))) return;
    this.rerunNodes.push(node.name);
    this.rerunning.add(node.name);
    this.onRerun(node.name);
    this.#ordered.set(work, this.#compile(node));
  }

  finished(work: Work): void {
    const run = this.#ordered.get(work);
    if (run === undefined) return;
    this.rerunning.delete(work.node);
    if (work.outcome !== 'lost') this.#report(run, this.isFlaky ? (work.outcome ?? 'failed') : 'changed');
  }

  async turnOn(
    settings: { readonly concurrency: number } & Readonly<Record<string, unknown>>,
  ): Promise<void> {
    this.#concurrency = settings.concurrency;
    const quick = { merge_delay_ms: 300, node_interval_ms: 500, producer_wait_ms: 2000 };
    await this.#write(rerunSettingsKey, { mode: 'on', ...quick, ...settings });
    this.restartService();
  }

  async turnOff(): Promise<void> {
    this.#service.abort();
    await this.#write(rerunSettingsKey, { mode: 'off' });
  }

  async setValue(version: number | undefined): Promise<void> {
    if (version === undefined) await this.#surely(() => this.#program.client.delete(valueKey));
    else await this.#write(valueKey, { version });
  }

  async resume(): Promise<void> {
    await this.#surely(() => resumeReruns(this.#context(), []));
  }

  async reports(): Promise<RerunReport['nodes']> {
    return (await this.#surely(() => reportReruns(this.#context(), [])))?.nodes ?? [];
  }

  /** Waits until no node has been running or waiting for some time. Those with the code `lasting` may wait for ever. */
  async settled(lasting?: string): Promise<RerunReport['nodes']> {
    for (let calmMs = 0; ;) {
      const { rerunCount } = this;
      await this.pause(lookEachMs);
      const nodes = await this.reports();
      // A short rerun can fall between two looks.
      if (this.rerunCount > rerunCount) calmMs = 0;
      const open = nodes.find(
        ({ status, code }) =>
          code !== lasting &&
          (status === 'waiting' || ['running', 'turn', 'offline', 'unknown'].includes(code)),
      );
      const isDown = this.#nodes.some(({ process }) => process?.served === undefined);
      calmMs = open === undefined && !isDown ? calmMs + lookEachMs : 0;
      if (calmMs >= noticedMs) return nodes;
      if (open !== undefined)
        this.unsettled = `the reruns of ${open.node} have not settled: ${open.code}, ${open.detail}`;
    }
  }

  hasReported(node: string): boolean {
    return this.#reported.has(node);
  }

  /** Whether its last run has collected an export with this value, or from this producer. */
  hasCollected(node: string, text: string): boolean {
    return this.#reported.get(node)?.exports.includes(`"${text}"`) === true;
  }

  isBroken(node: string): boolean {
    return this.#reported.get(node)?.isBroken === true;
  }

  isUpToDate(node: string): boolean {
    const run = this.#reported.get(node);
    return (
      run?.generation === this.#generation &&
      run.collected === this.puppetDb.collect(node, exportedType).digest
    );
  }

  runRegularly(node: FleetNode): void {
    if (node.process?.served !== undefined) this.#report(this.#compile(node), 'changed');
  }

  /** A whole Puppet run, as PuppetDB sees it. */
  export(node: string, value: string, options?: RunOptions): void {
    this.puppetDb.run(node, { [exportedType]: value }, this.nowMs, options);
  }

  restartService(): void {
    this.#service.abort();
    this.#service = new AbortController();
    const sleep = async (delayMs: number, signal: AbortSignal): Promise<void> => {
      await this.pause(delayMs);
      signal.throwIfAborted();
    };
    const service = new QuestionService({
      client: this.#program.client,
      send: async (request, signal) => {
        const rows = this.puppetDb.answer(request);
        await sleep(this.random.exponential(30), signal);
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

  pause(forMs: number): Promise<void> {
    return pause(this.#world.time, this.#program.life, forMs);
  }

  #compile(node: FleetNode): PuppetRun {
    const input = this.puppetDb.collect(node.name, exportedType);
    // The first node's failing resource is an old failure only if its first run shows it.
    const isBaseline = node === this.#nodes[0] && !this.hasReported(node.name);
    const hasCatalog = !this.isFlaky || this.random.chance(0.85) || isBaseline;
    const exports = JSON.stringify(this.puppetDb.rows(['from', 'resources']));
    const isBroken = exports.includes(`"${badValue}"`);
    const id = `run-${this.#runs.size}`;
    const run = {
      id,
      node,
      collected: input.digest,
      generation: this.#generation,
      hasCatalog,
      isBroken,
      exports,
    };
    this.#runs.set(id, run);
    if (hasCatalog) this.export(node.name, this.exportsTime ? id : '1');
    hold(
      this.#world,
      check,
      this.#write(rerunDraftKey(node.name, id), { complete: hasCatalog, inputs: [input] }),
    );
    return run;
  }

  /** The first node has a resource that always fails, which must not hide a new failure. */
  #report({ id, node, generation, hasCatalog, isBroken }: PuppetRun, outcome: string): void {
    const failed = [
      ...(node === this.#nodes[0] ? [{ resource: 'Exec[old]' }] : []),
      ...(isBroken ? [{ resource: 'Service[balancer]', refresh: true }] : []),
    ];
    const record = {
      outcome: hasCatalog && failed.length === 0 ? outcome : 'failed',
      failed,
      catalog: hasCatalog ? { uuid: id } : { cached: 'on_failure' },
      inputs: [{ key: valueKey, digest: generation }],
    };
    const body = { key: nodeRunKey(node.name, id), value: JSON.stringify(record), wait: 'queued' };
    hold(this.#world, check, request(node.process, '/v1/resolve', body, new AbortController().signal));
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

  #surely<Answer>(ask: () => Promise<Answer>): Promise<Answer | undefined> {
    return surely(this.#world.time, this.#program.life, ask);
  }
}
