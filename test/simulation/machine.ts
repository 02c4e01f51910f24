/** One server's machine: its disk, its clock, and the processes that run on it one after the other. */
import { createGatewayWithListener, type LocalGateway } from '../../src/store/gateway/index.ts';
import { startOrchestrator, superviseOrchestrator } from '../../src/orchestration/orchestrator/index.ts';
import { damagedPrefix, FuturestoreError } from '../../src/protocol/index.ts';
import type { Policies } from '../../src/protocol/scopes/index.ts';
import {
  noMetrics,
  silentLogger,
  startServer,
  type Gateway,
  type GatewayEvent,
  type GatewayNotice,
  type GatewayPort,
  type GatewayRequest,
  type Logger,
  type MemberDescription,
  type Server,
  type ServerObserver,
} from '../../src/store/server/index.ts';
import { openMemoryStorage, type Storage } from '../../src/store/disk/index.ts';
import { unusablePolicy } from './agent-policies.ts';
import type { AgentNetwork } from './agent-network.ts';
import { Life, MachineClock, type VirtualTime } from './clock.ts';
import { Disk } from './disk.ts';
import type { PeerNetwork } from './peer-network.ts';
import { watchForPlaintext } from './checks/index.ts';
import { fileLimitsOf } from './limits.ts';
import type { Plan, ServerPlan } from './plan.ts';
import type { Random } from './random.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

/** How long agents have to leave a server after their connections have reached the maximum age. */
export const connectionMaxAgeGraceMs = 4000;

/** A member and its place (its address). Several members may have the same place, one after the other. */
export interface MachineMember extends MemberDescription {
  readonly place: number;
  /** Whether the server waits to be added to a cluster, instead of founding one. */
  readonly join: boolean;
}

/** What a fault may do to a machine's data. */
export type Damage = 'flipped' | 'record' | 'wiped' | 'older' | 'lying';

export interface Process {
  readonly life: Life;
  readonly server: Server;
  readonly gateway: LocalGateway;
  readonly diskId: Uint8Array;
  readonly incarnation: number;
}

export interface AnswerJudge {
  asked(requests: readonly GatewayRequest[]): void;
  noticed(notices: readonly GatewayNotice[]): void;
  told(events: readonly GatewayEvent[]): void;
  /** The gateway has handled the events that it received. */
  done(): void;
}

export interface MachineWorld {
  readonly clusterId: string;
  readonly plan: Plan;
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly counts: Counts;
  readonly peers: PeerNetwork;
  readonly agents: AgentNetwork;
  readonly policies: Policies;
  /** The members that this machine's configuration file lists. */
  readonly fileOf: (machine: Machine) => readonly MemberDescription[];
  readonly random: (name: string) => Random;
  /** Reports something that must never happen. */
  readonly fail: (check: string, problem: string) => void;
  /** The observer for a new process of the server. */
  readonly observe: (machine: Machine) => ServerObserver;
  readonly wrapStorage: (machine: Machine, storage: Storage) => Storage;
  /** The checks for the answers of a new process. */
  readonly judgeAnswers: (machine: Machine, server: Server, life: Life) => AnswerJudge;
  /** The server has accepted a peer's connection. */
  readonly letIn: (machine: Machine, peer: number) => void;
  /** A process is up. The checks begin to watch it. */
  readonly started: (machine: Machine, process: Process) => void;
  readonly ended: (machine: Machine) => void;
}

export class Machine {
  readonly id: number;
  member: MachineMember;
  readonly disk: Disk;
  readonly clock: MachineClock;
  readonly #world: MachineWorld;
  readonly #random: Random;
  readonly #plan: ServerPlan;
  #process: Process | undefined;
  #life: Life | undefined;
  /** Set when a fault has damaged its data. The server may then refuse to start, or its peers may refuse it, for good. */
  damage: Damage | undefined;
  /** The server is not started any more, because of its damage. */
  refused = false;
  /** A peer has noticed the damage. Other peers may notice later, or never. */
  foundOut = false;
  /** A run of this server that its present disk does not know about. A peer that knows of that run must refuse it. */
  lostIncarnation: number | undefined;
  /** The peers that have heard more from this server than its disk now knows, and have that on their own disks. */
  knownBetterBy: ReadonlySet<Machine> = new Set();
  /** When the last completed synced write began. */
  syncedAsOfMs = -Infinity;
  /** When a process on this machine was last paused. */
  stoodStillMs = -Infinity;
  /** How often the server was notified that it has been removed from the cluster. */
  removals = 0;
  /** How often the server was started. */
  starts = 0;
  /** Whether the server has been up at least once. From then on its disk says which members there are. */
  begun = false;
  /** The members in its configuration file, once a fault has changed them. */
  listed: readonly MemberDescription[] | undefined;
  /** How often a snapshot from the leader replaced its state. */
  installs = 0;
  /** A graceful stop is under way. */
  #stopping = false;
  #isFrozen = false;

  constructor(member: MachineMember, world: MachineWorld) {
    const { id, place } = member;
    this.id = id;
    this.member = member;
    this.#world = world;
    this.#random = world.random(`machine/${id}`);
    const { servers } = world.plan;
    const plan = servers[(place - 1) % servers.length];
    if (plan === undefined) throw new Error(`no plan for server ${id}`);
    this.#plan = plan;
    this.clock = new MachineClock(world.time, plan.wallOffsetMs);
    this.clock.rate = plan.clockRate;
    this.disk = new Disk({
      name: `disk ${id}`,
      time: world.time,
      random: world.random(`disk/${id}`),
      trace: world.trace,
      counts: world.counts,
      conditions: { latencyMs: plan.diskLatencyMs },
    });
  }

  get process(): Process | undefined {
    return this.#process;
  }

  get life(): Life | undefined {
    return this.#life;
  }

  /** Whether a process runs, or is starting. */
  get on(): boolean {
    return this.#life !== undefined;
  }

  start(): void {
    if (this.on || this.refused) return;
    const world = this.#world;
    const life = new Life(`server ${this.id}`);
    this.#life = life;
    this.starts += 1;
    this.disk.copies.push(this.disk.memory.copy());
    if (this.disk.copies.length > 3) this.disk.copies.shift();
    this.disk.attach(life);
    world.trace.say(`server ${this.id} starts`);
    world.time.after(1, life, 'input', () => {
      this.#run(life).catch((error: unknown) => this.#failedToStart(life, error));
    });
  }

  async #run(life: Life): Promise<void> {
    const world = this.#world;
    const { plan, clusterId } = world;
    const { place: _place, join, ...self } = this.member;
    const opened = await openMemoryStorage({
      identity: { clusterId, member: this.id },
      disk: this.disk.memory,
      makeDiskId: () => this.#random.bytes(16),
    });
    if (plan.readers !== undefined)
      watchForPlaintext(opened, () =>
        world.fail(
          'sensitive values',
          `server ${this.id} writes a value to its disk that lacks the protection of its key`,
        ),
      );
    const storage = world.wrapStorage(this, opened);
    const { diskId } = opened.recovered;
    const environment = this.clock.environment(life, this.#random);
    const made: { gateway?: LocalGateway } = {};
    const agents = (): LocalGateway => {
      if (made.gateway === undefined) throw new Error(`server ${this.id} has no gateway yet`);
      return made.gateway;
    };
    const limits = world.time.nowMs < plan.durationMs ? plan.limits : undefined;
    let announced = 0;
    const server = await startServer({
      clusterId,
      self,
      members: this.listed ?? [...world.fileOf(this).filter(({ id }) => id !== self.id), self],
      join,
      foundWith: plan.foundWith ?? 'majority',
      sharesCaWithClients: () => plan.sharesCaWithClients === true,
      version: 'simulation',
      electionTimeoutMs: plan.electionTimeoutMs,
      heartbeatIntervalMs: plan.heartbeatIntervalMs,
      logRetainBytes: this.#plan.logRetainBytes ?? plan.logRetainBytes,
      storeBytesMax: limits?.storeBytes?.[this.id - 1] ?? this.#plan.storeBytesMax,
      fileLimits: limits?.fileQuotas && (({ name }) => fileLimitsOf(plan, name)),
      diskCheckEveryMs: plan.diskCheckEveryMs,
      raft: plan.raft,
      store: plan.store,
      environment,
      logger: this.#logger,
      metrics: noMetrics,
      onFatal: (error) => this.#fatal(life, error),
      onRemoved: (reason) => this.#removed(life, reason),
      observer: world.observe(this),
      tryPolicies: ({ document }, _applied, done) => {
        const isUnusable = Buffer.from(document).includes(`"${unusablePolicy}"`);
        environment.setTimer(this.id, () => done(isUnusable ? 'a list is missing' : undefined));
      },
      agentAdmission: {
        drain: (graceMs) => agents().drain(graceMs),
        admit: () => agents().admit(),
        sendAway: (moves, graceMs) => agents().sendAway(moves, graceMs),
      },
      storage,
      transport: (accept, incarnation, status, lineage) => {
        announced = incarnation;
        return world.peers.transport({
          id: this.id,
          name: self.name,
          address: self.peersAddress,
          life,
          accept: (member, presence) => {
            const refusal = accept(member, presence);
            if (refusal === undefined) world.letIn(this, member);
            return refusal;
          },
          presence: {
            incarnation,
            diskId,
            get status() {
              return status();
            },
            lineage,
            introduction: { name: self.name, address: self.peersAddress },
          },
        });
      },
    });
    if (!life.alive) return;
    const gateway = this.#openGateway(life, server);
    made.gateway = gateway;
    await gateway.listen();
    if ([world.plan.dependents, world.plan.fleet, world.plan.turnNodes].some((one) => one !== undefined)) {
      const logger = {
        ...silentLogger,
        error: (fields: object, message: string) => this.#logged('orchestrator', fields, message),
      };
      superviseOrchestrator({
        attach: (orchestrator) => server.attachGateway(orchestrator),
        policies: world.policies.document,
        environment,
        logger,
        start: (options) => startOrchestrator({ ...options, environment, logger }),
      });
    }
    this.#process = { life, server, gateway, diskId, incarnation: announced };
    this.begun = true;
    // The file may have changed while the server started.
    if (this.listed !== undefined) server.listChanged(this.listed);
    world.trace.say(`server ${this.id} is up`);
    world.started(this, this.#process);
  }

  #openGateway(life: Life, server: Server): LocalGateway {
    const { agents, policies, time, plan } = this.#world;
    // The gateway and the server's port need each other, so the gateway is filled in at the end.
    const made: { gateway?: LocalGateway } = {};
    const judge = this.#world.judgeAnswers(this, server, life);
    const outer: Gateway = {
      get connections() {
        return made.gateway?.connections ?? 0;
      },
      deliver: (events: readonly GatewayEvent[]) => {
        judge.told(events);
        made.gateway?.deliver(events);
        judge.done();
      },
    };
    const inner = server.attachGateway(outer);
    const port: GatewayPort = {
      submit: (requests) => {
        judge.asked(requests);
        inner.submit(requests);
      },
      notify: (notices) => {
        judge.noticed(notices);
        inner.notify(notices);
      },
      status: inner.status,
    };
    const gateway = createGatewayWithListener(agents.listenerOf(this.member.place, life), {
      policies,
      port,
      limits: {
        ...(plan.connectionMaxAgeMs !== undefined && {
          connectionMaxAgeMs: plan.connectionMaxAgeMs,
          connectionMaxAgeGraceMs,
        }),
        ...(plan.answerBufferedBytesMax !== undefined && {
          answerBufferedBytesMax: plan.answerBufferedBytesMax,
        }),
      },
      logger: { ...silentLogger, error: (fields, message) => this.#logged('gateway', fields, message) },
      clock: {
        nowMs: () => this.clock.monotonicMs(),
        wallMs: () => this.clock.wallMs(),
        every: (intervalMs, callback) => {
          let over = false;
          const again = (): void => {
            time.after(this.clock.worldMs(intervalMs), life, 'timer', () => {
              if (over) return;
              again();
              callback();
            });
          };
          again();
          return () => {
            over = true;
          };
        },
      },
    });
    made.gateway = gateway;
    return gateway;
  }

  /** A removed server stops gracefully, as the real command does. */
  #removed(life: Life, reason: string): void {
    const { time, trace, counts } = this.#world;
    this.removals += 1;
    counts.add('server told that it was removed');
    trace.say(`server ${this.id} is told: ${reason}`);
    time.after(1, life, 'input', () => this.stop(500, () => undefined));
  }

  get #logger(): Logger {
    return {
      ...silentLogger,
      error: (fields, message) => {
        if (!message.startsWith(damagedPrefix)) return;
        if (this.damage === 'record') this.#world.counts.add('damage found while running');
        else this.#world.fail('false alarm', `server ${this.id} reports damage: ${JSON.stringify(fields)}`);
      },
      warn: (fields, message) => {
        const { counts, plan } = this.#world;
        if (message.includes('failed to send a snapshot')) counts.add('snapshot not delivered');
        if (message.includes('too few others to lead')) counts.add('handover: too few connections');
        if (!message.includes('too slow to lead')) return;
        const { diskBusyMs = 0, lateMs = 0 }: { diskBusyMs?: number; lateMs?: number } = fields;
        const isDisk = diskBusyMs - lateMs > plan.electionTimeoutMs / 4;
        counts.add(`handover: ${isDisk ? 'slow disk' : 'paused process'}`);
      },
    };
  }

  #logged(check: string, fields: object, message: string): void {
    const error: unknown = 'err' in fields ? fields.err : undefined;
    this.#world.fail(check, `server ${this.id}: ${message}: ${textOf(error)}`);
  }

  #failedToStart(life: Life, error: unknown): void {
    if (!life.alive) return;
    const world = this.#world;
    const code = error instanceof FuturestoreError ? error.code : undefined;
    this.#over(false);
    world.trace.say(`server ${this.id} does not start: ${code ?? textOf(error)}`);
    if (this.damage !== undefined && (code === 'DATA_DAMAGED' || code === 'DATA_OUTDATED')) {
      world.counts.add(
        code === 'DATA_DAMAGED' ? 'damage found at the start' : 'outdated disk refused at the start',
      );
      this.refused = true;
      return;
    }
    if (this.#excused(error)) {
      this.startLater(1000);
      return;
    }
    world.fail('start', `server ${this.id} does not start: ${textOf(error)}`);
  }

  #fatal(life: Life, error: unknown): void {
    if (!life.alive) return;
    const world = this.#world;
    const outdated = error instanceof FuturestoreError && error.code === 'DATA_OUTDATED';
    this.#over(false);
    world.trace.say(`server ${this.id} ends: ${error instanceof Error ? error.message : String(error)}`);
    if (outdated && this.damage !== undefined) {
      world.counts.add('server ended as outdated');
      this.startLater(1000);
      return;
    }
    if (!this.#excused(error)) {
      world.fail('fatal', `server ${this.id} ended by itself: ${textOf(error)}`);
      return;
    }
    world.counts.add('server ended for its disk');
    this.startLater(1000);
  }

  #excused(error: unknown): boolean {
    if (!(error instanceof Error)) return false;
    return error.message.includes('(simulated)') || this.#excused(error.cause);
  }

  /** Starts the server again, as a supervisor would. */
  startLater(delayMs: number): void {
    this.#world.time.after(delayMs, this.#world.time.world, 'input', () => this.start());
  }

  /** The process is gone. Agents and peers notice at once, unless `silent`. */
  #over(silent: boolean, keepSome = false): void {
    const life = this.#life;
    if (life === undefined) return;
    life.alive = false;
    life.held = undefined;
    this.#life = undefined;
    this.#process = undefined;
    this.#stopping = false;
    this.disk.crash(keepSome);
    this.#world.peers.gone(this.id, silent);
    this.#world.agents.serverGone(this.member.place, silent);
    this.#world.ended(this);
  }

  crash(options: { readonly silent: boolean; readonly keepSome: boolean }): void {
    if (!this.on) return;
    this.#world.trace.say(`server ${this.id} crashes`);
    this.#over(options.silent, options.keepSome);
  }

  /**
   * Stops the server gracefully and then calls `stopped`. The process is killed if that takes more than 10 s beyond the
   * grace. Returns false if there is nothing to stop.
   */
  stop(graceMs: number, stopped: () => void): boolean {
    const process = this.#process;
    const life = this.#life;
    if (process === undefined || life === undefined || this.#stopping) return false;
    this.#stopping = true;
    this.#world.trace.say(`server ${this.id} is being stopped`);
    const end = (): void => {
      if (!life.alive || this.#life !== life) return;
      this.#over(false);
      stopped();
    };
    process.server
      .drain(graceMs)
      .then(() => process.server.stop())
      .then(() => process.gateway.close())
      .then(end, (error: unknown) => {
        if (!this.#excused(error))
          this.#world.fail('stop', `server ${this.id} did not stop: ${textOf(error)}`);
        end();
      });
    const { world } = this.#world.time;
    this.#world.time.after(graceMs + 10_000, world, 'input', end);
    return true;
  }

  /** Pauses the process. Returns false if none runs, or if it is paused already. */
  pause(forMs: number, timersFirst: boolean): boolean {
    const life = this.#life;
    const { time, trace } = this.#world;
    if (life === undefined || life.stopped) return false;
    trace.say(`server ${this.id} stands still`);
    this.stoodStillMs = time.nowMs;
    time.stop(life);
    time.after(forMs, time.world, 'input', () => {
      if (!life.alive || this.#isFrozen) return;
      trace.say(`server ${this.id} goes on`);
      time.resume(life, timersFirst);
    });
    return true;
  }

  /** Pauses the process for good. */
  freeze(): void {
    this.#isFrozen = true;
    if (this.#life !== undefined) this.#world.time.stop(this.#life);
  }

  resume(): void {
    if (this.#life?.stopped === true) this.#world.time.resume(this.#life, true);
  }
}

export const textOf = (error: unknown): string => {
  if (!(error instanceof Error)) return String(error);
  const cause = error.cause === undefined ? '' : `; because: ${textOf(error.cause)}`;
  return `${error.stack ?? error.message}${cause}`;
};
