/** The queries that this module sends to PuppetDB. */
import type { StoredNode } from '../reruns/index.ts';
import {
  agentOf,
  errorOf,
  eventOf,
  factsOf,
  inventoryFields,
  nodeFields,
  reportFields,
  reportOf,
  rowsOf,
  serverTimeOf,
  submissionFields,
  submissionOf,
} from './answers.ts';
import type { AgentFacts, Compilation, KnownAgent, Report, ResourceEvent } from './answers.ts';
import { BadRequestError, defaultTimeoutMs, PuppetDbError } from './connection.ts';
import type { Answer } from './connection.ts';
import { Failover, type FailoverOptions } from './failover.ts';
import { queueDepthOf } from './queue-depth.ts';
import type { PuppetDbRequest } from './question-queries.ts';

const queryPath = '/pdb/query/v4';
/** The most node names in one query. PuppetDB's time grows with the square of their number: 0.1 s for 250, and 20 s for 5,000. */
const namesMax = 250;
/** How many earlier reports show what a node's regular runs look like. */
const historyLength = 20;
/** The Schedule resources that the agent adds to every catalog. */
const builtInSchedules = ['puppet', 'hourly', 'daily', 'weekly', 'monthly', 'never'];
const timestampFields = ['certname', 'facts_timestamp', 'catalog_timestamp'];

/** One row of a response, with typed access to its fields. */
type Row = Parameters<typeof reportOf>[0];

interface Query {
  readonly path: string;
  readonly fields: readonly string[];
  readonly where: readonly unknown[];
  /** The combination of these fields must be unique, so that no result appears on two pages. */
  readonly orderBy: readonly string[];
}

interface QueryOptions extends FailoverOptions {
  /** Results per page. */
  readonly pageLength?: number;
}

export class PuppetDb {
  readonly #connection: Failover;
  readonly #pageLength: number;
  /** Sent with each query for reruns, as far as PuppetDB accepts them. Without `timeout`, an abandoned query keeps running. */
  readonly #queryOptions: Map<string, unknown>;

  constructor(options: QueryOptions) {
    this.#connection = new Failover(options);
    const timeout = Math.ceil((options.timeoutMs ?? defaultTimeoutMs) / 1000);
    this.#queryOptions = new Map(Object.entries({ origin: 'futurestore', timeout }));
    this.#pageLength = options.pageLength ?? 1_000;
  }

  get host(): string {
    return this.#connection.host;
  }

  close(): void {
    this.#connection.close();
  }

  /** Carries out a request of the `QuestionService`. */
  async send(request: PuppetDbRequest, signal: AbortSignal): Promise<unknown> {
    if (request.kind === 'time') return this.time(signal);
    const { kind, query } = request;
    const options = Object.fromEntries(this.#queryOptions);
    try {
      const body = { query, ...options, ...(kind === 'parse' && { ast_only: true }) };
      return (await this.#connection.ask(queryPath, signal, body, { mayBeSlow: kind === 'question' })).json;
    } catch (error) {
      const refused =
        error instanceof BadRequestError && /Unsupported query parameter \W*(\w+)/.exec(error.message);
      if (!refused || !Object.hasOwn(options, refused[1] ?? '')) throw error;
      this.#queryOptions.delete(refused[1] ?? '');
      return this.send(request, signal);
    }
  }

  /** In milliseconds since 1970, by PuppetDB's clock. */
  async time(signal: AbortSignal): Promise<number> {
    return serverTimeOf((await this.#connection.ask('/pdb/meta/v1/server-time', signal)).json);
  }

  /** How many commands a wait must await. Each instance has its own queue, and the compilers may use another one than the service. */
  async queueDepth(signal: AbortSignal, checksCatalogs: boolean): Promise<number> {
    const depths = await this.#connection.askAll((one) => queueDepthOf(one, checksCatalogs, signal));
    return depths.reduce((sum, depth) => sum + depth, 0);
  }

  /** What PuppetDB has of each node, in the order given. */
  async storedNodes(nodes: readonly string[], signal: AbortSignal): Promise<readonly StoredNode[]> {
    const stored = new Map<string, StoredNode>();
    for (const named of nameConditions(nodes)) {
      const where = ['and', named, ['=', 'node_state', 'any']];
      const fields = ['certname', 'deactivated', 'expired'];
      for (const [name, row] of await this.#rowsByNode({ path: '/nodes', fields, where }, signal)) {
        const isInactive = (row.optionalText('deactivated') ?? row.optionalText('expired')) !== undefined;
        stored.set(name, isInactive ? { name, isInactive } : { name });
      }
      const catalogs = { path: '/catalogs', fields: ['certname', 'catalog_uuid'], where: named };
      for (const [name, row] of await this.#rowsByNode(catalogs, signal)) {
        const catalog = row.optionalText('catalog_uuid');
        if (catalog !== undefined) stored.set(name, { ...stored.get(name), name, catalog });
      }
    }
    return nodes.map((name) => stored.get(name) ?? { name, isUnknown: true });
  }

  /** The matching nodes, with their facts. `pattern`: a name in which `*` stands for any characters. */
  async nodes(pattern: string, signal: AbortSignal): Promise<readonly (KnownAgent & Partial<AgentFacts>)[]> {
    const query = { where: ['~', 'certname', regexOfPattern(pattern)], orderBy: ['certname'] };
    const agents = await this.#allPages({ ...query, path: '/nodes', fields: nodeFields }, agentOf, signal);
    const inventory = { ...query, path: '/inventory', fields: inventoryFields };
    const facts = new Map(
      (await this.#allPages(inventory, factsOf, signal)).map((nodeFacts) => [nodeFacts.name, nodeFacts]),
    );
    return agents.map((agent) => ({ ...agent, ...facts.get(agent.name) }));
  }

  /** The nodes that a PQL query returns. It must select `certname`. */
  async named(query: string, signal: AbortSignal): Promise<readonly string[]> {
    const { json } = await this.#connection.ask(queryPath, signal, { query });
    const names = rowsOf(json, (row) => row.optionalText('certname'));
    if (!names.every((name) => name !== undefined))
      throw new PuppetDbError('the query must return certname, as in inventory[certname] { … }');
    return [...new Set(names)];
  }

  /** The reports received after a time on PuppetDB's clock, in order of arrival for each node. */
  async reports(nodes: readonly string[], afterMs: number, signal: AbortSignal): Promise<readonly Report[]> {
    const parts: (readonly Report[])[] = [];
    for (const nameCondition of nameConditions(nodes)) {
      const where = ['and', nameCondition, ['>', 'receive_time', new Date(afterMs).toISOString()]];
      const query = { path: '/reports', fields: reportFields, where, orderBy: ['receive_time', 'hash'] };
      parts.push(await this.#allPages(query, reportOf, signal));
    }
    return parts.flat();
  }

  /** The node's latest reports up to a time on PuppetDB's clock, newest first. */
  async history(node: string, untilMs: number, signal: AbortSignal): Promise<readonly Report[]> {
    const where = ['and', ['=', 'certname', node], ['<=', 'receive_time', new Date(untilMs).toISOString()]];
    const { json } = await this.#connection.ask(`${queryPath}/reports`, signal, {
      query: ['extract', reportFields, where],
      order_by: [{ field: 'receive_time', order: 'desc' }],
      limit: historyLength,
    });
    return rowsOf(json, reportOf);
  }

  /** The report of one run, if PuppetDB has it. */
  reportsOfRun(node: string, transaction: string, signal: AbortSignal): Promise<readonly Report[]> {
    const where = ['and', ['=', 'certname', node], ['=', 'transaction_uuid', transaction]];
    return this.#allPages(
      { path: '/reports', fields: reportFields, where, orderBy: ['hash'] },
      reportOf,
      signal,
    );
  }

  /** The latest facts and catalog of each node. */
  async compilations(
    nodes: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, Compilation>> {
    const compilations = new Map<string, Compilation>();
    for (const where of nameConditions(nodes)) {
      // Read the timestamps first: if a catalog is replaced between the queries, the old one must not get the new one's time.
      const timestampRows = await this.#rowsByNode(
        { path: '/nodes', fields: timestampFields, where },
        signal,
      );
      const catalogRows = await this.#rowsByNode(
        { path: '/catalogs', fields: submissionFields, where },
        signal,
      );
      const catalogs = new Map(catalogRows);
      for (const [node, timestamps] of timestampRows)
        compilations.set(node, compilationOf(timestamps, catalogs.get(node)));
    }
    return compilations;
  }

  /** The hashes of the reports whose runs were limited by `--tags`. Only such a run skips Puppet's built-in Schedule resources. */
  async reportsLimitedByTags(reports: readonly Report[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    if (reports.length === 0) return new Set();
    const where = [
      'and',
      ['or', ...reports.map(({ hash }) => ['=', 'report', hash])],
      ['=', 'status', 'skipped'],
      ['=', 'resource_type', 'Schedule'],
      ['in', 'resource_title', ['array', builtInSchedules]],
    ];
    const query = {
      path: '/events',
      fields: ['report', 'resource_title', 'file'],
      where,
      orderBy: ['report', 'resource_title'],
    };
    // Ignore events with a file: they belong to a schedule that a manifest has declared under a built-in name.
    const hashes = await this.#allPages(
      query,
      (row) => (row.optionalText('file') === undefined ? [row.text('report')] : []),
      signal,
    );
    return new Set(hashes.flat());
  }

  /** The run's failed changes, and those that noop prevented, earliest first. */
  unappliedEvents({ hash }: Report, signal: AbortSignal): Promise<readonly ResourceEvent[]> {
    const orderBy = ['timestamp', 'resource_type', 'resource_title', 'property'];
    const where = ['and', ['=', 'report', hash], ['in', 'status', ['array', ['failure', 'noop']]]];
    return this.#allPages(
      { path: '/events', fields: [...orderBy, 'status', 'message'], where, orderBy },
      eventOf,
      signal,
    );
  }

  /** The errors in the run's log. */
  async errors({ hash }: Report, signal: AbortSignal): Promise<readonly string[]> {
    const { json } = await this.#connection.ask(
      `${queryPath}/reports/${encodeURIComponent(hash)}/logs`,
      signal,
    );
    return rowsOf(json ?? [], errorOf).filter((line) => line !== undefined);
  }

  #rowsByNode(
    query: Omit<Query, 'orderBy'>,
    signal: AbortSignal,
  ): Promise<readonly (readonly [node: string, row: Row])[]> {
    return this.#allPages(
      { ...query, orderBy: ['certname'] },
      (row) => [row.text('certname'), row] as const,
      signal,
    );
  }

  async #allPages<T>(query: Query, read: (row: Row) => T, signal: AbortSignal): Promise<readonly T[]> {
    const found: T[] = [];
    for (;;) {
      const { json, total } = await this.#page(query, found.length, this.#pageLength, signal);
      if (total === undefined)
        throw new PuppetDbError(`PuppetDB at ${this.host} did not report the number of results`);
      const rows = rowsOf(json, read);
      for (const row of rows) found.push(row);
      if (rows.length === 0 || found.length >= total) return found;
    }
  }

  #page(
    { path, fields, where, orderBy }: Query,
    offset: number,
    limit: number,
    signal: AbortSignal,
  ): Promise<Answer> {
    return this.#connection.ask(`${queryPath}${path}`, signal, {
      query: ['extract', fields, where],
      order_by: orderBy.map((field) => ({ field })),
      limit,
      offset,
      include_total: true,
    });
  }
}

/** For example, `web*.example` becomes `^web.*\.example$`. */
const regexOfPattern = (pattern: string): string => {
  const escapedParts = pattern.split('*').map((part) => part.replaceAll(/[^\w-]/g, String.raw`\$&`));
  return `^${escapedParts.join('.*')}$`;
};

/** Combines a node's two rows. The catalog is omitted if its time of arrival or its Puppet run (transaction) is unknown. */
const compilationOf = (timestamps: Row, catalog: Row | undefined): Compilation => {
  const receivedAtMs = timestamps.optionalTime('catalog_timestamp');
  const factsAtMs = timestamps.optionalTime('facts_timestamp');
  if (receivedAtMs === undefined || catalog === undefined) return { factsAtMs };
  if (catalog.optionalText('transaction_uuid') === undefined) return { factsAtMs };
  return { factsAtMs, catalog: submissionOf(catalog, receivedAtMs) };
};

/** Splits the nodes into batches of `namesMax`, and returns a query condition for each batch. */
const nameConditions = (nodes: readonly string[]): readonly (readonly unknown[])[] =>
  Array.from({ length: Math.ceil(nodes.length / namesMax) }, (_, index) => [
    'in',
    'certname',
    ['array', nodes.slice(index * namesMax, (index + 1) * namesMax)],
  ]);
