/** A TCP load balancer that behaves like HAProxy with the settings of docs/guides/load-balancer.md. */
import type { ClientSocket, SocketHandlers } from '../../../src/client/index.ts';
import { AgentNetwork } from '../agent-network.ts';
import { abnormal, lineBroken, type Caller } from '../agent-wire.ts';
import type { Machine } from '../machine.ts';
import type { World } from '../world.ts';
import type { LivenessPlan } from './plan.ts';

export const balancerEndpoint = 'wss://balancer:443';

/** The pause between two health checks, and the timeout of one. */
const checkMs = 1000;
/** A backend changes its state after this many checks in a row. */
const checksToChange = 2;
const connectTimeoutMs = 2000;
const retries = 3;

interface Backend {
  readonly machine: Machine;
  isUp: boolean;
  contraryChecks: number;
  connections: number;
}

export class Balancer {
  readonly #world: World;
  readonly #method: LivenessPlan['balancer'];
  /** The one that was chosen longest ago comes first. */
  #backends: readonly Backend[];

  constructor(world: World, method: LivenessPlan['balancer']) {
    this.#world = world;
    this.#method = method;
    this.#backends = world.machines.map((machine) => ({
      machine,
      isUp: true,
      contraryChecks: 0,
      connections: 0,
    }));
    for (const backend of this.#backends) this.#check(backend);
  }

  #check(backend: Backend): void {
    const { time, agentNetwork, trace } = this.#world;
    const { id, process } = backend.machine;
    const isSilent = process?.life.stopped === true || agentNetwork.isCut(id);
    const isReady = !isSilent && process?.server.readiness().ready === true;
    time.after(isSilent ? checkMs : 1, time.world, 'input', () => {
      backend.contraryChecks = isReady === backend.isUp ? 0 : backend.contraryChecks + 1;
      if (backend.contraryChecks === checksToChange) {
        backend.isUp = isReady;
        backend.contraryChecks = 0;
        trace.say(`the balancer considers server ${id} ${isReady ? 'up' : 'down'}`);
      }
      time.after(checkMs, time.world, 'input', () => this.#check(backend));
    });
  }

  #choose(failed: Backend | undefined): Backend | undefined {
    const up = this.#backends.filter((backend) => backend.isUp && backend !== failed);
    if (this.#method === 'leastconn') up.sort((one, other) => one.connections - other.connections);
    const [chosen] = up;
    if (chosen !== undefined) this.#backends = [...this.#backends.filter((one) => one !== chosen), chosen];
    return chosen;
  }

  openSocket(caller: Caller, handlers: SocketHandlers): ClientSocket {
    const { time, agentNetwork } = this.#world;
    let socket: ClientSocket | undefined;
    let isOver = false;
    const later = (delayMs: number, then: () => void): void =>
      void time.after(delayMs, caller.client, 'input', () => isOver || then());
    const hangUp = (): void => {
      if (isOver) return;
      isOver = true;
      time.after(0, caller.client, 'input', () => handlers.onClose(abnormal, '', lineBroken));
    };
    const dispatch = (attempt: number, failed?: Backend): void => {
      const backend = attempt > retries ? undefined : this.#choose(failed);
      if (backend === undefined) return hangUp();
      const { id } = backend.machine;
      const isSilent = agentNetwork.isCut(id) || agentNetwork.isBlocked(caller.agent, id);
      if (isSilent || !agentNetwork.listens(id))
        return later(isSilent ? connectTimeoutMs : 1, () => dispatch(attempt + 1, backend));
      backend.connections += 1;
      let isOpen = false;
      socket = agentNetwork.openSocket(caller, AgentNetwork.endpointOf(id), {
        ...handlers,
        // The client does not see that the backend's kernel accepts the connection.
        onActivity: (activity) => {
          if (isOpen) handlers.onActivity(activity);
        },
        onOpen: () => {
          isOpen = true;
          handlers.onOpen();
        },
        onClose: (...how) => {
          backend.connections -= 1;
          handlers.onClose(...how);
        },
      });
    };
    later(1, () => {
      handlers.onActivity();
      dispatch(0);
    });
    return {
      send: (bytes) => socket?.send(bytes),
      get bufferedBytes() {
        return socket?.bufferedBytes ?? 0;
      },
      close: (code, reason) => (socket === undefined ? hangUp() : socket.close(code, reason)),
      ping: () => socket?.ping?.(),
      terminate: () => (socket === undefined ? hangUp() : socket.terminate()),
    };
  }
}
