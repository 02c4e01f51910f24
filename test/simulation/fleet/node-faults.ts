/** Faults of nodes. Some wait for a moment that is over within a round trip, such as a relay's claim of an order. */
import type { Machine } from '../machine.ts';
import type { NodeFault } from '../plan.ts';
import type { ProgramWorld } from '../programs.ts';
import type { Counts } from '../statistics.ts';
import { emptyDisk } from './node-disk.ts';
import type { FleetNode } from './node.ts';

export interface NodeFaultWorld extends ProgramWorld {
  readonly faults: Counts;
  readonly leader: () => Machine | undefined;
}

interface Ambush {
  readonly fault: NodeFault;
  /** How many more of its moments it lets pass. */
  skips: number;
}

export class NodeFaults {
  readonly #world: NodeFaultWorld;
  readonly #nodes: readonly FleetNode[];
  #ambushes: Ambush[] = [];
  /** Each ends one of the present faults. */
  readonly #endings = new Set<() => void>();
  #isHealed = false;

  constructor(world: NodeFaultWorld, nodes: readonly FleetNode[]) {
    this.#world = world;
    this.#nodes = nodes;
    for (const node of nodes) node.onOrderRecord = () => this.#passes('record', node);
  }

  schedule(faults: readonly NodeFault[]): void {
    const { time } = this.#world;
    for (const fault of faults)
      time.at(fault.atMs, time.world, 'input', () => {
        if (fault.moment === undefined) this.#begin(fault);
        else this.#ambushes.push({ fault, skips: fault.moment.skips });
      });
  }

  /** The servers have just heard that the node takes an order. It has no answer yet. */
  claimed(name: string): void {
    const node = this.#nodes.find((one) => one.name === name);
    if (node !== undefined) this.#passes('claim', node);
  }

  /** The servers have just heard that the node asks for a turn. */
  requested(name: string): void {
    const node = this.#nodes.find((one) => one.name === name);
    if (node !== undefined) this.#passes('request', node);
  }

  heal(): void {
    this.#isHealed = true;
    for (const end of this.#endings) end();
    this.#endings.clear();
    for (const node of this.#nodes) node.heal();
  }

  #passes(moment: 'record' | 'claim' | 'request', node: FleetNode): void {
    const { time } = this.#world;
    this.#ambushes = this.#ambushes.filter((ambush) => {
      const { fault } = ambush;
      if (fault.moment?.of !== moment || this.#nodes[fault.node] !== node) return true;
      ambush.skips -= 1;
      if (ambush.skips >= 0) return true;
      time.after(fault.moment.delayMs, time.world, 'input', () => this.#begin(fault));
      return false;
    });
  }

  #begin(fault: NodeFault): void {
    const { time, trace, faults } = this.#world;
    const node = this.#nodes[fault.node];
    if (this.#isHealed || node === undefined) return;
    trace.say(`FAULT of ${node.name} ${JSON.stringify(fault)}`);
    const happens = this.#happens(fault, node);
    faults.add(`nodes: ${fault.kind}${happens ? '' : ': not possible'}`);
    if (fault.kind !== 'elect')
      node.troubledUntilMs = Math.max(node.troubledUntilMs, time.nowMs + fault.forMs);
  }

  /** Crashes the leader, and starts it again after this time. Returns whether there was one. */
  replaceLeader(downMs: number): boolean {
    const leader = this.#world.leader();
    leader?.crash({ silent: false, keepSome: true });
    leader?.startLater(downMs);
    return leader !== undefined;
  }

  #happens({ kind, forMs }: NodeFault, node: FleetNode): boolean {
    switch (kind) {
      case 'kill_relay':
        return node.killRelay(forMs);
      case 'stop_relay':
        return node.stopRelay(forMs);
      case 'power_off':
        return node.powerOff(forMs);
      case 'kill_work':
        return node.runners.killAll();
      case 'cut':
        this.#cut(node, forMs);
        return true;
      case 'fill_disk':
        node.disk.isFull = true;
        this.#until(forMs, () => (node.disk.isFull = false));
        return true;
      case 'lose_directory':
        node.replaceDirectory(emptyDisk);
        return true;
      case 'copy_directory': {
        const copy = node.disk.copy();
        this.#until(forMs, () => node.replaceDirectory(copy));
        return true;
      }
      case 'elect':
        return this.replaceLeader(Math.min(forMs, 2000));
      default:
        return kind satisfies never;
    }
  }

  #cut({ agent }: FleetNode, forMs: number): void {
    const { network, endpoints } = this.#world;
    const places = endpoints.map((_, at) => at + 1);
    for (const place of places) network.block(agent, place);
    this.#until(forMs, () => {
      for (const place of places) network.unblock(agent, place);
    });
  }

  #until(forMs: number, end: () => void): void {
    const { time } = this.#world;
    this.#endings.add(end);
    time.after(forMs, time.world, 'input', () => {
      if (this.#endings.delete(end)) end();
    });
  }
}
