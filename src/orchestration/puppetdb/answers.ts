/** Validates PuppetDB's responses against its documented query API. */
import { isObject } from '../../lib/values/index.ts';
import { factLengthMax, defaultFacts } from '../plans/model/index.ts';
import type { PuppetReport } from '../work/index.ts';
import { PuppetDbError } from './connection.ts';

/** A node that is neither deactivated nor expired. */
export interface KnownAgent {
  readonly name: string;
  /** When its last run finished, on the node's clock. Absent without a report. */
  readonly lastReportMs?: number;
}

/** The facts for a node record. */
export interface AgentFacts {
  readonly name: string;
  readonly facts: Readonly<Record<string, string>>;
}

/** A report or catalog, as a Puppet server submitted it. */
export interface Submission {
  /** The UUID of the Puppet run. */
  readonly transaction: string | undefined;
  /** The Puppet server's certname. */
  readonly producer: string | undefined;
  /** On the Puppet server's clock. */
  readonly producedAtMs: number;
  /** On PuppetDB's clock, before any wait in its command queue. */
  readonly receivedAtMs: number;
}

/** A node's latest facts and catalog. A site need not store either in PuppetDB. */
export interface Compilation {
  /** On PuppetDB's clock. */
  readonly factsAtMs?: number | undefined;
  readonly catalog?: Submission | undefined;
}

/** A run of `puppet agent`. */
export interface Report extends Submission, Omit<PuppetReport, 'isInterrupted' | 'events' | 'errors'> {
  readonly node: string;
  readonly hash: string;
  /** The agent's daemon is known to have started the run, so it had no one-off options. */
  readonly isFromDaemon: boolean;
  readonly resourceCount: number;
  readonly skippedCount: number;
  /** On the node's clock. */
  readonly startedAtMs: number;
  readonly durationMs: number;
  /** How long the agent waited for its catalog. */
  readonly retrievalMs: number | undefined;
  /** How long the agent took to apply its catalog. */
  readonly applicationMs: number | undefined;
}

export interface ResourceEvent {
  readonly status: string;
  /** `File[/etc/motd]: …` */
  readonly message: string;
}

export const nodeFields = ['certname', 'report_timestamp'] as const;

/** PuppetDB's names of the facts on a node record. */
const inventoryFacts = defaultFacts.map((name) => ({ name, field: `facts.${name}` }));
export const inventoryFields = ['certname', ...inventoryFacts.map(({ field }) => field)] as const;

export const submissionFields = ['certname', 'transaction_uuid', 'producer', 'producer_timestamp'] as const;

export const reportFields = [
  ...submissionFields,
  'hash',
  'status',
  'noop',
  'noop_pending',
  'environment',
  'cached_catalog_status',
  'start_time',
  'end_time',
  'receive_time',
  'puppet_version',
  'metrics',
] as const;

const invalidField = (name: string, what: string): PuppetDbError =>
  new PuppetDbError(`invalid response from PuppetDB: ${name} must be ${what}`);

/** One row of a response. */
class Row {
  readonly #fields: ReadonlyMap<string, unknown>;

  constructor(json: unknown) {
    if (!isObject(json)) throw invalidField('a result', 'an object');
    this.#fields = new Map(Object.entries(json));
  }

  /** Undefined for null, and for a field that older versions don't have. */
  optionalText(name: string): string | undefined {
    const value = this.#fields.get(name) ?? undefined;
    if (value === undefined || typeof value === 'string') return value;
    throw invalidField(name, 'a string');
  }

  text(name: string): string {
    const value = this.optionalText(name);
    if (value === undefined) throw invalidField(name, 'a string');
    return value;
  }

  /** Undefined unless it is a single value. */
  scalar(name: string): string | undefined {
    const value = this.#fields.get(name);
    return ['string', 'number', 'boolean'].includes(typeof value) ? String(value) : undefined;
  }

  isTrue(name: string): boolean {
    return this.#fields.get(name) === true;
  }

  /** The rows of a nested collection, such as a report's `metrics: { data: [ROW, …] }`. */
  children(name: string): readonly Row[] {
    const collection = new Row(this.#fields.get(name) ?? {});
    const data = collection.#fields.get('data') ?? [];
    return rowsOf(data, (row) => row);
  }

  optionalTime(name: string): number | undefined {
    return this.optionalText(name) === undefined ? undefined : this.time(name);
  }

  time(name: string): number {
    const milliseconds = Date.parse(this.text(name));
    if (Number.isNaN(milliseconds)) throw invalidField(name, 'a timestamp');
    return milliseconds;
  }
}

export const rowsOf = <T>(json: unknown, read: (row: Row) => T): readonly T[] => {
  if (!Array.isArray(json)) throw invalidField('it', 'a list');
  return json.map((item) => read(new Row(item)));
};

export const agentOf = (row: Row): KnownAgent => ({
  name: row.text('certname'),
  ...(row.optionalText('report_timestamp') !== undefined && { lastReportMs: row.time('report_timestamp') }),
});

/** A node can send anything as a fact. Facts that do not fit a node record are omitted, so that one node cannot block the others. */
export const factsOf = (row: Row): AgentFacts => {
  const facts: Record<string, string> = {};
  for (const { name, field } of inventoryFacts) {
    const value = row.scalar(field);
    if (value !== undefined && value.length <= factLengthMax) facts[name] = value;
  }
  return { name: row.text('certname'), facts };
};

export const submissionOf = (row: Row, receivedAtMs: number): Submission => ({
  transaction: row.optionalText('transaction_uuid'),
  producer: row.optionalText('producer'),
  producedAtMs: row.optionalTime('producer_timestamp') ?? receivedAtMs,
  receivedAtMs,
});

/** The oldest version that is known to report the metric `startup_time` for every run except the daemon's. */
const startupTimeSince = '7.23';

/** The daemon's runs are recognised by having timing metrics, but no `startup_time`. */
const isDaemonRun = (metrics: ReadonlyMap<string, number>, puppetVersion: string): boolean => {
  const hasTimings = metrics.has('time.fact_generation');
  if (!hasTimings || metrics.has('time.startup_time')) return false;
  return puppetVersion.localeCompare(startupTimeSince, 'en', { numeric: true }) >= 0;
};

export const reportOf = (row: Row): Report => {
  const metrics = new Map<string, number>();
  for (const metric of row.children('metrics'))
    metrics.set(`${metric.text('category')}.${metric.text('name')}`, Number(metric.scalar('value')));
  const timeMs = (name: string): number | undefined => {
    const seconds = metrics.get(`time.${name}`);
    return seconds === undefined ? undefined : seconds * 1_000;
  };
  const resourceCount = metrics.get('resources.total') ?? 0;
  const skippedCount = metrics.get('resources.skipped') ?? 0;
  const version = row.optionalText('puppet_version') ?? '';
  return {
    ...submissionOf(row, row.time('receive_time')),
    node: row.text('certname'),
    hash: row.text('hash'),
    status: row.text('status'),
    isNoop: row.isTrue('noop'),
    hasPendingChanges: row.isTrue('noop_pending'),
    environment: row.optionalText('environment'),
    cachedCatalogStatus: row.optionalText('cached_catalog_status') ?? 'not_used',
    isFromDaemon: isDaemonRun(metrics, version),
    resourceCount,
    skippedCount,
    isAllSkipped: resourceCount > 0 && skippedCount === resourceCount,
    startedAtMs: row.time('start_time'),
    durationMs: Math.max(0, row.time('end_time') - row.time('start_time')),
    retrievalMs: timeMs('config_retrieval'),
    applicationMs: timeMs('catalog_application'),
  };
};

export const eventOf = (row: Row): ResourceEvent => {
  const resource = `${row.text('resource_type')}[${row.text('resource_title')}]`;
  const status = row.text('status');
  const message = row.optionalText('message')?.replace(' (noop)', '') ?? '';
  return { status, message: `${resource}: ${message === '' ? status : message}` };
};

/** A log entry as Puppet prints it. Undefined unless it is an error. */
export const errorOf = (row: Row): string | undefined => {
  if (!['err', 'alert', 'emerg', 'crit'].includes(row.text('level'))) return undefined;
  const source = row.optionalText('source') ?? 'Puppet';
  return source === 'Puppet' ? row.text('message') : `${source}: ${row.text('message')}`;
};

export const serverTimeOf = (json: unknown): number => new Row(json).time('server_time');
