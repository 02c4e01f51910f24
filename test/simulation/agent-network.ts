/**
 * The agents' sockets: WebSockets between real clients and real gateways, without TLS and TCP. Messages arrive in order. If
 * a client does not read, a little data is in flight and will arrive whatever the server does. The rest waits in the
 * server's process, counts as buffered, and is lost if the server drops the connection. An end may die unnoticed.
 */
import type { ClientSocket, SocketFailure, SocketHandlers } from '../../src/client/index.ts';
import type { AgentListener, CreateListener } from '../../src/store/gateway/index.ts';
import { protocolLevel, type FrameCodec } from '../../src/protocol/index.ts';
import { agentRealm, nameOf } from './agent-policies.ts';
import { abnormal, lineBroken, Wire, type Caller, type OpenListener } from './agent-wire.ts';
import type { Life, VirtualTime } from './clock.ts';
import type { Random } from './random.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

export interface AgentNetworkConditions {
  latencyMs: number;
  jitterMs: number;
}

export interface SentFrame {
  /** The server's process. */
  readonly listener: Life;
  readonly agent: number;
  readonly codec: FrameCodec;
  readonly bytes: Uint8Array;
}

/** A connection that both sides consider open. */
export interface OpenConnection {
  readonly server: number;
  readonly sinceMs: number;
}

type Direction = 'to_server' | 'to_agents';

interface Proxy {
  openSocket(caller: Caller, handlers: SocketHandlers): ClientSocket;
}

const unknownCa: SocketFailure = { kind: 'identity_refused', text: 'unknown CA (simulated)' };
const tooBusy: SocketFailure = { kind: 'busy', text: 'TLS alert internal_error (simulated)' };
const nobodyThere: SocketFailure = { kind: 'unreachable', text: 'ECONNREFUSED (simulated)' };

export class AgentNetwork {
  readonly time: VirtualTime;
  readonly conditions: AgentNetworkConditions;
  readonly onSent: (sent: SentFrame) => void;
  readonly onLeaving: (leaving: SentFrame) => void;
  readonly #random: Random;
  readonly #trace: Trace;
  readonly #counts: Counts;
  readonly #listeners = new Map<number, OpenListener>();
  /** How many connections gateways had to close because the agents did not leave when asked. */
  overstayed = 0;
  readonly #wires = new Set<Wire>();
  readonly #blocked = new Set<number>();
  readonly #cuts = new Map<number, ReadonlySet<Direction>>();
  /** The servers that accept no agent's certificate. */
  readonly refusing = new Set<number>();
  readonly #overloads = new Set<{ readonly server: number }>();
  /** By agent, for those with a narrow link. */
  readonly bytesPerSecond = new Map<number, number>();
  /** By endpoint. */
  readonly proxies = new Map<string, Proxy>();

  constructor(options: {
    readonly time: VirtualTime;
    readonly random: Random;
    readonly trace: Trace;
    readonly counts: Counts;
    readonly conditions: AgentNetworkConditions;
    /** A gateway writes a frame to a socket. */
    readonly onSent: (sent: SentFrame) => void;
    /** A frame that had to wait in the server's process leaves it. */
    readonly onLeaving: (leaving: SentFrame) => void;
  }) {
    this.time = options.time;
    this.#random = options.random;
    this.#trace = options.trace;
    this.#counts = options.counts;
    this.conditions = options.conditions;
    this.onSent = options.onSent;
    this.onLeaving = options.onLeaving;
  }

  static endpointOf(server: number): string {
    return `wss://server-${server}:7421`;
  }

  arrivalMs(): number {
    const { latencyMs, jitterMs } = this.conditions;
    const delayMs = latencyMs + (jitterMs > 0 ? this.#random.exponential(jitterMs) : 0);
    return this.time.nowMs + Math.max(1, Math.round(delayMs));
  }

  note(wire: Wire, text: string): void {
    this.#trace.say(`${wire.name}: ${text}`);
  }

  forget(wire: Wire): void {
    if (wire.clientOver && wire.gatewayOver) this.#wires.delete(wire);
  }

  // ---- faults ----

  /** From now on, packets between the server and all agents are dropped in this direction. */
  cut(server: number, direction: Direction): void {
    this.#cuts.set(server, new Set(this.#cuts.get(server)).add(direction));
  }

  /** By default: in any direction, so that no connection can be made. */
  isCut(server: number, direction?: Direction): boolean {
    return direction === undefined ? this.#cuts.has(server) : this.#cuts.get(server)?.has(direction) === true;
  }

  /** Until the result is called, so many others queue at the server that no agent gets a handshake. */
  overload(server: number): () => void {
    const overload = { server };
    const report = (): void => {
      if (!this.#overloads.has(overload)) return;
      const listener = this.#listeners.get(server);
      if (listener?.accepting === true) this.time.after(0, listener.life, 'input', listener.reportOverload);
      this.time.after(1000, this.time.world, 'input', report);
    };
    this.#overloads.add(overload);
    report();
    return () => void this.#overloads.delete(overload);
  }

  isBlocked(agent: number, server: number): boolean {
    return this.#blocked.has(agent * 1024 + server);
  }

  block(agent: number, server: number): void {
    this.#blocked.add(agent * 1024 + server);
  }

  unblock(agent: number, server: number): void {
    if (!this.#blocked.delete(agent * 1024 + server)) return;
    for (const wire of this.#wires) {
      if (wire.agent !== agent || wire.listener.server !== server) continue;
      const waiting = wire.waitingForWay;
      wire.waitingForWay = [];
      for (const again of waiting) again();
    }
  }

  unblockAll(): void {
    for (const name of Array.from(this.#blocked)) this.unblock(Math.floor(name / 1024), name % 1024);
  }

  /** The agents whose connections this process of a server has welcomed, and keeps open. */
  agentsOf(listener: Life): readonly number[] {
    const open = this.#wiresNow().filter(
      (wire) => wire.listener.life === listener && wire.listener.sockets.has(wire),
    );
    return open.filter(({ gatewayEnd }) => gatewayEnd.hasSent && !gatewayEnd.ended).map(({ agent }) => agent);
  }

  /** The connections that both sides consider open, by agent. */
  get openConnections(): ReadonlyMap<number, readonly OpenConnection[]> {
    const open = new Map<number, OpenConnection[]>();
    for (const wire of this.#wires) {
      const isOpen =
        wire.open && wire.listener.sockets.has(wire) && !wire.gatewayEnd.ended && wire.client.alive;
      if (!isOpen || wire.acceptedAtMs === undefined) continue;
      const connection = { server: wire.listener.server, sinceMs: wire.acceptedAtMs };
      const others = open.get(wire.agent);
      if (others === undefined) open.set(wire.agent, [connection]);
      else others.push(connection);
    }
    return open;
  }

  /** The agents that have a living connection, each once. */
  get connected(): readonly number[] {
    const living = this.#wiresNow().filter((wire) => wire.open && !wire.dead);
    return [...new Set(living.map(({ agent }) => agent))];
  }

  /** A copy, because ending a connection changes the set. */
  #wiresNow(): Wire[] {
    return Array.from(this.#wires);
  }

  /** Breaks connections, and both ends notice. Returns how many. */
  reset(agents: (agent: number) => boolean): number {
    let count = 0;
    for (const wire of this.#wiresNow()) {
      if (!wire.open || !agents(wire.agent)) continue;
      count += 1;
      this.#breakWire(wire);
    }
    return count;
  }

  /** Connections die silently: both ends have to find out by themselves. Returns how many. */
  kill(agents: (agent: number) => boolean): number {
    let count = 0;
    for (const wire of this.#wiresNow()) {
      if (!wire.open || wire.dead || !agents(wire.agent)) continue;
      count += 1;
      wire.dead = true;
      this.note(wire, 'dies without a word');
    }
    return count;
  }

  /** Tells both ends of each silently dead connection. */
  resetDead(): void {
    for (const wire of this.#wiresNow()) if (wire.dead) this.#breakWire(wire);
  }

  #breakWire(wire: Wire): void {
    wire.dead = true;
    this.time.after(0, wire.client, 'input', () => wire.endClient(abnormal, '', lineBroken));
    this.time.after(0, wire.listener.life, 'input', () => wire.endGateway(abnormal));
  }

  /** The server's process is gone. If `silently`, its agents are not notified at once. */
  serverGone(server: number, silently: boolean): void {
    this.#listeners.delete(server);
    for (const wire of this.#wiresNow()) {
      if (wire.listener.server !== server || wire.listener.life.alive) continue;
      wire.gatewayOver = true;
      wire.dead = true;
      this.forget(wire);
      // An agent that sends to a machine that has come back gets a reset, because the connection is unknown there.
      const toldAfterMs = silently ? this.#random.between(1000, 60_000) : 1;
      this.time.after(toldAfterMs, wire.client, 'input', () => wire.endClient(abnormal, '', lineBroken));
    }
  }

  /** The agent's process is gone. */
  agentGone(agent: number, silently: boolean): void {
    for (const wire of this.#wiresNow()) {
      if (wire.agent !== agent || wire.client.alive) continue;
      wire.clientOver = true;
      wire.dead = true;
      this.forget(wire);
      if (!silently) this.time.after(1, wire.listener.life, 'input', () => wire.endGateway(abnormal));
    }
  }

  // ---- ends ----

  /** The listener of a server's gateway. An agent's name comes with its socket, as it would with a certificate. */
  listenerOf(server: number, life: Life): CreateListener {
    return ({ port }, arrived): AgentListener => {
      const reportOverload = (): void => port.notify([{ kind: 'overloaded' }]);
      const listener: OpenListener = {
        life,
        server,
        accepting: false,
        arrived,
        sockets: new Set(),
        reportOverload,
      };
      return {
        // There is no TLS here. An agent's identity is known when it connects, and does not change.
        judge: { version: 1, judgeAgain: (identity) => ({ ok: true, identity }) },
        replaceRealms: () => Promise.resolve(),
        replaceCertificate: () => undefined,
        replaceTicketKeys: () => undefined,
        reloadRevocationLists: () => Promise.resolve(),
        listen: () => {
          listener.accepting = true;
          this.#listeners.set(server, listener);
          return Promise.resolve({ port: 7421 });
        },
        stopAccepting: () => {
          listener.accepting = false;
        },
        close: () => {
          listener.accepting = false;
          for (const wire of Array.from(listener.sockets)) wire.gatewayEnd.terminate();
          return Promise.resolve();
        },
      };
    };
  }

  listens(server: number): boolean {
    const listener = this.#listeners.get(server);
    return listener !== undefined && listener.accepting && listener.life.alive;
  }

  openSocket(caller: Caller, endpoint: string, handlers: SocketHandlers): ClientSocket {
    const proxy = this.proxies.get(endpoint);
    if (proxy !== undefined) return proxy.openSocket(caller, handlers);
    const { agent, client } = caller;
    const server = Number(/server-(\d+)/.exec(endpoint)?.[1]);
    const listener = this.#listeners.get(server);
    const blocked = this.isBlocked(agent, server) || this.isCut(server);
    this.#counts.add('agent dials');
    if (listener === undefined || !this.listens(server) || blocked) {
      return this.#refused(client, handlers, blocked);
    }
    const wire = new Wire(this, caller, listener, handlers);
    this.#wires.add(wire);
    // The TLS handshake and the WebSocket upgrade take two round trips.
    const handshakeMs = this.arrivalMs() - this.time.nowMs + this.arrivalMs() - this.time.nowMs;
    // The kernel accepts the connection, even if the server's process stands still.
    this.time.after(handshakeMs / 2, client, 'input', () => {
      if (!wire.clientOver) handlers.onActivity();
    });
    this.time.after(handshakeMs, listener.life, 'input', () => this.#accept(wire));
    return wire.clientEnd;
  }

  #accept(wire: Wire): void {
    const { listener, codec } = wire;
    if (wire.dead || wire.clientOver) return;
    const isOverloaded = [...this.#overloads].some(({ server }) => server === listener.server);
    if (!listener.accepting || isOverloaded || this.refusing.has(listener.server)) {
      const refusal = isOverloaded ? tooBusy : unknownCa;
      const failure = listener.accepting ? refusal : nobodyThere;
      wire.gatewayOver = true;
      wire.toClient(() => wire.endClient(abnormal, '', failure));
      return;
    }
    listener.sockets.add(wire);
    wire.acceptedAtMs = this.time.nowMs;
    const principal = { realm: agentRealm, name: nameOf(wire.agent) };
    const identity = {
      principal,
      credential: principal,
      expiresAtMs: Number.MAX_SAFE_INTEGER,
      proof: {},
    };
    const { gatewayEnd } = wire;
    listener.arrived({
      ws: gatewayEnd,
      socket: gatewayEnd,
      codec,
      identity,
      identify: undefined,
      level: protocolLevel,
    });
    wire.toClient(() => {
      if (!wire.clientOver) wire.handlers.onOpen();
    });
  }

  /** A connection that fails. If `silent`, there is no answer at all, and the client has to give up by itself. */
  #refused(client: Life, handlers: SocketHandlers, silent: boolean): ClientSocket {
    let over = false;
    const end = (failure?: SocketFailure): void => {
      if (over) return;
      over = true;
      handlers.onClose(abnormal, '', failure);
    };
    if (!silent) this.time.at(this.arrivalMs(), client, 'input', () => end(nobodyThere));
    const end0 = (): void => {
      this.time.after(0, client, 'input', () => end());
    };
    return { send: () => undefined, bufferedBytes: 0, close: end0, terminate: end0 };
  }
}
