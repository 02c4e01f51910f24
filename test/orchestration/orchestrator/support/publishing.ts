/** People who call the real operations on servers in memory, under policies that are applied to the cluster. */
import { expect } from 'vitest';
import { planTexts } from '../../../../src/orchestration/operations/index.ts';
import type {
  Notice,
  OperationContext,
  StoreClient,
} from '../../../../src/orchestration/operations/index.ts';
import type { RunLimits } from '../../../../src/orchestration/orchestrator/run-limits.ts';
import { nodeRecordKey, parsePlanKey } from '../../../../src/protocol/keys/index.ts';
import { readPlanRun, writeNodeRecord } from '../../../../src/orchestration/plans/records/index.ts';
import type { PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import { FuturestoreError } from '../../../../src/protocol/index.ts';
import type { AnswerBody, Future, RequestBody } from '../../../../src/protocol/index.ts';
import {
  canonicalJson,
  compilePolicies,
  encodeAuthor,
  ownPolicies,
} from '../../../../src/protocol/scopes/index.ts';
import type { Policies, PolicyDocument, Principal } from '../../../../src/protocol/scopes/index.ts';
import { refusalOf } from '../../../../src/store/gateway/access/authorise.ts';
import { resolveOperation } from '../../../store/server/support/server-cluster.ts';
import type { Agent, AgentRequest } from '../../../store/server/support/server-cluster.ts';
import { openPolicies, PlanCluster, textOf } from './plan-cluster.ts';

/** `test` (the nodes), `admin` and `root` may do everything. `dev` and `eve` may start `deploy`, and `olga` may write below `plans/`. */
export const requesterPolicies: PolicyDocument = {
  realms: openPolicies.realms,
  policies: {
    ...openPolicies.policies,
    deployers: [{ start: 'deploy' }],
    records: [{ allow: ['*'], on: ['plans/**', 'nodes/web1/**'] }],
    schedules: [{ allow: ['*'], on: 'schedules/**' }],
  },
  bindings: [
    ...['test', 'admin', 'root'].map((principal) => ({ realm: 'agents', principal, policies: ['all'] })),
    { realm: 'agents', principal: 'dev', policies: ['deployers'] },
    { realm: 'agents', principal: 'eve', policies: ['deployers', 'schedules'] },
    { realm: 'agents', principal: 'olga', policies: ['records'] },
  ],
};

export const nodeNames = ['db1', 'web1', 'web2'];
const timeoutMs = 10_000;

export class PublishingCluster {
  readonly plans: PlanCluster;
  readonly notices: Notice[] = [];
  #policies: Policies = compilePolicies(requesterPolicies);

  private constructor(plans: PlanCluster) {
    this.plans = plans;
  }

  static async begin({
    servers = 1,
    limits = {},
    policies = requesterPolicies,
  }: {
    servers?: number;
    limits?: Partial<RunLimits>;
    policies?: PolicyDocument;
  } = {}): Promise<PublishingCluster> {
    const cluster = new PublishingCluster(await PlanCluster.begin({ servers, limits }));
    await cluster.apply(policies);
    for (const node of nodeNames) await cluster.setNode(node, node.replace(/\d/, ''));
    return cluster;
  }

  async apply(document: PolicyDocument): Promise<void> {
    await this.change({ kind: 'acl_apply', document: Buffer.from(canonicalJson(document)) });
    this.#policies = compilePolicies(document);
  }

  async change(request: AgentRequest): Promise<void> {
    const { servers, agent } = this.plans;
    expect(await servers.answer(agent, agent.send(request))).toMatchObject({ kind: 'access_changed' });
  }

  setNode(node: string, role: string): Promise<void> {
    const takes = ['apply', 'agent', 'command', 'task', 'script'] as const;
    const record = writeNodeRecord({ version: '1', takes, knows: takes, variables: { role }, start: '1' });
    return this.plans.write([resolveOperation(nodeRecordKey(node), textOf(record), { supersede: true })]);
  }

  /** Lets time pass and the nodes work until the operation has ended. */
  async act<Result>(operation: Promise<Result>): Promise<Result> {
    const state = { isOver: false };
    const end = (): void => void (state.isOver = true);
    operation.then(end, end);
    await this.plans.until('the operation has ended', () => state.isOver, 6 * timeoutMs);
    this.plans.nodes.work();
    return operation;
  }

  /** The runs in the store, oldest first. */
  get runs(): readonly (PlanRun & { readonly id: string; readonly future: Future })[] {
    return [...this.plans.nodes.futures.values()].flatMap((future) => {
      const part = parsePlanKey(future.key);
      const read = part?.kind === 'run' ? readPlanRun(future.value ?? new Uint8Array()) : undefined;
      return read?.ok === true ? [{ ...read.value, id: part?.run ?? '', future }] : [];
    });
  }

  /** `texts`: the plans that this person has. */
  as(name: string, texts: Readonly<Record<string, string>> = {}): OperationContext {
    return {
      client: this.#client({ realm: 'agents', name }),
      timeoutMs,
      source: planTexts(texts),
      now: () => this.plans.servers.time.nowMs,
      notify: (notice) => void this.notices.push(notice),
    };
  }

  /** Each request has a connection of its own, and is checked as by a gateway. */
  #send(principal: Principal, body: RequestBody): { readonly agent: Agent; readonly request: number } {
    const refusal = refusalOf(body, this.#policies.scopeFor(principal), `agents:${principal.name}`);
    if (refusal !== undefined) throw new FuturestoreError(refusal.failure.code, refusal.failure.message);
    const { servers } = this.plans;
    const agent = servers.agent(servers.running.at(-1) ?? 1);
    agent.subject = { principal, credential: principal };
    agent.author = encodeAuthor({ ...principal, attributes: { claims: {}, extensions: {} } });
    if (body.kind !== 'write') return { agent, request: agent.send(body as AgentRequest) };
    agent.open();
    return { agent, request: agent.write(body.operations) };
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.plans.servers.time.after(2, resolve));
  }

  async #ask<Kind extends AnswerBody['kind']>(
    principal: Principal,
    body: RequestBody,
    _kind: Kind,
  ): Promise<Extract<AnswerBody, { kind: Kind }>> {
    const { time } = this.plans.servers;
    const { agent, request } = this.#send(principal, body);
    for (const endMs = time.nowMs + timeoutMs; time.nowMs < endMs; await this.#pause()) {
      const answer = agent.answer(request);
      if (answer?.kind === 'failed') throw new FuturestoreError(answer.failure.code, answer.failure.message);
      if (answer !== undefined) return answer as Extract<AnswerBody, { kind: Kind }>;
    }
    throw new FuturestoreError('TIMED_OUT', `no answer to ${body.kind}`);
  }

  #client(principal: Principal): StoreClient {
    const send = (body: RequestBody) => this.#send(principal, body);
    const pause = (): Promise<void> => this.#pause();
    return {
      state: { kind: 'connected', server: { serverName: 'one', principal: `agents:${principal.name}` } },
      get: async (key) => (await this.#ask(principal, { kind: 'get', key, stale: false }, 'got')).future,
      list: async (pattern, { after = '', limit = 100, values = false }) => {
        const body = { kind: 'list', pattern, after, limit, values, stale: false } as const;
        const { futures, next } = await this.#ask(principal, body, 'listed');
        return { futures, next };
      },
      await: ({ anyOf }, { leastGeneration = 0 }) =>
        this.#ask(principal, { kind: 'await', alternatives: anyOf, leastGeneration }, 'awaited'),
      batch: async (operations) => {
        const body = { kind: 'write', operations, sequence: 1, answeredBelow: 1 } as const;
        return (await this.#ask(principal, body, 'written')).result;
      },
      clock: async () => (await this.#ask(principal, { kind: 'clock' }, 'clock')).clusterTimeMs,
      access: async () => (await this.#ask(principal, { kind: 'acl_get' }, 'access')).access,
      rights: () => {
        const own = ownPolicies(principal, this.#policies.scopeFor(principal));
        return Promise.resolve({ document: Buffer.from(canonicalJson(own)) });
      },
      waits: () => Promise.reject(new Error('no test asks for waits')),
      async *subscribe(patterns, { signal }) {
        const { agent } = send({ kind: 'subscribe', patterns, start: { kind: 'present_state' } });
        for (; !signal.aborted; await pause())
          for (const { changes, caughtUp } of agent.pushes.splice(0)) {
            yield* changes.map(({ change }) => change);
            if (caughtUp) yield { kind: 'caught_up' };
          }
      },
    };
  }
}
