/** Servers with their orchestrators, an operator who starts runs of plans, and nodes that carry out their orders. */
import { expect } from 'vitest';
import type { RerunSummary } from '../../../../src/orchestration/orchestrator/index.ts';
import type { RunLimits } from '../../../../src/orchestration/orchestrator/run-limits.ts';
import { planResultKey, planRunKey } from '../../../../src/protocol/keys/index.ts';
import { readPlanResult, writePlanRun } from '../../../../src/orchestration/plans/records/index.ts';
import type { PlanResult, PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import type { Operation } from '../../../../src/protocol/index.ts';
import { encodeAuthor, type PolicyDocument } from '../../../../src/protocol/scopes/index.ts';
import { resolveOperation, ServerCluster, type Agent } from '../../../store/server/support/server-cluster.ts';
import { Nodes } from './nodes.ts';
import { orchestrate } from './orchestrate.ts';

/** Everybody may do everything. */
export const openPolicies: PolicyDocument = {
  realms: { agents: { tls: { issuer: 'a CA', identity: 'cn' }, vars: { node: 'cn' } } },
  policies: { all: [{ allow: ['*'], on: '**' }, { allow: ['acl.change'] }] },
  bindings: [{ realm: 'agents', policies: ['all'] }],
};

/** Everybody may start runs. The team `ops` may order all nodes; `bob` may too, but `contractors` are denied web2. */
export const teamPolicies: PolicyDocument = {
  realms: {
    agents: {
      jwt: { issuer: 'idp', audience: 'fs', algorithms: ['ES256'], keys: '{}', identity: 'sub' },
      vars: { team: 'claim:team' },
    },
  },
  policies: {
    ...openPolicies.policies,
    runs: [{ allow: ['*'], on: ['plans/**', 'schedules/**'] }],
    'not-web2': [{ deny: ['*'], on: 'nodes/web2/**' }],
  },
  bindings: [
    { realm: 'agents', policies: ['runs'] },
    { realm: 'agents', principal: 'test', policies: ['all'] },
    { realm: 'agents', principal: 'bob', policies: ['all'] },
    { realm: 'agents', where: { team: 'ops' }, policies: ['all'] },
    { where: { team: 'contractors' }, policies: ['not-web2'] },
  ],
};

export const textOf = (value: Uint8Array = new Uint8Array(0)): string => new TextDecoder().decode(value);

export class PlanCluster {
  readonly servers: ServerCluster;
  readonly logged: string[] = [];
  readonly rerunSummaries: (RerunSummary | undefined)[] = [];
  /** Of the nodes, and of the operator if the test has no other one. */
  agent: Agent;
  nodes: Nodes;

  readonly #policies: PolicyDocument;
  readonly #limits: Partial<RunLimits>;
  readonly #onRerunSummary = (summary: RerunSummary | undefined): void =>
    void this.rerunSummaries.push(summary);

  private constructor(servers: ServerCluster, policies: PolicyDocument, limits: Partial<RunLimits>) {
    this.servers = servers;
    this.#policies = policies;
    this.#limits = limits;
    for (const id of servers.ids)
      orchestrate(servers, id, policies, this.logged, limits, this.#onRerunSummary);
    this.agent = servers.agent(servers.followers[0] ?? 1);
    this.nodes = new Nodes(this.agent);
  }

  /** `policies`: those of the policy files. */
  static async begin({
    servers = 3,
    policies = openPolicies,
    limits = {},
  }: {
    servers?: number;
    policies?: PolicyDocument;
    limits?: Partial<RunLimits>;
  } = {}): Promise<PlanCluster> {
    const cluster = new PlanCluster(await ServerCluster.start({ servers }), policies, limits);
    await cluster.servers.answer(cluster.agent, cluster.agent.open());
    return cluster;
  }

  /** The leader dies, another server leads, and the nodes are connected with it. The dead one comes back. */
  async loseLeader(): Promise<void> {
    const old = this.servers.leader ?? 0;
    this.servers.crash(old);
    await this.#reconnect();
    await this.#restart(old);
  }

  /** All servers are away for this time. */
  async lose(awayMs: number): Promise<void> {
    const { ids, time } = this.servers;
    for (const id of ids) this.servers.crash(id);
    time.dropTimers();
    await time.run(awayMs);
    for (const id of ids) await this.#restart(id);
    await this.#reconnect();
  }

  async #restart(server: number): Promise<void> {
    await this.servers.start(server);
    orchestrate(this.servers, server, this.#policies, this.logged, this.#limits, this.#onRerunSummary);
  }

  async #reconnect(): Promise<void> {
    await this.servers.newLeader();
    const { behave } = this.nodes;
    this.agent = this.servers.agent(this.servers.leader ?? 0);
    await this.servers.answer(this.agent, this.agent.open());
    this.nodes = new Nodes(this.agent);
    this.nodes.behave = behave;
  }

  /** An operator with this name, and with a token that has these claims. */
  async operator(name: string, claims?: Readonly<Record<string, string>>): Promise<Agent> {
    const agent = this.servers.agent(this.servers.leader ?? 1);
    const principal = { realm: 'agents', name };
    agent.subject = { principal, credential: principal };
    if (claims !== undefined)
      agent.author = encodeAuthor({ ...principal, attributes: { claims, extensions: {} } });
    await this.servers.answer(agent, agent.open());
    return agent;
  }

  /** An operator whose certificate is recorded with runs and schedules. */
  async certifiedOperator(name: string, serial: string): Promise<Agent> {
    const agent = await this.operator(name);
    const attributes = { claims: {}, extensions: {}, lists: {} };
    const credential = { certificate: { serial, issuedAtMs: 1000 } };
    agent.author = encodeAuthor({ realm: 'agents', name, attributes, credential });
    return agent;
  }

  async write(operations: readonly Operation[], agent = this.agent): Promise<void> {
    expect(await this.servers.answer(agent, agent.write(operations))).toMatchObject({ kind: 'written' });
  }

  start(run: PlanRun, id = 'r1', agent = this.agent): Promise<void> {
    return this.write([resolveOperation(planRunKey('release', id), textOf(writePlanRun(run)))], agent);
  }

  resultOf(id = 'r1'): PlanResult | undefined {
    const future = this.nodes.futures.get(planResultKey('release', id));
    const read = future?.value === undefined ? undefined : readPlanResult(future.value);
    return read?.ok === true ? read.value : undefined;
  }

  /** Lets the nodes work until this holds. */
  async until(what: string, condition: () => boolean, withinMs = 20_000): Promise<void> {
    const { time } = this.servers;
    const endMs = time.nowMs + withinMs;
    for (; ; await time.run(10)) {
      this.nodes.work();
      if (condition()) return;
      if (time.nowMs > endMs) throw new Error(`not within ${withinMs} ms: ${what}`);
    }
  }

  end(id?: string): Promise<void> {
    return this.until('the run has ended', () => this.resultOf(id) !== undefined);
  }
}
