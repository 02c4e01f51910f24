/**
 * Runs several gateways, each in its own thread, and presents them to the server as one. In the main thread, 600 connecting agents would
 * delay Raft by a second and cause an election. With threads, the delay is at most 0.3 s.
 *
 * This code runs in the main thread, and has a `ThreadLink` to each gateway thread. All threads accept from one listening socket.
 */
import type { Policies, RealmDocument } from '../../../protocol/scopes/index.ts';
import type { AgentsMove, Gateway as DeliveryGateway, GatewayPort } from '../../server/index.ts';
import type { CertificateAndKey, Listening } from '../sockets/listener.ts';
import type { AgentGateway } from '../gateway.ts';
import { combinedCredentials, type GatewayCredentials } from '../identity/credentials-in-use.ts';
import { gatewayLimits, systemClock } from '../settings.ts';
import type { GatewayClock, GatewayLimits, GatewayLogger } from '../settings.ts';
import { SocketCounts } from '../sockets/socket-counts.ts';
import type { CallName, Calls } from './calls.ts';
import { SharedListener } from './shared-listener.ts';
import { PrincipalLedger } from './principal-ledger.ts';
import type { GatewayThreadData, ThreadListenOptions, ThreadReport } from './thread.ts';
import { ThreadLink } from './thread-link.ts';
import type { GatewayWorker, ThreadLinkOwner } from './thread-link.ts';

/**
 * With four threads the main thread (Raft, applying, the feed) is the bottleneck, so more would find nothing to do.
 * Each takes 30 to 40 MB, and has a copy of the policies.
 */
const threadsMax = 4;

/**
 * A thread adds two wake-ups to each request, and pays only if it has a core to itself. So two are left for the main thread, LevelDB
 * and V8's helpers. `cores` may be a CPU quota, such as 2.5.
 */
export const defaultGatewayThreads = (cores: number): number =>
  Math.max(0, Math.min(threadsMax, Math.floor(cores) - 2));

/** Counted in the threads, and reported once a second. */
export interface ThreadMetrics {
  refused(code: string, count: number): void;
  connectionClosed(code: number, count: number): void;
  connectionRefused(stage: string, count: number): void;
  gatewayThread(
    threadIndex: number,
    state: {
      /** Agents that have said hello. */
      readonly connections: number;
      /** How late the thread's event loop was in the last second. */
      readonly delayP99Ms: number;
      readonly delayMaxMs: number;
      /** How long the thread has not answered. */
      readonly silentSeconds: number;
    },
  ): void;
}

export interface GatewayThreadsOptions {
  readonly threads: number;
  readonly startThread: (data: GatewayThreadData) => GatewayWorker;
  readonly attach: (gateway: DeliveryGateway) => GatewayPort;
  readonly gateway: ThreadListenOptions;
  readonly policies: Policies;
  /** For the whole server. */
  readonly limits: Partial<GatewayLimits>;
  readonly logger: GatewayLogger;
  readonly metrics: ThreadMetrics;
  readonly clock?: GatewayClock;
  /** Called when a thread has failed. The server must end then, because it cannot serve that thread's agents. */
  readonly onFatal: (error: unknown) => void;
}

/**
 * Each connected principal's memory use has a counter in an array that all threads share. Threads learn of each other's sockets with a
 * delay, so in the worst case every thread reaches the server's socket limit by itself.
 */
const memoryCountersNeeded = ({ threads, limits }: GatewayThreadsOptions): number => {
  const { connectionsMax, refusalsMax } = { ...gatewayLimits, ...limits };
  return threads * (connectionsMax + refusalsMax);
};

class GatewayThreads implements AgentGateway, ThreadLinkOwner {
  readonly logger: GatewayLogger;
  readonly #metrics: ThreadMetrics;
  readonly #onFatal: (error: unknown) => void;
  readonly #links: readonly ThreadLink[];
  /** Counts each principal's connections across all threads. */
  readonly #ledger: PrincipalLedger;
  readonly #clock: GatewayClock;
  #stopTicking: (() => void) | undefined;
  readonly #listener: SharedListener;
  /** Set while the server is drained or closing. Resolves when no thread accepts connections. */
  #acceptingStopped: Promise<void> | undefined;

  constructor(options: GatewayThreadsOptions) {
    const { threads, logger, metrics, onFatal, clock = systemClock } = options;
    this.logger = logger;
    this.#metrics = metrics;
    this.#onFatal = onFatal;
    this.#clock = clock;
    const counters = memoryCountersNeeded(options);
    this.#ledger = new PrincipalLedger(
      {
        tellShare: (threadIndex, principal, share) => this.#link(threadIndex).sendRateShare(principal, share),
        tellReplaced: (threadIndex, principal, sinceMs) =>
          this.#link(threadIndex).tellReplaced(principal, Math.max(0, this.#clock.nowMs() - sinceMs)),
      },
      counters,
    );
    const shared = {
      sockets: SocketCounts.memory(threads),
      principalMemory: new SharedArrayBuffer(counters * Int32Array.BYTES_PER_ELEMENT),
    };
    this.#links = Array.from({ length: threads }, (_, threadIndex) =>
      startLink(options, threadIndex, shared, this),
    );
    this.#listener = new SharedListener(this.#links);
  }

  // ---- calls from the server ----

  get connections(): number {
    return this.#links.reduce((sum, { connections }) => sum + connections, 0);
  }

  async listen(): Promise<Listening> {
    const listening = await this.#listener.open('listen');
    this.#stopTicking = this.#clock.every(1000, () => this.#tick());
    return listening;
  }

  async drain(graceMs: number): Promise<void> {
    await this.#stopAccepting();
    await this.#callAll('drain', graceMs);
  }

  /** Ends a drain, and accepts agents again. */
  async admit(): Promise<void> {
    const stopped = this.#acceptingStopped;
    if (stopped === undefined) return;
    await stopped;
    try {
      await this.#listener.open('admit');
    } catch (error) {
      // Some threads may listen already. A server that stays drained must accept nobody.
      this.#acceptingStopped = this.#listener.close();
      await this.#acceptingStopped;
      throw error;
    }
    this.#acceptingStopped = undefined;
    // Threads that could not close their descriptor cannot listen again, so `open` has skipped them. Their drain must end too.
    await Promise.all(
      Array.from(this.#listener.withStaleDescriptor, (link) => link.call('cancelDrain', null)),
    );
  }

  /** Asks agents to move to other servers. Returns how many are leaving. */
  async sendAway(moves: readonly AgentsMove[], graceMs: number): Promise<number> {
    const shares = splitMoves(
      moves,
      this.#links.map(({ connections }) => connections),
    );
    const leaving = await Promise.all(
      this.#links.map((link, threadIndex) =>
        link.call('sendAway', { moves: shares[threadIndex] ?? [], graceMs }),
      ),
    );
    return leaving.reduce((sum, count) => sum + count, 0);
  }

  async close(): Promise<void> {
    this.#stopTicking?.();
    try {
      await this.#stopAccepting();
      await this.#callAll('close', null);
    } finally {
      // Even after a failure: a thread that is left would keep the process alive.
      await Promise.all(this.#links.map((link) => link.end(this.#listener.withStaleDescriptor.has(link))));
    }
  }

  replaceCertificate(certificate: CertificateAndKey): Promise<void> {
    return this.#callAll('replaceCertificate', certificate);
  }

  replaceFileRealms(realms: Readonly<Record<string, RealmDocument>>): Promise<void> {
    return this.#callAll('replaceFileRealms', realms);
  }

  /** Reloads the revocation lists that have changed. */
  lookForLists(): Promise<void> {
    return this.#callAll('lookForLists', null);
  }

  async credentials(): Promise<GatewayCredentials> {
    return combinedCredentials(await Promise.all(this.#links.map((link) => link.call('credentials', null))));
  }

  // ---- messages from the threads ----

  /** Decides whether the principal may have one more connection. `ticket` matches the answer with the thread's request. */
  admissionRequested(threadIndex: number, ticket: number, principal: string, max: number): void {
    const admitted = this.#ledger.enter(threadIndex, principal, max, this.#clock.nowMs());
    if (!admitted) {
      this.#link(threadIndex).refuse(ticket);
      return;
    }
    this.#link(threadIndex).admit(ticket, this.#ledger.memoryCounterOf(principal));
    // Divide the principal's rate limit among the threads. This must follow `admit`, or the thread would ignore its share.
    this.#ledger.sendRateShares(principal);
    // With a limit of one, a new connection is always admitted, and replaces the old one.
    if (max === 1) this.#ledger.closeOlderElsewhere(threadIndex, principal, this.#clock.nowMs());
  }

  /** For a principal that may have only one connection: closes all but its newest. `ageMs` is the age of the one in this thread. */
  keepOnlyNewest(threadIndex: number, principal: string, ageMs: number): void {
    this.#ledger.keepOnlyNewest(threadIndex, principal, this.#clock.nowMs() - ageMs);
  }

  connectionEnded(threadIndex: number, principal: string): void {
    this.#ledger.leave(threadIndex, principal);
  }

  reported(threadIndex: number, report: ThreadReport): void {
    const { refused, closed, connectionRefused, connections, delayP99Ms, delayMaxMs } = report;
    const metrics = this.#metrics;
    for (const [code, count] of Object.entries(refused)) metrics.refused(code, count);
    for (const [code, count] of Object.entries(closed)) metrics.connectionClosed(Number(code), count);
    for (const [stage, count] of Object.entries(connectionRefused)) metrics.connectionRefused(stage, count);
    metrics.gatewayThread(threadIndex, { connections, delayP99Ms, delayMaxMs, silentSeconds: 0 });
  }

  failed(error: Error): void {
    this.#onFatal(error);
  }

  // ---- internals ----

  /** A thread that does not answer sends no reports, so its metrics are set here. */
  #tick(): void {
    for (const link of this.#links) {
      link.tick();
      const { connections, silentSeconds } = link;
      if (silentSeconds > 0)
        this.#metrics.gatewayThread(link.threadIndex, {
          connections,
          delayP99Ms: 0,
          delayMaxMs: 0,
          silentSeconds,
        });
    }
  }

  /** Closes the shared socket once, however often it is called. */
  #stopAccepting(): Promise<void> {
    this.#acceptingStopped ??= this.#listener.close();
    return this.#acceptingStopped;
  }

  /** Waits for all threads. Rejects if one of them failed. */
  async #callAll<Name extends CallName>(name: Name, argument: Calls[Name]['argument']): Promise<void> {
    const outcomes = await Promise.allSettled(this.#links.map((link) => link.call(name, argument)));
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  }

  #link(threadIndex: number): ThreadLink {
    const link = this.#links[threadIndex];
    if (link === undefined) throw new RangeError(`there is no gateway thread number ${threadIndex}`);
    return link;
  }
}

/** Splits each move among the threads, in proportion to their connections. Running totals are rounded, so that the shares add up. */
const splitMoves = (moves: readonly AgentsMove[], connections: readonly number[]): AgentsMove[][] => {
  const total = connections.reduce((sum, count) => sum + count, 0);
  const shares: AgentsMove[][] = connections.map(() => []);
  for (const { endpoint, agents } of moves) {
    let connectionsSoFar = 0;
    let assigned = 0;
    for (const [threadIndex, count] of connections.entries()) {
      connectionsSoFar += count;
      const upTo = total === 0 ? 0 : Math.round((agents * connectionsSoFar) / total);
      if (upTo > assigned) shares[threadIndex]?.push({ endpoint, agents: upTo - assigned });
      assigned = upTo;
    }
  }
  return shares;
};

const startLink = (
  { attach, startThread, threads, policies, gateway, limits }: GatewayThreadsOptions,
  threadIndex: number,
  shared: Pick<GatewayThreadData, 'sockets' | 'principalMemory'>,
  owner: ThreadLinkOwner,
): ThreadLink => {
  // The link needs the server's port, and the server needs a gateway first. So the server gets this one, which passes
  // everything on to the link.
  const forward: DeliveryGateway = {
    deliver: (events) => link.deliver(events),
    get connections() {
      return link.connections;
    },
  };
  const port = attach(forward);
  const allLimits = { ...gatewayLimits, ...limits };
  const worker = startThread({
    index: threadIndex,
    ...shared,
    status: port.status,
    policies: policies.document,
    gateway,
    limits: {
      ...limits,
      // Each thread limits its own log lines, so the budget is split beforehand.
      refusalLinesPerSecondMax: Math.ceil(allLimits.refusalLinesPerSecondMax / threads),
    },
  });
  const link = new ThreadLink(threadIndex, worker, port, owner);
  return link;
};

/** `threads`: at least 1. */
export const createGatewayThreads = (options: GatewayThreadsOptions): AgentGateway =>
  new GatewayThreads(options);
