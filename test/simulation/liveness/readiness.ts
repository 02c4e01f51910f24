/** Compares what a server says about its readiness with what a client experiences that knows no other server. */
import { AgentNetwork } from '../agent-network.ts';
import type { Machine } from '../machine.ts';
import { hold, pause, surely } from '../programs.ts';
import type { World } from '../world.ts';
import { stalledServerMs } from './bounds.ts';
import { programNumbers, startClient } from './users.ts';

const honestReadiness = 'readiness is honest';

const probePauseMs = 2000;
/** The time that the client gets to return to a server that has just become ready. */
const returnMs = 3000;
/** A server stays ready while it gets each entry within this time (monitoring.md). */
const readyLagMs = 3000;
/** The client that returns resumes its session, and then writes. */
const entriesPerReturn = 2;

export class ReadinessProbe {
  readonly #world: World;
  readonly #machine: Machine;
  #askedAtMs = Infinity;
  #readySinceMs = Infinity;

  constructor(world: World, machine: Machine) {
    this.#world = world;
    this.#machine = machine;
    hold(world.programs, honestReadiness, this.#probe());
  }

  async #probe(): Promise<void> {
    const { time, programs } = this.#world;
    const { id } = this.#machine;
    const options = { endpoints: [AgentNetwork.endpointOf(id)], reconnectPauseMs: 1000 };
    const { client, life } = startClient(programs, `probe ${id}`, programNumbers.probe, options);
    for (;;) {
      this.#askedAtMs = time.nowMs;
      await surely(time, life, () => client.resolve(`probe/${id}`, String(time.nowMs), { supersede: true }));
      this.#askedAtMs = Infinity;
      await pause(time, life, probePauseMs);
    }
  }

  /** `mustBeReady`: the server is healthy, and has had the time to find that out. */
  check(mustBeReady: boolean, slownessMs: number): void {
    const world = this.#world;
    const { time, agentNetwork } = world;
    const { id, process, disk } = this.#machine;
    if (process?.life.stopped === true) return;
    const { ready, reasons } = process?.server.readiness() ?? { ready: false, reasons: ['it is down'] };
    if (ready !== this.#readySinceMs < Infinity) {
      world.trace.say(`server ${id} is ${ready ? 'ready' : `not ready: ${reasons.join('; ')}`}`);
      this.#readySinceMs = ready ? time.nowMs : Infinity;
    }
    if (mustBeReady && !ready)
      world.fail(honestReadiness, `server ${id} is healthy, but not ready: ${reasons.join('; ')}`);
    // A server cannot know of agents that do not get through to it.
    if (agentNetwork.isCut(id) || agentNetwork.refusing.has(id)) return;
    // An entry waits for one sync, and needs another. A disk that is too slow for a ready server gets no extra time.
    const entryMs = 2 * disk.slowSyncMs;
    const servedAtMs =
      this.#readySinceMs + returnMs + (entryMs <= readyLagMs ? entriesPerReturn * entryMs : 0);
    if (time.nowMs > Math.max(this.#askedAtMs + stalledServerMs, servedAtMs) + slownessMs) {
      const waitedMs = Math.round(time.nowMs - this.#askedAtMs);
      world.fail(honestReadiness, `server ${id} is ready, but a write has waited there for ${waitedMs} ms`);
    }
  }
}
