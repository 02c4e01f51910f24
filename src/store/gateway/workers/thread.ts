/**
 * A gateway in a thread of its own. It reaches its server, which runs in the main thread, through a message channel.
 *
 * Each message is an array that starts with a tag from `toServer` or `toGateway`.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { compilePolicies } from '../../../protocol/scopes/index.ts';
import type { PolicyDocument } from '../../../protocol/scopes/index.ts';
import type { GatewayEvent, LocalStatus } from '../../server/index.ts';
import { RemoteServer, toGateway, toServer } from '../../threads/index.ts';
import type { Item, ThreadPort } from '../../threads/index.ts';
import { createGateway } from '../gateway.ts';
import type { LocalGateway } from '../gateway.ts';
import { gatewayLimits, systemClock } from '../settings.ts';
import type {
  GatewayClock,
  GatewayLimits,
  GatewayLogger,
  GatewayMetrics,
  GatewayOptions,
} from '../settings.ts';
import { SocketCounts } from '../sockets/socket-counts.ts';
import { errorToData, perform } from './calls.ts';
import type { CallName, Calls } from './calls.ts';
import { RemotePrincipals } from './remote-principals.ts';

export type ThreadListenOptions = Pick<
  GatewayOptions,
  'listen' | 'cert' | 'key' | 'origins' | 'proxies' | 'advertise' | 'auditsWrites'
>;

/** What a thread is started with. It is cloned on its way there. */
export interface GatewayThreadData {
  /** The number of the thread, from 0 on. */
  readonly index: number;
  /** The shared counters of all threads' open sockets. */
  readonly sockets: SharedArrayBuffer;
  /** The shared counters for the memory of principals. */
  readonly principalMemory: SharedArrayBuffer;
  readonly status: LocalStatus;
  readonly policies: PolicyDocument;
  readonly gateway: ThreadListenOptions;
  readonly limits: Partial<GatewayLimits>;
}

/**
 * What the thread has counted since its last report, and how late its event loop was. Sent once a second, as an
 * answer to the server's tick.
 */
export interface ThreadReport {
  readonly connections: number;
  /** Counts of refused requests by error code, closed connections by close code, and refused connections by stage. */
  readonly refused: Readonly<Record<string, number>>;
  readonly closed: Readonly<Record<string, number>>;
  readonly connectionRefused: Readonly<Record<string, number>>;
  /** How late the event loop was in the last second. */
  readonly delayP99Ms: number;
  readonly delayMaxMs: number;
}

class CountedMetrics implements GatewayMetrics {
  #refused: Record<string, number> = {};
  #closed: Record<string, number> = {};
  #connectionRefused: Record<string, number> = {};

  refused(code: string): void {
    this.#refused[code] = (this.#refused[code] ?? 0) + 1;
  }

  connectionClosed(code: number): void {
    this.#closed[code] = (this.#closed[code] ?? 0) + 1;
  }

  connectionRefused(stage: string): void {
    this.#connectionRefused[stage] = (this.#connectionRefused[stage] ?? 0) + 1;
  }

  take(): Pick<ThreadReport, 'refused' | 'closed' | 'connectionRefused'> {
    const taken = {
      refused: this.#refused,
      closed: this.#closed,
      connectionRefused: this.#connectionRefused,
    };
    this.#refused = {};
    this.#closed = {};
    this.#connectionRefused = {};
    return taken;
  }
}

/** How often the delay of the event loop is measured. Each measurement wakes the thread, even if it is idle. */
const delayEveryMs = 100;

class GatewayThread {
  readonly #server: RemoteServer;
  readonly #principals: RemotePrincipals;
  readonly #metrics = new CountedMetrics();
  readonly #gateway: LocalGateway;
  readonly #eventLoopDelay = monitorEventLoopDelay({ resolution: delayEveryMs });
  readonly #clock: GatewayClock;
  /** A server that is silent for this long is treated as having no leader. */
  readonly #serverSilenceMsMax: number;
  /** As the server last reported it. */
  #lastStatus: LocalStatus;
  #serverHeardAtMs: number;
  #isServerSilent = false;
  #stopSilenceChecks: (() => void) | undefined;

  constructor(port: ThreadPort, data: GatewayThreadData, logger: GatewayLogger, clock: GatewayClock) {
    this.#lastStatus = data.status;
    this.#clock = clock;
    this.#serverHeardAtMs = clock.nowMs();
    const limits = { ...gatewayLimits, ...data.limits };
    this.#serverSilenceMsMax = limits.serverSilenceMs;
    const server = new RemoteServer(port);
    this.#server = server;
    this.#principals = new RemotePrincipals(server, data.principalMemory);
    this.#gateway = createGateway({
      ...data.gateway,
      policies: compilePolicies(data.policies),
      port: {
        submit: (requests) => server.submit(requests),
        notify: (notices) => server.notify(notices),
        status: data.status,
      },
      limits: data.limits,
      clock,
      logger,
      metrics: this.#metrics,
      principals: this.#principals,
      sockets: new SocketCounts(data.sockets, data.index),
    });
  }

  start(): void {
    this.#eventLoopDelay.enable();
    this.#stopSilenceChecks = this.#clock.every(1000, () => this.#checkServerSilence());
    this.#server.listen(
      (events) => this.#deliver(events),
      (item) => this.#receive(item),
    );
  }

  #deliver(events: readonly GatewayEvent[]): void {
    this.#markServerAlive();
    for (const event of events) if (event.kind === 'status') this.#lastStatus = event.status;
    this.#gateway.deliver(events);
  }

  #receive(item: Item): void {
    this.#markServerAlive();
    switch (item[0]) {
      case toGateway.admission: {
        const [, ticket, isAdmitted, memoryCounter] = item;
        if (isAdmitted === true) this.#principals.onAdmitted(Number(ticket), Number(memoryCounter));
        else this.#principals.onRefused(Number(ticket));
        return;
      }
      case toGateway.share: {
        const [, principal, share] = item;
        this.#principals.setRateShare(String(principal), Number(share));
        return;
      }
      case toGateway.replaced: {
        const [, principal, newerAgeMs] = item;
        this.#gateway.closeIfReplaced(String(principal), Number(newerAgeMs));
        return;
      }
      case toGateway.tick:
        this.#report();
        return;
      case toGateway.call: {
        const [, callId, name, argument] = item as readonly [number, number, CallName, never];
        void this.#perform(callId, name, argument);
        return;
      }
      default:
        throw new Error(`a gateway thread got a message with the unknown tag ${String(item[0])}`);
    }
  }

  /** Runs a call from the main thread. The reply says whether it succeeded, and has its result or its error. */
  async #perform<Name extends CallName>(
    callId: number,
    name: Name,
    argument: Calls[Name]['argument'],
  ): Promise<void> {
    try {
      const result = await perform[name](this.#gateway, argument);
      this.#server.send([toServer.reply, callId, true, result]);
    } catch (error) {
      this.#server.send([toServer.reply, callId, false, errorToData(error)]);
    }
    if (name === 'close') {
      this.#stopSilenceChecks?.();
      this.#eventLoopDelay.disable();
    }
  }

  #report(): void {
    // What Node.js measures includes the time between two measurements.
    const delayMs = (nanoseconds: number): number => Math.max(0, nanoseconds / 1e6 - delayEveryMs);
    const hasSamples = this.#eventLoopDelay.count > 0;
    const report: ThreadReport = {
      connections: this.#gateway.connections,
      ...this.#metrics.take(),
      delayP99Ms: hasSamples ? delayMs(this.#eventLoopDelay.percentile(99)) : 0,
      delayMaxMs: hasSamples ? delayMs(this.#eventLoopDelay.max) : 0,
    };
    this.#eventLoopDelay.reset();
    this.#server.send([toServer.report, report]);
  }

  /**
   * A server whose event loop is blocked cannot report any problem. Its agents still get pings from this thread, and would wait for ever.
   * So this thread redirects them itself.
   */
  #checkServerSilence(): void {
    const silentMs = this.#clock.nowMs() - this.#serverHeardAtMs;
    if (this.#isServerSilent || silentMs < this.#serverSilenceMsMax) return;
    this.#isServerSilent = true;
    this.#gateway.deliver([
      { kind: 'status', status: { ...this.#lastStatus, redirectReason: 'does not respond' } },
    ]);
  }

  #markServerAlive(): void {
    this.#serverHeardAtMs = this.#clock.nowMs();
    if (!this.#isServerSilent) return;
    this.#isServerSilent = false;
    // Replace the status that `#checkServerSilence` made up.
    this.#gateway.deliver([{ kind: 'status', status: this.#lastStatus }]);
  }
}

/** Serves agents in this thread until it is ended. Uncaught errors are left to the owner of the thread. */
export const runGatewayThread = (
  port: ThreadPort,
  data: GatewayThreadData,
  logger: GatewayLogger,
  clock: GatewayClock = systemClock,
): void => {
  const thread = new GatewayThread(port, data, logger, clock);
  thread.start();
};
