/** Carries out the faults that are never healed, and confines them to a minority of the servers. */
import type { Machine } from '../machine.ts';
import { hold } from '../programs.ts';
import type { Random } from '../random.ts';
import type { World } from '../world.ts';
import type { Bounds } from './bounds.ts';
import { fillAndKeepWriting, flood, hoard, returning, upload } from './loads.ts';
import { minorityOf, type Burden, type LastingFault, type ServerFault } from './plan.ts';
import type { Witnesses } from './witnesses.ts';

/** A real link is closed after three rounds of pings without an answer. */
const peerSilenceMs = 6000;

export class LastingFaults {
  readonly minority = new Set<Machine>();
  /** The servers that have a reason not to lead: the minority, both ends of a single link that is cut, and those that start to stutter. */
  readonly disadvantaged = new Set<number>();
  /** The server that has to catch up, and how many snapshots it had installed before. */
  returned: { readonly machine: Machine; readonly installs: number } | undefined;
  readonly #world: World;
  readonly #bounds: Bounds;
  readonly #witnesses: Witnesses;
  readonly #random: Random;

  constructor(world: World, bounds: Bounds, witnesses: Witnesses) {
    this.#world = world;
    this.#bounds = bounds;
    this.#witnesses = witnesses;
    this.#random = world.programs.random('lasting faults');
  }

  /** Ends the random phase. Up to `count` servers keep their faults. */
  healAllBut(count: number): void {
    const { machines, faults, faultCounts, trace } = this.#world;
    const unhealed = this.#random
      .shuffled(machines)
      .map((machine) => ({ machine, kept: this.#presentFaults(machine) }))
      .filter(({ kept }) => kept.size > 0)
      .slice(0, count);
    faults.heal();
    this.#bounds.healed();
    for (const { machine, kept } of unhealed) {
      trace.say(`FAULT server ${machine.id} is not healed: ${[...kept.keys()].join(', ')}`);
      faultCounts.add('lasting: not healed');
      this.#addToMinority(machine, 'unhealed');
      for (const renew of kept.values()) renew();
    }
  }

  /** By name, each with the function that brings it back for good. */
  #presentFaults(machine: Machine): ReadonlyMap<string, () => void> {
    const { peers, time } = this.#world;
    const { id, disk, clock } = machine;
    const { slowness } = disk;
    const { lookTakesMs } = clock;
    const present = new Map<string, () => void>();
    const keep = (kind: 'killed' | 'frozen' | 'disk_hangs'): void =>
      void present.set(kind, () => this.#strike(machine, { kind }));
    if (!machine.on) keep('killed');
    if (machine.life?.stopped === true) keep('frozen');
    if (disk.hungUntilMs > time.nowMs) keep('disk_hangs');
    if (slowness > 1) present.set('slow disk', () => (disk.slowness = slowness));
    if (lookTakesMs > 0) present.set('slow processor', () => (clock.lookTakesMs = lookTakesMs));
    for (const [from, to] of this.#linksOf(id))
      if (peers.isBlocked(from, to)) present.set(`cut ${from}→${to}`, () => this.#cutLink(from, to));
    return present;
  }

  #addToMinority(machine: Machine, kind: ServerFault['kind'] | 'unhealed'): void {
    this.minority.add(machine);
    this.disadvantaged.add(machine.id);
    this.#bounds.struck(machine.id, kind);
  }

  #cutLink(from: number, to: number): void {
    this.#world.peers.block(from, to);
    this.disadvantaged.add(from).add(to);
  }

  #linksOf(server: number): (readonly [from: number, to: number])[] {
    return this.#world.machines
      .filter(({ id }) => id !== server)
      .flatMap(({ id }) => [[server, id] as const, [id, server] as const]);
  }

  begin(fault: LastingFault): void {
    const { trace, faultCounts } = this.#world;
    faultCounts.add(`lasting: ${fault.kind}`);
    if (!('target' in fault)) {
      trace.say(`FAULT ${JSON.stringify(fault)}`);
      this.#bounds.burdened(fault);
      return this.#burden(fault);
    }
    const machine = this.#victim(fault.target);
    trace.say(`FAULT of server ${machine.id} ${JSON.stringify(fault)}`);
    this.#addToMinority(machine, fault.kind);
    this.#strike(machine, fault);
  }

  #victim(target: 'leader' | 'follower'): Machine {
    const { machines, leader } = this.#world;
    const allowed = this.minority.size < minorityOf(machines.length) ? machines : [...this.minority];
    const fitting = allowed.filter(({ id }) => (id === leader) === (target === 'leader'));
    return this.#random.pick(fitting.length > 0 ? fitting : allowed);
  }

  #burden(burden: Burden): void {
    const { machines, agentNetwork, peers, programs, time } = this.#world;
    switch (burden.kind) {
      case 'all_disks_slow':
        for (const { disk } of machines) disk.slowTo(burden.syncMs);
        return;
      case 'all_disks_stutter':
        for (const { id, disk } of machines) {
          disk.stutterMs = burden.syncMs;
          this.disadvantaged.add(id);
        }
        return;
      case 'flood':
        for (const link of machines.flatMap(({ id }) => this.#linksOf(id)))
          peers.narrow(...link, burden.bytesPerSecond);
        return hold(programs, 'no request fails', flood(programs, burden.valueBytes));
      case 'large_upload': {
        const { id } = this.#victim('follower');
        for (const link of this.#linksOf(id))
          if (link[0] === id) peers.narrow(...link, burden.bytesPerSecond);
        return hold(programs, 'no request fails', upload(programs, id, burden.valueBytes));
      }
      case 'hoarding':
        return hold(programs, 'bounded store', hoard(programs));
      case 'narrow_agent_link':
        return this.#witnesses.addBehindNarrowLink(burden.bytesPerSecond);
      case 'crowd_reconnects':
        return this.#witnesses.addCrowd(burden.clients);
      case 'distant_agents':
        agentNetwork.conditions.latencyMs = burden.latencyMs;
        return;
      case 'clients_pause':
        for (const { life } of this.#witnesses.users) {
          time.stop(life);
          time.after(burden.forMs, time.world, 'input', () => time.resume(life, true));
        }
        return;
      default:
        return burden satisfies never;
    }
  }

  #strike(machine: Machine, fault: ServerFault): void {
    const { peers, agentNetwork, time, programs } = this.#world;
    const { id, disk } = machine;
    const links = this.#linksOf(id);
    const outgoing = links.filter(([from]) => from === id);
    const incoming = links.filter(([, to]) => to === id);
    const cut = (some: typeof links): void => some.forEach((link) => peers.block(...link));
    switch (fault.kind) {
      case 'killed':
        machine.refused = true;
        return machine.crash({ silent: false, keepSome: false });
      case 'frozen':
        time.after(peerSilenceMs, time.world, 'input', () => links.forEach((link) => peers.reset(...link)));
        return machine.freeze();
      case 'machine_lost':
        agentNetwork.cut(id, 'to_server');
        return this.#strike(machine, { kind: 'frozen' });
      case 'disk_hangs':
        disk.hungUntilMs = Infinity;
        return;
      case 'disk_slow':
        return disk.slowTo(fault.syncMs);
      case 'cannot_send':
        return cut(outgoing);
      case 'cannot_receive':
        return cut(incoming);
      case 'isolated':
        return cut(links);
      case 'one_link_cut':
        return this.#cutLink(...this.#random.pick(links));
      case 'refused_by_peers':
        peers.shunned.add(id);
        return outgoing.forEach((link) => peers.reset(...link));
      case 'narrow_links':
        return links.forEach((link) => peers.narrow(...link, fault.bytesPerSecond));
      case 'returns_over_narrow_link':
        this.returned = { machine, installs: machine.installs };
        machine.crash({ silent: false, keepSome: false });
        machine.startLater(returning.downMs);
        for (const link of incoming) peers.narrow(...link, returning.linkBytesPerSecond);
        return hold(programs, 'no request fails', fillAndKeepWriting(programs));
      case 'deaf_to_agents':
        return agentNetwork.cut(id, 'to_server');
      case 'mute_to_agents':
        return agentNetwork.cut(id, 'to_agents');
      case 'refuses_agents':
        agentNetwork.refusing.add(id);
        agentNetwork.reset(() => true);
        return;
      default:
        return fault satisfies never;
    }
  }
}
