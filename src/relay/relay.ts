/**
 * Assembles the parts of the relay, starts them, and stops them in reverse order.
 *
 * `Uplink` is the connection to the servers. Reads use the `Cache`, which the `Follower` keeps current. Writes wait on disk in the
 * `WriteQueue` until the `Sender` delivers them. Leases, turns, the local HTTP API and orders are built on these.
 */
import { setMaxListeners } from 'node:events';
import type { Client } from '../client/index.ts';
import type { Operation } from '../protocol/index.ts';
import { Cache } from './cache.ts';
import { CacheCorrections } from './cache-corrections.ts';
import { ClusterClock, linuxClock } from './clock.ts';
import type { Anchor, MachineClock } from './clock.ts';
import { Follower } from './follower.ts';
import { BodyReader } from './http/incoming.ts';
import type { RelayServices } from './http/routes.ts';
import { LocalStreams } from './http/stream-routes.ts';
import type { FormatFuture } from './http/watch.ts';
import { Leases } from './leases.ts';
import type { QueueWrites } from './leases.ts';
import { relayLimits } from './limits.ts';
import type { RelayLimits } from './limits.ts';
import { RelayMetrics } from './metrics.ts';
import type { RelayCertificate } from './metrics.ts';
import { Orders } from './orders/orders.ts';
import type { NodeOptions } from './orders/order-parts.ts';
import { LeaseRecords } from './lease-records.ts';
import { Outage } from './outage.ts';
import { Reads } from './reads.ts';
import { Sender } from './sender.ts';
import { StateDirectory } from './state-directory.ts';
import { Turns } from './turns/turns.ts';
import { Uplink, readAnchor } from './uplink.ts';
import type { RelayLogger, UplinkOptions } from './uplink.ts';
import { WriteQueue } from './write-queue.ts';
import { systemHost, type ListeningHost, type Listener } from './system-host.ts';

export interface RelayOptions {
  /** Where local programs connect. The socket is made with mode 0660. */
  readonly socket: string;
  /** A second socket, which serves only requests that change nothing. */
  readonly readOnlySocket?: string;
  /** The group of both sockets, by name or number. Default: the group of this process. */
  readonly group?: string;
  /** Made with mode 0700. No other process may use it. */
  readonly stateDirectory: string;
  /** Creates the client: at startup, and whenever the previous one has closed permanently. */
  readonly makeClient: (options: UplinkOptions) => Client;
  /**
   * How long the servers keep this relay's session without a connection, in milliseconds. After that, pending futures
   * tied to it are rejected with PRODUCER_LOST, and an unanswered write can end as OUTCOME_UNKNOWN.
   */
  readonly sessionGraceMs: number;
  /** A future as local programs see it. `reveal`: with its value even if it is sensitive. */
  readonly formatFuture: FormatFuture;
  readonly version: string;
  /** The certificates of the relay's profile, for its metrics. */
  readonly certificates?: () => readonly RelayCertificate[];
  /** If absent, the relay publishes no node record and executes no orders. */
  readonly node?: NodeOptions;
  readonly logger: RelayLogger;
  readonly droppedLogLines?: () => number;
  /** Called when a disk write fails. The process must exit, since the state on disk is then unknown. */
  readonly onFatal: (error: unknown) => void;
  readonly limits?: Partial<RelayLimits>;
  readonly clock?: MachineClock;
  /** Default: this machine. */
  readonly host?: ListeningHost;
}

export interface Relay {
  close(): Promise<void>;
}

/** How long in-flight requests may take to finish when the relay stops. */
const stopGraceMs = 1_000;

/** Rejects when the relay cannot start: DATA_IN_USE, DATA_DAMAGED, CONFIGURATION_INVALID. */
export const startRelay = async (options: RelayOptions): Promise<Relay> => {
  const { host = systemHost } = options;
  const state = await StateDirectory.open(options.stateDirectory, options.onFatal, (directory) =>
    host.openDatabase(directory),
  );
  const running: Running = { host, state, listeners: [], stopping: new AbortController() };
  setMaxListeners(0, running.stopping.signal);
  try {
    await startParts(running, options);
  } catch (error) {
    // The first error is the one that the caller needs.
    await stopParts(running).catch(() => undefined);
    throw error;
  }
  let closed: Promise<void> | undefined;
  return { close: () => (closed ??= stopParts(running)) };
};

/** The parts that have been started, in the order of their start. */
interface Running {
  readonly host: ListeningHost;
  readonly state: StateDirectory;
  uplink?: Uplink;
  follower?: Follower;
  sender?: Sender;
  leases?: Leases;
  orders?: Orders;
  readonly listeners: Listener[];
  readonly stopping: AbortController;
}

const startParts = async (running: Running, options: RelayOptions): Promise<void> => {
  const { host, state } = running;
  const { logger } = options;
  const stopping = running.stopping.signal;
  const limits: RelayLimits = { ...relayLimits, ...options.limits };
  const damage = await state.damageReport();
  if (damage !== undefined) logger.error({ lostWrites: damage.lost_writes }, damage.message);
  // The last reading of cluster time, from which the clock estimates until a server is reached.
  const anchor = (await readAnchor(state)) as Anchor | undefined;
  const machine = options.clock ?? linuxClock();
  const clock = new ClusterClock(machine, anchor);

  const cache = new Cache(state, clock, limits);
  await cache.load();
  const queue = new WriteQueue(state, clock, limits);
  await queue.load();
  queue.onCommitted = (operation, result) => {
    cache.invalidateAfterWrite(operation, result);
    running.orders?.onWriteCommitted(operation);
  };

  const uplink = new Uplink({
    makeClient: options.makeClient,
    state,
    clock,
    sessionGraceMs: options.sessionGraceMs,
    logger,
    timers: host,
    // The node's own futures and the turns' holders follow `uplink.rewinds`, and subscriptions get a reset.
    onRewind: () => {
      cache.clear();
      queue.forgetRevision();
      running.follower?.startOver();
      running.leases?.forgetGenerations();
    },
    knownRevision: () => cache.revision,
  });
  running.uplink = uplink;
  const follower = new Follower(uplink, cache, logger, limits, host);
  running.follower = follower;
  cache.onEvicted = (key) => follower.unfollow(key);
  const corrections = new CacheCorrections(cache, follower, uplink);
  queue.onOtherOutcome = (operation, error) =>
    error === undefined ? corrections.drop(operation.key) : corrections.writeFailed(operation, error.code);
  const outage = new Outage(uplink, host, limits.reconnectMsMax);
  await uplink.start();
  const sender = new Sender({ queue, state, uplink, logger, timers: host });
  await sender.start();
  running.sender = sender;

  // A lease is a local program's open connection to the relay, to which the program's futures are tied.
  const leaseRecords = new LeaseRecords(state, machine.bootId, host);
  await leaseRecords.load();
  const leases = new Leases(allOrNothingWriter(queue), leaseRecords, host);
  running.leases = leases;
  leases.deleteStaleWaitingRecords(uplink.client).catch((error: unknown) => {
    // Usually harmless: a relay that has no permission for waiting records has left none.
    logger.debug({ err: error }, 'failed to list old wait records');
  });
  // Watch the programs that opened their leases with the previous relay process.
  void leases.watchInherited(uplink, queue, stopping);

  // Turns must know which orders are running, but orders start last. So turns wait for this promise.
  let onOrdersStarted: ((orders: Orders) => void) | undefined;
  const startedOrders = new Promise<Orders>((resolve) => (onOrdersStarted = resolve));
  const turns = new Turns({
    runningOrders: async () => (options.node === undefined ? [] : (await startedOrders).running.list()),
    uplink,
    state,
    // Volatile writes are lost in a restart. That is safe, because `Turns` then reads the store and decides again.
    write: (operations) => queue.volatile(operations, stopping),
    isOpen: (lease) => leases.isOpen(lease),
    host,
    bootId: machine.bootId,
    holdersMax: limits.turnHoldersMax,
    logger,
    stopping,
  });
  await turns.start();

  const services = httpServicesOf(
    { host, state, limits, clock, cache, corrections, outage, queue, uplink, follower, leases, turns },
    options,
  );
  await listen(running, services, options, limits);

  if (options.node === undefined) return;
  // Start orders only once the socket exists, because their programs use it.
  const { version, socket, sessionGraceMs, node } = options;
  const { bootId } = machine;
  running.orders = new Orders({
    clock,
    host,
    uplink,
    queue,
    state,
    logger,
    version,
    sessionGraceMs,
    socket,
    bootId,
    ...node,
  });
  await running.orders.start();
  onOrdersStarted?.(running.orders);
};

/** Returns a function that queues either all of its operations or none, and waits until they are committed. */
const allOrNothingWriter =
  (queue: WriteQueue): QueueWrites =>
  async (operations, signal = new AbortController().signal) => {
    // Cleanup writes bypass the queue's limit, because nothing would retry them. Each undoes an accepted write, so their number is bounded.
    const isCleanup = operations.every(({ kind }) => kind === 'reject' || kind === 'delete');
    if (!isCleanup) queue.checkRoom(operations);
    // `evenIfFull`: the limit was dealt with above, for all operations together.
    const accept = (operation: Operation): Promise<number> =>
      queue.accept(operation, /* requestId */ undefined, { evenIfFull: true });
    // Accepted in one tick, so that no other write comes between them.
    const ids = await Promise.all(operations.map(accept));
    for (const id of ids) {
      const outcome = await queue.settled(id, signal);
      if (outcome.state === 'failed') throw outcome.error;
    }
  };

/** The parts that the local HTTP API uses. */
interface ApiParts {
  readonly host: ListeningHost;
  readonly state: StateDirectory;
  readonly limits: RelayLimits;
  readonly clock: ClusterClock;
  readonly cache: Cache;
  readonly corrections: CacheCorrections;
  readonly outage: Outage;
  readonly queue: WriteQueue;
  readonly uplink: Uplink;
  readonly follower: Follower;
  readonly leases: Leases;
  readonly turns: Turns;
}

const httpServicesOf = (parts: ApiParts, options: RelayOptions): RelayServices => {
  const { host, limits, cache, queue, uplink, follower, leases, turns } = parts;
  // The routes count their open watch requests in this object, and the metrics read it.
  const watches = { max: limits.watchesMax, inUse: 0 };
  const metrics = new RelayMetrics({
    version: options.version,
    certificates: options.certificates ?? (() => []),
    droppedLogLines: options.droppedLogLines ?? (() => 0),
    gauges: async () => {
      await uplink.check();
      return {
        connected: uplink.connected !== undefined,
        queueEntries: queue.size,
        queueBytes: queue.bytes,
        queueOldestMs: queue.oldestMs ?? 0,
        cacheEntries: cache.entries,
        cacheBytes: cache.bytes,
        followedKeys: follower.size,
        watches: watches.inUse,
      };
    },
  });
  return {
    host,
    uplink,
    clock: parts.clock,
    reads: new Reads(parts, host),
    corrections: parts.corrections,
    follower,
    queue,
    bodies: new BodyReader(limits),
    metrics,
    formatFuture: options.formatFuture,
    watches,
    streams: new LocalStreams(uplink, () => host.randomId(), limits.streamsMax),
    leases,
    leasesMax: limits.leasesMax,
    turns,
    status: async () => {
      await uplink.check();
      const damage = await parts.state.damageReport();
      return { ...statusOf(parts, options.version), ...(damage !== undefined && { damage }) };
    },
  };
};

const listen = async (
  running: Running,
  services: RelayServices,
  { socket, readOnlySocket, group, logger }: RelayOptions,
  limits: RelayLimits,
): Promise<void> => {
  const ownership = group === undefined ? {} : { group };
  const endpoints = [{ path: socket, readOnly: false }];
  if (readOnlySocket !== undefined) endpoints.push({ path: readOnlySocket, readOnly: true });
  for (const endpoint of endpoints) {
    const listener = await running.host.listen(services, { ...endpoint, ...ownership }, limits, logger);
    running.listeners.push(listener);
  }
};

const statusOf = (
  { uplink, clock, queue, cache, follower }: ApiParts,
  version: string,
): Record<string, unknown> => {
  const { connected, identity, lastError } = uplink;
  return {
    connected: connected !== undefined,
    server: connected?.serverName ?? null,
    cluster_id: identity?.clusterId ?? null,
    // The anchor is a reading of cluster time, which needs a leader. So it proves that the cluster has formed, even while offline.
    cluster_formed: clock.anchor !== undefined,
    servers: uplink.servers,
    principal: identity?.principal ?? null,
    revision: connected === undefined ? null : Math.max(connected.revision, cache.revision, queue.revision),
    since: new Date(uplink.sinceWallMs).toISOString(),
    queue: {
      entries: queue.size,
      bytes: queue.bytes,
      oldest_ms: Math.round(queue.oldestMs ?? 0),
    },
    cache: { entries: cache.entries, bytes: cache.bytes },
    prefetched: follower.size,
    version,
    ...(lastError !== undefined && { last_error: { code: lastError.code, message: lastError.message } }),
  };
};

/** The session at the servers and the queue are kept for the next process. */
const stopParts = async (running: Running): Promise<void> => {
  const { state, uplink, follower, sender, leases, orders, listeners, stopping } = running;
  stopping.abort();
  await orders?.stop();
  // Leases stop before the sockets close. Otherwise it would look as if all programs had died.
  const leasesStopped = leases?.stop();
  await Promise.all(listeners.map((listener) => listener.close()));
  follower?.stop();
  const senderStopped = sender?.stop();
  await uplink?.stop(stopGraceMs);
  await Promise.all([senderStopped, leasesStopped]);
  await state.close();
};
