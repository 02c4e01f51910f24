/**
 * The metrics of a server, with their Prometheus names. Labels are bound in advance, because a bound metric costs
 * only nanoseconds.
 */
import { createHistogram } from 'node:perf_hooks';
import { Counter, Gauge, Histogram, Registry, collectDefaultMetrics } from 'prom-client';
import { closeCodes } from '../../protocol/index.ts';
import type { ServerMetrics } from '../server/index.ts';
import { registerHostGauges } from './host-gauges.ts';
import type { ObservedHost } from './host-gauges.ts';
import { ThreadGauges } from './thread-gauges.ts';
import type { GatewayThreadState } from './thread-gauges.ts';

/** Read at every scrape. */
interface ServerGauges {
  readonly ready: boolean;
  readonly hasLeader: boolean;
  readonly isLeader: boolean;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly proposalsPending: number;
  readonly keys: number;
  readonly storeBytes: number;
  readonly storeLimitBytes: number;
  readonly waits: number;
  readonly subscriptions: number;
  readonly streams: number;
  readonly connections: number;
  readonly sessions: number;
  readonly streamedBytes: number;
  readonly draining: boolean;
  readonly isDataDamaged: boolean;
  readonly clockAheadSeconds: number;
  readonly clusterTimeAheadSeconds: number;
}

/** A gauge of another part of the process, read at every scrape. It is omitted while it has no value. */
export type AddedGauge = { readonly name: string; readonly help: string } & (
  | { readonly read: () => number | undefined }
  | { readonly label: string; readonly read: () => ReadonlyMap<string, number> | undefined }
);

/** All measurements, including those that the gateways and the peer transport report through their own interfaces. */
export interface Metrics extends ServerMetrics {
  readonly registry: Registry;
  /** Sets the source of the gauges, which is only there once the server runs. Before that they are 0. */
  observe(source: () => ServerGauges): void;
  /** Adds the metrics of the host and of the files there. To be called once. */
  observeHost(host: ObservedHost): void;
  /** How long a message to the peer and its answer took. */
  roundTrip(peer: number | string, milliseconds: number): void;
  /** A request was answered with this error code. */
  refused(code: string, count?: number): void;
  /** `code`: the close code of the WebSocket. */
  connectionClosed(code: number, count?: number): void;
  /** A connection ended before its hello. `stage` says how far it had come. */
  connectionRefused(stage: string, count?: number): void;
  /** Reported once a second by each thread that serves agents. */
  gatewayThread(thread: number, state: GatewayThreadState): void;
  /** A counter of another part of the process. Returns the function that counts. */
  addCounter(name: string, help: string): (amount?: number) => void;
  addGauge(gauge: AddedGauge): void;
}

/** From a fast local disk to one that hangs. */
const diskBuckets = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5];
/** Applying for more than 10 ms holds up the loop that runs Raft. */
const applyBuckets = [0.00001, 0.00005, 0.0001, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 1];
/** From the same machine to the other side of the world. */
const roundTripBuckets = [0.0001, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1];

type GaugeName = Exclude<keyof ServerGauges, 'streamedBytes'>;

const gaugeTexts: Readonly<Record<GaugeName, readonly [name: string, help: string]>> = {
  ready: ['ready', 'Whether this server can serve agents, as /readyz reports'],
  hasLeader: ['has_leader', 'Whether this server knows a leader'],
  isLeader: ['is_leader', 'Whether this server is the leader'],
  term: ['term', 'The current Raft term'],
  commitIndex: ['commit_index', 'The highest log index known to be committed'],
  appliedIndex: ['applied_index', 'The highest log index applied to the state'],
  proposalsPending: ['proposals_pending', 'Proposed writes that are waiting for their result'],
  keys: ['keys', 'Keys in the store'],
  storeBytes: ['store_size_bytes', 'The size of the store, as its limit counts it'],
  storeLimitBytes: ['store_size_limit_bytes', 'The lowest size limit of all servers'],
  waits: ['waits', 'Open awaits on this server'],
  subscriptions: ['subscriptions', 'Subscriptions on this server'],
  streams: ['streams', 'Open streams that pass through this server'],
  connections: ['connections', 'Agents connected to this server'],
  sessions: ['sessions', 'Idempotency sessions in the store'],
  draining: ['draining', 'Whether this server is drained'],
  isDataDamaged: ['data_damaged', 'Whether this server has found damage in its data directory'],
  clockAheadSeconds: [
    'clock_ahead_seconds',
    "How far this server's clock is ahead of the majority's; negative if it is behind",
  ],
  clusterTimeAheadSeconds: [
    'cluster_time_ahead_seconds',
    "On the leader, how far cluster time is ahead of the servers' clocks; negative if it is behind",
  ],
};

const isGaugeName = (name: string): name is GaugeName => Object.hasOwn(gaugeTexts, name);

/** Registers all metrics, and those of the process, with `registry`. */
export const createMetrics = (registry: Registry = new Registry()): Metrics =>
  new PrometheusMetrics(registry);

/** Caches a metric's bound form for each value of its one label. The values come from a closed set, so the cache stays small. */
class BoundByLabel<T extends string, B> {
  readonly #bind: (value: T) => B;
  readonly #bound = new Map<T, B>();

  constructor(bind: (value: T) => B) {
    this.#bind = bind;
  }

  for(value: T): B {
    let bound = this.#bound.get(value);
    if (bound === undefined) {
      bound = this.#bind(value);
      this.#bound.set(value, bound);
    }
    return bound;
  }
}

/** A sampling interval that in effect disables the library's own event loop monitor, which cannot be switched off. */
const neverMs = 2 ** 31 - 1;

class PrometheusMetrics implements Metrics {
  readonly registry: Registry;
  /** The event loop's delay in nanoseconds. It is measured by the server's ticks, because a separate timer would wake an idle server. */
  readonly #eventLoopDelay = createHistogram();
  readonly #diskSync: Histogram;
  readonly #apply: Histogram;
  readonly #appliedEntries: Counter;
  readonly #proposalsFailed: Counter;
  readonly #expired: Counter;
  readonly #leaderChanges: Counter;
  readonly #snapshotsSent: Counter;
  readonly #snapshotsReceived: Counter;
  readonly #snapshotsFailed: BoundByLabel<string, Counter.Internal>;
  readonly #requests: BoundByLabel<string, Counter.Internal>;
  readonly #refused: BoundByLabel<string, Counter.Internal>;
  readonly #closed: BoundByLabel<string, Counter.Internal>;
  readonly #connectionRefused: BoundByLabel<string, Counter.Internal>;
  readonly #roundTrip: BoundByLabel<string, Histogram.Internal<'peer'>>;
  readonly #threads: ThreadGauges;
  #source: (() => ServerGauges) | undefined;

  constructor(registry: Registry) {
    this.registry = registry;
    this.#diskSync = this.#histogram('disk_sync_seconds', 'Duration of synced disk writes', diskBuckets);
    this.#apply = this.#histogram(
      'apply_seconds',
      'Time to apply one batch of committed entries',
      applyBuckets,
    );
    this.#appliedEntries = this.#counter('applied_entries_total', 'Log entries applied');
    this.#proposalsFailed = this.#counter(
      'proposals_failed_total',
      'Proposed writes that were dropped, or whose result was lost',
    );
    this.#expired = this.#counter('expired_total', 'Futures and sessions that expired');
    this.#leaderChanges = this.#counter('leader_changes_total', 'Leader changes seen by this server');
    this.#snapshotsSent = this.#counter('snapshots_sent_total', 'Snapshots sent to peers');
    this.#snapshotsReceived = this.#counter('snapshots_received_total', 'Snapshots received and installed');
    this.#snapshotsFailed = this.#labelled(
      'snapshots_failed_total',
      'Failed snapshot transfers, by direction',
      'direction',
    );
    this.#requests = this.#labelled('requests_total', 'Agent requests, by kind', 'kind');
    this.#refused = this.#labelled('refused_total', 'Requests that failed, by error code', 'code');
    this.#closed = this.#labelled(
      'connections_closed_total',
      'Closed agent connections, by close code',
      'code',
    );
    this.#connectionRefused = this.#labelled(
      'turned_away_total',
      'Connections that ended before their hello, by stage',
      'stage',
    );
    const roundTrip = new Histogram({
      name: 'futurestore_peer_round_trip_seconds',
      help: 'Round-trip time, by peer',
      labelNames: ['peer'],
      buckets: roundTripBuckets,
      registers: [registry],
    });
    this.#roundTrip = new BoundByLabel((peer) => roundTrip.labels(peer));
    this.#threads = new ThreadGauges(registry);
    this.#registerGauges();
    this.#registerEventLoopGauge();
    // Add the process metrics, except for the library's event loop lag, which the gauge above replaces.
    collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: neverMs });
    for (const name of registry.getMetricsAsArray().map((metric) => metric.name))
      if (name.startsWith('nodejs_eventloop_lag')) registry.removeSingleMetric(name);
  }

  observe(source: () => ServerGauges): void {
    this.#source = source;
  }

  observeHost(host: ObservedHost): void {
    registerHostGauges(this.registry, host);
  }

  diskSynced(seconds: number): void {
    this.#diskSync.observe(seconds);
  }

  applied(seconds: number, entries: number): void {
    this.#apply.observe(seconds);
    this.#appliedEntries.inc(entries);
  }

  ticked(lateSeconds: number): void {
    this.#eventLoopDelay.record(Math.max(1, Math.round(lateSeconds * 1e9)));
  }

  proposalsFailed(count: number): void {
    this.#proposalsFailed.inc(count);
  }

  expired(count: number): void {
    this.#expired.inc(count);
  }

  leaderChanged(): void {
    this.#leaderChanges.inc();
  }

  snapshotSent(ok: boolean): void {
    if (ok) this.#snapshotsSent.inc();
    else this.#snapshotsFailed.for('sent').inc();
  }

  snapshotReceived(ok: boolean): void {
    if (ok) this.#snapshotsReceived.inc();
    else this.#snapshotsFailed.for('received').inc();
  }

  requests(kind: string, count: number): void {
    this.#requests.for(kind).inc(count);
  }

  roundTrip(peer: number | string, milliseconds: number): void {
    this.#roundTrip.for(String(peer)).observe(milliseconds / 1000);
  }

  refused(code: string, count = 1): void {
    this.#refused.for(code).inc(count);
  }

  connectionClosed(code: number, count = 1): void {
    // A client may use 2,000 close codes of its own. They share one label.
    this.#closed.for(knownCloseCode(code) ? String(code) : 'other').inc(count);
  }

  connectionRefused(stage: string, count = 1): void {
    this.#connectionRefused.for(stage).inc(count);
  }

  gatewayThread(thread: number, state: GatewayThreadState): void {
    this.#threads.record(thread, state);
  }

  addCounter(name: string, help: string): (amount?: number) => void {
    const counter = this.#counter(name, help);
    return (amount = 1) => counter.inc(amount);
  }

  addGauge(added: AddedGauge): void {
    const gauge: Gauge = new Gauge({
      name: `futurestore_${added.name}`,
      help: added.help,
      labelNames: 'label' in added ? [added.label] : [],
      registers: [this.registry],
      collect: () => {
        if ('label' in added) {
          gauge.reset();
          for (const [label, value] of added.read() ?? []) gauge.labels(label).set(value);
          return;
        }
        const value = added.read();
        // Remove the sample, because `reset` would report 0.
        if (value === undefined) gauge.remove();
        else gauge.set(value);
      },
    });
  }

  #counter(name: string, help: string): Counter {
    return new Counter({ name: `futurestore_${name}`, help, registers: [this.registry] });
  }

  #histogram(name: string, help: string, buckets: number[]): Histogram {
    return new Histogram({ name: `futurestore_${name}`, help, buckets, registers: [this.registry] });
  }

  #labelled(name: string, help: string, label: string): BoundByLabel<string, Counter.Internal> {
    const counter = new Counter({
      name: `futurestore_${name}`,
      help,
      labelNames: [label],
      registers: [this.registry],
    });
    return new BoundByLabel((value) => counter.labels(value));
  }

  #registerGauges(): void {
    const read = (field: keyof ServerGauges): number => Number(this.#source?.()[field] ?? 0);
    for (const field of Object.keys(gaugeTexts).filter(isGaugeName)) {
      const [name, help] = gaugeTexts[field];
      const gauge: Gauge = new Gauge({
        name: `futurestore_${name}`,
        help,
        registers: [this.registry],
        collect: () => gauge.set(read(field)),
      });
    }
    const streamed: Counter = new Counter({
      name: 'futurestore_streamed_bytes_total',
      help: 'Bytes of streams that have passed through this server',
      registers: [this.registry],
      collect: () => {
        // The server keeps the total, and a counter has no `set`.
        streamed.reset();
        streamed.inc(read('streamedBytes'));
      },
    });
  }

  #registerEventLoopGauge(): void {
    const delay = this.#eventLoopDelay;
    const gauge: Gauge = new Gauge({
      name: 'futurestore_event_loop_delay_seconds',
      help: 'Delay of the event loop that runs Raft since the last scrape, by quantile',
      labelNames: ['quantile'],
      registers: [this.registry],
      collect: () => {
        const measured = delay.count > 0;
        gauge.set({ quantile: '0.99' }, measured ? delay.percentile(99) / 1e9 : 0);
        gauge.set({ quantile: '1' }, measured ? delay.max / 1e9 : 0);
        delay.reset();
      },
    });
  }
}

const protocolCloseCodes: ReadonlySet<number> = new Set(Object.values(closeCodes));

/** The codes of RFC 6455, and those of the agents' protocol. */
const knownCloseCode = (code: number): boolean =>
  (code >= 1000 && code <= 1015) || protocolCloseCodes.has(code);
