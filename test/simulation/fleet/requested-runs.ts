/**
 * A publisher who keeps replacing and withdrawing a plan, and a requester who has only its `start` rule. The requester starts, cancels
 * and resumes runs, often gives up early, and repeats each request with its idempotency key. `RequestChecks` judges what the servers write.
 */
import { FuturestoreError, resolveOperation } from '../../../src/client/index.ts';
import type { OperationContext } from '../../../src/orchestration/operations/context.ts';
import { OrchestrationError } from '../../../src/orchestration/operations/errors.ts';
import { sendRequest } from '../../../src/orchestration/operations/publications/request.ts';
import { nodeRecordKey, planResultKey, writePublication } from '../../../src/orchestration/plans/index.ts';
import type { PlanRequest } from '../../../src/orchestration/plans/index.ts';
import { publicationKey } from '../../../src/protocol/keys/index.ts';
import { publishedPlanName as plan, requesterNumber } from '../agent-policies.ts';
import { hold, pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';

const check = 'requests';
const meanPublishMs = [100, 1000];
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
  readonly #random: Random;
  readonly #publisher: Program;
  readonly #requester: Program;
  #quiet = false;
  #isOver = false;
  #count = 0;

  constructor(world: ProgramWorld) {
    this.#world = world;
    this.#random = world.random('plans/requests');
    const options = { random: this.#random, sessionGraceMs: 60_000 };
    this.#publisher = startProgram(world, 'publisher', 0, options);
    this.#requester = startProgram(world, 'developer', requesterNumber, options);
  }

  start(nodes: readonly string[]): void {
    const both = Promise.all([this.#publish(nodes), this.#request()]);
    const all = both.then(() => (this.#isOver = true));
    hold(this.#world, check, all);
  }

  rest(): void {
    this.#quiet = true;
  }

  get unrest(): string | undefined {
    return this.#isOver ? undefined : 'a request has no answer, or its run has not ended';
  }

  async #publish(names: readonly string[]): Promise<void> {
    const { time } = this.#world;
    const { client, life } = this.#publisher;
    const random = this.#random;
    const meanMs = random.pick(meanPublishMs);
    for (const node of names) await surely(time, life, () => client.await(nodeRecordKey(node)));
    while (!this.#quiet) {
      const nodes = random.shuffled(names).slice(0, random.whole(1, names.length));
      const files = { [plan]: { file: `${plan}.yaml`, text } };
      const publication = { plan, files, tasks: {}, fixed: {}, nodes, publishedAtMs: Math.ceil(time.nowMs) };
      const operation = resolveOperation(publicationKey(plan), writePublication(publication), {
        supersede: true,
      });
      await surely(time, life, () => client.batch([operation]));
      await pause(time, life, random.exponential(meanMs));
      if (random.chance(0.15)) await surely(time, life, () => client.delete(publicationKey(plan)));
    }
  }

  async #request(): Promise<void> {
    const { time } = this.#world;
    const { client, life } = this.#requester;
    const random = this.#random;
    const runs: string[] = [];
    while (!this.#quiet) {
      await pause(time, life, random.exponential(meanPauseMs));
      const run = await this.#send({ kind: 'start', parameters: { ticket: this.#count }, noop: false });
      if (run === undefined) continue;
      runs.push(run);
      if (random.chance(0.7)) await this.#send({ kind: 'cancel', run });
      await surely(time, life, () => client.await(planResultKey(plan, run), { timeoutMs: patientMs }));
      const resumed = random.chance(0.5) ? await this.#send({ kind: 'resume', run }) : undefined;
      if (resumed !== undefined) runs.push(resumed);
    }
    for (const run of runs)
      await surely(time, life, () => client.await(planResultKey(plan, run), { timeoutMs: patientMs }));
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
      // Only the wait for the answer is cut short, so that the request is taken back while the leader is deciding.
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
