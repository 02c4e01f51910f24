/**
 * A site on servers with real orchestrators. Each node may export a `Member`, and may collect those of the others. Puppet runs take no
 * time. PuppetDB has a queue, and its service answers only when it is asked or a stored export has changed.
 */
import {
  planTexts,
  reportReruns,
  type OperationContext,
} from '../../../../src/orchestration/operations/index.ts';
import { compilePlan } from '../../../../src/orchestration/plans/language/index.ts';
import { readNodeRecord, writePlanRun } from '../../../../src/orchestration/plans/records/index.ts';
import type { PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import type { NodeReport } from '../../../../src/orchestration/reruns/index.ts';
import type { Source } from '../../../../src/orchestration/reruns/records.ts';
import type { Future, Operation } from '../../../../src/protocol/index.ts';
import { matches, parsePattern } from '../../../../src/protocol/scopes/index.ts';
import { resolveOperation, type Agent } from '../../../store/server/support/server-cluster.ts';
import { PlanCluster, textOf } from './plan-cluster.ts';

export interface Manifest {
  /** The digest of its export. */
  exports?: number | undefined;
  collects?: boolean;
  /** Keys that it reads. */
  reads?: readonly string[];
  fails?: boolean;
  /** Further fields of its run's record. */
  report?: object;
}

export const record = (key: string, value: object): Operation => {
  const operation = resolveOperation(key, JSON.stringify(value));
  return operation.kind === 'resolve' ? { ...operation, supersede: true } : operation;
};

export class RerunCluster {
  readonly plans: PlanCluster;
  readonly futures = new Map<string, Future>();
  readonly manifests = new Map<string, Manifest>();
  /** By node: the members in its last successful run. */
  readonly applied = new Map<string, readonly string[]>();
  /** As NODE/STEP. */
  readonly ordered: string[] = [];
  /** While it is set, PuppetDB stores nothing. */
  isQueueDelayed = false;
  /** While it is set, the service notices no change by itself. */
  isServiceSlow = false;
  readonly catalogs = new Map<string, { readonly uuid: string; readonly exports: number | undefined }>();
  readonly inactive = new Set<string>();
  readonly queue: (() => void)[] = [];
  /** Further duties of the PuppetDB service, which return their writes. */
  serve: () => readonly Operation[] = () => [];
  #sources: readonly Source[] = [];
  #answeredAtMs = -1;
  #runCount = 0;
  /** The nodes' connection, which changes with the leader, and one beside it that subscribes to everything. */
  #nodesAgent: Agent | undefined;
  #observer: Agent | undefined;
  #read = 0;
  readonly #begun = new Set<string>();

  private constructor(plans: PlanCluster) {
    this.plans = plans;
    plans.nodes.behave = (node, order) => this.#carryOut(node, order);
  }

  static async begin(
    settings: object = {},
    options: Parameters<typeof PlanCluster.begin>[0] = {},
  ): Promise<RerunCluster> {
    const site = new RerunCluster(await PlanCluster.begin(options));
    await site.plans.write([
      record('reruns/settings', { mode: 'on', merge_delay_ms: 100, node_interval_ms: 0, ...settings }),
      record('reruns/puppetdb', {}),
    ]);
    return site;
  }

  /** The newest time that the store has shown. */
  get nowMs(): number {
    return Math.max(...[...this.futures.values()].map(({ changedAtMs }) => changedAtMs));
  }

  valueOf(key: string): object | undefined {
    const value = this.futures.get(key)?.value;
    return value && (JSON.parse(textOf(value)) as object);
  }

  /** Adds nodes with relays, and runs each once. */
  async add(manifests: Readonly<Record<string, Manifest>>): Promise<void> {
    const relay = {
      version: '1',
      takes: ['agent', 'command'],
      knows: ['reruns', 'command'],
      variables: {},
      start: '1',
    };
    for (const [node, manifest] of Object.entries(manifests)) {
      this.manifests.set(node, manifest);
      await this.plans.write([record(`nodes/${node}/relay`, relay)]);
      this.run(node);
      await this.pass(200);
    }
    await this.pass(2000);
    this.ordered.length = 0;
  }

  /** A Puppet run. Returns its outcome. */
  run(node: string): 'changed' | 'failed' {
    const { exports, collects = false, reads = [], fails = false, report } = this.manifests.get(node) ?? {};
    const uuid = `c${(this.#runCount += 1)}`;
    const members = [...this.#members()].filter(([name]) => name !== node);
    const digest = members.reduce((sum, [, one]) => sum + one, 0);
    const question = { question: 'Member', label: 'Member <<| |>>', encrypted: '', digest };
    const inputs = reads.map((key) => ({ key, digest: this.futures.get(key)?.generation ?? 0 }));
    const outcome = fails ? 'failed' : 'changed';
    this.submit(node, exports, uuid);
    if (!fails)
      this.applied.set(
        node,
        members.map(([name]) => name),
      );
    this.plans.agent.write([
      record(`reruns/drafts/${node}/${uuid}`, { complete: true, inputs: collects ? [question] : [] }),
      record(`nodes/${node}/runs/${uuid}`, { outcome, catalog: { uuid }, inputs, ...report }),
    ]);
    return outcome;
  }

  /** Sends a catalog to PuppetDB. */
  submit(node: string, exports: number | undefined, uuid = 'plain'): void {
    this.queue.push(() => {
      this.inactive.delete(node);
      this.catalogs.set(node, { uuid, exports });
    });
  }

  deactivate(node: string): void {
    this.queue.push(() => this.inactive.add(node));
  }

  /** Compiles the steps, which are in YAML, for the present nodes. */
  compile(steps: string, rest: Partial<PlanRun> = {}): PlanRun {
    const nodes = [...this.manifests.keys()].map((name) => {
      const read = readNodeRecord(this.futures.get(`nodes/${name}/relay`)?.value ?? new Uint8Array());
      return { name, variables: {}, ...(read.ok && { nodeRecord: read.value }) };
    });
    const file = { file: 'release.yaml', content: Buffer.from(`steps: [${steps}]`) };
    const compiled = compilePlan({ read: () => file }, 'release', { parameters: {}, nodes });
    if (!compiled.ok) throw new Error(JSON.stringify(compiled.problems));
    return { plan: compiled.plan, noop: false, skip: [], ...rest };
  }

  async start(steps: string, rest: Partial<PlanRun> = {}, id = 'r1'): Promise<void> {
    await this.plans.write([
      resolveOperation(`plans/release/runs/${id}`, textOf(writePlanRun(this.compile(steps, rest)))),
    ]);
  }

  async pass(forMs: number, until = (): boolean => false): Promise<void> {
    for (let passedMs = 0; passedMs < forMs && !until(); passedMs += 50) {
      this.#observe();
      if (!this.isQueueDelayed) for (const store of this.queue.splice(0)) store();
      const writes = [...this.#answer(), ...this.serve()];
      if (writes.length > 0) this.plans.agent.write(writes);
      this.plans.nodes.work();
      await this.plans.servers.time.run(50);
    }
    this.#observe();
  }

  /** What `futurestore reruns` shows to a viewer who may list only the keys that `mayList` accepts. */
  async report(node: string, mayList = (_key: string): boolean => true): Promise<NodeReport | undefined> {
    const { nodes } = await reportReruns(this.context(mayList), []);
    return nodes.find((one) => one.node === node);
  }

  context(mayList = (_key: string): boolean => true): OperationContext {
    const matching = (text: string): readonly Future[] => {
      const parsed = parsePattern(text);
      const found = [...this.futures.values()].filter(
        ({ key }) => parsed.ok && matches(parsed.pattern, key) && mayList(key),
      );
      return found.sort((one, other) => (one.key < other.key ? -1 : 1));
    };
    const client = {
      clock: () => Promise.resolve(this.nowMs),
      get: (key: string) => Promise.resolve(this.futures.get(key)),
      list: (pattern: string) => Promise.resolve({ futures: matching(pattern), next: undefined }),
      waits: () => Promise.resolve({ awaits: [], silent: [], next: undefined }),
      batch: (operations: readonly Operation[]) => Promise.resolve(this.plans.agent.write(operations)),
    } as unknown as OperationContext['client'];
    return { client, timeoutMs: 1000, source: planTexts({}), now: () => 0, notify: () => undefined };
  }

  #members(): ReadonlyMap<string, number> {
    const members = new Map<string, number>();
    for (const [node, { exports }] of this.catalogs)
      if (exports !== undefined && !this.inactive.has(node)) members.set(node, exports);
    return members;
  }

  #observe(): void {
    if (this.#nodesAgent !== this.plans.agent) {
      this.#nodesAgent = this.plans.agent;
      this.#read = 0;
      this.#observer = this.plans.servers.agent(this.plans.servers.leader ?? 1);
      this.#observer.send({ kind: 'subscribe', patterns: ['**'], start: { kind: 'present_state' } });
    }
    const pushes = this.#observer?.pushes ?? [];
    for (const { change } of pushes.slice(this.#read).flatMap(({ changes }) => changes))
      if (change.kind === 'deleted') this.futures.delete(change.key);
      else this.futures.set(change.key, change.future);
    this.#read = pushes.length;
  }

  #answer(): readonly Operation[] {
    const question = this.valueOf('reruns/questions/Member') as { afterMs: number } | undefined;
    if (question === undefined) return [];
    const members = this.#members();
    const before = new Map(this.#sources.map(({ name, digest }) => [name, digest]));
    const changed = [...new Set([...members.keys(), ...before.keys()])].filter(
      (name) => (members.get(name) ?? 0) !== (before.get(name) ?? 0),
    );
    const isRequested = this.#answeredAtMs < question.afterMs;
    if (!isRequested && (changed.length === 0 || this.isServiceSlow)) return [];
    const asOfMs = Math.max(this.nowMs + 1, question.afterMs, this.#answeredAtMs + 1);
    const atMs = this.#answeredAtMs < 0 ? 0 : asOfMs;
    this.#answeredAtMs = asOfMs;
    this.#sources = [
      ...changed.map((name) => ({
        name,
        digest: members.get(name) ?? 0,
        previous: before.get(name) ?? 0,
        atMs,
      })),
      ...this.#sources.filter(({ name }) => !changed.includes(name)),
    ];
    return [
      record('reruns/answers/nodes', { activeCount: 20, inactive: [...this.inactive] }),
      record('reruns/answers/Member', { asOfMs, isCollection: true, sources: this.#sources }),
    ];
  }

  /** An order whose step is named `hang` never finishes. */
  #carryOut(node: string, order: string): ReturnType<PlanCluster['nodes']['behave']> {
    const step = order.replace(/\.\d+$/, '');
    if (step === 'hang') return 'works';
    // The nodes see an order until its result has come back.
    const open =
      [...this.plans.nodes.futures.keys()].findLast(
        (key) => key.startsWith(`nodes/${node}/orders/`) && key.endsWith(`/${order}`),
      ) ?? '';
    if (this.#begun.has(open)) return undefined;
    this.#begun.add(open);
    this.ordered.push(`${node}/${step}`);
    const isAgent = textOf(this.plans.nodes.futures.get(open)?.value).includes('"kind":"agent"');
    const outcome = isAgent ? this.run(node) : 'changed';
    return { outcome, runs: [], ...(outcome === 'failed' && { cause: 'a resource failed' }) };
  }
}
