/** Stands in for PuppetDB and for the compiler's hook. It knows the few query operators that the question service and the tests use. */
import { createCipheriv, createHmac } from 'node:crypto';
import {
  PuppetDbError,
  QuestionSecret,
  type PuppetDbRequest,
} from '../../../../src/orchestration/puppetdb/index.ts';
import { sumOfDigests } from '../../../../src/orchestration/reruns/index.ts';

export const secretText = '0123456789abcdef0123456789abcdef';
export const secret = new QuestionSecret(secretText);

const mac = (text: string): Buffer => createHmac('sha256', secretText).update(text).digest();

export interface DraftQuestion {
  readonly question: string;
  readonly encrypted: string;
  readonly label: string;
}

export const draftQuestion = (label: string, question: object): DraftQuestion => {
  const text = JSON.stringify(question);
  const iv = mac(`id:${text}`).subarray(0, 16);
  const cipher = createCipheriv('aes-256-cbc', mac('key'), iv);
  return {
    label,
    question: iv.toString('hex'),
    encrypted: Buffer.concat([cipher.update(text), cipher.final()]).toString('base64'),
  };
};

export const collectionOf = (type: string): DraftQuestion =>
  draftQuestion(`${type} <<| |>>`, { type, filter: null });

type Row = Readonly<Record<string, unknown>>;
type Expression = readonly unknown[];
/** A value for each type. A node exports at most one resource of a type, with one parameter. */
type Exports = Readonly<Record<string, string>>;

export interface RunOptions {
  readonly noop?: boolean;
  /** Default: production. */
  readonly environment?: string;
  readonly facts?: Row;
  /** The title of its exports. Default: the node's name. */
  readonly title?: string;
  /** For the report. */
  readonly failed?: boolean;
  readonly noopPending?: boolean;
}

interface StoredNode {
  row: Row;
  facts?: Row;
  /** The run whose facts were stored last. */
  run?: RunOptions & { readonly hasCatalog?: true };
  catalog?: Row;
  resources: readonly Row[];
  /** The newest first. */
  reports: readonly Row[];
}

const isoTime = (atMs: number): string => new Date(atMs).toISOString();
const isActive = ({ row }: StoredNode): boolean => row['deactivated'] === null && row['expired'] === null;

const valueOf = (row: Row, field: unknown): unknown => {
  const name = field as string;
  return (name.startsWith('facts.') ? (row['facts'] as Row)[name.slice('facts.'.length)] : row[name]) ?? null;
};

const meets = (row: Row, [operator, ...operands]: Expression): boolean => {
  const [field, operand] = operands;
  const value = (): string => valueOf(row, field) as string;
  if (operator === 'and') return operands.every((part) => meets(row, part as Expression));
  if (operator === 'or') return operands.some((part) => meets(row, part as Expression));
  if (operator === '=') return field === 'node_state' || value() === operand;
  if (operator === 'in') return (operand as readonly ['array', readonly string[]])[1].includes(value());
  if (operator === '~') return new RegExp(String(operand)).test(value());
  if (operator === '>') return value() !== null && value() > (operand as string);
  if (operator === '<') return value() !== null && value() < (operand as string);
  throw new Error(`the in-memory PuppetDB does not know ${String(operator)}`);
};

/** In place of PQL, `nodes PREFIX` returns the names that start with the prefix. */
const parse = (query: unknown): Expression => {
  if (typeof query !== 'string') return query as Expression;
  if (!query.startsWith('nodes'))
    throw new PuppetDbError(`PuppetDB refused the request (HTTP status 400): ${query}`);
  return ['from', 'nodes', ['extract', ['certname'], ['~', 'certname', `^${query.slice('nodes '.length)}`]]];
};

export class MemoryPuppetDb {
  isDown = false;
  /** The requests that have run a query. */
  readonly queries: Extract<PuppetDbRequest, { readonly query: unknown }>[] = [];
  readonly #nodes = new Map<string, StoredNode>();
  /** Its clock shows the time of the last command. */
  #nowMs = 0;
  #reportCount = 0;
  #catalogCount = 0;

  /** A whole Puppet run: facts, catalog and report. */
  run(node: string, exports: Exports, atMs: number, options: RunOptions = {}): void {
    this.storeFacts(node, atMs, options);
    this.storeCatalog(node, exports, atMs, options);
    this.storeReport(node, atMs, options);
  }

  /** Starts a run. If a report follows without a catalog, its compilation has failed. */
  storeFacts(node: string, atMs: number, options: RunOptions = {}): void {
    const { noop = false, environment = 'production', facts } = options;
    const stored = this.#update(node, atMs, {
      facts_timestamp: isoTime(atMs),
      facts_environment: environment,
    });
    stored.run = options;
    stored.facts = {
      certname: node,
      timestamp: isoTime(atMs),
      environment,
      facts: { clientnoop: noop, ...facts },
    };
  }

  /** Continues the run that `storeFacts` has started, or else starts one. */
  storeCatalog(node: string, exports: Exports, atMs: number, options: RunOptions = {}): void {
    const started = this.#nodes.get(node)?.run;
    const run = started === undefined || started.hasCatalog ? options : started;
    if (run !== started) this.storeFacts(node, atMs, run);
    this.storeCatalogOnly(node, exports, atMs, run);
    this.#update(node, atMs, {}).run = { ...run, hasCatalog: true };
  }

  /** Stores the same facts again, as with `resubmit_facts`. */
  resubmitFacts(node: string, atMs: number): void {
    this.storeFacts(node, atMs, this.#nodes.get(node)?.run);
  }

  /** As for any request to a Puppet server. `columns` replace those of an agent's catalog. */
  storeCatalogOnly(node: string, exports: Exports, atMs: number, run: RunOptions, columns: Row = {}): void {
    const { environment = 'production', title = node } = run;
    const stored = this.#update(node, atMs, {
      catalog_timestamp: isoTime(atMs),
      catalog_environment: environment,
    });
    stored.catalog = {
      certname: node,
      version: '1',
      transaction_uuid: `run-${(this.#catalogCount += 1)}`,
      ...columns,
    };
    stored.resources = Object.entries(exports).map(([type, value]) => ({
      certname: node,
      environment,
      type,
      title,
      exported: true,
      parameters: { value },
      resource: `${type} ${title} ${value}`,
    }));
  }

  /** Ends the node's run. */
  storeReport(node: string, atMs: number, { failed = false, noopPending = false }: RunOptions = {}): void {
    const { noop = false, environment = 'production', hasCatalog = false } = this.#nodes.get(node)?.run ?? {};
    const hash = `report-${(this.#reportCount += 1)}`;
    const stored = this.#update(node, atMs, {
      report_timestamp: isoTime(atMs),
      report_environment: environment,
      latest_report_hash: hash,
      latest_report_noop: noop,
      latest_report_noop_pending: noopPending,
      latest_report_status: failed || !hasCatalog ? 'failed' : 'changed',
    });
    stored.run = { hasCatalog: true };
    const report = {
      certname: node,
      hash,
      noop,
      environment,
      receive_time: isoTime(atMs),
      transaction_uuid: hasCatalog ? stored.catalog?.['transaction_uuid'] : hash,
    };
    stored.reports = [report, ...stored.reports.slice(0, 20)];
  }

  /** The node's next facts, catalog or report make it active again. */
  deactivate(node: string): void {
    this.#update(node, this.#nowMs, { deactivated: isoTime(this.#nowMs || 1) });
  }

  expire(node: string): void {
    this.#update(node, this.#nowMs, { expired: isoTime(this.#nowMs || 1) });
  }

  /** As when its database is lost. */
  empty(): void {
    this.#nodes.clear();
  }

  /** The input that a compilation for this node records. */
  collect(node: string, type: string): DraftQuestion & { readonly digest: number } {
    const collection = collectionOf(type);
    const digests = this.rows(['from', 'resources', ['=', 'type', type]])
      .filter(({ certname }) => certname !== node)
      .map(({ certname, title, parameters }) =>
        secret.rowDigest(collection.question, [`${String(certname)}|${type}|${String(title)}`, parameters]),
      );
    return { ...collection, digest: sumOfDigests(digests) };
  }

  /** For the question service's `send`. `among`: the only nodes that can have rows, which saves time on a large site. */
  answer(request: PuppetDbRequest, among?: readonly string[]): unknown {
    if (request.kind === 'poll' || request.kind === 'question') this.queries.push(request);
    if (this.isDown) throw new PuppetDbError('PuppetDB is not listening');
    if (request.kind === 'time') return this.#nowMs;
    return request.kind === 'parse' ? parse(request.query) : this.rows(request.query, among);
  }

  /** The result of a query. Reports come with the newest first, and `limit` is ignored. */
  rows(query: unknown, among?: readonly string[]): readonly Row[] {
    const [, entity, body = ['and']] = parse(query) as readonly ['from', string, Expression?];
    const [columns, where = ['and']] = (body[0] === 'extract' ? body.slice(1) : [undefined, body]) as [
      Expression?,
      Expression?,
    ];
    const isAny = JSON.stringify(where).includes('node_state');
    const rows: Row[] = [];
    for (const node of among?.flatMap((name) => this.#nodes.get(name) ?? []) ?? this.#nodes.values())
      if (isAny || isActive(node))
        for (const row of rowsOf(node, entity)) if (meets(row, where)) rows.push(row);
    if (columns === undefined) return rows;
    if (Array.isArray(columns[0])) return [{ count: rows.length }];
    return rows.map((row) =>
      Object.fromEntries(columns.map((column) => [String(column), valueOf(row, column)])),
    );
  }

  #update(node: string, atMs: number, columns: Row): StoredNode {
    this.#nowMs = atMs;
    const stored = this.#nodes.get(node) ?? { row: { certname: node }, resources: [], reports: [] };
    stored.row = { ...stored.row, deactivated: null, expired: null, ...columns };
    this.#nodes.set(node, stored);
    return stored;
  }
}

const rowsOf = ({ row, facts, catalog, resources, reports }: StoredNode, entity: string): readonly Row[] => {
  if (entity === 'nodes') return [row];
  if (entity === 'inventory') return facts === undefined ? [] : [facts];
  if (entity === 'catalogs') return catalog === undefined ? [] : [catalog];
  if (entity === 'resources') return resources;
  return reports.map((report, at) => ({ ...report, 'latest_report?': at === 0 }));
};
