/**
 * A publisher who keeps replacing and withdrawing a plan, and a requester who has only its `start` rule. The requester starts, cancels
 * and resumes runs, often gives up early, and repeats each request with its idempotency key. `RequestChecks` judges what the servers write.
 */
import { FuturestoreError } from '../../../src/client/index.ts';
import { OrchestrationError, sendRequest } from '../../../src/orchestration/operations/index.ts';
import type { OperationContext } from '../../../src/orchestration/operations/index.ts';
import {
  nodeRecordKey,
  planRunKey,
  resultKeyOfRun,
  publicationKey,
  requestKey,
} from '../../../src/protocol/keys/index.ts';
import { writePlanRequest, writePublication } from '../../../src/orchestration/plans/records/index.ts';
import type { PlanRequest } from '../../../src/orchestration/plans/model/index.ts';
import { agentRealm, nameOf, publishedPlanName as plan, requesterNumber } from '../agent-policies.ts';
import { hold, pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';

const check = 'requests';
const meanPublishMs = 1000;
const meanPauseMs = 200;
const patientMs = 5000;

const text = `
parameters: { ticket: { type: Integer } }
steps:
  - { name: first, command: install $ticket, targets: '*', timeout: 20s, begin_within: 10s }
  - { name: second, agent: true, targets: '*', timeout: 20s, begin_within: 10s }
`;

export class RequestedRuns {
  readonly #world: ProgramWorld;
  readonly #nodes: readonly string[];
  readonly #random: Random;
  readonly #publisher: Program;
  readonly #requester: Program;
  #quiet = false;
  #isOver = false;
  #count = 0;

  constructor(world: ProgramWorld, nodes: readonly string[]) {
    this.#nodes = nodes;
    this.#world = world;
    this.#random = world.random('plans/requests');
    const options = { random: this.#random, sessionGraceMs: 60_000 };
    this.#publisher = startProgram(world, 'publisher', 0, options);
    this.#requester = startProgram(world, 'developer', requesterNumber, options);
  }

  start(): void {
    const both = Promise.all([this.#publish(), this.#request()]);
    const all = both.then(() => (this.#isOver = true));
    hold(this.#world, check, all);
  }

  rest(): void {
    this.#quiet = true;
  }

  get unrest(): string | undefined {
    return this.#isOver ? undefined : 'a request has no answer, or its run has not ended';
  }

  async #publish(): Promise<void> {
    const { time } = this.#world;
    const { client, life } = this.#publisher;
    const random = this.#random;
    for (const node of this.#nodes) await surely(time, life, () => client.await(nodeRecordKey(node)));
    while (!this.#quiet) {
      await this.#replace();
      await pause(time, life, random.exponential(meanPublishMs));
      if (random.chance(0.15)) await surely(time, life, () => client.delete(publicationKey(plan)));
    }
  }

  async #replace(): Promise<void> {
    const { time } = this.#world;
    const { client, life } = this.#publisher;
    const nodes = this.#random.shuffled(this.#nodes).slice(0, this.#random.whole(1, this.#nodes.length));
    const files = { [plan]: { file: `${plan}.yaml`, text } };
    const publication = { plan, files, tasks: {}, fixed: {}, nodes, publishedAtMs: Math.ceil(time.nowMs) };
    const value = writePublication(publication);
    await surely(time, life, () => client.resolve(publicationKey(plan), value, { supersede: true }));
  }

  async #request(): Promise<void> {
    const { time } = this.#world;
    const { client, life } = this.#requester;
    const random = this.#random;
    const runs: string[] = [];
    const ended = (key: string): Promise<unknown> =>
      surely(time, life, () => client.await(resultKeyOfRun(key), { timeoutMs: patientMs }));
    while (!this.#quiet) {
      await pause(time, life, random.exponential(meanPauseMs));
      const start = { kind: 'start', parameters: { ticket: this.#count }, noop: false } as const;
      if (random.chance(0.3)) await this.#race(start);
      const run = await this.#send(start);
      if (run === undefined) continue;
      runs.push(run);
      if (random.chance(0.7)) await this.#send({ kind: 'cancel', run });
      await ended(planRunKey(plan, run));
      if (random.chance(0.5)) await this.#send({ kind: 'resume', run: random.pick(runs.slice(-3)) });
    }
    const all = await surely(time, life, () => client.list(planRunKey(plan, '*'), { limit: 1000 }));
    for (const { key } of all?.futures ?? []) await ended(key);
  }

  /** While the leader decides about a request, it is taken back, or its plan is replaced. */
  async #race(request: PlanRequest): Promise<void> {
    const { time, plan: scenario } = this.#world;
    const { client, life, agent } = this.#requester;
    const key = requestKey({
      plan,
      realm: agentRealm,
      name: nameOf(agent),
      id: `raced-${(this.#count += 1)}`,
    });
    const written = surely(time, life, () =>
      client.resolve(key, writePlanRequest(request), { ifAbsent: true }),
    );
    await pause(time, life, this.#random.exponential(this.#random.pick([2, 6]) * scenario.network.latencyMs));
    await (this.#random.chance(0.5) ? this.#replace() : surely(time, life, () => client.delete(key)));
    await written;
  }

  /** Returns the run, or undefined after a refusal. */
  async #send(request: PlanRequest): Promise<string | undefined> {
    const { operations, fail } = this.#world;
    const key = `request ${(this.#count += 1)}`;
    const run = await this.#answerTo(request, key);
    operations.add(run === undefined ? 'refused request' : `request to ${request.kind}`);
    if (run === undefined || this.#random.chance(0.5)) return run;
    const again = await this.#answerTo(request, key);
    if (again !== run) fail(check, `${key} was answered with ${run}, and then with ${again}`);
    return run;
  }

  async #answerTo(request: PlanRequest, key: string): Promise<string | undefined> {
    const { time, plan: scenario } = this.#world;
    const { client, life } = this.#requester;
    const hastyMs = 1 + Math.ceil(this.#random.exponential(6 * scenario.network.latencyMs));
    for (let timeoutMs = this.#random.pick([hastyMs, patientMs]); ; timeoutMs = patientMs) {
      // Only the wait for the answer is cut short.
      const hasty = {
        get state() {
          return client.state;
        },
        get: client.get.bind(client),
        batch: client.batch.bind(client),
        clock: client.clock.bind(client),
        await: (keys: { anyOf: string[][] }, options: object) =>
          client.await(keys, { ...options, timeoutMs }),
      };
      const context = {
        client: hasty,
        timeoutMs: patientMs,
        notify: () => undefined,
      } as unknown as OperationContext;
      try {
        return (await sendRequest(context, plan, request, key)).run;
      } catch (error) {
        if (!(error instanceof FuturestoreError)) throw error;
        const reason = error instanceof OrchestrationError ? error.reason : 'unanswered';
        if (reason === 'key_reused' || reason === 'not_permitted') throw error;
        if (reason !== 'unanswered') return undefined;
        await pause(time, life, 100);
      }
    }
  }
}
