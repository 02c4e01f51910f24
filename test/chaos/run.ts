/** One run: load and faults, then the healing, then the checks. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { checkHistory, problemsOf, writeHistory } from '../history/index.ts';
import type { History, HistoryFault, Rule, RuleCounts } from '../history/index.ts';
import { seededRandom } from '../store/raft/support/random.ts';
import { nowMs, realTolerances, siteRules } from '../workloads/index.ts';
import { checkEnd } from './checks.ts';
import { faultKinds, missingFor } from './faults.ts';
import type { FaultContext, FaultKind, FaultPlan } from './faults.ts';
import { startLoad } from './load-process.ts';
import type { LoadHandle } from './load-process.ts';
import type { LoadReport } from './load.ts';
import { NodeLoad } from './node-load.ts';
import type { NodeReport } from './node-load.ts';
import { ChaosNodes } from './nodes.ts';
import { runRestore } from './restore.ts';
import { ChaosServers } from './servers.ts';

export interface ChaosOptions {
  readonly servers: 3 | 5;
  /** The time with faults and load. Healing and checks come after it. */
  readonly seconds: number;
  /** The run continues until at least this many faults have ended, because a busy machine is slower. */
  readonly faultsMin?: number;
  readonly seed: number;
  /** The kinds of faults. Empty: all that are possible on this machine. `restore` comes once, after the others have been judged. */
  readonly faults: readonly string[];
  /** A file for the clients' history, as JSON lines. It gets the history around the restore if that has failed. */
  readonly history?: string;
  readonly clients?: number;
  /** Nodes with real relays, which take turns and run plans. Default: none. */
  readonly nodes?: number;
  readonly electionTimeoutMs?: number;
  /** Ends the faults early. Healing and checks follow. */
  readonly signal?: AbortSignal;
  /** Gets a line for each fault that has ended, and for each kind that is skipped. */
  readonly log?: (line: string) => void;
}

export interface FaultRecord {
  readonly name: string;
  readonly target: string;
  readonly atMs: number;
  readonly tookMs: number;
  /** From the end of the fault to the first acknowledged write that began after it. undefined if another fault was active. */
  readonly recoveredMs: number | undefined;
  readonly outcome: string;
}

export interface ChaosReport {
  readonly faults: readonly FaultRecord[];
  readonly skipped: readonly string[];
  readonly load: LoadReport;
  readonly nodes: NodeReport | undefined;
  readonly longestOutageMs: number;
  readonly durationsMs: Readonly<Record<string, number>>;
  readonly violations: readonly string[];
  /** What each rule of the history checker has judged: during the faults, and around the restore. */
  readonly rules: RuleCounts;
  readonly restoreRules: RuleCounts | undefined;
  /** The servers' files, if they were kept because of violations. */
  readonly directory: string | undefined;
}

const defaults = { clients: 6, electionTimeoutMs: 500 };

/** While all servers run, a write must be acknowledged within this time. */
const recoveryTimeoutMs = 30_000;
/** Between most faults the load gets this many answers, unless that takes too long. */
const progressAnswers = 250;
const progressTimeoutMs = 4_000;
/** A second fault at the same time is rarer: there is a pause of up to this long between two of them. */
const secondLanePauseMs = 5_000;
/** The load continues for this long after the healing. */
const calmMs = 2_000;

class Faults {
  readonly records: FaultRecord[] = [];
  readonly history: HistoryFault[] = [];
  readonly violations: string[] = [];
  readonly #servers: ChaosServers;
  readonly #nodes: ChaosNodes | undefined;
  readonly #load: LoadHandle;
  readonly #options: ChaosOptions;
  readonly #random: () => number;
  readonly #kinds: readonly FaultKind[];
  readonly #startedMs = nowMs();
  readonly #active = new Set<FaultPlan>();
  #deck: FaultKind[] = [];

  constructor(
    servers: ChaosServers,
    nodes: ChaosNodes | undefined,
    load: LoadHandle,
    kinds: readonly FaultKind[],
    options: ChaosOptions,
  ) {
    this.#servers = servers;
    this.#nodes = nodes;
    this.#load = load;
    this.#kinds = kinds;
    this.#options = options;
    this.#random = seededRandom(options.seed);
  }

  /** Up to two faults are active at a time, so that they interact. */
  async run(): Promise<void> {
    if (this.#kinds.length === 0) await sleep(this.#options.seconds * 1000);
    else await Promise.all([this.#lane(0), this.#lane(1)]);
  }

  get #isOver(): boolean {
    if (this.violations.length > 0 || this.#options.signal?.aborted === true) return true;
    const endMs = this.#startedMs + this.#options.seconds * 1000;
    return nowMs() >= endMs && this.records.length >= (this.#options.faultsMin ?? 0);
  }

  async #lane(lane: number): Promise<void> {
    await sleep(500 + lane * 1500);
    while (!this.#isOver) {
      const kind = this.#draw();
      const plan = await kind.plan(this.#context());
      if (plan === undefined || this.#isTaken(plan)) await sleep(50);
      else {
        await this.#apply(kind, plan);
        // Sometimes the next fault follows at once. Otherwise there are new writes first, which it could lose.
        if (this.#random() < 0.7) await this.#progress();
        if (lane > 0) await sleep(this.#random() * secondLanePauseMs);
      }
    }
  }

  /** Waits until the load has got some answers, or for a limited time. */
  async #progress(): Promise<void> {
    const { answered } = this.#load.progress();
    const endMs = nowMs() + progressTimeoutMs;
    while (this.#load.progress().answered < answered + progressAnswers && nowMs() < endMs) await sleep(20);
  }

  /** Each kind comes once before one comes again. */
  #draw(): FaultKind {
    if (this.#deck.length === 0) {
      this.#deck = this.#kinds
        .map((kind) => ({ kind, order: this.#random() }))
        .sort((a, b) => a.order - b.order)
        .map(({ kind }) => kind);
    }
    const kind = this.#deck.pop();
    if (kind === undefined) throw new Error('there are no kinds of faults');
    return kind;
  }

  #context(): FaultContext {
    const taken = new Set([...this.#active].flatMap((plan) => plan.servers));
    return {
      servers: this.#servers,
      random: this.#random,
      electionTimeoutMs: this.#options.electionTimeoutMs ?? defaults.electionTimeoutMs,
      free: this.#servers.present.filter((id) => !taken.has(id)),
      nodes: this.#nodes,
      freeNodes:
        this.#nodes?.names.filter((name) => ![...this.#active].some(({ node }) => node === name)) ?? [],
      seconds: this.#options.seconds,
      progress: (nowMs() - this.#startedMs) / (this.#options.seconds * 1000),
      networkFree: ![...this.#active].some((plan) => plan.network === true),
    };
  }

  /** The other lane may have been quicker. */
  #isTaken(plan: FaultPlan): boolean {
    return [...this.#active].some(
      (other) =>
        (plan.network === true && other.network === true) ||
        (plan.node !== undefined && plan.node === other.node) ||
        plan.servers.some((id) => other.servers.includes(id)),
    );
  }

  async #apply(kind: FaultKind, plan: FaultPlan): Promise<void> {
    const atMs = nowMs();
    this.#active.add(plan);
    let outcome: string;
    try {
      outcome = await plan.run();
    } catch (error) {
      outcome = error instanceof Error ? error.message : String(error);
      this.violations.push(`${kind.name} (${plan.target}): ${outcome}`);
    }
    this.#active.delete(plan);
    const tookMs = nowMs() - atMs;
    const isOutage = plan.node === undefined && plan.isGraceful !== true;
    this.history.push({ kind: 'fault', name: kind.name, beginMs: atMs, endMs: nowMs(), isOutage });
    const recoveredMs = this.violations.length > 0 ? undefined : await this.#recovery(kind, plan);
    const record = {
      name: kind.name,
      target: plan.target,
      atMs: atMs - this.#startedMs,
      tookMs,
      recoveredMs,
      outcome,
    };
    this.records.push(record);
    this.#options.log?.(faultLine(record));
  }

  async #recovery(kind: FaultKind, plan: FaultPlan): Promise<number | undefined> {
    const healedMs = nowMs();
    while (this.#active.size === 0) {
      const { callMs, returnMs } = this.#load.progress().lastAcknowledged;
      if (callMs >= healedMs) return returnMs - healedMs;
      if (nowMs() > healedMs + recoveryTimeoutMs) {
        this.violations.push(
          `no write was acknowledged within ${recoveryTimeoutMs} ms after ${kind.name} (${plan.target})`,
        );
        return undefined;
      }
      await sleep(20);
    }
    return undefined;
  }
}

export const faultLine = ({ name, target, atMs, tookMs, recoveredMs, outcome }: FaultRecord): string => {
  const at = `${(atMs / 1000).toFixed(1)} s`.padStart(8);
  const took = `${(tookMs / 1000).toFixed(1)} s`.padStart(7);
  const recovered = recoveredMs === undefined ? '–' : `${Math.round(recoveredMs)} ms`;
  return `${at} ${name.padEnd(14)} ${target.padEnd(30)} ${took} ${recovered.padStart(9)}  ${outcome}`;
};

export const faultHead = `${'at'.padStart(8)} ${'fault'.padEnd(14)} ${'of'.padEnd(30)} ${'lasted'.padStart(7)} ${'writes in'.padStart(9)}  outcome`;

export const faultNames: readonly string[] = [...faultKinds.map(({ name }) => name), 'restore'];

const wantedKinds = (names: readonly string[]): readonly FaultKind[] => {
  const unknown = names.filter((name) => !faultNames.includes(name));
  if (unknown.length > 0) {
    const known = faultNames.join(', ');
    throw new RangeError(`there is no fault ${unknown.join(', ')}; there are ${known}`);
  }
  return names.length === 0 ? faultKinds : faultKinds.filter((kind) => names.includes(kind.name));
};

const needsNetwork: ReadonlySet<unknown> = new Set(['network', 'delay', 'loss', 'narrow']);

/** Everyone is back, the network is whole: all must serve. */
const heal = async (servers: ChaosServers): Promise<string[]> => {
  try {
    await servers.processes.ready(servers.present, recoveryTimeoutMs);
    return [];
  } catch (error) {
    return [`after all was healed: ${error instanceof Error ? error.message : String(error)}`];
  }
};

/** A short run leaves it out, unless it is named. */
const wantsRestore = ({ faults, seconds, signal }: ChaosOptions): boolean =>
  signal?.aborted !== true && (faults.length === 0 ? seconds >= 60 : faults.includes('restore'));

/** Appends the history's problems to `violations`. */
const judge = (history: History, tested: readonly Rule[], violations: string[]): RuleCounts => {
  const report = checkHistory(history, realTolerances);
  const problems = problemsOf(report, ['linearizable', ...siteRules, ...tested]);
  violations.push(...problems.map(({ rule, problem }) => `${rule}: ${problem}`));
  return report.counts;
};

/** Throws a RangeError for faults that there are not. */
export const runChaos = async (options: ChaosOptions): Promise<ChaosReport> => {
  const { log = () => undefined, electionTimeoutMs = defaults.electionTimeoutMs } = options;
  const { nodes: nodeCount = 0 } = options;
  const wanted = wantedKinds(options.faults).filter(({ needs }) => needs !== 'nodes' || nodeCount > 0);
  const durationsMs: Record<string, number> = {};
  const timed = async <T>(name: string, work: () => Promise<T>): Promise<T> => {
    const startedMs = nowMs();
    try {
      return await work();
    } finally {
      durationsMs[name] = nowMs() - startedMs;
    }
  };
  const servers = await timed('start', () =>
    ChaosServers.start({
      servers: options.servers,
      electionTimeoutMs,
      wantNetwork: wanted.some((kind) => needsNetwork.has(kind.needs)),
      wantDisks: wanted.some((kind) => kind.needs === 'disks'),
    }),
  );
  const violations: string[] = servers.violations;
  let kept = true;
  let nodes: ChaosNodes | undefined;
  let nodeLoad: NodeLoad | undefined;
  try {
    const skipped = wanted.flatMap((kind) => {
      const missing = missingFor(kind, servers);
      return missing === undefined ? [] : [`${kind.name}: SKIPPED, not possible on this machine: ${missing}`];
    });
    if (servers.noReplacement !== undefined)
      skipped.push(`replacement: SKIPPED, damaged servers stay away: ${servers.noReplacement}`);
    for (const line of skipped) log(line);
    const kinds = wanted.filter((kind) => missingFor(kind, servers) === undefined);
    if (nodeCount > 0) nodes = await timed('relays', () => ChaosNodes.start(servers.processes, nodeCount));
    nodeLoad = nodes && new NodeLoad(nodes, options.seed);
    const load = await startLoad({
      profile: servers.processes.path('admin.yaml'),
      clients: options.clients ?? defaults.clients,
      seed: options.seed,
      site: { name: 'site', relay: nodes?.reader },
    });
    const faults = new Faults(servers, nodes, load, kinds, options);
    await timed('faults', () => faults.run());
    violations.push(...faults.violations);
    violations.push(...(await timed('healing', () => heal(servers))));
    await sleep(calmMs);
    const { longestOutageMs } = load.progress();
    const report = await timed('end of load', () => load.stop());
    violations.push(...report.violations);
    const nodeReport = await timed('nodes', async () => nodeLoad?.finish());
    violations.push(...(nodeReport?.violations ?? []), ...(nodes?.violations ?? []));
    let history: History = [...report.history, ...faults.history];
    violations.push(...(await timed('state', () => checkEnd(servers, report))));
    const rules = await timed('history', async () => judge(history, [], violations));
    let restoreRules: RuleCounts | undefined;
    if (violations.length === 0 && wantsRestore(options)) {
      const restored = await timed('restore', () => runRestore(servers, nodes, options.seed));
      violations.push(...restored.violations);
      restoreRules = judge(restored.history, ['numbers survive restores'], violations);
      if (violations.length > 0) history = restored.history;
    }
    if (options.history !== undefined) writeHistory(options.history, history);
    kept = violations.length > 0;
    // A seed does not repeat the timing, so this is the only evidence.
    if (kept) writeHistory(join(servers.processes.directory, 'history.jsonl'), history);
    return {
      faults: faults.records,
      skipped,
      load: report,
      nodes: nodeReport,
      longestOutageMs,
      durationsMs,
      violations,
      rules,
      restoreRules,
      directory: kept ? servers.processes.directory : undefined,
    };
  } catch (error) {
    log(`the servers' files are kept in ${servers.processes.directory}`);
    throw error;
  } finally {
    nodeLoad?.stop();
    await nodes?.close();
    await servers.close(kept);
  }
};
