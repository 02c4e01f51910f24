/**
 * Plans that wait for reruns, or hold them back. One producer changes through a PuppetDB queue that takes seconds. Under faults a wait may
 * fail, but it must never succeed before every node has applied the change. Without faults it must succeed.
 */
import { planOfWork } from '../../../src/orchestration/plans/engine/index.ts';
import { planResultKey } from '../../../src/protocol/keys/index.ts';
import {
  readPlanResult,
  startRunWrite,
  writePlanResult,
} from '../../../src/orchestration/plans/records/index.ts';
import type { Plan, PlanResult } from '../../../src/orchestration/plans/model/index.ts';
import { PuppetDbError, serveQueueChecks } from '../../../src/orchestration/puppetdb/index.ts';
import type { StoredNode } from '../../../src/orchestration/reruns/index.ts';
import { hold, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import type { FleetNode } from './node.ts';
import { check, type PlayedPuppet } from './played-puppet.ts';

const producer = 'awaited';
const planName = 'with-reruns';
const meanQueueMs = 1500;

export class PlansAndReruns {
  readonly #world: ProgramWorld;
  readonly #nodes: readonly string[];
  readonly #puppet: PlayedPuppet;
  readonly #random: Random;
  readonly #program: Program;
  #queueDepth = 0;
  #count = 0;
  #isExporting = false;

  constructor(world: ProgramWorld, nodes: readonly FleetNode[], puppet: PlayedPuppet) {
    this.#world = world;
    this.#nodes = nodes.map(({ name }) => name);
    this.#puppet = puppet;
    this.#random = world.random('plans and reruns');
    this.#program = startProgram(world, 'waiter', 0, { random: this.#random, sessionGraceMs: 60_000 });
  }

  /** Returns once the faults have stopped. */
  waitUnderFaults(): Promise<void> {
    return this.#withQueueService(async () => {
      while (this.#puppet.isFlaky) {
        await this.#puppet.pause(this.#random.exponential(2000));
        await this.#changeAndWait(10_000);
      }
    });
  }

  /** For a healthy cluster whose nodes are up to date. */
  drill(replaceLeader: () => void): Promise<void> {
    return this.#withQueueService(async () => {
      for (const isDisturbed of [false, true]) {
        await this.#puppet.resume();
        const finished = this.#changeAndWait(120_000);
        await this.#puppet.pause(this.#random.exponential(meanQueueMs));
        if (isDisturbed) replaceLeader();
        const { outcome, cause } = await finished;
        if (outcome !== 'ok') this.#world.fail(check, `a wait without faults has failed: ${cause}`);
        await this.#puppet.settled();
      }
      await this.#holdByPlan(replaceLeader);
    });
  }

  async #changeAndWait(timeoutMs: number): Promise<PlanResult> {
    const puppet = this.#puppet;
    const value = this.#isExporting && this.#random.chance(0.3) ? undefined : `arrived-${this.#count}`;
    this.#isExporting = value !== undefined;
    const hasChange = (node: string): boolean =>
      value === undefined ? !puppet.hasCollected(node, producer) : puppet.hasCollected(node, value);
    // The first node has a resource that always fails, which must not fail the wait.
    const consumers = this.#nodes;
    const lacking = new Set(consumers.filter((node) => !hasChange(node)));
    puppet.onReport = (node) => void (hasChange(node) && lacking.delete(node));
    const stored = this.#throughQueue(() =>
      value === undefined ? puppet.puppetDb.deactivate(producer) : puppet.export(producer, value),
    );
    const work = { kind: 'reruns', producers: [producer], consumers } as const;
    const id = await this.#start(planOfWork(planName, work, [], { timeoutMs }));
    const result = await this.#resultOf(id);
    this.#world.operations.add(`wait for reruns: ${result.outcome}`);
    if (result.outcome === 'ok' && lacking.size > 0)
      this.#world.fail(
        check,
        `the wait ${id} has succeeded before ${[...lacking].join(', ')} had the change`,
      );
    await stored;
    return result;
  }

  /** The hold outlasts a new leader and the run's cancellation, and no other node shares it. */
  async #holdByPlan(replaceLeader: () => void): Promise<void> {
    const puppet = this.#puppet;
    const held = this.#random.pick(this.#nodes);
    const expectHeld = async (node: string | undefined, when: string): Promise<void> => {
      for (const { node: name, code, detail } of await puppet.settled())
        if (name === node ? code !== 'plan' : !puppet.isUpToDate(name))
          this.#world.fail(check, `${name} is ${code} (${detail}) ${when}`);
    };
    const gate = planOfWork('gate', { kind: 'approve', text: 'Continue?' }, [], {});
    const agent = planOfWork(planName, { kind: 'agent', tags: [] }, [held], {});
    const steps = [...gate.steps, ...agent.steps.map((step) => ({ ...step, require: ['gate'] }))];
    const id = await this.#start({ ...agent, steps });
    await puppet.setValue(1000 + this.#count);
    await expectHeld(held, `while a plan has a step for ${held}`);
    const cancelled = writePlanResult({ outcome: 'cancelled', steps: [] });
    await this.#surely(() => this.#program.client.resolve(planResultKey(planName, id), cancelled));
    replaceLeader();
    await expectHeld(held, `after a plan has stopped before ${held}`);
    await puppet.resume();
    await expectHeld(undefined, 'after reruns resume');
  }

  async #throughQueue(store: () => void): Promise<void> {
    this.#queueDepth += 1;
    await this.#puppet.pause(this.#random.exponential(meanQueueMs));
    store();
    this.#queueDepth -= 1;
  }

  async #withQueueService(work: () => Promise<void>): Promise<void> {
    const { puppetDb } = this.#puppet;
    const answer = <Answer>(read: () => Answer): Promise<Answer> =>
      puppetDb.isDown
        ? Promise.reject(new PuppetDbError('PuppetDB is not listening'))
        : Promise.resolve(read());
    const storedNode = (name: string): StoredNode =>
      puppetDb.rows(['from', 'nodes', ['and', ['=', 'certname', name], ['=', 'node_state', 'any']]]).length >
      0
        ? { name }
        : { name, isUnknown: true };
    const stop = new AbortController();
    const service = serveQueueChecks(
      {
        client: this.#program.client,
        puppetDb: {
          queueDepth: () => answer(() => this.#queueDepth),
          storedNodes: (names) => answer(() => names.map(storedNode)),
        },
        sleep: async (delayMs, signal) => {
          await this.#puppet.pause(delayMs);
          signal.throwIfAborted();
        },
      },
      stop.signal,
    );
    hold(this.#world, check, service);
    await work();
    stop.abort();
  }

  async #start(plan: Plan): Promise<string> {
    const id = `with-reruns-${(this.#count += 1)}`;
    const write = startRunWrite({ plan, noop: false, skip: [] }, { id, atMs: this.#puppet.nowMs });
    await this.#surely(() => this.#program.client.batch([write]));
    return id;
  }

  async #resultOf(id: string): Promise<PlanResult> {
    for (;;) {
      const future = await this.#surely(() => this.#program.client.get(planResultKey(planName, id)));
      const read = future?.value && readPlanResult(future.value);
      if (read?.ok === true) return read.value;
      await this.#puppet.pause(100);
    }
  }

  #surely<Answer>(ask: () => Promise<Answer>): Promise<Answer | undefined> {
    return surely(this.#world.time, this.#program.life, ask);
  }
}
