/** A run for `lock` and `register`. Each fault strikes while the lock is held, and the programs must recover from it. */
import assert from 'node:assert/strict';
import { textOf } from '../../../src/client/index.ts';
import { saveSnapshot } from '../fleet/restore.ts';
import type { Machine } from '../machine.ts';
import { hold, pause, startProgram, surely, type Program } from '../programs.ts';
import type { Random } from '../random.ts';
import type { World } from '../world.ts';
import { writeInBulk } from './bulk.ts';
import type { LockFault, LocksPlan } from './plan.ts';
import { Workers, type Worker } from './workers.ts';

/** The longest pause between a client's connection attempts, and then an election. */
const reconnectMs = 15_000;
/** From this TTL on, a lock must survive any election. */
const survivingTtlMs = 10_000;

class LockFaults {
  readonly #world: World;
  readonly #ttlMs: number;
  readonly #random: Random;
  readonly #workers: Workers;
  readonly #operator: Program;

  constructor(world: World, plan: LocksPlan) {
    const { programs } = world;
    this.#world = world;
    this.#ttlMs = plan.ttlMs;
    this.#random = programs.random('locks/faults');
    this.#workers = new Workers(world, plan);
    const random = programs.random('locks/operator');
    this.#operator = startProgram(programs, 'operator', 0, { random, sessionGraceMs: 60_000 });
  }

  async playAll(faults: readonly LockFault[]): Promise<void> {
    const { trace, faultCounts } = this.#world;
    for (const number of [1, 1, 2]) this.#workers.start(number);
    await this.#expectRecovery('the start');
    for (const fault of faults) {
      trace.say(`FAULT ${fault}`);
      faultCounts.add(`locks: ${fault}`);
      await this.#play(fault);
      this.#workers.areClinging = false;
      trace.say(`HEAL ${fault}`);
      await this.#expectRecovery(fault);
    }
  }

  async #play(fault: LockFault): Promise<void> {
    const world = this.#world;
    const { time, peers, machines } = world;
    const workers = this.#workers;
    if (fault === 'restore') return this.#restore();
    if (fault === 'flood') return this.#flood();
    const holder = await this.#findHolder();
    const leader = machines.find(({ id }) => id === world.leader) ?? this.#random.pick(machines);
    const forMs = this.#random.whole(this.#ttlMs / 2, 2 * this.#ttlMs);
    switch (fault) {
      case 'election':
        return this.#elect(leader);
      case 'isolated leader':
        for (const { id } of machines.filter((other) => other !== leader)) {
          peers.block(id, leader.id);
          peers.block(leader.id, id);
        }
        await this.#sleep(forMs);
        return peers.unblockAll();
      case 'isolated holder':
        return this.#isolate(holder, forMs);
      case 'lost answers':
        return this.#loseAnswers();
      case 'paused holder':
        time.stop(holder.life);
        await this.#sleep(forMs);
        return time.resume(holder.life, this.#random.chance(0.5));
      case 'killed holder':
        holder.address = undefined;
        holder.life.alive = false;
        return workers.start(holder.number);
      case 'closed holder':
        return this.#close(holder);
      case 'all servers down':
        return this.#restartAll(this.#random.pick([100, forMs, 3 * this.#ttlMs]), 0);
      case 'time jump':
        workers.excuseHolders();
        return this.#restartAll(100, 2 * 3_600_000);
      default:
        fault satisfies never;
    }
  }

  /** In most faults, the holder wants the lock for longer than the fault lasts. */
  async #findHolder(): Promise<Worker> {
    this.#workers.areClinging = this.#random.chance(0.8);
    await this.#sleep(this.#random.whole(0, this.#ttlMs / 2));
    await this.#expect('locks are won', 'nobody holds the lock', () => this.#workers.holder !== undefined);
    return this.#workers.holder ?? assert.fail();
  }

  /** The holder makes more writes at once than its link carries in a TTL. That is no reason to lose anything. */
  async #flood(): Promise<void> {
    const [world, workers] = [this.#world, this.#workers];
    workers.areClinging = true;
    await this.#expect('locks are won', 'nobody holds the lock', () => workers.holder !== undefined);
    const holder = workers.holder ?? assert.fail();
    const registration = () => this.#ask(({ client }) => client.get(`services/${holder.life.name}`));
    const [{ losses }, before] = [workers, await registration()];
    workers.narrowLink(holder);
    await writeInBulk(world, holder, 'data/flood', 1.5 * this.#ttlMs, new AbortController().signal);
    const after = await registration();
    if (workers.losses > losses || after?.state !== 'resolved' || after.generation !== before?.generation)
      world.fail(
        'renewals go first',
        `${holder.life.name} has lost its lock or registration to its own writes`,
      );
  }

  async #elect(leader: Machine): Promise<void> {
    const { losses } = this.#workers;
    leader.crash({ silent: this.#random.chance(0.5), keepSome: true });
    await this.#sleep(this.#ttlMs);
    if (this.#ttlMs >= survivingTtlMs && this.#workers.losses > losses)
      this.#world.fail('locks survive elections', `a lock with a TTL of ${this.#ttlMs} ms was lost`);
    leader.start();
  }

  async #isolate({ agent }: Worker, forMs: number): Promise<void> {
    const { agentNetwork, machines } = this.#world;
    for (const { id } of machines) agentNetwork.block(agent, id);
    if (this.#random.chance(0.5)) agentNetwork.reset((one) => one === agent);
    await this.#sleep(forMs);
    agentNetwork.unblockAll();
  }

  /** A write that wins or renews the lock is applied, and its sender is cut off before it has the answer. */
  async #loseAnswers(): Promise<void> {
    const { state } = this.#world;
    for (let count = 0; count < 2; count += 1) {
      const before = state.revision;
      const writer = (): Worker | undefined => {
        const change = state.latest.get('locks/job');
        if (change?.kind !== 'future' || change.revision <= before) return undefined;
        return this.#workers.all.find(({ agent }) => change.future.producer.endsWith(`-${agent}`));
      };
      await this.#expect('locks are won', 'nobody writes the lock', () => writer() !== undefined, 1);
      await this.#isolate(writer() ?? assert.fail(), this.#random.whole(this.#ttlMs / 4, 1.5 * this.#ttlMs));
      this.#workers.areClinging = false;
    }
  }

  async #close(holder: Worker): Promise<void> {
    const { wins } = this.#workers;
    holder.address = undefined;
    await holder.client.close();
    // After a silent crash of their servers, idle waiters need some seconds to notice it.
    const { machines, agentNetwork, state } = this.#world;
    const served = new Set(machines.flatMap(({ life }) => (life ? [...agentNetwork.agentsOf(life)] : [])));
    const hasWaiter = this.#workers.all.some(
      ({ address, agent, client }) =>
        address !== undefined && served.has(agent) && client.state.kind === 'connected',
    );
    await this.#sleep(1000);
    const isFree = !hasWaiter && state.latest.get('locks/job')?.kind === 'deleted';
    const registered = await this.#ask(({ client }) => client.get(`services/${holder.life.name}`));
    if ((this.#workers.wins === wins && !isFree) || registered !== undefined)
      this.#world.fail('close releases', `${holder.life.name} has left its lock or its registration behind`);
    this.#workers.start(holder.number);
  }

  async #restartAll(downMs: number, clockStepMs: number): Promise<void> {
    const { machines } = this.#world;
    for (const machine of machines) machine.crash({ silent: this.#random.chance(0.5), keepSome: true });
    for (const { clock } of machines) clock.wallOffsetMs += clockStepMs;
    await this.#sleep(downMs);
    for (const machine of machines) machine.start();
  }

  /** The new cluster starts at once, and the holder may not hear of it. */
  async #restore(): Promise<void> {
    const snapshot = await this.#ask(({ client }) => saveSnapshot(client));
    await this.#sleep(this.#random.whole(0, this.#ttlMs));
    const holder = await this.#findHolder();
    this.#world.restore(snapshot, this.#random.pick(this.#world.machines).clock.wallOffsetMs);
    if (this.#random.chance(0.7)) await this.#isolate(holder, this.#ttlMs);
  }

  /** Soon all running programs are connected and registered, no others are, and the lock changes hands. */
  async #expectRecovery(after: string): Promise<void> {
    const workers = this.#workers;
    const running = workers.all.filter(({ address }) => address !== undefined);
    const expected = running.flatMap(({ address }) => address ?? []).toSorted();
    const isRegistered = async (): Promise<boolean> => {
      const { futures } = await this.#ask(({ client }) => client.list('services/*', { values: true }));
      const found = futures.filter(({ state }) => state === 'resolved').map((future) => textOf(future));
      const isConnected = running.every(({ client }) => client.state.kind === 'connected');
      return isConnected && found.toSorted().join() === expected.join();
    };
    await this.#expect(
      'registrations',
      `after ${after}, the registry is not ${expected.join()}`,
      isRegistered,
      500,
    );
    const { wins } = workers;
    await this.#expect('locks are won', `after ${after}, the lock is stuck`, () => workers.wins >= wins + 2);
  }

  async #expect(
    check: string,
    problem: string,
    holds: () => boolean | Promise<boolean>,
    everyMs = 100,
  ): Promise<void> {
    const { time } = this.#world;
    const endMs = time.nowMs + reconnectMs + 3 * this.#ttlMs;
    while (!(await holds())) {
      if (time.nowMs > endMs) this.#world.fail(check, problem);
      await this.#sleep(everyMs);
    }
  }

  async #ask<Answer>(ask: (operator: Program) => Promise<Answer>): Promise<Answer> {
    const operator = this.#operator;
    const answers = await surely(this.#world.time, operator.life, async () => [await ask(operator)] as const);
    return (answers ?? assert.fail('a read has no conditions'))[0];
  }

  #sleep(ms: number): Promise<void> {
    const { time } = this.#world;
    return pause(time, time.world, ms);
  }
}

export const runLocks = (world: World, plan: LocksPlan): void => {
  const run = { isDone: false };
  hold(
    world.programs,
    'locks',
    new LockFaults(world, plan).playAll(plan.faults).then(() => (run.isDone = true)),
  );
  while (!run.isDone && world.runUntil(world.time.nowMs + 200))
    if (world.time.nowMs > 900_000) world.fail('every request ends', 'the run with locks has not finished');
};
