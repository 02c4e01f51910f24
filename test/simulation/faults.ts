/**
 * Carries out the faults of a plan, and ends them. What each fault does is in the files for servers, disks, network and
 * agents.
 */
import { membersOf } from '../../src/store/raft/index.ts';
import type { AccessOperator } from './access-operator.ts';
import type { Agent } from './agent.ts';
import { cutFromAgents, loseConnections, stopAgent, type AgentFaultWorld } from './agent-faults.ts';
import { Ambushes } from './ambushes.ts';
import type { AgentNetwork } from './agent-network.ts';
import type { VirtualTime } from './clock.ts';
import type { Copies } from './copies.ts';
import { DiskDamage, type Damaging } from './disk-damage.ts';
import type { Machine } from './machine.ts';
import { partition, resetLinks, worsenNetwork, type NetworkFaultWorld } from './network-faults.ts';
import type { Operator, Wish } from './operator.ts';
import type { PeerNetwork } from './peer-network.ts';
import type { Fault, Plan, Target } from './plan.ts';
import { crashMany, onServer } from './server-faults.ts';
import type { ServerLists } from './server-lists.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

export interface FaultWorld {
  readonly plan: Plan;
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly faults: Counts;
  readonly machines: readonly Machine[];
  readonly agents: readonly Agent[];
  readonly peers: PeerNetwork;
  readonly agentNetwork: AgentNetwork;
  readonly operator: Operator;
  readonly accessOperator: AccessOperator;
  readonly copies: Copies;
  readonly lists: ServerLists;
  readonly leader: () => number | undefined;
  /** The present members, learners included. */
  readonly members: () => readonly number[];
  /** Whether the server was a member once, and is not any more. */
  readonly hasLeft: (member: number) => boolean;
  /** Whether no member can still need this server. */
  readonly mayBeForgotten: (member: number) => boolean;
}

/** Faults of which it is known at once whether they have any effect. */
type AtOnce = Exclude<
  Fault,
  Damaging | { kind: 'partition' | 'ambush' | 'apply_policies' | 'revoke' | 'restore' }
>;

/** How often to look for members that were never started, after the healing. */
const forgottenEveryMs = 1000;

const describeFault = (fault: Fault): string => `FAULT ${JSON.stringify(fault)}`;

export class Faults {
  readonly #world: FaultWorld;
  /** Functions that end the present faults. Those that are left are called at the healing. */
  readonly #endings = new Set<() => void>();
  readonly ambushes: Ambushes;
  readonly #agentWorld: AgentFaultWorld;
  readonly #networkWorld: NetworkFaultWorld;
  readonly #damage: DiskDamage;
  #healed = false;

  constructor(world: FaultWorld) {
    this.#world = world;
    const until = (forMs: number, end: () => void): void => this.#until(forMs, end);
    this.ambushes = new Ambushes({ ...world, until });
    this.#agentWorld = { ...world, seed: world.plan.seed, until };
    this.#networkWorld = { ...world, until, isHealed: () => this.#healed };
    this.#damage = new DiskDamage({
      ...this.#networkWorld,
      ...world,
      count: (name, happened) => this.#count(name, happened),
    });
  }

  schedule(): void {
    const { plan, time } = this.#world;
    for (const fault of plan.faults) {
      time.at(fault.atMs, time.world, 'input', () => {
        if (!this.#healed) this.#begin(fault);
      });
    }
  }

  /** Ends all faults. Servers, links and agents come back, except servers whose data are damaged. */
  heal(): void {
    this.#healed = true;
    const { machines, peers, agentNetwork, agents, plan, trace, time } = this.#world;
    trace.say('HEAL');
    this.ambushes.end();
    for (const end of this.#endings) end();
    this.#endings.clear();
    peers.unblockAll();
    agentNetwork.unblockAll();
    // In one run of five, both ends of a dead connection have to find out by themselves, which takes a minute.
    if (plan.seed % 5 !== 0) agentNetwork.resetDead();
    Object.assign(peers.conditions, { ...plan.network, loss: 0, duplication: 0, reordering: 0 });
    for (const machine of machines) {
      machine.resume();
      machine.disk.slowness = 1;
      machine.disk.hungUntilMs = 0;
      machine.disk.fullUntilMs = 0;
      machine.disk.failNext = false;
      machine.clock.lookTakesMs = 0;
      machine.clock.entryTakesMs = 0;
      machine.clock.rate = 1;
      // The other servers refuse it, or none would contact it. An operator would take such a server away.
      const isLost = machine.damage === 'wiped' || machine.damage === 'older' || machine.foundOut;
      if (isLost || this.#knowsNobody(machine)) this.#takeAway(machine);
      else machine.start();
    }
    this.#world.lists.heal();
    this.#startForgotten();
    if (plan.replacesLost === true) this.#world.operator.cleanUp();
    for (const agent of agents) {
      if (agent.life?.stopped === true) time.resume(agent.life, true);
      // Do not wait for an agent that is closing.
      if (agent.closing) agent.kill(false);
      agent.start();
    }
  }

  /** Starts servers for members that the operator never set up because an answer was lost. The list of members shows them. */
  #startForgotten(): void {
    const { time, operator } = this.#world;
    operator.startForgotten();
    operator.endDrains();
    time.after(forgottenEveryMs, time.world, 'input', () => this.#startForgotten());
  }

  /**
   * A peer refuses this server because of its damage. Other peers may accept it, and agents would stay connected to a useless
   * server, so after the healing it is taken away.
   */
  foundOut(machine: Machine): void {
    machine.foundOut = true;
    const { time } = this.#world;
    // Later, because this is called from within the peer that refuses.
    if (this.#healed) time.after(0, time.world, 'input', () => this.#takeAway(machine));
  }

  #machine(target: Target): Machine | undefined {
    const { machines } = this.#world;
    if (typeof target === 'number') return machines.find(({ id }) => id === target);
    const leader = this.#world.leader();
    if (target === 'newest') return machines.at(-1);
    if (target === 'damaged') {
      const members = this.#world.members();
      const damaged = machines.find(({ id, damage }) => damage !== undefined && members.includes(id));
      return damaged ?? this.#machine('follower');
    }
    if (target === 'leader') return machines.find(({ id }) => id === leader) ?? machines.find(({ on }) => on);
    return machines.find(({ id, on }) => on && id !== leader) ?? machines[0];
  }

  /** Calls `end` after `forMs`, or at the healing if that comes first. */
  #until(forMs: number, end: () => void): void {
    const { time } = this.#world;
    this.#endings.add(end);
    time.after(forMs, time.world, 'input', () => {
      if (this.#endings.delete(end)) end();
    });
  }

  /** Begins a fault, and counts it by name if it has any effect. For some kinds that is only known later. */
  #begin(fault: Fault): void {
    const { trace, accessOperator } = this.#world;
    trace.note(describeFault, fault);
    switch (fault.kind) {
      case 'apply_policies':
      case 'revoke':
      case 'restore':
        accessOperator.begin(fault, (changed) => this.#count(fault.kind, changed));
        return;
      case 'ambush':
        this.ambushes.lay(fault);
        return;
      case 'flip_bit':
      case 'wrong_record':
      case 'wipe_disk':
      case 'older_disk':
      case 'earlier_disk':
      case 'lying_disk':
        this.#damage.begin(fault, this.#machine(fault.target));
        return;
      case 'partition':
        this.#count(
          `partition: ${fault.shape}`,
          partition(this.#networkWorld, fault, this.#machine(fault.target)),
        );
        return;
      default:
        this.#count(fault.kind, this.#happens(fault));
    }
  }

  #count(name: string, happened: boolean): void {
    this.#world.faults.add(happened ? name : `${name}: not possible`);
  }

  /** Returns whether the fault has any effect. */
  #happens(fault: AtOnce): boolean {
    const { copies } = this.#world;
    switch (fault.kind) {
      case 'crash_all':
      case 'crash_majority':
        return crashMany(this.#world.machines, fault);
      case 'add_member':
      case 'promote_member':
      case 'remove_member':
      case 'replace_member':
      case 'transfer_leader':
      case 'drain_server':
      case 'rebalance':
        return this.#change(fault);
      case 'change_list':
        return this.#world.lists.change(fault);
      case 'bad_network':
        return worsenNetwork(this.#networkWorld, fault);
      case 'reconnect_storm':
      case 'half_open':
        return loseConnections(this.#agentWorld, fault);
      case 'kill_agent':
      case 'pause_agent':
        return stopAgent(this.#agentWorld, fault);
      case 'copy_agent':
        copies.start(fault.agent);
        return true;
      case 'reset_links': {
        const machine = this.#machine(fault.target);
        return machine?.on === true && resetLinks(this.#networkWorld, machine);
      }
      case 'overloaded_gateway': {
        const machine = this.#machine(fault.target);
        if (machine?.on === true)
          this.#until(fault.forMs, this.#world.agentNetwork.overload(machine.member.place));
        return machine?.on === true;
      }
      case 'cut_from_agents': {
        const machine = this.#machine(fault.target);
        return machine?.on === true && cutFromAgents(this.#agentWorld, machine.member.place, fault.forMs);
      }
      default: {
        const machine = this.#machine(fault.target);
        return machine !== undefined && onServer(this.#agentWorld, fault, machine);
      }
    }
  }

  #change(wish: Wish): boolean {
    const target = 'target' in wish ? this.#machine(wish.target) : undefined;
    return this.#world.operator.begin(wish, target);
  }

  /**
   * Whether a server was removed, and so were all members that it knows, so that nobody can tell it. Servers that are not
   * members yet do not count, nor do removed ones that the present members may still need.
   */
  #knowsNobody({ id, process }: Machine): boolean {
    const members = this.#world.members();
    const { hasLeft, mayBeForgotten, plan } = this.#world;
    if (!hasLeft(id) || !mayBeForgotten(id) || plan.filesFollow === true) return false;
    const known =
      process === undefined ? [] : membersOf(process.server.inspect().raft.status().configuration);
    return !known.some((one) => members.includes(one));
  }

  /** Stops a server for good, because the others would refuse it. */
  #takeAway(machine: Machine): void {
    machine.refused = true;
    machine.crash({ silent: false, keepSome: false });
  }
}
