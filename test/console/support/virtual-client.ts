/** The requests of a console's own client, on servers under virtual time. It reconnects after a timeout, and retries nothing. */
import { FuturestoreError, resolveOperation } from '../../../src/client/index.ts';
import { planOfWork } from '../../../src/orchestration/plans/engine/index.ts';
import { planResultKey, planRunKey } from '../../../src/protocol/keys/index.ts';
import { writePlanResult, writePlanRun } from '../../../src/orchestration/plans/records/index.ts';
import type { AnswerBody, Operation } from '../../../src/protocol/index.ts';
import type { Agent, AgentRequest, ServerCluster } from '../../store/server/support/server-cluster.ts';

const timeoutMs = 2000;
let sessions = 0;

export class VirtualClient {
  readonly state = { kind: 'connected', server: { clusterId: 'virtual' } };
  /** Whether the response to a write is lost after the write has been applied. */
  losesResponse: (operations: readonly Operation[]) => boolean = () => false;
  /** Added to the cluster time that this client reads. */
  aheadMs = 0;
  readonly #cluster: ServerCluster;
  readonly #name: string;
  readonly #waiting = new Map<Agent, Map<number, (body: AnswerBody) => void>>();
  #agent: Promise<Agent> | undefined;
  #session: string | undefined;
  #sequence = 0;
  #isFrozen = false;

  constructor(cluster: ServerCluster, name = 'console') {
    this.#cluster = cluster;
    this.#name = name;
  }

  /** The process hangs: its connection stays open, and no request returns. */
  freeze(): void {
    this.#isFrozen = true;
  }

  kill(): void {
    this.freeze();
    for (const agent of this.#waiting.keys()) agent.close();
  }

  #answer(agent: Agent, number: number): Promise<AnswerBody> {
    return new Promise((resolve, reject) => {
      const timer = this.#cluster.time.after(timeoutMs, () => {
        if (this.#isFrozen) return;
        if (this.#waiting.delete(agent)) agent.close();
        if (this.#waiting.size === 0) this.#agent = undefined;
        reject(new FuturestoreError('TIMED_OUT', 'no server has answered'));
      });
      this.#waiting.get(agent)?.set(number, (body) => {
        timer.cancel();
        if (!this.#isFrozen) resolve(body);
      });
    });
  }

  async #connect(): Promise<Agent> {
    const { running, time } = this.#cluster;
    const resume = this.#session !== undefined;
    this.#session ??= `f${(sessions += 1)}`.padEnd(32, 'a');
    const agent = this.#cluster.agent(
      running[Math.floor(time.random() * running.length)] ?? 1,
      this.#session,
    );
    const principal = { realm: 'agents', name: this.#name };
    agent.subject = { principal, credential: principal };
    const waiting = new Map<number, (body: AnswerBody) => void>();
    this.#waiting.set(agent, waiting);
    agent.received = (event) => {
      if (event.kind === 'answer') waiting.get(event.request)?.(event.body);
    };
    if ((await this.#answer(agent, agent.open(resume))).kind === 'session_opened') return agent;
    this.#waiting.delete(agent);
    this.#session = this.#agent = undefined;
    throw new FuturestoreError('UNAVAILABLE', 'the session is lost');
  }

  async #request<Kind extends AnswerBody['kind']>(
    kind: Kind,
    request: (agent: Agent) => AgentRequest,
  ): Promise<Extract<AnswerBody, { readonly kind: Kind }>> {
    if (this.#isFrozen) return new Promise(() => undefined);
    const agent = await (this.#agent ??= this.#connect());
    const body = await this.#answer(agent, agent.send(request(agent)));
    if (body.kind === kind) return body as Extract<AnswerBody, { readonly kind: Kind }>;
    const { code = 'PROTOCOL_ERROR', message = body.kind } = body.kind === 'failed' ? body.failure : {};
    if (code.startsWith('SESSION') && this.#waiting.delete(agent)) this.#session = this.#agent = undefined;
    throw new FuturestoreError(code, message);
  }

  async clock(): Promise<number> {
    return (await this.#request('clock', () => ({ kind: 'clock' }))).clusterTimeMs + this.aheadMs;
  }

  async get(key: string) {
    return (await this.#request('got', () => ({ kind: 'get', key, stale: false }))).future;
  }

  list(
    pattern: string,
    options: { readonly after?: string; readonly limit?: number; readonly values?: boolean },
  ) {
    const { after = '', limit = 1000, values = false } = options;
    return this.#request('listed', () => ({ kind: 'list', pattern, after, limit, values, stale: false }));
  }

  await({ anyOf }: { readonly anyOf: readonly (readonly string[])[] }, { leastGeneration = 0 }) {
    return this.#request('awaited', () => ({ kind: 'await', alternatives: anyOf, leastGeneration }));
  }

  async batch(operations: readonly Operation[]) {
    const { result } = await this.#request('written', ({ session }) => {
      const sequence = (this.#sequence += 1);
      const principal = `agents:${this.#name}`;
      return { kind: 'write', session, principal, sequence, answeredBelow: sequence, operations };
    });
    if (this.losesResponse(operations))
      throw new FuturestoreError('OUTCOME_UNKNOWN', 'the response was lost');
    return result;
  }
}

/** Lets virtual time pass until the promise is settled. */
export const settled = async <Value>({ time }: ServerCluster, promise: Promise<Value>): Promise<Value> => {
  const state = { isSettled: false };
  const mark = (): void => void (state.isSettled = true);
  promise.then(mark, mark);
  for (let rounds = 0; !state.isSettled; rounds += 1) await time.run(rounds % 10 === 0 ? 5 : 0);
  return promise;
};

/** Writes a run together with its failure on web1, as a schedule does that cannot start. */
export const failedRun = (run: string, plan = 'deploy', cause = 'it failed'): readonly Operation[] => {
  const planned = planOfWork(plan, { kind: 'agent', tags: [] }, ['web1', 'web2'], {});
  const step = {
    name: plan,
    outcome: 'failed',
    cause,
    done: ['web2'],
    leftOut: { web1: { outcome: 'failed', cause } },
  } as const;
  return [
    resolveOperation(planRunKey(plan, run), writePlanRun({ plan: planned, noop: false, skip: [] }), {
      ifAbsent: true,
    }),
    resolveOperation(planResultKey(plan, run), writePlanResult({ outcome: 'failed', cause, steps: [step] })),
  ];
};
