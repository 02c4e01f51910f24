/**
 * Provokes each brake of reruns, in a random order. While a brake applies, a harmless change follows, and the leader or the PuppetDB
 * service may be replaced. Once its cause is gone, all nodes must become up to date without help.
 */
import type { ProgramWorld } from '../programs.ts';
import type { FleetNode } from './node.ts';
import { badValue, check, exportedType, type PlayedPuppet } from './played-puppet.ts';

const loopRunsMax = 3;
const settings = {
  concurrency: 10,
  failures_max: 100,
  loop_runs_max: loopRunsMax,
  wait_for_success: [exportedType],
};
/** How long a harmless change may wait for a node that is slowed down. */
const slowedMsMax = 5 * 60_000;
/** Enough of them that the nodes themselves are a minority. */
const producers = Array.from({ length: 6 }, (_, at) => `web-${at + 1}`);
const [producer = ''] = producers;

export class RerunDrills {
  readonly #world: ProgramWorld;
  readonly #nodes: readonly FleetNode[];
  readonly #puppet: PlayedPuppet;
  readonly #replaceLeader: () => void;
  readonly #half: number;
  /** By node: why it must not be rerun now. */
  readonly #forbidden = new Map<string, string>();
  #version = 100;

  constructor(
    world: ProgramWorld,
    nodes: readonly FleetNode[],
    puppet: PlayedPuppet,
    replaceLeader: () => void,
  ) {
    this.#world = world;
    this.#nodes = nodes;
    this.#puppet = puppet;
    this.#replaceLeader = replaceLeader;
    this.#half = Math.max(1, Math.floor(nodes.length / 2));
  }

  async run(): Promise<void> {
    const puppet = this.#puppet;
    puppet.onRerun = (node) => {
      const why = this.#forbidden.get(node);
      if (why !== undefined) this.#fail(`${node} was rerun ${why}`);
    };
    await puppet.turnOn(settings);
    for (const name of producers) puppet.export(name, '1');
    await this.#expectArrival('new members');
    const drills = [
      () => this.#stages(),
      () => this.#trial(),
      () => this.#unsuccessfulProducer(),
      () => this.#massLoss(),
      () => this.#inactiveNode(),
      () => this.#badExport(),
      () => this.#loop(),
      // Its five minutes take as long to simulate as all other drills together.
      ...(puppet.random.chance(0.25) ? [() => this.#endlessChanges()] : []),
    ];
    while (drills.length > 0) {
      const [drill] = drills.splice(puppet.random.whole(0, drills.length - 1), 1);
      // This ends the row of reruns, which would otherwise slow the nodes down.
      await puppet.resume();
      await puppet.pause(1000);
      await drill?.();
      this.#world.operations.add('drill of reruns');
    }
  }

  async #stages(): Promise<void> {
    const puppet = this.#puppet;
    const { onRerun, rerunNodes, rerunning } = puppet;
    const first = rerunNodes.length;
    puppet.onRerun = () => {
      const finished = rerunNodes.length - first - rerunning.size;
      if (rerunning.size > Math.min(this.#half, finished + 1))
        this.#fail(
          `${[...rerunning].join(', ')} run one change together, after ${finished} have finished it`,
        );
    };
    await this.#changeHarmlessly();
    await this.#expectArrival('a value');
    puppet.onRerun = onRerun;
  }

  async #trial(): Promise<void> {
    const puppet = this.#puppet;
    const trial = puppet.random.pick([{ noop: true }, { environment: 'feature' }]);
    await this.#expectHold('after a trial', 'trial', () => puppet.export(producer, 'trial', trial));
    puppet.export(producer, puppet.random.pick(['trial', this.#newValue()]));
    await this.#expectArrival('the run after a trial');
  }

  async #unsuccessfulProducer(): Promise<void> {
    const { puppetDb } = this.#puppet;
    const value = this.#newValue();
    await this.#expectHold('before its producer has succeeded', 'producer', () =>
      puppetDb.storeCatalog(producer, { [exportedType]: value }, this.#puppet.nowMs),
    );
    await this.#expectHold('after its producer has failed', 'producer_failed', () =>
      puppetDb.storeReport(producer, this.#puppet.nowMs, { failed: true }),
    );
    this.#puppet.export(producer, value);
    await this.#expectArrival('a repaired producer');
  }

  async #massLoss(): Promise<void> {
    const puppet = this.#puppet;
    const { puppetDb } = puppet;
    const exporters = puppetDb.rows(['from', 'resources']).map(({ certname }) => String(certname));
    const isEmptied = puppet.random.chance(0.5);
    const lost = isEmptied
      ? exporters
      : exporters.filter((name) => !this.#nodes.some((node) => node.name === name));
    await this.#expectHold('without most of its producers', 'mass_loss', () => {
      if (isEmptied) puppetDb.empty();
      else for (const name of lost) puppetDb.expire(name);
    });
    await this.#expectHold('while its producers came back', 'mass_loss', () => {
      for (const name of lost.slice(3)) puppet.export(name, '1');
    });
    for (const name of lost.slice(0, 3)) puppet.export(name, '1');
    await this.#expectArrival('the return of all producers');
  }

  async #inactiveNode(): Promise<void> {
    const puppet = this.#puppet;
    const retired = puppet.random.pick(this.#nodes);
    this.#forbidden.set(retired.name, 'although it is deactivated');
    puppet.puppetDb.deactivate(retired.name);
    await this.#expectArrival('a deactivation');
    await this.#disturb();
    await this.#expectArrival('a value beside a deactivated node');
    puppet.runRegularly(retired);
    this.#forbidden.clear();
    await this.#expectArrival('a reactivation');
  }

  async #badExport(): Promise<void> {
    const puppet = this.#puppet;
    puppet.export(producer, badValue);
    await puppet.settled();
    await this.#disturb();
    await puppet.settled();
    const broken = this.#nodes.filter(({ name }) => puppet.isBroken(name));
    if (broken.length === 0 || broken.length > this.#half)
      this.#fail(`a bad export has broken ${broken.length} of ${this.#nodes.length} nodes`);
    puppet.export(producer, this.#newValue());
    await this.#expectArrival('the fix of a bad export');
  }

  async #loop(): Promise<void> {
    const puppet = this.#puppet;
    const first = puppet.rerunNodes.length;
    puppet.exportsTime = true;
    await this.#changeHarmlessly();
    const reports = await puppet.settled('slowed');
    for (const { name } of this.#nodes) {
      const count = puppet.rerunNodes.slice(first).filter((node) => node === name).length;
      if (count > 6 * loopRunsMax) this.#fail(`a loop has cost ${name} ${count} reruns`);
    }
    if (this.#nodes.length === 2 && !reports.some(({ code }) => code === 'loop'))
      this.#fail('two nodes that keep changing each other are not reported as a loop');
    puppet.exportsTime = false;
    for (const node of this.#nodes) puppet.runRegularly(node);
    await puppet.resume();
    await this.#expectArrival('the end of a loop');
  }

  /** No rerun causes these changes, so they are no loop. With `loop_runs_max` at 1, the seventh finds the nodes slowed down. */
  async #endlessChanges(): Promise<void> {
    const puppet = this.#puppet;
    await puppet.turnOn({ ...settings, loop_runs_max: 1 });
    for (let count = 0; count < 6; count += 1) {
      await this.#changeHarmlessly();
      await this.#expectArrival('one of many changes');
    }
    const startMs = puppet.nowMs;
    await this.#changeHarmlessly();
    for (const { node, code } of await puppet.settled('slowed'))
      if (code !== 'slowed') this.#fail(`${node} is ${code} after six reruns in a row, and not slowed`);
    await this.#expectArrival('a change for slowed nodes');
    if (puppet.nowMs > startMs + slowedMsMax)
      this.#fail(`a change has taken ${puppet.nowMs - startMs} ms to reach slowed nodes`);
    await puppet.turnOn(settings);
  }

  /** After `provoke`, no node may be rerun, and each must say why. */
  async #expectHold(why: string, expectedCode: string, provoke: () => void): Promise<void> {
    for (const { name } of this.#nodes) this.#forbidden.set(name, why);
    provoke();
    await this.#puppet.settled('producer');
    await this.#disturb();
    for (const { node, code, detail } of await this.#puppet.settled('producer'))
      if (code !== expectedCode) this.#fail(`${node} is ${code} (${detail}) ${why}, and not ${expectedCode}`);
    this.#forbidden.clear();
  }

  async #expectArrival(what: string): Promise<void> {
    for (const { node, code, detail } of await this.#puppet.settled())
      if (!this.#forbidden.has(node) && !this.#puppet.isUpToDate(node))
        this.#fail(`${what} has not reached ${node}: ${code}, ${detail}`);
  }

  /** Neither a restart nor another change may release a brake. */
  async #disturb(): Promise<void> {
    const puppet = this.#puppet;
    if (puppet.random.chance(0.5)) puppet.restartService();
    if (puppet.random.chance(0.5)) {
      this.#replaceLeader();
      await puppet.settled('producer');
    }
    await this.#changeHarmlessly();
  }

  #changeHarmlessly(): Promise<void> {
    return this.#puppet.setValue((this.#version += 1));
  }

  #newValue(): string {
    return String((this.#version += 1));
  }

  #fail(problem: string): void {
    this.#world.fail(check, problem);
  }
}
