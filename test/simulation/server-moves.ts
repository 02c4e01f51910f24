/**
 * The theme in which all servers move to new addresses, one after the other, while other faults strike.
 *
 * The witnesses' profiles name only the first servers. Like relays, they remember what the cluster reports, and each is served between two
 * moves. One more witness learns nothing, and its profile is corrected at the healing. All must be served in the end.
 */
import { Client, FuturestoreError } from '../../src/client/index.ts';
import type { LearnedServers, ServerMemory, ServerSettings } from '../../src/client/index.ts';
import { protobufCodec } from '../../src/protocol/index.ts';
import { clientEnvironment } from './client-environment.ts';
import { Life } from './clock.ts';
import type { Machine } from './machine.ts';
import type { Fault, MovesPlan, Plan } from './plan.ts';
import { agentOfProgram, hold, pause } from './programs.ts';
import type { Random } from './random.ts';
import type { World } from './world.ts';

const servers = 3;
/** A refused replacement uses up an address, too. */
export const replacementsMax = 2 * servers;
const learningWitnesses = 4;
const stepMs = 200;

/** These would change the members, or make the operator do so. */
const isExcluded = ({ kind }: Fault): boolean =>
  /_member$|_disk$|^flip_bit$/.test(kind) && kind !== 'slow_disk' && kind !== 'hung_disk';

export const movingServers = (plan: Plan, random: Random): Plan => {
  const durationMs = 25_000;
  // The drawn faults repeat, so that they last as long as the moves. They also strike the new servers.
  const faults = Array.from({ length: Math.ceil(durationMs / plan.durationMs) }, (_, round) =>
    plan.faults.map((fault): Fault => {
      const atMs = fault.atMs + round * plan.durationMs;
      const hasNumber = 'target' in fault && typeof fault.target === 'number';
      return hasNumber ? { ...fault, atMs, target: random.whole(1, 2 * servers) } : { ...fault, atMs };
    }),
  ).flat();
  return {
    ...plan,
    durationMs,
    servers: Array.from({ length: servers }, (_, at) => plan.servers[at % plan.servers.length] ?? []).flat(),
    // An old server that is started again must not find the new ones in its file.
    filesFollow: false,
    faults: faults.filter((fault) => fault.atMs < durationMs && !isExcluded(fault)),
    moves: {
      pauseMs: random.pick([500, 1500]),
      startAfterMs: random.pick([0, 500]),
      stopsFirst: random.chance(0.5),
    },
  };
};

const newMemory = (): ServerMemory => {
  let saved: LearnedServers | undefined;
  return { load: () => saved, save: (learned) => void (saved = learned) };
};

class Witness {
  readonly name: string;
  readonly #world: World;
  readonly #profile: ServerSettings;
  readonly #random: Random;
  #corrected: ServerSettings | undefined;
  #process: { readonly life: Life; readonly client: Client };
  /** When the latest request that was answered had been sent. */
  servedAsOfMs = -1;

  constructor(world: World, name: string, profile: ServerSettings) {
    this.name = name;
    this.#world = world;
    this.#profile = profile;
    this.#random = world.programs.random(name);
    this.#process = this.#start();
  }

  get state(): Client['state'] {
    return this.#process.client.state;
  }

  #start(): { readonly life: Life; readonly client: Client } {
    const { agentNetwork, plan } = this.#world;
    const { endpoints, serverMemory } = this.#profile;
    const life = new Life(this.name);
    const changedServers = (): ServerSettings | undefined => {
      const corrected = this.#corrected;
      this.#corrected = undefined;
      return corrected;
    };
    const client = new Client(
      {
        endpoints,
        ...(serverMemory && { serverMemory }),
        name: this.name,
        connectTimeoutMs: 3000,
        reconnectPauseMs: 1000,
      },
      {
        ...clientEnvironment(agentNetwork, agentOfProgram(plan, 0), life, this.#random, protobufCodec),
        changedServers,
      },
    );
    hold(this.#world.programs, 'agents follow the servers', this.#keepAsking(life, client));
    return { life, client };
  }

  async #keepAsking(life: Life, client: Client): Promise<void> {
    const { time } = this.#world;
    for (; client.state.kind !== 'closed'; await pause(time, life, stepMs)) {
      const askedAtMs = time.nowMs;
      try {
        await client.clock({ timeoutMs: 3000 });
        this.servedAsOfMs = askedAtMs;
      } catch (error) {
        if (!(error instanceof FuturestoreError)) throw error;
      }
    }
  }

  correct(endpoints: readonly string[]): void {
    this.#corrected = { endpoints, serverMemory: undefined };
  }

  /** The new process tries the addresses in its profile first. */
  restart(): void {
    this.stop();
    this.#process = this.#start();
  }

  stop(): void {
    void this.#process.client.close();
  }
}

export class ServerMoves {
  readonly #world: World;
  readonly #plan: MovesPlan;
  readonly #first: readonly Machine[];
  readonly #learning: readonly Witness[];
  readonly #corrected: Witness;
  #leaving: Machine | undefined;
  #replacements = 0;
  /** The next step waits until the witnesses are served after this time. */
  #notBeforeMs: number;
  #isResting = false;

  constructor(world: World, plan: MovesPlan) {
    this.#world = world;
    this.#plan = plan;
    this.#first = [...world.machines];
    const endpoints = this.#first.map(({ member }) => member.agentsUrl);
    this.#learning = Array.from(
      { length: learningWitnesses },
      (_, at) => new Witness(world, `witness ${at + 1}`, { endpoints, serverMemory: newMemory() }),
    );
    this.#corrected = new Witness(world, 'corrected witness', { endpoints, serverMemory: undefined });
    this.#notBeforeMs = plan.pauseMs;
    this.#step();
  }

  #step(): void {
    if (this.#isResting) return;
    const { time, members } = this.#world;
    const remaining = this.#first.filter(({ id }) => members.includes(id));
    if (this.#leaving !== undefined && !remaining.includes(this.#leaving)) {
      this.#leaving = undefined;
      this.#notBeforeMs = time.nowMs + this.#plan.pauseMs;
    }
    if (this.#learning.every(({ servedAsOfMs }) => servedAsOfMs >= this.#notBeforeMs)) {
      // A witness that stays on the last server gets no new welcome.
      this.#leaving ??= remaining.toSorted(
        (one, other) => this.#witnessesOn(one) - this.#witnessesOn(other),
      )[0];
      if (this.#leaving === undefined) return this.#allMoved();
      this.#replace(this.#leaving);
    }
    time.after(stepMs, time.world, 'input', () => this.#step());
  }

  #witnessesOn({ id }: Machine): number {
    return this.#learning.filter(({ state }) => state.kind === 'connected' && state.server.serverId === id)
      .length;
  }

  /** The operator ignores this while an earlier request for the machine may succeed. */
  #replace(machine: Machine): void {
    if (this.#replacements === replacementsMax) return;
    const { time, operator } = this.#world;
    const { startAfterMs, stopsFirst } = this.#plan;
    const wish = {
      atMs: time.nowMs,
      kind: 'replace_member',
      target: machine.id,
      how: 'new',
      startAfterMs,
    } as const;
    if (!operator.begin(wish, machine)) return;
    this.#replacements += 1;
    if (stopsFirst) machine.crash({ silent: false, keepSome: true });
  }

  /** Servers that were stopped first now start by mistake, and list the members of the past. */
  #allMoved(): void {
    const { time, happenings } = this.#world;
    happenings.add('all servers moved');
    if (!this.#plan.stopsFirst) return;
    for (const machine of this.#first) machine.start();
    time.after(stepMs, time.world, 'input', () => {
      if (!this.#isResting) for (const witness of this.#learning) witness.restart();
    });
  }

  /** Call it at the healing. */
  rest(): void {
    const { time, machines } = this.#world;
    this.#isResting = true;
    this.#notBeforeMs = time.nowMs;
    this.#corrected.correct(machines.map(({ member }) => member.agentsUrl));
    this.#stopWhenServed();
  }

  #stopWhenServed(): void {
    const { time } = this.#world;
    if (this.unrest !== undefined) time.after(stepMs, time.world, 'input', () => this.#stopWhenServed());
    else for (const witness of [...this.#learning, this.#corrected]) witness.stop();
  }

  get unrest(): string | undefined {
    const stranded = [...this.#learning, this.#corrected].find(
      ({ servedAsOfMs }) => servedAsOfMs < this.#notBeforeMs,
    );
    return stranded && `${stranded.name} (${stranded.state.kind}) has not found the moved servers`;
  }
}
