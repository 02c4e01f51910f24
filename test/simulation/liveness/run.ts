/**
 * The liveness mode, after TigerBeetle's. Only a majority is healed after the random phase. Once everybody has been served, more faults
 * strike the minority, and none ever ends. Clients must be served within the bounds, and then the cluster must come to rest.
 */
import { AgentNetwork } from '../agent-network.ts';
import type { Machine } from '../machine.ts';
import { Producers } from '../producers/producers.ts';
import type { World } from '../world.ts';
import { Balancer, balancerEndpoint } from './balancer.ts';
import { Bounds } from './bounds.ts';
import { LastingFaults } from './lasting-faults.ts';
import type { LivenessPlan } from './plan.ts';
import { ReadinessProbe } from './readiness.ts';
import type { User } from './users.ts';
import { servedInTime, shortGraceMs, Witnesses } from './witnesses.ts';

const stepMs = 100;
/** Servers that were stopping or starting at the healing are back by then. */
const steadyMs = 5000;
/** How long the cluster is watched at rest. With the bound for listeners, this exceeds the grace of a session. */
const restMs = shortGraceMs / 2;
/** A user may reconnect this often for each faulty server, and once more. */
const reconnectsPerServer = 3;
const dyingGraceMs = 2000;
const snapshotsMax = 2;
const lagEntriesMax = 20;

export class LivenessRun {
  readonly #world: World;
  readonly #plan: LivenessPlan;
  readonly #bounds: Bounds;
  readonly #witnesses: Witnesses;
  readonly #faults: LastingFaults;
  readonly #probes = new Map<Machine, ReadinessProbe>();
  /** For each user, the welcomes of its connections since the present phase began. */
  readonly #welcomes = new Map<User, Set<object>>();
  #phase: 'recovery' | 'faults' | 'rest' = 'recovery';
  /** Who led when the present phase began. */
  #leader: { readonly machine: Machine; readonly term: number } | undefined;

  /** Starts the witnesses, which live through the random phase too. */
  constructor(world: World, plan: LivenessPlan) {
    this.#world = world;
    this.#plan = plan;
    this.#bounds = new Bounds(world.time);
    if (plan.balancer !== undefined)
      world.agentNetwork.proxies.set(balancerEndpoint, new Balancer(world, plan.balancer));
    const endpoints = plan.balancer === undefined ? world.programs.endpoints : [balancerEndpoint];
    this.#witnesses = new Witnesses({ ...world.programs, endpoints }, this.#bounds);
    this.#faults = new LastingFaults(world, this.#bounds, this.#witnesses);
  }

  /** Everything after the random phase. Returns false if the run has failed. */
  finish(): boolean {
    const world = this.#world;
    const bounds = this.#bounds;
    // The healing does not shorten a write that already hangs.
    const disksHealedAtMs = Math.max(...world.machines.map(({ disk }) => disk.hungUntilMs));
    this.#faults.healAllBut(this.#plan.unhealed);
    for (const machine of world.machines) this.#probes.set(machine, new ReadinessProbe(world, machine));
    if (!this.#serveAll()) return false;
    this.#witnesses.promise();
    const producers = new Producers(world);
    const living = producers.start('living', this.#witnesses.graceMs);
    const dying = world.machines.map(({ id }) =>
      producers.start('dying', dyingGraceMs, [AgentNetwork.endpointOf(id)]),
    );
    if (!this.#serveAll() || !this.#runFor(disksHealedAtMs - world.time.nowMs)) return false;
    if (!this.#runFor(steadyMs) || !this.#serveAll()) return false;
    bounds.isRecovering = false;
    // After a restart of all servers, grace periods start again within 30 s.
    producers.recordOutage('random faults', world.time.nowMs - 30_000);
    this.#enter('faults');
    for (const fault of this.#plan.faults) {
      if (!this.#runFor(fault.afterMs)) return false;
      this.#faults.begin(fault);
      producers.recordOutage(fault.kind, world.time.nowMs, world.time.nowMs + bounds.requestMs);
    }
    // One producer dies on each server, when a faulty one no longer knows a leader that it could tell.
    if (!this.#runFor(world.programs.random('deaths').whole(2000, 4000))) return false;
    const deaths = dying.map((producer) => producers.kill(producer));
    const { slownessMs } = bounds;
    const reported = Promise.all(deaths.map((death) => producers.watch(death && { ...death, slownessMs })));
    if (!this.#runFor(bounds.settledAtMs - world.time.nowMs)) return false;
    this.#enter('rest');
    if (!this.#runFor(restMs)) return false;
    this.#checkReturned();
    this.#witnesses.checkPromises();
    const kept = producers.watch({ kind: 'producer', key: living.key, graceMs: living.graceMs, awayMs: 0 });
    return this.#serveAll() && producers.runUntilDone(Promise.all([reported, kept]));
  }

  #enter(phase: 'faults' | 'rest'): void {
    this.#world.trace.say(`PHASE ${phase}`);
    this.#phase = phase;
    this.#leader = this.#presentLeader();
    this.#welcomes.clear();
    for (const user of this.#witnesses.users) this.#welcomes.set(user, new Set());
  }

  #presentLeader(): { readonly machine: Machine; readonly term: number } | undefined {
    const { machines, leader } = this.#world;
    const machine = machines.find(({ id }) => id === leader);
    return machine?.process && { machine, term: machine.process.server.inspect().raft.invariantView().term };
  }

  #runFor(forMs: number): boolean {
    const { time } = this.#world;
    const endMs = time.nowMs + forMs;
    while (time.nowMs < endMs) if (!this.#step(Math.min(stepMs, endMs - time.nowMs))) return false;
    return true;
  }

  /** Runs until the open waits have ended, or one is overdue. */
  #serveAll(): boolean {
    const { nowMs } = this.#world.time;
    while (!this.#bounds.isServedUpTo(nowMs)) if (!this.#step(stepMs)) return false;
    return this.#world.failure === undefined;
  }

  #step(forMs: number): boolean {
    const world = this.#world;
    if (!world.runUntil(world.time.nowMs + Math.ceil(forMs))) return false;
    const { overdue, slownessMs } = this.#bounds;
    if (overdue !== undefined) world.fail(servedInTime, overdue);
    this.#checkLeader();
    for (const [machine, probe] of this.#probes) probe.check(this.#mustBeReady(machine), slownessMs);
    this.#checkReconnects();
    return world.failure === undefined;
  }

  #mustBeReady(machine: Machine): boolean {
    const { minority, disadvantaged } = this.#faults;
    if (this.#phase === 'rest') return !minority.has(machine);
    return this.#phase === 'faults' && disadvantaged.size === 0;
  }

  #checkLeader(): void {
    if (this.#leader === undefined || this.#presentLeader()?.term === this.#leader.term) return;
    const { machine, term } = this.#leader;
    if (this.#phase === 'faults' && this.#faults.disadvantaged.has(machine.id)) return;
    const problem = `server ${machine.id} no longer leads term ${term} in the phase "${this.#phase}"`;
    this.#world.fail('no election without cause', problem);
  }

  #checkReconnects(): void {
    const allowed = 1 + (this.#phase === 'rest' ? 0 : reconnectsPerServer * this.#faults.minority.size);
    let all = 0;
    const fail = (problem: string): void =>
      this.#world.fail('no storm of reconnects', `${problem} in the phase "${this.#phase}"`);
    for (const [user, welcomes] of this.#welcomes) {
      const { state } = user.client();
      if (state.kind === 'connected') welcomes.add(state.server);
      const reconnects = Math.max(0, welcomes.size - 1);
      if (reconnects > allowed) fail(`${user.name} has reconnected ${reconnects} times`);
      all += reconnects;
    }
    if (this.#faults.minority.size === 0 && all > 0) fail('no server is faulty, but a user has reconnected');
  }

  #checkReturned(): void {
    if (this.#faults.returned === undefined) return;
    const { machine, installs } = this.#faults.returned;
    const snapshots = machine.installs - installs;
    const lag = this.#world.state.index - (machine.process?.server.status().appliedIndex ?? 0);
    if (snapshots >= 1 && snapshots <= snapshotsMax && lag <= lagEntriesMax) return;
    this.#world.fail(
      'a returning server catches up',
      `server ${machine.id} is ${lag} entries behind after ${snapshots} snapshots`,
    );
  }
}
