/**
 * What the agents do during one fault. A publisher on a healthy server resolves numbered ticks, and a marker for each phase. Each agent
 * records when it has completed a phase, and when its last stall ended.
 */
import { setMaxListeners } from 'node:events';
import { errorMessage } from '../../src/lib/values/index.ts';
import { resolveTo } from '../../src/protocol/index.ts';
import { sleep } from '../../test/support/process-cluster.ts';
import type { Connection } from './site.ts';

/** Before the fault, right after it, before it is healed, and afterwards. */
const phases = ['before', 'fault', 'held', 'healed'] as const;
type Phase = (typeof phases)[number];

/** Writers and readers also subscribe. The other two send no request after the start. */
export type Habit = 'writes' | 'reads' | 'awaits' | 'subscribes';

export interface Agent extends Connection {
  readonly habit: Habit;
  readonly completedAtMs: Map<Phase, number>;
  /** The keys that its subscription has delivered. */
  readonly seen: Set<string>;
  stalledUntilMs: number;
}

/** A fault can take effect late, so a request or delivery that takes this long also counts as an interruption. */
const stallMs = 1000;
const requestEachMs = 500;
const rereadMs = 20;
/** An agent that waits this long counts as never served. It exceeds the default session grace. */
const timeoutMs = 90_000;

const waitUntil = async (holds: () => boolean): Promise<void> => {
  const endMs = performance.now() + timeoutMs;
  while (!holds() && performance.now() < endMs) await sleep(25);
};

export class Load {
  readonly agents: Agent[] = [];
  readonly violations: string[] = [];
  /** A key segment that no other load uses. */
  readonly #id: string;
  readonly #publisher: Agent;
  readonly #sentAtMs = new Map<string, number>();
  readonly #acknowledged: string[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #closed = new AbortController();
  #isFinishing = false;

  constructor(id: string, publisher: Connection) {
    this.#id = id;
    setMaxListeners(0, this.#closed.signal);
    const agent = this.#agent(publisher, 'writes');
    this.#publisher = agent;
    void this.#guard(agent, this.#subscribe(agent, `nodes/*/out/${id}/*`));
    this.#repeat(agent, (count) => this.#write(agent, this.#shared(count)));
  }

  #agent(connection: Connection, habit: Habit): Agent {
    return { ...connection, habit, completedAtMs: new Map(), seen: new Set(), stalledUntilMs: 0 };
  }

  #shared(name: string | number): string {
    return `shared/${this.#id}/${name}`;
  }

  #own(agent: Agent, name: string | number): string {
    return `nodes/${agent.name}/out/${this.#id}/${agent.habit}-${name}`;
  }

  #guard(agent: Agent, work: Promise<void>): Promise<void> {
    return work.catch((error: unknown) => {
      if (!this.#closed.signal.aborted)
        this.violations.push(`${agent.name} (${agent.habit}): ${errorMessage(error)}`);
    });
  }

  /** Every agent is a producer: it keeps a future pending that is tied to its session. */
  async add(connection: Connection, habit: Habit): Promise<Agent> {
    const agent = this.#agent(connection, habit);
    const key = this.#own(agent, 'pending');
    await agent.client.batch([{ kind: 'declare', key, preconditions: {}, renew: false, tied: true }], {
      timeoutMs,
    });
    this.agents.push(agent);
    if (habit === 'awaits') for (const phase of phases) void this.#guard(agent, this.#await(agent, phase));
    else void this.#guard(agent, this.#subscribe(agent, this.#shared('*')));
    if (habit === 'writes') this.#repeat(agent, (count) => this.#write(agent, this.#own(agent, count)));
    if (habit === 'reads') this.#repeat(agent, () => this.#read(agent, key));
    return agent;
  }

  #repeat(agent: Agent, request: (count: number) => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      await sleep(Math.random() * requestEachMs);
      for (let count = 0; !this.#isFinishing; count += 1) {
        await request(count);
        await sleep(requestEachMs);
      }
    };
    this.#loops.push(this.#guard(agent, loop()));
  }

  #noteStall(agent: Agent, sinceMs = Infinity): void {
    if (performance.now() - sinceMs > stallMs) agent.stalledUntilMs = performance.now();
  }

  async #write(agent: Agent, key: string): Promise<void> {
    this.#sentAtMs.set(key, performance.now());
    await agent.client.batch([resolveTo(key, Buffer.from(key), { contentType: 'text/plain' })], {
      timeoutMs,
    });
    this.#acknowledged.push(key);
    this.#noteStall(agent, this.#sentAtMs.get(key));
  }

  async #read(agent: Agent, key: string): Promise<boolean> {
    const sinceMs = performance.now();
    const mustExist = this.#acknowledged.includes(key);
    const future = await agent.client.get(key, { timeoutMs });
    if (mustExist && future === undefined) throw new Error(`a read missed ${key}`);
    this.#noteStall(agent, sinceMs);
    return future !== undefined;
  }

  async #await(agent: Agent, phase: Phase): Promise<void> {
    const key = this.#shared(phase);
    await agent.client.await({ anyOf: [[key]] }, { signal: this.#closed.signal });
    this.#noteStall(agent, this.#sentAtMs.get(key));
    agent.completedAtMs.set(phase, performance.now());
  }

  async #subscribe(agent: Agent, pattern: string): Promise<void> {
    for await (const event of agent.client.subscribe([pattern], {
      from: 'present',
      signal: this.#closed.signal,
    })) {
      if (event.kind === 'reset') throw new Error('its subscription was reset');
      if (event.kind !== 'future' || event.future.state === 'pending') continue;
      const { key, future } = event;
      if (future.state !== 'resolved') {
        this.violations.push(`a living producer was reported as lost: ${key} is ${future.state}`);
        continue;
      }
      if (agent.seen.has(key)) throw new Error(`it received ${key} twice`);
      agent.seen.add(key);
      this.#noteStall(agent, this.#sentAtMs.get(key));
      const phase = phases.find((name) => key === this.#shared(name));
      if (agent.habit === 'subscribes' && phase !== undefined)
        agent.completedAtMs.set(phase, performance.now());
    }
  }

  async #request(agent: Agent, phase: Phase): Promise<void> {
    if (agent.habit === 'writes') await this.#write(agent, this.#own(agent, phase));
    else while (!(await this.#read(agent, this.#shared(phase)))) await sleep(rereadMs);
    agent.completedAtMs.set(phase, performance.now());
  }

  /** Publishes the phase's marker. Waits until each writer has written, and each other agent has the marker. */
  async serveAll(phase: Phase): Promise<void> {
    void this.#guard(this.#publisher, this.#write(this.#publisher, this.#shared(phase)));
    for (const agent of this.agents)
      if (agent.habit === 'writes' || agent.habit === 'reads')
        void this.#guard(agent, this.#request(agent, phase));
    const unserved = (): readonly Agent[] =>
      this.agents.filter(({ completedAtMs }) => !completedAtMs.has(phase));
    await waitUntil(() => unserved().length === 0);
    for (const { name, habit } of unserved())
      this.violations.push(`${name} (${habit}) was not served in the phase "${phase}"`);
  }

  /** Resolves the pending futures, and checks that every acknowledged write has reached its subscribers. */
  async finish(): Promise<void> {
    this.#isFinishing = true;
    await Promise.all(this.#loops);
    await Promise.all(this.agents.map((agent) => this.#guard(agent, this.#resolvePending(agent))));
    const subscribers = this.agents.filter(({ habit }) => habit !== 'awaits');
    const missed = (): readonly string[] =>
      this.#acknowledged.flatMap((key) =>
        (key.startsWith('shared/') ? subscribers : [this.#publisher])
          .filter(({ seen }) => !seen.has(key))
          .map(({ name }) => `${name} missed ${key}`),
      );
    await waitUntil(() => missed().length === 0);
    this.violations.push(...missed());
  }

  async #resolvePending(agent: Agent): Promise<void> {
    const key = this.#own(agent, 'pending');
    const future = await agent.client.get(key, { timeoutMs });
    if (future?.state !== 'pending') throw new Error(`its future ${key} is ${future?.state ?? 'gone'}`);
    await this.#write(agent, key);
  }

  close(): void {
    this.#isFinishing = true;
    this.#closed.abort();
  }
}
