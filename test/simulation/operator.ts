/**
 * Adds, promotes, removes and replaces servers while the cluster runs, with a real client, and sets up the machines for new
 * ones. Repeats each request until there is a clear answer. The operator knows which disks are lost, and never asks for a
 * change that would leave too few intact ones.
 */
import { Client, FuturestoreError, type NewMember } from '../../src/client/index.ts';
import { protobufCodec } from '../../src/protocol/index.ts';
import { membersOf, type Configuration } from '../../src/store/raft/index.ts';
import type { AgentNetwork } from './agent-network.ts';
import { clientEnvironment } from './client-environment.ts';
import { Life, type VirtualTime } from './clock.ts';
import type { Machine, MachineMember } from './machine.ts';
import type { Fault } from './plan.ts';
import type { Random } from './random.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

export interface OperatorWorld {
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly counts: Counts;
  readonly network: AgentNetwork;
  /** The operator's number among the agents. */
  readonly agent: number;
  readonly endpoints: readonly string[];
  readonly random: Random;
  readonly machines: readonly Machine[];
  /** The last committed configuration. */
  readonly configuration: () => Configuration | undefined;
  readonly mayBeForgotten: (member: number) => boolean;
  /** The number of a new place, where there is no machine yet. */
  readonly nextPlace: () => number;
  readonly describe: (place: number) => Omit<MachineMember, 'id'>;
  readonly addMachine: (member: MachineMember) => Machine;
  readonly fail: (check: string, problem: string) => void;
}

type WishOf<Kind extends Fault['kind']> = Extract<Fault, { readonly kind: Kind }>;
export type Wish = WishOf<
  | 'add_member'
  | 'promote_member'
  | 'remove_member'
  | 'replace_member'
  | 'transfer_leader'
  | 'drain_server'
  | 'rebalance'
>;

/** `unsure`: this request was refused, but an earlier attempt may have been accepted. */
type Outcome<Result> =
  | { readonly kind: 'accepted'; readonly result: Result }
  | { readonly kind: 'refused'; readonly message: string; readonly unsure: boolean };

/** More members would only make the runs slower. */
const membersMax = 9;
const requestTimeoutMs = 3000;
const againMs = 500;
/** How often a request is repeated after a refusal: a promotion is refused until the learner has caught up. */
const patience = 40;

/** Errors that leave open whether the request was carried out. Repeating it is harmless. */
const again = new Set(['UNAVAILABLE', 'TIMED_OUT', 'OUTCOME_UNKNOWN', 'CONNECTION_CLOSED', 'LIMIT_EXCEEDED']);

const majorityOf = (count: number): number => Math.floor(count / 2) + 1;

export class Operator {
  readonly #world: OperatorWorld;
  readonly #client: Client;
  #open = 0;
  /** Members whose removal was requested, and not certainly refused. */
  readonly #mayLeave = new Set<number>();
  /** Members in `#mayLeave` whose removal was refused last, although an earlier attempt may have been accepted. */
  readonly #unsure = new Set<number>();
  /** The accepted additions and promotions, by member. */
  readonly #accepted = new Map<number, 'learner' | 'voter'>();
  readonly #removed = new Set<number>();
  /** The last member that was requested for each address. */
  readonly #asked = new Map<string, Omit<MachineMember, 'id'>>();
  /** How often the client has connected. After a reconnection it repeats open requests by itself. */
  #dials = 0;
  /** New members that were set up from the servers' lists, before the request was answered. */
  readonly #found = new Set<number>();
  /** Whether the operator searches the servers' lists for members that were never started. */
  #looks = false;

  constructor(world: OperatorWorld) {
    this.#world = world;
    const life = new Life('operator');
    const environment = clientEnvironment(world.network, world.agent, life, world.random, protobufCodec);
    this.#client = new Client(
      { endpoints: world.endpoints, name: 'operator', connectTimeoutMs: 3000 },
      {
        ...environment,
        openSocket: (endpoint, handlers) => {
          this.#dials += 1;
          return environment.openSocket(endpoint, handlers);
        },
      },
    );
  }

  /** Whether no request is open. */
  get idle(): boolean {
    return this.#open === 0;
  }

  /** Returns whether a request was sent. */
  begin(wish: Wish, target: Machine | undefined): boolean {
    switch (wish.kind) {
      case 'add_member':
        return this.#add(wish);
      case 'promote_member':
        return this.#promoteAny();
      case 'remove_member':
        return target !== undefined && this.#remove(target);
      case 'replace_member':
        return target !== undefined && this.#replace(target, wish);
      case 'transfer_leader':
        this.#transfer(wish.anyone ? undefined : target);
        return true;
      case 'drain_server':
        if (target === undefined) return false;
        this.#drain(target, wish);
        return true;
      case 'rebalance':
        this.#tell('rebalance', (client) =>
          client.rebalance({ graceMs: wish.graceMs, timeoutMs: requestTimeoutMs }),
        );
        return true;
      default:
        return wish satisfies never;
    }
  }

  // ---- which members the cluster can lose ----

  /**
   * Whether enough members with intact data remain without `machine`, and without all others that may be leaving. With
   * `lost`, the machine stays a member but loses its disk.
   */
  couldSpare(machine: Machine, lost: boolean): boolean {
    const { machines, mayBeForgotten } = this.#world;
    const configuration = this.#world.configuration();
    if (configuration === undefined || configuration.votersOutgoing.length > 0) return false;
    // The remaining members may not know of a removal yet, and may still need the votes of removed members.
    if (lost && !machines.every(({ id }) => mayBeForgotten(id))) return false;
    // Not a server that is still being added: the change of members could never finish without it.
    const { voters: present, learners } = configuration;
    if (lost && ![...present, ...learners].some((id) => id === machine.id)) return false;
    const damaged = new Set<number>(machines.filter((one) => one.damage !== undefined).map(({ id }) => id));
    if (lost) damaged.add(machine.id);
    const leaving = new Set(this.#mayLeave);
    if (!lost) leaving.add(machine.id);
    // A learner whose disk is lost may be about to become a voter.
    const voters: readonly number[] = [
      ...configuration.voters,
      ...configuration.learners.filter((id) => damaged.has(id)),
    ];
    const left = voters.filter((id) => damaged.has(id) || !leaving.has(id));
    return [voters, left].every((some) => {
      const sound = some.filter((id) => !damaged.has(id)).length;
      return some.length > 0 && sound >= majorityOf(some.length);
    });
  }

  // ---- requests ----

  #ask<Result>(
    what: string,
    request: (client: Client) => Promise<Result>,
    done: (outcome: Outcome<Result>) => void,
    unsure = false,
  ): void {
    const world = this.#world;
    this.#open += 1;
    const dials = this.#dials;
    world.trace.say(`the operator asks: ${what}`);
    const finish = (outcome: Outcome<Result>): void => {
      this.#open -= 1;
      world.counts.add(`${what.split(' ')[0] ?? ''} member: ${outcome.kind}`);
      const text = outcome.kind === 'accepted' ? `yes (${String(outcome.result)})` : outcome.message;
      world.trace.say(`the operator was answered: ${what}: ${text}`);
      done(outcome);
    };
    request(this.#client).then(
      (result) => finish({ kind: 'accepted', result }),
      (error: unknown) => {
        if (!(error instanceof FuturestoreError)) {
          world.fail('operator', `${what}: ${String(error)}`);
        } else if (error.code === 'MEMBERSHIP_REFUSED') {
          // After a reconnection the client has sent the request twice. The first attempt may have been accepted, and the
          // second refused for that reason, or by a server that does not know of the first.
          const isDone =
            /has left the cluster|being removed|is not a member|is not in the cluster|was already processed/.test(
              error.message,
            );
          const isSecond = this.#dials > dials;
          finish({ kind: 'refused', message: error.message, unsure: unsure || isDone || isSecond });
        } else if (again.has(error.code)) {
          world.time.after(againMs, world.time.world, 'input', () => {
            this.#open -= 1;
            this.#ask(what, request, done, true);
          });
        } else world.fail('operator', `${what}: ${error.code}: ${error.message}`);
      },
    );
  }

  /** Requests a new member, and sets up its machine. Then calls `done`, with undefined if the request was refused. */
  #askToAdd(
    member: Omit<MachineMember, 'id'>,
    replaces: number | undefined,
    startAfterMs: number,
    done: (machine: Machine | undefined) => void,
    tries = patience,
  ): void {
    const world = this.#world;
    const { name, peersAddress, agentsUrl } = member;
    const newMember = { name, peersAddress, agentsUrl, ...(replaces !== undefined && { replaces }) };
    const what = replaces === undefined ? `add ${name}` : `replace ${replaces} by ${name}`;
    this.#asked.set(peersAddress, member);
    this.#ask(
      what,
      (client) => this.#addOrFind(client, newMember),
      (outcome) => {
        if (outcome.kind === 'refused') {
          if (outcome.unsure && tries > 1 && !this.#looks) {
            // Connect to another server, which may know more than this one.
            world.network.reset((agent) => agent === world.agent);
            this.#later(() => this.#askToAdd(member, replaces, startAfterMs, done, tries - 1));
            return;
          }
          if (replaces !== undefined) this.#stays(replaces, outcome.unsure);
          done(undefined);
          return;
        }
        const id = outcome.result;
        this.#accepted.set(id, replaces === undefined ? 'learner' : 'voter');
        if (replaces !== undefined) this.#removed.add(replaces);
        const there = world.machines.find((machine) => machine.id === id);
        if (there !== undefined && this.#found.delete(id)) {
          done(there);
          return;
        }
        if (there !== undefined) {
          world.fail('ids of members', `${name} was given the id ${id}, which another server has`);
          return;
        }
        const machine = world.addMachine({ ...member, id });
        world.time.after(startAfterMs, world.time.world, 'input', () => machine.start());
        done(machine);
      },
      tries < patience,
    );
  }

  /**
   * Adds a member. If the answer is lost, the request may have been accepted, and the cluster may need the new server before
   * it can answer anything. So this looks for the new member's id in the list of members.
   */
  async #addOrFind(client: Client, member: NewMember): Promise<number> {
    try {
      return await client.addMember(member, { timeoutMs: requestTimeoutMs });
    } catch (error) {
      const mayBeTaken =
        error instanceof FuturestoreError && (again.has(error.code) || error.code === 'MEMBERSHIP_REFUSED');
      if (!mayBeTaken) throw error;
      const { members } = await client.members({ timeoutMs: requestTimeoutMs });
      const known = new Set(this.#world.machines.map(({ id }) => id).filter((id) => !this.#found.has(id)));
      const found = members.find(({ id, name }) => name === member.name && !known.has(id));
      if (found === undefined) throw error;
      return found.id;
    }
  }

  #count(): number {
    const configuration = this.#world.configuration();
    return (configuration === undefined ? 0 : membersOf(configuration).length) + this.#open;
  }

  #isMember(machine: Machine): boolean {
    const configuration = this.#world.configuration();
    return configuration !== undefined && membersOf(configuration).some((id) => id === machine.id);
  }

  #mayAskToLeave(machine: Machine): boolean {
    return !this.#mayLeave.has(machine.id) && this.#isMember(machine) && this.couldSpare(machine, false);
  }

  #add({ promote, startAfterMs }: WishOf<'add_member'>): boolean {
    if (this.#count() >= membersMax) return false;
    const world = this.#world;
    this.#askToAdd(world.describe(world.nextPlace()), undefined, startAfterMs, (machine) => {
      if (machine !== undefined && promote) this.#promote(machine.id, patience);
    });
    return true;
  }

  #promoteAny(): boolean {
    const [learner] = this.#world.configuration()?.learners ?? [];
    return learner !== undefined && this.#promote(learner, 1);
  }

  #promote(member: number, tries: number): boolean {
    if (this.#mayLeave.has(member)) return false;
    this.#ask(
      `promote ${member}`,
      (client) => client.promoteMember(member, { timeoutMs: requestTimeoutMs }),
      (outcome) => {
        if (outcome.kind === 'accepted') this.#accepted.set(member, 'voter');
        else if (tries > 1) this.#later(() => void this.#promote(member, tries - 1));
      },
    );
    return true;
  }

  /** Runs `work` after a pause, during which the operator does not count as idle. */
  #later(work: () => void): void {
    const { time } = this.#world;
    this.#open += 1;
    time.after(againMs, time.world, 'input', () => {
      this.#open -= 1;
      work();
    });
  }

  #remove(machine: Machine, done: (accepted: boolean) => void = () => undefined): boolean {
    const { id } = machine;
    if (!this.#mayAskToLeave(machine)) return false;
    this.#mayLeave.add(id);
    this.#ask(
      `remove ${id}`,
      (client) => client.removeMember(id, { timeoutMs: requestTimeoutMs }),
      (outcome) => {
        if (outcome.kind === 'accepted') this.#removed.add(id);
        else this.#stays(id, outcome.unsure);
        done(outcome.kind === 'accepted');
      },
    );
    return true;
  }

  /** The removal of this member was refused. */
  #stays(id: number, unsure: boolean): void {
    if (unsure) this.#unsure.add(id);
    else this.#mayLeave.delete(id);
  }

  #replace(
    machine: Machine,
    { how, startAfterMs }: Pick<WishOf<'replace_member'>, 'how' | 'startAfterMs'>,
  ): boolean {
    const world = this.#world;
    if (!this.#mayAskToLeave(machine)) return false;
    const { id, member } = machine;
    let next = world.describe(world.nextPlace());
    // The new server gets the address of the lost one, which must be gone from there first.
    if (how === 'in_place' && machine.damage !== undefined) {
      machine.refused = true;
      machine.crash({ silent: false, keepSome: false });
      next = { ...member, join: true };
    } else if (how !== 'new') next = { ...next, name: member.name };
    this.#mayLeave.add(id);
    this.#askToAdd(next, id, startAfterMs, () => undefined);
    return true;
  }

  #transfer(target: Machine | undefined): void {
    this.#open += 1;
    const world = this.#world;
    const to = target === undefined ? {} : { to: target.id };
    const end = (outcome: string): void => {
      this.#open -= 1;
      world.counts.add(`transfer leader: ${outcome}`);
    };
    this.#client.transferLeader({ ...to, timeoutMs: 2 * requestTimeoutMs }).then(
      () => end('done'),
      (error: unknown) => {
        const code = error instanceof FuturestoreError ? error.code : String(error);
        if (code !== 'MEMBERSHIP_REFUSED' && !again.has(code))
          world.fail('operator', `a transfer of leadership failed with ${String(error)}`);
        end(code);
      },
    );
  }

  #drain({ id }: Machine, { graceMs, end }: Pick<WishOf<'drain_server'>, 'graceMs' | 'end'>): void {
    this.#tell(end ? 'end of a drain' : 'drain', (client) =>
      client.drainServer(id, { ...(end ? { end } : { graceMs }), timeoutMs: requestTimeoutMs }),
    );
  }

  /** Sends a request whose outcome does not matter, as long as the answer is one of the documented ones. */
  #tell(what: string, request: (client: Client) => Promise<unknown>): void {
    this.#open += 1;
    const world = this.#world;
    const end = (outcome: string): void => {
      this.#open -= 1;
      world.counts.add(`${what}: ${outcome}`);
    };
    request(this.#client).then(
      () => end('done'),
      (error: unknown) => {
        const code = error instanceof FuturestoreError ? error.code : String(error);
        if (code !== 'DRAIN_REFUSED' && !again.has(code)) world.fail('operator', `${what}: ${String(error)}`);
        end(code);
      },
    );
  }

  // ---- after the healing ----

  /** Ends all drains. If every server is drained, the operator cannot connect, and restarts one: that ends its drain too. */
  endDrains(): void {
    const { machines } = this.#world;
    const running = machines.filter(({ process }) => process !== undefined);
    const drained = running.filter(({ process }) => process?.server.status().draining === true);
    const [first] = drained;
    if (first !== undefined && drained.length === running.length) {
      this.#world.counts.add('drain: ended by a restart');
      first.stop(100, () => first.start());
      return;
    }
    for (const machine of drained) this.#drain(machine, { graceMs: 1, end: true });
  }

  /** Replaces or removes members whose disks were lost. Has to be called until there are none. */
  cleanUp(): void {
    const configuration = this.#world.configuration();
    if (configuration === undefined) return;
    for (const machine of this.#world.machines) {
      if (machine.damage === undefined) continue;
      // It has left already, so an earlier request was accepted.
      if (!this.#isMember(machine)) continue;
      if (this.#unsure.has(machine.id) && this.#isWantedByAll(machine.id)) {
        this.#unsure.delete(machine.id);
        this.#mayLeave.delete(machine.id);
      }
      if (this.#mayLeave.has(machine.id)) continue;
      if (configuration.learners.some((id) => id === machine.id)) this.#remove(machine);
      else this.#replace(machine, { how: 'in_place', startAfterMs: 100 });
    }
  }

  /** Whether no server has accepted a request to remove this member, and none is under way. */
  #isWantedByAll(id: number): boolean {
    return this.#world.machines.every(({ process }) => {
      if (process === undefined) return true;
      const { members } = process.server.inspect().store;
      const isWanted = members.every(({ member, wanted }) => member !== id || wanted !== 'removed');
      return isWanted && process.server.status().pendingCommands === 0;
    });
  }

  /**
   * Sets up and starts members that any server lists, but that have no machine: the request to add them was accepted, and the
   * answer was lost. The cluster may need such a member before it can answer anything.
   */
  startForgotten(): void {
    this.#looks = true;
    const { machines, trace, counts, addMachine } = this.#world;
    for (const { process } of machines) {
      if (process === undefined) continue;
      const { raft, store } = process.server.inspect();
      const counted: readonly number[] = membersOf(raft.status().configuration);
      for (const { member: id, wanted, peersAddress } of store.members) {
        if (machines.some((machine) => machine.id === id)) continue;
        if (wanted === 'removed' && !counted.includes(id)) continue;
        const member = this.#asked.get(peersAddress);
        if (member === undefined) continue;
        trace.say(`the operator finds member ${id}, which has never been started`);
        counts.add('add member: found in the list');
        this.#found.add(id);
        addMachine({ ...member, id }).start();
      }
    }
  }

  /** The first accepted request that has not taken effect, in words; undefined if all have. */
  problem(configuration: Configuration): string | undefined {
    const members: readonly number[] = membersOf(configuration);
    for (const id of this.#removed) if (members.includes(id)) return `member ${id} should have been removed`;
    for (const [id, as] of this.#accepted) {
      if (this.#mayLeave.has(id)) continue;
      if (!members.includes(id)) return `member ${id} was added, but is not a member`;
      const lost = this.#world.machines.some((one) => one.id === id && one.damage !== undefined);
      if (as === 'voter' && !lost && !configuration.voters.some((voter) => voter === id))
        return `member ${id} should be a voter`;
    }
    return undefined;
  }
}
