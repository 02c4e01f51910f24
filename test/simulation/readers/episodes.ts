/** The faults of a run for the readers. Each one aims at a moment or a duration that random faults rarely meet. */
import assert from 'node:assert/strict';
import type { HistoryFault } from '../../history/index.ts';
import type { FleetNode } from '../fleet/node.ts';
import { restoredClusterId, saveSnapshot } from '../fleet/restore.ts';
import type { Machine } from '../machine.ts';
import { pause, surely, type Program } from '../programs.ts';
import type { Random } from '../random.ts';
import type { World } from '../world.ts';
import type { Episode } from './plan.ts';

export interface Cast {
  readonly node: FleetNode;
  readonly operator: Program;
  readonly distant: Program;
  readonly claimants: readonly Program[];
  readonly claimedKey: string;
}

const outages: ReadonlySet<Episode> = new Set<Episode>([
  'outage',
  'lost claim answer',
  'lonely restart',
  'leader crash',
]);

export class Episodes {
  readonly #world: World;
  readonly #cast: Cast;
  readonly #random: Random;

  constructor(world: World, cast: Cast, random: Random) {
    this.#world = world;
    this.#cast = cast;
    this.#random = random;
  }

  async play(name: Episode): Promise<void> {
    const { time, trace, history, faultCounts } = this.#world;
    const beginMs = time.nowMs;
    trace.say(`FAULT ${name}`);
    faultCounts.add(`readers: ${name}`);
    const plays: Record<Episode, () => Promise<void>> = {
      'rolling restart': () => this.#rollingRestart(),
      'relay restart': () => this.#relayRestart(),
      outage: () =>
        this.#cutOff([this.#cast.node.agent, this.#cast.distant.agent], this.#random.whole(8000, 14_000)),
      'lost claim answer': () => this.#loseClaimAnswer(),
      'lonely restart': () => this.#lonelyRestart(),
      'leader crash': () => this.#leaderCrash(),
      restore: () => this.#restore(),
    };
    await plays[name]();
    trace.say(`HEAL ${name}`);
    const fault: HistoryFault = {
      kind: 'fault',
      name,
      beginMs,
      endMs: time.nowMs,
      isOutage: outages.has(name),
    };
    history.push(fault);
  }

  #sleep(ms: number): Promise<void> {
    const { time } = this.#world;
    return pause(time, time.world, ms);
  }

  async #until(holds: () => boolean, everyMs = 50): Promise<void> {
    while (!holds()) await this.#sleep(everyMs);
  }

  async #start(machine: Machine): Promise<void> {
    machine.start();
    const { index } = this.#world.state;
    await this.#until(() => (machine.process?.server.status().appliedIndex ?? 0) > index);
  }

  async #rollingRestart(): Promise<void> {
    for (const machine of this.#random.shuffled(this.#world.machines)) {
      await new Promise<void>((stopped) => {
        assert(machine.stop(1000, stopped), 'all servers run between two episodes');
      });
      await this.#sleep(this.#random.whole(100, 600));
      await this.#start(machine);
    }
  }

  async #relayRestart(): Promise<void> {
    const { node } = this.#cast;
    const downMs = this.#random.whole(500, 3000);
    if (this.#random.chance(0.5)) node.killRelay(downMs);
    else node.stopRelay(downMs);
    await this.#sleep(downMs);
  }

  async #cutOff(agents: readonly number[], forMs: number): Promise<void> {
    const { agentNetwork, machines } = this.#world;
    for (const agent of agents) for (const { id } of machines) agentNetwork.block(agent, id);
    agentNetwork.reset((agent) => agents.includes(agent));
    await this.#sleep(forMs);
    agentNetwork.unblockAll();
  }

  /** The holder's write is applied, but the answer arrives only after the claim has expired. */
  async #loseClaimAnswer(): Promise<void> {
    const { state, time } = this.#world;
    const { node, claimants, claimedKey } = this.#cast;
    const before = state.revision;
    const holder = (): string | undefined => {
      const change = state.latest.get(claimedKey);
      const isNew =
        change?.kind === 'future' && change.revision > before && change.future.state === 'resolved';
      return isNew ? change.future.producer : undefined;
    };
    await this.#until(() => holder() !== undefined, 1);
    const claimant = claimants.find(({ agent }) => holder()?.endsWith(`-${agent}`));
    const forMs = this.#random.whole(2500, 4000);
    if (claimant === undefined || this.#random.chance(0.7))
      return this.#cutOff([claimant?.agent ?? node.agent], forMs);
    time.stop(claimant.life);
    await this.#sleep(forMs);
    time.resume(claimant.life, false);
  }

  /** A follower is down while values expire, and returns without reaching its peers. */
  async #lonelyRestart(): Promise<void> {
    const { machines, peers, leader } = this.#world;
    const lonely = this.#random.pick(machines.filter(({ id }) => id !== leader));
    lonely.crash({ silent: false, keepSome: true });
    for (const { id } of machines.filter((other) => other !== lonely)) {
      peers.block(id, lonely.id);
      peers.block(lonely.id, id);
    }
    await this.#sleep(4000);
    lonely.start();
    await this.#sleep(4000);
    peers.unblockAll();
    await this.#start(lonely);
  }

  async #leaderCrash(): Promise<void> {
    const { machines, leader } = this.#world;
    const machine = machines.find(({ id }) => id === leader) ?? this.#random.pick(machines);
    machine.crash({ silent: this.#random.chance(0.5), keepSome: true });
    await this.#sleep(this.#random.whole(500, 3000));
    await this.#start(machine);
  }

  async #restore(): Promise<void> {
    const world = this.#world;
    const { time } = world;
    const { client, life } = this.#cast.operator;
    // The snapshot is to have a claim that outlives it.
    const lastTurn = (): string | undefined =>
      world.history.findLast(
        (record) =>
          (record.kind === 'claim' || record.kind === 'release') &&
          record.key === `${this.#cast.claimedKey}-endless`,
      )?.kind;
    await this.#until(() => lastTurn() === 'claim', 100);
    const saveMs = time.nowMs;
    const parts = await surely(time, life, () => saveSnapshot(client));
    const revision = parts?.[0]?.revision;
    assert(parts !== undefined && revision !== undefined, 'a snapshot has a part');
    // Long enough for every program to have seen something that the restore loses.
    await this.#sleep(this.#random.whole(4000, 7000));
    const lostMs = time.nowMs;
    this.#cast.node.restored();
    world.restore(parts);
    await surely(time, life, () => client.get('restored'));
    world.history.push({
      kind: 'restore',
      saveMs,
      revision,
      lostMs,
      startMs: lostMs + 1,
      endMs: time.nowMs,
      clusterId: restoredClusterId,
    });
    await this.#sleep(4000);
  }
}
