/** The relay's Prometheus metrics. They contain no keys or values. */
import type { Registry } from 'prom-client';

interface Gauges {
  readonly connected: boolean;
  readonly queueEntries: number;
  readonly queueBytes: number;
  readonly queueOldestMs: number;
  readonly cacheEntries: number;
  readonly cacheBytes: number;
  readonly followedKeys: number;
  readonly watches: number;
}

export interface RelayCertificate {
  readonly use: string;
  readonly subject: string;
  /** Milliseconds since 1970. */
  readonly untilMs: number;
}

interface Sources {
  readonly version: string;
  readonly certificates: () => readonly RelayCertificate[];
  readonly droppedLogLines: () => number;
  readonly gauges: () => Promise<Gauges>;
}

interface Requests {
  readonly route: string;
  readonly status: number;
  count: number;
}

export class RelayMetrics {
  readonly #sources: Sources;
  readonly #requests = new Map<string, Requests>();
  /** Created on the first scrape, which most relays never get: it uses a megabyte, and wakes the process 100 times a second. */
  #registry: Promise<Registry> | undefined;

  constructor(sources: Sources) {
    this.#sources = sources;
  }

  requested(route: string, status: number): void {
    const labels = `${status} ${route}`;
    const counted = this.#requests.get(labels);
    if (counted === undefined) this.#requests.set(labels, { route, status, count: 1 });
    else counted.count += 1;
  }

  async scrape(): Promise<{ readonly contentType: string; readonly text: string }> {
    this.#registry ??= registryOf(this.#sources, this.#requests);
    const registry = await this.#registry;
    return { contentType: registry.contentType, text: await registry.metrics() };
  }
}

const registryOf = async (
  { version, certificates, droppedLogLines, gauges }: Sources,
  counted: ReadonlyMap<string, Requests>,
): Promise<Registry> => {
  const { Counter, Gauge, Registry, collectDefaultMetrics } = await import('prom-client');
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  const registers = [registry];
  const requests = new Counter({
    name: 'futurestore_relay_requests_total',
    help: 'Local requests, by route and HTTP status (499: the program disconnected)',
    labelNames: ['route', 'status'],
    registers,
    collect: (): void => {
      requests.reset();
      for (const { route, status, count } of counted.values()) requests.inc({ route, status }, count);
    },
  });
  const dropped = new Counter({
    name: 'futurestore_relay_log_lines_dropped_total',
    help: 'Log lines that were dropped, because their reader or disk did not take them',
    registers,
    collect: (): void => {
      dropped.reset();
      dropped.inc(droppedLogLines());
    },
  });
  const gauge = (name: string, help: string, read: (gauges: Gauges) => number): void => {
    const metric = new Gauge({
      name: `futurestore_relay_${name}`,
      help,
      registers,
      collect: async (): Promise<void> => metric.set(read(await gauges())),
    });
  };
  gauge('connected', 'Whether the servers are responding', ({ connected }) => (connected ? 1 : 0));
  gauge('queue_entries', 'Queued writes', ({ queueEntries }) => queueEntries);
  gauge('queue_bytes', 'Size of the queued writes', ({ queueBytes }) => queueBytes);
  gauge(
    'queue_oldest_seconds',
    'Age of the oldest queued write',
    ({ queueOldestMs }) => queueOldestMs / 1000,
  );
  gauge('cache_entries', 'Cached values', ({ cacheEntries }) => cacheEntries);
  gauge('cache_bytes', 'Size of the cached values', ({ cacheBytes }) => cacheBytes);
  gauge('followed_keys', 'Keys followed for prefetch and available', ({ followedKeys }) => followedKeys);
  gauge('watches', 'Open watches', ({ watches }) => watches);
  new Gauge({
    name: 'futurestore_relay_build_info',
    help: 'Always 1; the label has the running version',
    labelNames: ['version'],
    registers,
  }).set({ version }, 1);
  const expiries = new Gauge({
    name: 'futurestore_relay_certificate_expiration_timestamp_seconds',
    help: 'Expiry of each certificate that the relay uses, as Unix time',
    labelNames: ['use', 'subject'],
    registers,
    collect: (): void => {
      expiries.reset();
      for (const { use, subject, untilMs } of certificates()) expiries.set({ use, subject }, untilMs / 1000);
    },
  });
  return registry;
};
