/**
 * Automatic reruns under faults and random changes. Once both stop, every node must be up to date or be reported with a reason. A last
 * change must then reach all nodes.
 */
import { hold, type ProgramWorld } from '../programs.ts';
import type { FleetNode } from './node.ts';
import { PlansAndReruns } from './plans-and-reruns.ts';
import { check, PlayedPuppet } from './played-puppet.ts';
import { RerunDrills } from './rerun-drills.ts';

const meanChangeMs = 2500;
const lookEachMs = 500;

export class PuppetSite {
  readonly puppet: PlayedPuppet;
  readonly #world: ProgramWorld;
  readonly #nodes: readonly FleetNode[];
  readonly #plans: PlansAndReruns;
  readonly #areOtherPlansRunning: () => boolean;
  #isBusy = true;

  constructor(world: ProgramWorld, nodes: readonly FleetNode[], areOtherPlansRunning: () => boolean) {
    this.#world = world;
    this.#nodes = nodes;
    this.#areOtherPlansRunning = areOtherPlansRunning;
    this.puppet = new PlayedPuppet(world, nodes);
    this.#plans = new PlansAndReruns(world, nodes, this.puppet);
    this.#start(this.#operate());
  }

  /** What it is waiting for. */
  get unrest(): string | undefined {
    return this.#isBusy ? (this.puppet.unsettled ?? 'reruns have not settled') : undefined;
  }

  rest(): void {
    this.puppet.isFlaky = false;
  }

  /** For a healthy cluster on which nothing else runs. */
  drill(replaceLeader: () => void): void {
    const drills = new RerunDrills(this.#world, this.#nodes, this.puppet, replaceLeader);
    this.#start(drills.run().then(() => this.#plans.drill(replaceLeader)));
  }

  #start(work: Promise<void>): void {
    this.#isBusy = true;
    const finish = async (): Promise<void> => {
      await work;
      await this.puppet.turnOff();
      this.#isBusy = false;
    };
    hold(this.#world, check, finish());
  }

  async #operate(): Promise<void> {
    const { puppet } = this;
    // A node that is slowed down would outlast the time to settle.
    await puppet.turnOn({ concurrency: puppet.random.whole(1, 2), loop_runs_max: 100 });
    const waits = this.#plans.waitUnderFaults();
    while (puppet.isFlaky) {
      await puppet.pause(puppet.random.exponential(meanChangeMs));
      await this.#change();
    }
    puppet.puppetDb.isDown = false;
    await waits;
    for (const { node, code } of await puppet.settled())
      if (code === 'current' && !puppet.isUpToDate(node))
        this.#world.fail(check, `${node} is out of date, but is reported as current`);
    await this.#proveLastChange();
  }

  async #change(): Promise<void> {
    const { puppet } = this;
    const { random, puppetDb } = puppet;
    const producer = `plain-${random.whole(1, 5)}`;
    puppetDb.isDown = random.chance(0.1);
    if (random.chance(0.1)) puppet.restartService();
    if (random.chance(0.4))
      puppet.export(producer, String(random.whole(1, 2)), { noop: random.chance(0.05) });
    else if (random.chance(0.2)) puppetDb.deactivate(producer);
    if (random.chance(0.3)) await puppet.setValue(random.whole(1, 3));
    else if (random.chance(0.15)) await puppet.setValue(undefined);
    for (const node of this.#nodes)
      if (random.chance(puppet.hasReported(node.name) ? 0.05 : 0.7)) puppet.runRegularly(node);
  }

  /** Regular runs end every hold. Without faults, no reason is then acceptable, and no node runs more often than the change requires. */
  async #proveLastChange(): Promise<void> {
    const { puppet } = this;
    const { fail } = this.#world;
    // A plan that fails after these regular runs would hold its nodes again.
    while (this.#areOtherPlansRunning()) await puppet.pause(lookEachMs);
    // A plan's end can release a rerun, and Puppet's lock allows no regular run beside it.
    await puppet.settled();
    for (const node of this.#nodes) puppet.runRegularly(node);
    await puppet.settled();
    const before = puppet.rerunCount;
    if (puppet.hasValue && puppet.random.chance(0.5)) await puppet.setValue(undefined);
    else puppet.export('last', '1');
    for (const { node, code, detail } of await puppet.settled())
      if (!puppet.isUpToDate(node))
        fail(check, `the last change has not reached ${node}: ${code}, ${detail}`);
    if (puppet.rerunCount - before > this.#nodes.length)
      fail(check, `one change has caused ${puppet.rerunCount - before} reruns`);
  }
}
