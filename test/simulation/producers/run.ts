/**
 * A run for producers: one outage after the other, each with known times. Just before it, one producer dies, and another loses its connection
 * and keeps trying. Most outages last longer than their grace period.
 */
import assert from 'node:assert/strict';
import type { Machine } from '../machine.ts';
import { pause, surely } from '../programs.ts';
import type { Random } from '../random.ts';
import type { World } from '../world.ts';
import type { Outage } from './plan.ts';
import { producerRules, Producers, type Producer } from './producers.ts';

const graceMs = 8000;
/** Longer than the time between two handovers or restarts, so that it never ends if each of them renews it. */
const longGraceMs = 30_000;
/** From the loss of its connection until an outage begins, and until the servers notice that. */
const awayMs = 3000;
const electionMs = 3000;
const handoverMs = 1200;
/** A queue for handshakes counts as an outage for this much longer. */
const queueMs = 5000;

class Outages {
  readonly #world: World;
  readonly #producers: Producers;
  readonly #random: Random;

  constructor(world: World, producers: Producers) {
    this.#world = world;
    this.#producers = producers;
    this.#random = world.programs.random('producers/outages');
  }

  async play(outage: Outage): Promise<void> {
    const { agentNetwork, machines, trace, faultCounts } = this.#world;
    const producers = this.#producers;
    const isRepeated = outage === 'handovers' || outage === 'rolling restarts';
    const dying = producers.start('dying', isRepeated ? longGraceMs : graceMs);
    const living = producers.start('living', graceMs);
    while (!dying.isDeclared || !living.isDeclared) await this.#sleep(100);
    trace.say(`FAULT ${outage}`);
    faultCounts.add(`producers: ${outage}`);
    let isReported = false;
    const reported = producers.watch(producers.kill(dying)).then(() => (isReported = true));
    for (const { id } of machines) agentNetwork.block(living.program.agent, id);
    agentNetwork.reset((agent) => agent === living.program.agent);
    await this.#sleep(300);
    await this.#strike(outage, living, () => isReported);
    agentNetwork.unblockAll();
    await reported;
    // By its next answer, it has either resumed its session or learned of the loss.
    await surely(this.#world.time, living.program.life, () => living.program.client.get(living.key));
    await producers.watch({ kind: 'producer', key: living.key, graceMs, awayMs });
    await living.program.client.close();
    // The next outage must not profit from the pause after this one.
    await this.#sleep(graceMs);
  }

  async #strike(outage: Outage, living: Producer, isReported: () => boolean): Promise<void> {
    const { agentNetwork, machines, peers, time } = this.#world;
    const beginMs = time.nowMs;
    const forMs = this.#random.whole(graceMs, 5 * graceMs);
    const record = (fromMs: number, afterMs: number): void =>
      this.#producers.recordOutage(outage, fromMs, time.nowMs + afterMs);
    switch (outage) {
      case 'all gateways overloaded':
      case 'one gateway overloaded': {
        // The living producer can reach only the overloaded servers.
        const busy = outage === 'one gateway overloaded' ? [this.#follower()] : machines;
        const endings = busy.map(({ id }) => agentNetwork.overload(id));
        for (const { id } of busy) agentNetwork.unblock(living.program.agent, id);
        await this.#sleep(forMs);
        for (const end of endings) end();
        return record(beginMs, queueMs);
      }
      case 'no majority':
        for (const from of machines) for (const to of machines) peers.block(from.id, to.id);
        await this.#sleep(forMs);
        peers.unblockAll();
        return record(beginMs, electionMs);
      case 'all disks hung':
        for (const { disk } of machines) disk.hungUntilMs = beginMs + graceMs + forMs;
        // Servers notice a hung disk only when they write.
        this.#producers.startWrite();
        await this.#sleep(graceMs + forMs);
        return record(beginMs, electionMs);
      case 'all servers down':
        for (const machine of machines) machine.crash({ silent: false, keepSome: true });
        agentNetwork.unblockAll();
        await this.#sleep(forMs);
        for (const machine of machines) machine.start();
        // Grace periods start again within 30 s. Half of that follows from the outage's length.
        return record(beginMs, electionMs + 15_000);
      case 'handovers':
      case 'rolling restarts':
        agentNetwork.unblockAll();
        while (!isReported()) {
          await this.#sleep(10_000);
          const fromMs = time.nowMs;
          await this.#replaceLeader(outage === 'rolling restarts');
          record(fromMs, handoverMs);
        }
        return;
      default:
        outage satisfies never;
    }
  }

  async #replaceLeader(restarts: boolean): Promise<void> {
    const { machines, leader, operator } = this.#world;
    const machine = machines.find(({ id }) => id === leader);
    assert(machine !== undefined, 'there is a leader between two handovers');
    if (!restarts)
      operator.begin(
        { atMs: 0, kind: 'transfer_leader', target: 'follower', anyone: true },
        this.#follower(),
      );
    else await new Promise<void>((stopped) => machine.stop(0, stopped)).then(() => machine.start());
  }

  #follower(): Machine {
    const { machines, leader } = this.#world;
    return this.#random.pick(machines.filter(({ id }) => id !== leader));
  }

  #sleep(ms: number): Promise<void> {
    const { time } = this.#world;
    return pause(time, time.world, ms);
  }
}

export const runProducers = (world: World, plan: readonly Outage[]): void => {
  const producers = new Producers(world);
  const outages = new Outages(world, producers);
  const playAll = async (): Promise<void> => {
    for (const outage of plan) await outages.play(outage);
  };
  if (!producers.runUntilDone(playAll())) return;
  world.checkHistory({ earlySlackMs: 100, lateSlackMs: Infinity, deliveryMs: Infinity }, producerRules);
};

/** In a run with random faults, all of which may be outages. Call the result after them: it waits until the producer is reported. */
export const startDyingProducer = (world: World, diesAtMs: number): (() => boolean) => {
  const producers = new Producers(world);
  const producer = producers.start('dying', 3000);
  let record: ReturnType<Producers['kill']>;
  world.time.at(diesAtMs, world.time.world, 'input', () => (record = producers.kill(producer)));
  return () => {
    producers.recordOutage('random faults', 0, Math.max(world.time.nowMs, 30_000));
    // A connection that had died unnoticed is closed after 45 s of silence, which is checked every 15 s.
    return producers.runUntilDone(producers.watch(record && { ...record, slownessMs: 60_000 }));
  };
};
