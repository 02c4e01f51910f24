/**
 * Damage to the disks of servers. Most of it must be noticed by the server or its peers, so a disk is only damaged at a moment
 * when that is possible.
 */
import { MemoryDisk } from '../../src/store/disk/index.ts';
import type { VirtualTime } from './clock.ts';
import type { Machine } from './machine.ts';
import type { Operator } from './operator.ts';
import type { PeerNetwork } from './peer-network.ts';
import type { Fault, Plan } from './plan.ts';
import { Random } from './random.ts';
import { Remembered } from './remembered.ts';
import type { Trace } from './trace.ts';

export type Damaging = Extract<
  Fault,
  { kind: 'flip_bit' | 'wrong_record' | 'wipe_disk' | 'older_disk' | 'earlier_disk' | 'lying_disk' }
>;

export interface DamageWorld {
  readonly plan: Plan;
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly machines: readonly Machine[];
  readonly peers: PeerNetwork;
  readonly operator: Operator;
  readonly leader: () => number | undefined;
  readonly members: () => readonly number[];
  /** Calls back after `forMs`, or when all is healed. */
  readonly until: (forMs: number, end: () => void) => void;
  readonly isHealed: () => boolean;
  /** Counts the fault, and whether it happened. */
  readonly count: (name: string, happened: boolean) => void;
}

/** How often to check whether a copy of a disk may be put back. */
const momentEveryMs = 100;

/** The same if the right moment lasts only a round trip; and how long followers hear of a server only through the log. */
const hearsayEveryMs = 2;
const hearsayForMs = 4000;

export class DiskDamage {
  readonly #world: DamageWorld;

  constructor(world: DamageWorld) {
    this.#world = world;
  }

  /** Never damages so many disks that acknowledged writes could be lost. */
  #mayDamage(machine: Machine): boolean {
    return machine.damage === undefined && this.#world.operator.couldSpare(machine, true);
  }

  /** Damages the target's disk, or another one if that would be too much. */
  begin(fault: Damaging, target: Machine | undefined): void {
    const { machines } = this.#world;
    const may = (one: Machine): boolean => one.process !== undefined && this.#mayDamage(one);
    const machine = target !== undefined && may(target) ? target : machines.find(may);
    if (machine === undefined || !this.#damageBy(fault, machine)) this.#world.count(fault.kind, false);
  }

  /** Returns whether the damage has begun. Its effect is counted when it is known. */
  #damageBy(fault: Damaging, machine: Machine): boolean {
    switch (fault.kind) {
      case 'flip_bit':
        return this.#flip(fault.salt, machine);
      case 'wrong_record':
        return this.#changeRecord(fault, machine);
      case 'lying_disk':
        return this.#lie(fault.forMs, machine);
      case 'earlier_disk':
        return this.#copy(fault.forMs, machine);
      case 'wipe_disk':
      case 'older_disk':
        return this.#goBack(fault.kind, machine);
      default:
        return fault satisfies never;
    }
  }

  /** The disk reports writes as synced, but loses them in a crash after `forMs`. */
  #lie(forMs: number, machine: Machine): boolean {
    const { time, trace } = this.#world;
    const { process, disk } = machine;
    if (process === undefined) return false;
    const { memory } = disk;
    const before = memory.copy();
    machine.damage = 'lying';
    this.#world.until(forMs, () => {
      machine.crash({ silent: false, keepSome: false });
      this.#world.count('lying_disk', disk.memory === memory && memory.forgetSince(before));
      trace.say(`server ${machine.id}: its disk forgets what it synced`);
      time.after(200, time.world, 'input', () => machine.start());
    });
    return true;
  }

  #flip(salt: number, machine: Machine): boolean {
    const { trace, plan } = this.#world;
    machine.crash({ silent: false, keepSome: false });
    const random = new Random(plan.seed, `flip/${salt}`);
    const prefix = random.pick(['log/', 'state/', 'hard_state', 'meta/', 'batch/', '']);
    const key = machine.disk.memory.flipBit(prefix, random.next);
    machine.startLater(200);
    if (key === undefined) return false;
    trace.say(`server ${machine.id}: a bit of ${key} flips`);
    machine.damage = 'flipped';
    this.#world.count('flip_bit', true);
    return true;
  }

  #changeRecord({ forMs, salt }: Extract<Fault, { kind: 'wrong_record' }>, machine: Machine): boolean {
    const { time, trace, plan } = this.#world;
    const { memory } = machine.disk;
    const before = memory.copy();
    const random = new Random(plan.seed, `record/${salt}`);
    time.after(forMs, time.world, 'input', () => {
      const prefix = random.pick([
        'state/',
        'state/',
        'state/',
        'state/',
        'log/',
        'hard_state',
        'meta/',
        'batch/',
      ]);
      const revives = random.chance(0.5);
      const keys = revives ? memory.keysChangedSince(before, prefix) : memory.keys(prefix);
      const isPossible =
        keys.length > 0 &&
        !this.#world.isHealed() &&
        machine.process !== undefined &&
        this.#mayDamage(machine);
      this.#world.count('wrong_record', isPossible);
      if (!isPossible) return;
      const key = random.pick(keys);
      if (revives) memory.reviveRecord(key, before);
      else memory.loseRecord(key);
      trace.say(`server ${machine.id}: its disk ${revives ? 'revives' : 'loses'} ${key}`);
      machine.damage = 'record';
    });
    return true;
  }

  /**
   * Waits until `holds` is true, and then calls `then`. Calls `never` instead once `isOver` says that the moment cannot come
   * any more, or after the healing.
   */
  #when(
    holds: () => boolean,
    isOver: () => boolean,
    then: () => void,
    never: () => void,
    everyMs = momentEveryMs,
  ): void {
    const { time } = this.#world;
    if (this.#world.isHealed() || isOver()) never();
    else if (holds()) then();
    else time.after(everyMs, time.world, 'input', () => this.#when(holds, isOver, then, never, everyMs));
  }

  /** All members except this one. */
  #others(machine: Machine): readonly Machine[] {
    const members = this.#world.members();
    return this.#world.machines.filter((other) => other !== machine && members.includes(other.id));
  }

  /** Whether all other members run, and `say` is true for each. */
  #allOthers(machine: Machine, say: (other: Machine) => boolean): boolean {
    return this.#others(machine).every(
      (other) => other.process !== undefined && !other.process.life.stopped && say(other),
    );
  }

  /**
   * Gives a server an empty disk, or a copy from an earlier run. That is only done once all other members have applied the
   * entry that records the lost run: before that they cannot notice the loss, as the documentation says. Sometimes followers
   * know of that run only through the log, and lose power before they have written more than the log.
   */
  #goBack(kind: 'wipe_disk' | 'older_disk', machine: Machine): boolean {
    const { plan } = this.#world;
    if (machine.process === undefined) return false;
    const random = new Random(plan.seed, `hearsay/${machine.id}/${machine.starts}`);
    const byHearsay = kind === 'older_disk' && random.chance(0.5);
    if (byHearsay) this.#cutFromFollowers(machine);
    if (byHearsay || (kind === 'older_disk' && machine.starts < 2)) {
      machine.crash({ silent: false, keepSome: true });
      machine.startLater(200);
    }
    const { starts } = machine;
    this.#when(
      () =>
        (machine.starts > 1 || kind === 'wipe_disk') && this.#mayDamage(machine) && this.#isKnown(machine),
      () => machine.starts > starts + 1 || machine.damage !== undefined,
      () => {
        this.#world.count(kind, true);
        machine.lostIncarnation = machine.process?.incarnation;
        machine.knownBetterBy = new Set(this.#others(machine));
        this.#putBack(machine, kind === 'wipe_disk' ? undefined : machine.disk.copies.at(-1));
        this.#restart(machine, byHearsay);
      },
      () => this.#world.count(kind, false),
      byHearsay ? hearsayEveryMs : momentEveryMs,
    );
    return true;
  }

  /** The server reaches only the leader, so followers hear of it only through the log. */
  #cutFromFollowers({ id }: Machine): void {
    const { peers, machines } = this.#world;
    const leader = this.#world.leader();
    const followers = machines.filter((other) => other.id !== id && other.id !== leader);
    for (const follower of followers) peers.block(id, follower.id);
    this.#world.until(hearsayForMs, () => {
      for (const follower of followers) peers.unblock(id, follower.id);
    });
  }

  /** Whether all other members have applied the entry that records this server's present run. */
  #isKnown(machine: Machine): boolean {
    const { process } = machine;
    if (process === undefined) return false;
    return this.#allOthers(
      machine,
      (other) =>
        other.process?.server.inspect().store.announcedIncarnationOf(machine.id)?.incarnation ===
        process.incarnation,
    );
  }

  /**
   * Restarts a server several times while it is cut off, as a supervisor would. So it has started more often than the others
   * have seen. The others may be restarted too. With `keepsLogOnly` they always are, and keep only what was synced.
   */
  #restart(machine: Machine, keepsLogOnly = false): void {
    const { plan, time, peers, machines } = this.#world;
    const random = new Random(plan.seed, `restarts/${machine.id}/${machine.starts}`);
    const others = machines.filter((other) => other !== machine);
    for (const { id } of others) peers.block(machine.id, id);
    let atMs = 200;
    for (let again = random.whole(0, 3); again > 0; again -= 1) {
      atMs += random.whole(50, 150);
      time.after(atMs, time.world, 'input', () => {
        if (this.#world.isHealed()) return;
        machine.crash({ silent: false, keepSome: false });
        machine.start();
      });
    }
    if (keepsLogOnly || random.chance(0.5)) {
      for (const other of others) {
        if (!other.on) continue;
        other.crash({ silent: false, keepSome: !keepsLogOnly });
        other.startLater(random.whole(50, 200));
      }
    }
    this.#world.until(atMs + random.whole(50, 1000), () => {
      for (const { id } of others) peers.unblock(machine.id, id);
    });
  }

  /**
   * Copies a disk while its server runs, and puts the copy back later. The promise is that peers recognise such a copy if they
   * know of data that it lacks, so it is put back only once all peers have heard of more than it has, and have that on their
   * own disks. Peers cannot tell any other copy from the real disk. They would accept it, and writes that the server had
   * acknowledged could be lost (docs/guides/disk-failures.md). For the same reason the server is kept from contact with members that
   * were added after the copy was put back, and with those that had left before.
   */
  #copy(forMs: number, machine: Machine): boolean {
    const { time, peers, plan } = this.#world;
    const { process, disk } = machine;
    if (process === undefined) return false;
    const copy = disk.memory.copy();
    const copiedTo = process.server.inspect().raft.status().lastIndex;
    const hasHeard = ({ id }: Machine): boolean => peers.appliedAsHeard(machine.id, id) > copiedTo;
    const remembered = new Remembered({
      time,
      heartbeatIntervalMs: plan.heartbeatIntervalMs,
      heardBy: () => (this.#allOthers(machine, hasHeard) ? this.#others(machine) : undefined),
    });
    const putBack = (): void => {
      this.#world.count('earlier_disk', true);
      machine.knownBetterBy = remembered.by() ?? new Set();
      this.#putBack(machine, copy);
      peers.confine(machine.id, new Set(Array.from(machine.knownBetterBy, ({ id }) => id)));
      this.#restart(machine);
    };
    time.after(forMs, time.world, 'input', () => {
      this.#when(
        () => this.#mayDamage(machine) && remembered.by() !== undefined,
        () => machine.process !== process || machine.damage !== undefined,
        putBack,
        () => this.#world.count('earlier_disk', false),
      );
    });
    return true;
  }

  /** Restarts a server with a copy of its disk, or with an empty disk if there is no copy. */
  #putBack(machine: Machine, copy: MemoryDisk | undefined): void {
    const { trace } = this.#world;
    machine.crash({ silent: false, keepSome: false });
    machine.damage = copy === undefined ? 'wiped' : 'older';
    trace.say(`server ${machine.id}: its disk is ${copy === undefined ? 'empty' : 'an older copy'}`);
    machine.disk.replace(copy ?? new MemoryDisk(`disk ${machine.id}`));
    // By its old configuration file, a server with an empty disk would found a new cluster. So it is told to join.
    if (copy === undefined) machine.member = { ...machine.member, join: true };
    machine.startLater(200);
  }
}
