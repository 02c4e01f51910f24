/** A simulated node: a machine with a disk, on which the real relay runs and is restarted whenever it exits. */
import { Client, FuturestoreError } from '../../../src/client/index.ts';
import { type ProcessId } from '../../../src/orchestration/processes/index.ts';
import { protobufCodec } from '../../../src/protocol/index.ts';
import {
  startRelay,
  type RelayServices,
  type Relay,
  type RelayLogger,
  type RelayOptions,
} from '../../../src/relay/index.ts';
import { nameOf } from '../agent-policies.ts';
import { OvertakenSessions } from '../checks/overtaken-sessions.ts';
import { clientEnvironment } from '../client-environment.ts';
import { Life, MachineClock } from '../clock.ts';
import { textOf } from '../machine.ts';
import type { NodePlan } from '../plan.ts';
import { agentOfProgram, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { hangingJob, NodeBoot } from './node-boot.ts';
import { NodeDisk, stateDirectory, type DiskCopy } from './node-disk.ts';
import { hostOf } from './node-host.ts';
import { NodeRunners } from './runners.ts';
import type { WorkObserver } from './work.ts';

/** The default of a relay. No fault lasts as long. */
export const longGraceMs = 600_000;
export const usualRebootMs = 1500;
export const service = 'shop';

/** As systemd's RestartSec. */
const restartMs = 1000;

export const parallelMax = 2;

const settings = {
  take: ['agent', 'restart', 'reboot', 'command', 'file'],
  parallelMax,
  services: [service],
  keys: {},
  puppet: 'puppet',
  systemctl: 'systemctl',
} as const;

/** The fields of the command's JSON that simulated programs read. */
const formatFuture: RelayOptions['formatFuture'] = ({
  key,
  state,
  generation,
  revision,
  value,
  expiresAtMs,
}) => ({
  key,
  state,
  generation,
  revision,
  ...(value !== undefined && { value: Buffer.from(value).toString() }),
  ...(expiresAtMs !== undefined && { expiresAt: new Date(expiresAtMs).toISOString() }),
});

/** One process of the relay. */
export interface RelayProcess {
  readonly life: Life;
  /** Set while it listens. */
  served?: RelayServices | undefined;
  relay?: Relay;
  /** Each breaks the connection of an open request. */
  readonly requests: Set<() => void>;
}

/** A process on the node that is no order. */
export interface LocalProgram {
  readonly id: ProcessId;
  readonly parent: LocalProgram | undefined;
  readonly life: Life;
  /** Closes its connections to the relay. */
  readonly exited: AbortSignal;
  readonly exit: () => void;
}

export class FleetNode {
  readonly name: string;
  /** Its number on the network. */
  readonly agent: number;
  readonly clock: MachineClock;
  readonly disk: NodeDisk;
  readonly overtakenSessions = new OvertakenSessions();
  readonly runners: NodeRunners;
  /** Until when a fault of this node has lasted, or will last, in simulated time. */
  troubledUntilMs = -Infinity;
  /** Undefined while the machine is on. */
  offSinceMs: number | undefined;
  wentDownAtMs = -Infinity;
  /** When a boot last finished. */
  bootedAtMs = 0;
  /** The present boot, or the last one while the machine is off. */
  systemBoot = new NodeBoot(() => undefined);
  /** How often its relay has lost its session or its state directory. */
  losses = 0;
  /** Identifies the shutdown that a program has scheduled in this boot. */
  scheduledShutdown = '';
  /** The relay has written a record of an order. */
  onOrderRecord: () => void = () => undefined;
  readonly #world: ProgramWorld;
  readonly #plan: NodePlan;
  readonly #random: Random;
  /** Undefined while the machine is off. */
  #boot: { readonly life: Life; readonly atMs: number } | undefined;
  #process: RelayProcess | undefined;
  readonly #programs = new Map<number, LocalProgram>();
  #meanRebootMs: number;
  #meanBootMs: NodePlan['meanBootMs'];
  #lastPid = 0;
  #starts = 0;
  /** Its state directory, or the cluster, was replaced by an older one. */
  #mayLoseSession = false;

  constructor(world: ProgramWorld, number: number, plan: NodePlan, observer: WorkObserver) {
    const { time } = world;
    this.#world = world;
    this.#plan = plan;
    this.#meanRebootMs = plan.meanRebootMs;
    this.#meanBootMs = plan.meanBootMs;
    this.agent = agentOfProgram(world.plan, number);
    this.name = nameOf(this.agent);
    this.#random = world.random(`fleet/${number}`);
    this.clock = new MachineClock(time, plan.wallOffsetMs);
    this.disk = new NodeDisk(() => this.clock.wallMs());
    this.runners = new NodeRunners({
      node: this.name,
      time,
      random: world.random(`fleet/${number}/runners`),
      transactions: world.random(`fleet/${number}/transactions`),
      disk: this.disk,
      observer,
      wallMs: () => this.clock.wallMs(),
      reboot: () => this.powerOff(this.#random.exponential(this.#meanRebootMs)),
    });
  }

  get process(): RelayProcess | undefined {
    return this.#process;
  }

  /** Undefined while the machine is off. */
  startProgram(parent?: LocalProgram): LocalProgram | undefined {
    if (this.#boot === undefined) return undefined;
    const pid = (this.#lastPid += 1);
    const life = new Life(`program ${pid} of ${this.name}`);
    const exiting = new AbortController();
    const exit = (): void => {
      life.alive = false;
      this.#programs.delete(pid);
      exiting.abort(new FuturestoreError('CANCELLED', 'the program closed the connection'));
    };
    const program = { id: { pid, startedAt: '1' }, parent, life, exited: exiting.signal, exit };
    this.#programs.set(pid, program);
    return program;
  }

  /** The cluster was restored from a snapshot, which may lack the relay's session. */
  restored(): void {
    this.#mayLoseSession = true;
  }

  /** The machine and its relay come back, and no later reboot takes long. */
  heal(): void {
    this.#meanRebootMs = usualRebootMs;
    this.#meanBootMs = undefined;
    this.systemBoot.endJob(hangingJob);
    this.powerOn();
    this.startRelay();
  }

  powerOn(): void {
    if (this.#boot !== undefined) return;
    const { time, trace } = this.#world;
    trace.say(`${this.name} boots`);
    this.#boot = { life: new Life(`${this.name} since ${time.nowMs}`), atMs: time.nowMs };
    this.offSinceMs = undefined;
    this.#startBootJobs(this.#boot.life);
    this.runners.machineUp();
    this.startRelay();
  }

  #startBootJobs(life: Life): void {
    const { time, trace } = this.#world;
    const boot = new NodeBoot(() => {
      if (!life.alive) return;
      trace.say(`the boot of ${this.name} has finished`);
      this.bootedAtMs = time.nowMs;
    });
    this.systemBoot = boot;
    const meanMs = this.#starts === 0 ? undefined : this.#meanBootMs;
    if (meanMs === undefined) this.bootedAtMs = time.nowMs;
    else if (meanMs === 'hangs') boot.startJob(hangingJob);
    else {
      boot.startJob('slow.service');
      time.after(Math.ceil(this.#random.exponential(meanMs)) + 2, life, 'input', () =>
        boot.endJob('slow.service'),
      );
    }
  }

  /** Returns false if it is off already. */
  powerOff(downMs: number): boolean {
    if (this.#boot === undefined) return false;
    const { time, trace } = this.#world;
    trace.say(`${this.name} goes down`);
    this.#boot.life.alive = false;
    this.#boot = undefined;
    this.offSinceMs = time.nowMs;
    this.wentDownAtMs = time.nowMs;
    this.scheduledShutdown = '';
    this.#endRelay(true);
    this.runners.machineDown();
    for (const program of this.#programs.values()) program.exit();
    this.disk.losePower(this.#random);
    time.after(Math.ceil(downMs) + 1, time.world, 'input', () => this.powerOn());
    return true;
  }

  /** Returns false if no relay runs. */
  killRelay(downMs: number): boolean {
    if (this.#process === undefined || this.#boot === undefined) return false;
    this.#world.trace.say(`the relay of ${this.name} exits`);
    this.#endRelay(false);
    this.#world.time.after(downMs, this.#boot.life, 'input', () => this.startRelay());
    return true;
  }

  /** As after SIGTERM. Returns false if no relay is up. */
  stopRelay(downMs: number): boolean {
    const { life, relay } = this.#process ?? {};
    if (life === undefined || relay === undefined) return false;
    relay.close().then(
      () => life.alive && this.killRelay(downMs),
      (error: unknown) => this.#exited(life, error),
    );
    return true;
  }

  /** The relay is stopped for it. Its child processes continue. */
  replaceDirectory(copy: DiskCopy): void {
    this.#world.trace.say(`the state directory of ${this.name} is replaced`);
    this.killRelay(restartMs);
    this.losses += 1;
    this.#mayLoseSession = true;
    this.runners.directoryReplaced();
    this.disk.replace(copy);
  }

  startRelay(): void {
    if (this.#process !== undefined || this.#boot === undefined) return;
    this.#starts += 1;
    const process: RelayProcess = { life: new Life(`relay of ${this.name}`), requests: new Set() };
    this.#process = process;
    this.#world.trace.say(`the relay of ${this.name} starts`);
    startRelay(this.#optionsOf(process, this.#boot)).then(
      (relay) => (process.relay = relay),
      (error: unknown) => this.#exited(process.life, error),
    );
  }

  #optionsOf(process: RelayProcess, boot: { readonly life: Life; readonly atMs: number }): RelayOptions {
    const { time, network, endpoints, random: streams } = this.#world;
    const { life } = process;
    const { clock, disk } = this;
    const timing = this.#world.plan.liveness === undefined && { connectTimeoutMs: 3000 };
    const random = streams(`fleet/${this.name}/${this.#starts}`);
    return {
      socket: '/relay.sock',
      stateDirectory,
      sessionGraceMs: this.#plan.sessionGraceMs,
      limits: { queueEntriesMax: this.#plan.queueEntriesMax },
      version: '1.0.0',
      formatFuture,
      logger: this.#loggerOf(life),
      onFatal: (error) => this.#exited(life, error),
      clock: {
        bootId: boot.life.name,
        sinceBootMs: () => time.nowMs - boot.atMs,
        wallMs: () => clock.wallMs(),
      },
      host: hostOf({
        time,
        life,
        clock,
        random,
        disk,
        processId: (pid) => this.#programs.get(pid)?.id,
        everyProcess: () =>
          [...this.#programs.values()].map(({ id, parent }) => ({
            ...id,
            parent: parent?.life.alive === true ? parent.id.pid : 0,
            session: 0,
          })),
        boot: this.systemBoot.systemd,
        shutdowns: { scheduled: () => this.scheduledShutdown, isStopping: () => Promise.resolve(false) },
        onWritten: (names) => names.some((name) => name.startsWith('order/')) && this.onOrderRecord(),
        onListening: (served) => {
          process.served = served;
          if (served === undefined) closeSocket(process);
        },
      }),
      makeClient: ({ session, ...options }) => {
        const lost: typeof session.lost = (id, why) => {
          this.#sessionLost(id, why);
          session.lost(id, why);
        };
        return new Client(
          { ...options, session: { ...session, lost }, endpoints, name: this.name, ...timing },
          clientEnvironment(network, this.agent, life, random, protobufCodec),
        );
      },
      node: {
        settings,
        facts: [],
        ownNames: [this.name],
        certificate: () => undefined,
        runners: this.runners.of(life),
        puppet: { settings: () => Promise.resolve(undefined) },
        restart: () => this.stopRelay(restartMs),
        versions: {
          running: undefined,
          trialMs: 0,
          install: () => Promise.reject(new Error('simulated nodes take no updates')),
          choose: () => undefined,
          keep: () => undefined,
        },
        stateDirectoryProblem: () => undefined,
      },
    };
  }

  /** A lost session ends the node's orders and promises. So nothing that other users do may cause it, such as watching. */
  #sessionLost(id: string, why: Error): void {
    const { operations, fail } = this.#world;
    this.losses += 1;
    operations.add('relay loses its session');
    if (this.#plan.sessionGraceMs === longGraceMs && !this.#mayLoseSession && !this.overtakenSessions.has(id))
      fail('relays keep their sessions', `the relay of ${this.name} has lost its session: ${why.message}`);
  }

  /** The relay logs the errors that it survives. Only those of the cluster and of the disk are expected. */
  #loggerOf(life: Life): RelayLogger {
    const log = (details: object, message: string): void => {
      if (!life.alive) return;
      const { err, ...rest } = details as { readonly err?: unknown };
      const cause = err instanceof Error ? `: ${err.message}` : '';
      this.#world.trace.say(`${this.name}: ${message}${cause} ${JSON.stringify(rest)}`);
      if (err !== undefined && !(err instanceof FuturestoreError) && !isOfDisk(err))
        this.#world.fail('relay', `${this.name}: ${message}: ${textOf(err)}`);
    };
    return { debug: () => undefined, info: log, warn: log, error: log };
  }

  #exited(life: Life, error: unknown): void {
    if (!life.alive) return;
    if (isOfDisk(error)) this.killRelay(restartMs);
    else this.#world.fail('relay', `the relay of ${this.name} has exited: ${textOf(error)}`);
  }

  #endRelay(silently: boolean): void {
    if (this.#process === undefined) return;
    this.#process.life.alive = false;
    closeSocket(this.#process);
    this.#process = undefined;
    this.#world.network.agentGone(this.agent, silently);
  }
}

const closeSocket = (process: RelayProcess): void => {
  process.served = undefined;
  for (const breakOff of process.requests) breakOff();
};

const isOfDisk = (error: unknown): boolean => error instanceof Error && error.message.startsWith('ENOSPC');
