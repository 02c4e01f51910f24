/** A site around the pure rules: a minimal store, Puppet runs that take ten seconds, and a PuppetDB service that answers each second. */
import assert from 'node:assert/strict';
import { autoRerunPlanName, runHeartbeatMs } from '../../../../src/orchestration/plans/model/index.ts';
import { readPlanRun } from '../../../../src/orchestration/plans/records/index.ts';
import { digestOf } from '../../../../src/orchestration/reruns/digests.ts';
import {
  decideReruns,
  nextAnswer,
  nodeReports,
  readNodeState,
  RerunSite,
  resumedState,
  sumOfDigests,
} from '../../../../src/orchestration/reruns/index.ts';
import type { Answer, AnswerRow, NodeReport } from '../../../../src/orchestration/reruns/index.ts';
import type { NodeState } from '../../../../src/orchestration/reruns/node-state.ts';
import type { Future, Operation } from '../../../../src/protocol/index.ts';
import { matches, parsePattern } from '../../../../src/protocol/scopes/index.ts';

export interface Manifest {
  /** Types. Those that start with `Query` are answered as queries, and all have the same label. */
  collects?: readonly string[];
  /** Shown after each type. */
  filter?: string;
  /** Keys and patterns. */
  reads?: readonly string[];
  /**
   * A value for each type, given the collected values. A value that starts with `bad` fails the compilations that collect it, `broken` fails
   * the restart, and `firewall` cuts the node off the network.
   */
  exports?: (collected: readonly string[]) => Readonly<Record<string, string>>;
  /** Is set to a new value in each run. */
  publishes?: string;
  runSeconds?: number;
  /** The time between the reading of the inputs and the draft. */
  compileSeconds?: number;
  /** Resources that fail in every run. */
  failing?: readonly string[];
  /** The compilation fails for a reason of its own, after it has read its inputs. */
  failsToCompile?: boolean;
  /** Of its relay. The servers notice only after this time that the node is cut off. */
  graceSeconds?: number;
  /** For how long its relay sends heartbeats during a run. One of an earlier release sends none. */
  heartbeatSeconds?: number;
  /** Further fields. Null: no draft is written. */
  draft?: object | null;
  record?: object;
  catalog?: object;
  /** Its orders end like this, without a Puppet run. */
  orderResult?: { readonly outcome: string; readonly cause: string } | undefined;
}

/** What a Puppet run has really done. */
export interface ModelRun {
  readonly node: string;
  readonly isRerun: boolean;
  readonly collected: readonly string[];
  readonly hasCatalog: boolean;
}

type Row = AnswerRow & { readonly value: string };

/** What the PuppetDB service knows about a producer's last run. */
type ProducerRun = Pick<Answer['sources'][number], 'run'> & { readonly trial?: 'noop' | 'environment' };

const restartFailure = {
  resource: 'Service[haproxy]',
  message: "Failed to call refresh: 'reload --password hunter2' returned 1: hunter2 is wrong",
  refresh: true,
};

export class ModelSite {
  readonly futures = new Map<string, Future>();
  readonly manifests = new Map<string, Manifest>();
  /** As `NODE: REASON`. */
  readonly reruns: string[] = [];
  /** For each rerun: its node, and the nodes whose reruns were in progress when it started. */
  readonly starts: { readonly node: string; readonly beside: readonly string[]; readonly atMs: number }[] =
    [];
  /** The nodes whose last restart has failed. */
  readonly down = new Set<string>();
  /** The nodes that are cut off, each with what its relay does when it is back. */
  readonly cutOff = new Map<string, () => void>();
  readonly running = new Set<string>();
  /** Is called before the run has any effect. */
  onRun: (run: ModelRun) => void = () => undefined;
  readonly producerRuns = new Map<string, ProducerRun>();
  /** The nodes for which the orchestrator has computed a status. */
  readonly examined = new Set<string>();
  mostAtOnce = 0;
  isServiceStalled = false;
  isOrchestratorStalled = false;
  /** The service answers these only if the orchestrator requests it. */
  readonly lateTypes = new Set<string>();
  nowMs = 1_800_000_000_000;
  #site = new RerunSite();
  #revision = 0;
  readonly #open = new Set<string>();
  readonly #active = new Set<string>();
  readonly #inactive = new Set<string>();
  readonly #configured = new Map<string, string>();
  #wakeAtMs = 0;
  #endings: { readonly atMs: number; readonly end: () => void }[] = [];
  readonly #exports = new Map<string, Map<string, Row>>();
  readonly #exportedAtMs = new Map<string, number>();
  readonly #answered = new Map<string, readonly Row[]>();
  readonly #seen = new Map<string, string>();

  constructor(settings: object = {}) {
    this.put('reruns/settings', { mode: 'on', ...settings });
    this.put('reruns/puppetdb', {});
  }

  put(key: string, value: object | Future['state'], producer = 'admin'): void {
    const revision = (this.#revision += 1);
    const content =
      typeof value === 'string'
        ? { state: value }
        : {
            state: 'resolved' as const,
            value: value instanceof Uint8Array ? value : Buffer.from(JSON.stringify(value)),
          };
    const future = {
      key,
      revision,
      generation: revision,
      contentType: '',
      sensitive: false,
      producer: `puppet:${producer}`,
      changedAtMs: this.nowMs,
      ...content,
    };
    this.futures.set(key, future);
    if (this.#site.apply({ kind: 'future', key, revision, future }, this.nowMs)) this.#wakeAtMs = 0;
  }

  delete(key: string): void {
    this.futures.delete(key);
    if (this.#site.apply({ kind: 'deleted', key, revision: (this.#revision += 1) }, this.nowMs))
      this.#wakeAtMs = 0;
  }

  /** Starts its first run. */
  add(node: string, manifest: Manifest): Manifest {
    this.manifests.set(node, manifest);
    this.put(
      `nodes/${node}/relay`,
      {
        version: '1',
        takes: ['agent'],
        knows: ['reruns'],
        variables: {},
        start: '1',
        sessionGraceMs: manifest.graceSeconds && manifest.graceSeconds * 1000,
      },
      node,
    );
    this.run(node);
    return manifest;
  }

  /** As by a node without a relay. Without a value, the export is withdrawn. */
  export(node: string, type: string, value?: string, run: ProducerRun = {}): void {
    this.#activate(node);
    this.producerRuns.set(node, run);
    this.#exportedAtMs.set(node, this.nowMs);
    const rows = this.#exports.get(type) ?? new Map<string, Row>();
    this.#exports.set(type, rows);
    if (value === undefined) rows.delete(node);
    else rows.set(node, { node, value, digest: digestOf(`${node} ${value}`), resource: `${type}[${node}]` });
  }

  /** As by `puppet node deactivate`, or expiry. */
  deactivate(...nodes: readonly string[]): void {
    for (const node of nodes) {
      for (const rows of this.#exports.values()) rows.delete(node);
      this.#active.delete(node);
      this.#inactive.add(node);
    }
  }

  purge(node: string): void {
    this.#inactive.delete(node);
  }

  emptyPuppetDb(): void {
    for (const rows of this.#exports.values()) rows.clear();
    this.#active.clear();
    this.#inactive.clear();
  }

  stateOf(node: string): NodeState {
    const state = readNodeState(this.futures.get(`reruns/nodes/${node}`)?.value);
    assert(state.ok);
    return state.value;
  }

  resume(node: string): void {
    this.put(`reruns/nodes/${node}`, resumedState(this.stateOf(node), this.nowMs));
  }

  #activate(node: string): void {
    this.#active.add(node);
    this.#inactive.delete(node);
  }

  run(node: string, done?: (outcome: string, id: string) => void): void {
    const {
      collects = [],
      exports,
      publishes,
      runSeconds = 10,
      compileSeconds,
      graceSeconds = 60,
      failing = [],
      failsToCompile = false,
      draft,
      record,
      catalog,
    } = this.manifests.get(node) ?? {};
    const id = `r${this.#revision}`;
    const collected = collects.flatMap((type) => this.#rows(type, node).map(({ value }) => value));
    this.#activate(node);
    const has = (prefix: string): boolean => collected.some((value) => value.startsWith(prefix));
    const complete = !has('bad') && !failsToCompile;
    this.onRun({ node, isRerun: done !== undefined, collected, hasCatalog: complete });
    this.running.add(node);
    const [questions, inputs] = this.#inputsOf(node);
    const saveDraft = (): void => {
      if (draft !== null) this.put(`reruns/drafts/${node}/${id}`, { complete, inputs: questions, ...draft });
    };
    if (compileSeconds === undefined) saveDraft();
    else this.#endings.push({ atMs: this.nowMs + compileSeconds * 1000, end: saveDraft });
    if (complete)
      for (const [type, value] of Object.entries(exports?.(collected) ?? {}))
        this.export(node, type, value, { run: 'running' });
    if (publishes !== undefined) this.put(publishes, { id }, node);
    this.put(`nodes/${node}/runs/${id}`, 'pending', node);
    const isRestarted = complete && this.#configured.get(node) !== collected.join();
    if (complete) this.#configured.set(node, collected.join());
    const isRestartFailing = isRestarted && has('broken');
    if (isRestartFailing) this.down.add(node);
    else if (isRestarted) this.down.delete(node);
    const failed = [
      ...failing.map((resource) => ({ resource })),
      ...(isRestartFailing ? [restartFailure] : []),
    ];
    const outcome = complete && failed.length === 0 ? 'changed' : 'failed';
    const restarted = isRestarted && !isRestartFailing ? [restartFailure.resource] : [];
    const report = (): void => {
      if (exports !== undefined) this.producerRuns.set(node, outcome === 'failed' ? { run: 'failed' } : {});
      this.#seen.set(node, JSON.stringify([questions, inputs]));
      this.put(
        `nodes/${node}/runs/${id}`,
        {
          outcome,
          inputs,
          failed,
          restarted,
          catalog: { uuid: complete ? id : null, ...catalog },
          ...record,
        },
        node,
      );
    };
    const isCutOff = isRestarted && has('firewall');
    const end = (): void => {
      this.running.delete(node);
      if (isCutOff) this.#cutOff(node, id, report);
      else report();
      done?.(isCutOff ? 'lost' : outcome, id);
    };
    this.#endings.push({ atMs: this.nowMs + (isCutOff ? graceSeconds : runSeconds) * 1000, end });
    if (!isCutOff) this.#sendHeartbeats(node, runSeconds);
  }

  #sendHeartbeats(node: string, runSeconds: number): void {
    const { first, interval, last } = runHeartbeatMs;
    const key = `nodes/${node}/relay`;
    const untilMs = Math.min(last, (this.manifests.get(node)?.heartbeatSeconds ?? runSeconds) * 1000);
    const end = (): void => this.put(key, this.futures.get(key)?.value ?? {}, node);
    for (let ms = first; ms <= untilMs; ms += interval) this.#endings.push({ atMs: this.nowMs + ms, end });
  }

  #cutOff(node: string, run: string, report: () => void): void {
    this.put(`nodes/${node}/relay/connection`, 'rejected');
    this.put(`nodes/${node}/runs/${run}`, 'rejected');
    this.cutOff.set(node, () => {
      this.cutOff.delete(node);
      this.put(`nodes/${node}/relay/connection`, 'pending');
      report();
    });
  }

  stopService(): void {
    this.isServiceStalled = true;
    this.put('reruns/puppetdb', 'expired');
  }

  startService(): void {
    this.isServiceStalled = false;
    this.put('reruns/puppetdb', {});
  }

  /** The orchestrator decides only after a change, or when it has asked to be woken. */
  pass(seconds: number): void {
    let answeredRevision = 0;
    for (let second = 0; second < seconds; second += 1) {
      this.nowMs += 1000;
      const due = this.#endings.filter(({ atMs }) => atMs <= this.nowMs);
      this.#endings = this.#endings.filter(({ atMs }) => atMs > this.nowMs);
      for (const { end } of due) end();
      // Nothing can have changed for the service in a second without a write.
      if (!this.isServiceStalled && (second === 0 || answeredRevision !== this.#revision)) {
        answeredRevision = this.#revision;
        this.#answer();
      }
      for (let writes = 0; this.#wakeAtMs <= this.nowMs && !this.isOrchestratorStalled; writes += 1) {
        assert(writes < 100, 'the orchestrator never comes to rest');
        const { operations, wakeAtMs, statuses } = decideReruns(
          this.#listed(this.#site),
          () =>
            ({ name }) =>
              !name.startsWith('hidden/'),
          this.nowMs,
        );
        this.#wakeAtMs = wakeAtMs;
        for (const { name } of statuses.keys()) this.examined.add(name);
        for (const operation of operations) this.#write(operation);
      }
    }
  }

  changeLeader(): void {
    this.#site = this.#loaded();
    this.#wakeAtMs = 0;
  }

  /** As a viewer computes them. */
  reports(): readonly NodeReport[] {
    return nodeReports(this.#loaded(), this.nowMs);
  }

  report(node: string): NodeReport | undefined {
    return this.reports().find((one) => one.node === node);
  }

  isUpToDate(node: string): boolean {
    return this.#seen.get(node) === JSON.stringify(this.#inputsOf(node));
  }

  #loaded(): RerunSite {
    const site = new RerunSite();
    for (const [key, future] of [...this.futures].sort(([one], [other]) => (one < other ? -1 : 1)))
      site.apply({ kind: 'future', key, revision: future.revision, future }, 0);
    return this.#listed(site);
  }

  #listed(site: RerunSite): RerunSite {
    for (const input of site.inputs.awaitingListing)
      site.inputs.applyListing(input, this.#matching(input.name));
    return site;
  }

  #matching(pattern: string): readonly Future[] {
    const parsed = parsePattern(pattern);
    return [...this.futures.values()].filter(({ key }) => parsed.ok && matches(parsed.pattern, key));
  }

  #rows(type: string, except = ''): readonly Row[] {
    return [...(this.#exports.get(type)?.values() ?? [])].filter(({ node }) => node !== except);
  }

  #inputsOf(node: string): readonly [questions: readonly object[], others: readonly object[]] {
    const { collects = [], reads = [], filter = '' } = this.manifests.get(node) ?? {};
    const collect = (type: string): object => ({
      question: type,
      label: type.startsWith('Query') ? 'puppetdb_query() at wrapper.pp:3' : `${type} <<| ${filter}|>>`,
      encrypted: '',
      digest: sumOfDigests(this.#rows(type, node).map(({ digest }) => digest)),
    });
    const read = (name: string): object => {
      const found = this.#matching(name).filter(({ state }) => state === 'resolved');
      return name.includes('*')
        ? {
            pattern: name,
            digest: sumOfDigests(found.map(({ key, generation }) => digestOf(`${key} ${generation}`))),
          }
        : { key: name, digest: found[0]?.generation ?? 0 };
    };
    return [collects.map(collect), reads.map(read)];
  }

  #putIfChanged(key: string, value: object): void {
    if (this.futures.get(key)?.value?.toString() !== JSON.stringify(value)) this.put(key, value);
  }

  /** Marks a source as the PuppetDB service does. */
  #withRun(source: Answer['sources'][number], stored: Answer | undefined): Answer['sources'][number] {
    const { trial: _trial, run: _run, ...plain } = source;
    const old = stored?.sources.find(({ name }) => name === source.name);
    const { trial: kind, run } = this.producerRuns.get(source.name) ?? {};
    const meant = old?.trial?.meant ?? old?.digest ?? 0;
    const isUnproven = source.digest !== old?.digest || old.run !== undefined;
    return {
      ...plain,
      ...(source.digest !== old?.digest &&
        source.digest !== 0 && { sinceMs: this.#exportedAtMs.get(source.name) ?? 0 }),
      ...(kind !== undefined && meant !== source.digest && { trial: { kind, meant } }),
      ...(run !== undefined && isUnproven && source.digest !== 0 && { run }),
    };
  }

  #answer(): void {
    if (this.#site.questions.size > 0 || this.#inactive.size > 0)
      this.#putIfChanged('reruns/answers/nodes', {
        activeCount: this.#active.size,
        inactive: [...this.#inactive],
      });
    for (const [type, { content }] of this.#site.questions) {
      const [stored, rows] = [this.#site.answers.get(type), this.#rows(type)];
      const isSame = stored?.digest === sumOfDigests(rows.map(({ digest }) => digest));
      if (this.lateTypes.has(type) && (stored?.asOfMs ?? 0) >= (content?.afterMs ?? 0)) continue;
      const isMarked = stored?.sources.some(({ trial, run }) => trial !== undefined || run !== undefined);
      const isRecent = isSame && stored.asOfMs >= (content?.afterMs ?? 0);
      if (isRecent && isMarked === false) continue;
      const answer = nextAnswer(stored, {
        asOfMs: this.nowMs,
        isCollection: !type.startsWith('Query'),
        rows,
        earlierRows: this.#answered.get(type),
      });
      const sources = answer.sources.map((source) =>
        source.atMs === 0 ? source : this.#withRun(source, stored),
      );
      if (isRecent && JSON.stringify(sources) === JSON.stringify(stored.sources)) continue;
      this.put(`reruns/answers/${type}`, { ...answer, sources, types: [type] });
      this.#answered.set(type, rows);
    }
  }

  #write(operation: Operation): void {
    const { key, preconditions } = operation;
    assert.equal(preconditions.ifRevision, this.futures.get(key)?.revision, key);
    if (operation.kind !== 'resolve') return this.delete(key);
    this.put(key, operation.value);
    const read = key.startsWith('plans/') ? readPlanRun(operation.value) : undefined;
    if (read?.ok !== true) return;
    const { steps, description } = read.value.plan;
    const node = steps[0]?.targets[0] ?? '';
    this.reruns.push(`${node}: ${description}`);
    this.starts.push({ node, beside: [...this.#open], atMs: this.nowMs });
    this.mostAtOnce = Math.max(this.mostAtOnce, this.#open.add(node).size);
    const end = (result: { readonly outcome: string }, runs: readonly string[]): void => {
      this.#open.delete(node);
      this.put(
        `nodes/${node}/orders/${key.split('/')[3]}/${autoRerunPlanName}.1/result`,
        { cause: 'an error', ...result, runs },
        node,
      );
      this.put(`${key}/result`, { outcome: result.outcome === 'changed' ? 'ok' : 'failed', steps: [] });
    };
    const { orderResult } = this.manifests.get(node) ?? {};
    if (orderResult === undefined) this.run(node, (outcome, id) => end({ outcome }, [id]));
    else end(orderResult, []);
  }
}
