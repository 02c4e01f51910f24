/** The queries that this module sends to PuppetDB. */
import {
  agentOf,
  errorOf,
  factsOf,
  failureOf,
  inventoryFields,
  nodeFields,
  reportFields,
  reportOf,
  rowsOf,
  serverTimeOf,
} from './answers.ts';
import type { AgentFacts, KnownAgent, Report } from './answers.ts';
import { Connection, PuppetDbError } from './connection.ts';
import type { PuppetDbOptions } from './connection.ts';

const queries = '/pdb/query/v4';
/** In one query. PuppetDB's time grows with the square of their number: 0.1 s for 250 names, and 20 s for 5,000. */
const namesMax = 250;

interface Query {
  readonly path: string;
  readonly fields: readonly string[];
  readonly where: readonly unknown[];
  /** All of them together must be unique, so that no result is on two pages. */
  readonly orderBy: readonly string[];
}

interface WholeOptions extends PuppetDbOptions {
  /** How many results a page has. */
  readonly pageLength?: number;
}

export class PuppetDb {
  readonly #connection: Connection;
  readonly #pageLength: number;

  constructor(options: WholeOptions) {
    this.#connection = new Connection(options);
    this.#pageLength = options.pageLength ?? 1_000;
  }

  get host(): string {
    return this.#connection.host;
  }

  close(): void {
    this.#connection.close();
  }

  /** In milliseconds since 1970, by PuppetDB's clock. */
  async time(signal: AbortSignal): Promise<number> {
    return serverTimeOf((await this.#connection.ask('/pdb/meta/v1/server-time', signal)).json);
  }

  /** `pattern`: a name in which `*` stands for any characters. */
  async nodes(pattern: string, signal: AbortSignal): Promise<readonly (KnownAgent & Partial<AgentFacts>)[]> {
    const expression = pattern
      .split('*')
      .map((part) => part.replaceAll(/[^\w-]/g, String.raw`\$&`))
      .join('.*');
    const query = { where: ['~', 'certname', `^${expression}$`], orderBy: ['certname'] };
    const agents = await this.#all({ ...query, path: '/nodes', fields: nodeFields }, agentOf, signal);
    const inventory = { ...query, path: '/inventory', fields: inventoryFields };
    const facts = new Map((await this.#all(inventory, factsOf, signal)).map((one) => [one.name, one]));
    return agents.map((agent) => ({ ...agent, ...facts.get(agent.name) }));
  }

  /** The nodes that a query in PuppetDB's own language finds. It must ask for `certname`. */
  async named(query: string, signal: AbortSignal): Promise<readonly string[]> {
    const { json } = await this.#connection.ask(queries, signal, { query });
    const names = rowsOf(json, (row) => row.optionalText('certname'));
    const known = names.filter((name) => name !== undefined);
    if (known.length < names.length)
      throw new PuppetDbError('the query must return certname, as in inventory[certname] { … }');
    return [...new Set(known)];
  }

  /** The reports of these nodes that have come after a time of PuppetDB's clock. Of each node, the first one comes first. */
  async reports(nodes: readonly string[], afterMs: number, signal: AbortSignal): Promise<readonly Report[]> {
    const parts: (readonly Report[])[] = [];
    for (let from = 0; from < nodes.length; from += namesMax) {
      const where = [
        'and',
        ['in', 'certname', ['array', nodes.slice(from, from + namesMax)]],
        ['>', 'receive_time', new Date(afterMs).toISOString()],
      ];
      const query = { path: '/reports', fields: reportFields, where, orderBy: ['receive_time', 'hash'] };
      parts.push(await this.#all(query, reportOf, signal));
    }
    return parts.flat();
  }

  /** What went wrong in the run: the first failed resource, or else the first error of its log. */
  async causeOf({ hash }: Report, signal: AbortSignal): Promise<string | undefined> {
    const failures = {
      path: '/events',
      fields: ['resource_type', 'resource_title', 'message', 'timestamp'],
      where: ['and', ['=', 'report', hash], ['=', 'status', 'failure']],
      orderBy: ['timestamp'],
    };
    const { json, total = 0 } = await this.#page(failures, 0, 1, signal);
    const [failure] = rowsOf(json, failureOf);
    if (failure !== undefined) return withRest(failure, total);
    const path = `${queries}/reports/${encodeURIComponent(hash)}/logs`;
    const errors = rowsOf((await this.#connection.ask(path, signal)).json, errorOf).filter(
      (line) => line !== undefined,
    );
    return errors[0] === undefined ? undefined : withRest(errors[0], errors.length);
  }

  async #all<T>(
    query: Query,
    read: Parameters<typeof rowsOf<T>>[1],
    signal: AbortSignal,
  ): Promise<readonly T[]> {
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
  ): ReturnType<Connection['ask']> {
    return this.#connection.ask(`${queries}${path}`, signal, {
      query: ['extract', fields, where],
      order_by: orderBy.map((field) => ({ field })),
      limit,
      offset,
      include_total: true,
    });
  }
}

const withRest = (first: string, count: number): string =>
  count > 1 ? `${first} (and ${count - 1} more)` : first;
