/** A fleet that checks what its agents receive. Parameters and results are plain data, for use across processes. */
import { expectationOf, splitKeys } from './expectation.ts';
import type { Expectation } from './expectation.ts';
import { prepareFleet, type FleetOptions } from './fleet.ts';
import type { FleetAgent } from './fleet-agent.ts';
import { askForForeign } from './foreign.ts';
import type { ForeignReport } from './foreign.ts';
import { LibraryAgent } from './library-agent.ts';
import { LightAgent } from './light-agent.ts';
import { planSleepers, usesLibrary } from './plan.ts';
import type { PolicyDocument } from './policy-model.ts';
import { RoundJudge } from './round-judge.ts';
import type { Expected, RoundReport, Verdict } from './round-judge.ts';

export interface FleetProgress {
  readonly agents: number;
  /** Of each server, by its place. */
  readonly servedBy: readonly number[];
  readonly served: number;
  readonly shutOut: number;
  /** Have got, in this round, all that they were to get by the policies at its beginning. */
  readonly complete: number;
}

const problemsMax = 20;
const nothing: Expectation = { pushed: new Set(), answered: new Set() };
const probedEvery = 10;

export class CheckedFleet {
  static readonly url = import.meta.url;
  readonly #options: FleetOptions;
  readonly #agents: FleetAgent[] = [];
  readonly #expected = new Map<FleetAgent, Expected>();
  #first: PolicyDocument | undefined;
  #keys: readonly string[] = [];
  #started = 0;
  #agentsInAll = 0;

  constructor(options: FleetOptions) {
    this.#options = options;
  }

  /** Makes the agents and their certificates. `agentsInAll` counts those of the other processes too. */
  async prepare(agentsInAll: number): Promise<void> {
    this.#agentsInAll = agentsInAll;
    for (const member of await prepareFleet(this.#options))
      this.#agents.push(
        usesLibrary(member.plan) ? new LibraryAgent(member, this.#options.endpoints) : new LightAgent(member),
      );
  }

  /** What is to be received of these keys by this policy. */
  async expect(document: PolicyDocument, keys: readonly string[]): Promise<void> {
    this.#first = document;
    this.#keys = keys;
    const split = splitKeys(keys);
    for (const agent of this.#agents) {
      const before = expectationOf(document, agent.plan, split);
      this.#expected.set(agent, { before, after: before });
      // Thousands of agents and keys take seconds, and connections want to be served meanwhile.
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** In the middle of this round the policies are going to become these. */
  async narrow(document: PolicyDocument): Promise<void> {
    const split = splitKeys(this.#keys);
    for (const agent of this.#agents) {
      const expected = this.#expected.get(agent);
      if (expected !== undefined) expected.after = expectationOf(document, agent.plan, split);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  async beginRound(round: number): Promise<void> {
    for (const agent of this.#agents) agent.beginRound(round);
  }

  /** Lets so many of them connect that this share has been started; gives how many these are. */
  async start(share: number): Promise<number> {
    const end = Math.round(this.#agents.length * share);
    for (const agent of this.#agents.slice(this.#started, end)) agent.start();
    this.#started = end;
    return end;
  }

  async progress(): Promise<FleetProgress> {
    const servedBy = this.#options.endpoints.map(() => 0);
    let served = 0;
    let shutOut = 0;
    let complete = 0;
    for (const agent of this.#agents) {
      if (agent.shutOut) shutOut += 1;
      if (agent.servedAtMs !== undefined) {
        served += 1;
        if (agent.server !== undefined) servedBy[agent.server] = (servedBy[agent.server] ?? 0) + 1;
      }
      const { before } = this.#expected.get(agent) ?? { before: nothing };
      const { pushed, answered } = agent.record;
      if (pushed.size >= before.pushed.size && answered.size >= before.answered.size) complete += 1;
    }
    return { agents: this.#agents.length, servedBy, served, shutOut, complete };
  }

  /** When those who came back since then were served again, by the machine's clock; sorted. */
  async servedSince(sinceMs: number): Promise<readonly number[]> {
    return this.#agents
      .map(({ servedAtMs }) => servedAtMs ?? -Infinity)
      .filter((atMs) => atMs > sinceMs)
      .sort((a, b) => a - b);
  }

  async askForForeign(): Promise<ForeignReport> {
    const document = this.#first;
    if (document === undefined) throw new Error('the policies are not known yet');
    let asked = 0;
    const problems: string[] = [];
    for (const agent of this.#agents) {
      if (!(agent instanceof LightAgent) || agent.plan.index % probedEvery !== 0) continue;
      const report = await askForForeign(agent, document, this.#agentsInAll);
      asked += report.asked;
      problems.push(...report.problems);
    }
    return { asked, problems: problems.slice(0, problemsMax) };
  }

  async sleep(): Promise<void> {
    for (const agent of this.#sleepers()) agent.sleep();
  }

  async wake(): Promise<void> {
    for (const agent of this.#sleepers()) agent.wake();
  }

  #sleepers(): LightAgent[] {
    const planned = new Set(planSleepers(this.#agentsInAll).map(({ index }) => index));
    return this.#agents.filter(
      (agent): agent is LightAgent => agent instanceof LightAgent && planned.has(agent.plan.index),
    );
  }

  async verify(report: RoundReport): Promise<Verdict> {
    const judge = new RoundJudge(report, new Set(this.#sleepers()));
    for (const agent of this.#agents) {
      const expected = this.#expected.get(agent);
      if (expected !== undefined) judge.look(agent, expected);
    }
    return {
      cells: this.#agents.length * report.published.size,
      received: judge.received,
      withheld: judge.withheld,
      receivedAsleep: judge.receivedAsleep,
      closedAfterMs: judge.closedAfterMs.sort((a, b) => a - b),
      problems: judge.problems.slice(0, problemsMax),
    };
  }

  async close(): Promise<void> {
    for (const agent of this.#agents) agent.stop();
  }
}
