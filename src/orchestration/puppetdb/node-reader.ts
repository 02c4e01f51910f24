/** Reads the facts, resources, catalogs and reports of given nodes from PuppetDB, as far as any question needs them. */
import { isObject } from '../../lib/values/index.ts';
import { PuppetDbError } from './connection.ts';
import { timeOf } from './node-listing.ts';
import type { CatalogOrigin, ReportOrigin } from './node-runs.ts';
import type { QuestionFilter } from './question-filter.ts';
import { isAmong, namesMax, pollRows, type Row, type SendRequest } from './question-queries.ts';
import { equalitiesOf, type Reading, type SharedScan } from './scan-table.ts';

interface NodeReading<Question> {
  readonly reading: Reading<Question>;
  /** For facts: when PuppetDB received them, and the fact `clientnoop`. */
  readonly facts?: { readonly receivedMs: number; readonly isNoop: boolean | undefined };
}

const noopFact = 'facts.clientnoop';

const transactionOf = ({ transaction_uuid: id }: Row): string | undefined =>
  typeof id === 'string' ? id : undefined;

/** The rows of the table `facts`: see `question-scans.ts`. */
const factRows = (inventory: Row): readonly Row[] => {
  const { certname, environment, facts } = inventory;
  return [
    { ...inventory, shape: 'inventory' },
    ...Object.entries(isObject(facts) ? facts : {}).map(([name, value]) => ({
      shape: 'fact',
      certname,
      environment,
      name,
      value,
    })),
  ];
};

const resourceColumns = (scans: readonly SharedScan<unknown>[]): readonly string[] => [
  ...new Set(['certname', ...scans.flatMap(({ paths }) => paths.map(([column = 'certname']) => column))]),
];

/** Conditions that leave out the resources which no scan can match. */
const resourceConditions = (scans: readonly SharedScan<unknown>[]): readonly unknown[] => {
  const types = new Set<string>();
  for (const { condition } of scans) {
    const equalities = equalitiesOf(condition);
    if (equalities.some(({ path, values }) => path[0] === 'exported' && values.join() === 'true')) continue;
    const named = equalities.find(({ path }) => path[0] === 'type');
    if (named === undefined) return [];
    // PuppetDB refuses a query with a null character, which would then stop every poll.
    for (const type of named.literals) types.add(String(type).replaceAll('\0', ''));
  }
  return [['or', ['=', 'exported', true], ...[...types].map((type) => ['=', 'type', type])]];
};

const byNode = (nodes: readonly string[], rows: readonly Row[]): ReadonlyMap<string, readonly Row[]> => {
  const groups = new Map(nodes.map((node) => [node, [] as Row[]]));
  for (const row of rows) groups.get(String(row['certname']))?.push(row);
  return groups;
};

export class NodeReader<Question> {
  /** How many nodes are read with one query. It shrinks after a failure, since the response may have been too large or too slow. */
  batchSize = namesMax;
  readonly #send: SendRequest;
  readonly #tables: QuestionFilter<Question>['tables'];
  /** Is kept until the scans change, because there can be thousands of them. */
  #resourceQuery:
    | {
        readonly version: string;
        readonly columns: readonly string[];
        readonly conditions: readonly unknown[];
      }
    | undefined;

  constructor(send: SendRequest, { tables }: QuestionFilter<Question>) {
    this.#send = send;
    this.#tables = tables;
  }

  /** `forScans`: false to read only what shows the kind of a Puppet run. */
  async read(
    table: 'facts' | 'resources',
    nodes: readonly string[],
    { forScans, signal }: { readonly forScans: boolean; readonly signal: AbortSignal },
  ): Promise<ReadonlyMap<string, NodeReading<Question>>> {
    const readings = new Map<string, NodeReading<Question>>();
    if (nodes.length === 0) return readings;
    const scanTable = this.#tables[table];
    const [scans, lastNumber] = forScans ? [scanTable.scans, scanTable.lastNumber] : [[], 0];
    await this.#inBatches(nodes, async (batch) => {
      const rows = await (table === 'facts'
        ? this.#facts(batch, scans, signal)
        : this.#resources(batch, scans, signal));
      for (const [node, own] of byNode(batch, rows)) {
        const reading = scanTable.read(table === 'facts' ? own.flatMap(factRows) : own, lastNumber);
        const [row] = table === 'facts' ? own : [];
        const noop = isObject(row?.['facts']) ? row['facts']['clientnoop'] : row?.[noopFact];
        const facts = row && {
          receivedMs: timeOf(row['timestamp']),
          isNoop: noop === undefined || noop === null ? undefined : noop === true || noop === 'true',
        };
        readings.set(node, { reading, ...(facts && { facts }) });
      }
    });
    return readings;
  }

  /** By node. */
  async catalogOrigins(
    nodes: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<unknown, CatalogOrigin>> {
    const origins = new Map<unknown, CatalogOrigin>();
    await this.#inBatches(nodes, async (batch) => {
      const extract = ['extract', ['certname', 'version', 'transaction_uuid'], isAmong(batch)];
      for (const row of await pollRows(this.#send, ['catalogs', extract], signal))
        origins.set(row['certname'], { transaction: transactionOf(row), hasVersion: row['version'] !== '' });
    });
    return origins;
  }

  /** For the latest reports of these nodes, by the reports' hashes. */
  async reportOrigins(
    nodes: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<unknown, ReportOrigin>> {
    const origins = new Map<unknown, ReportOrigin>();
    await this.#inBatches(nodes, async (batch) => {
      const where = ['and', ['=', 'latest_report?', true], isAmong(batch)];
      const extract = ['extract', ['hash', 'receive_time', 'transaction_uuid'], where];
      for (const row of await pollRows(this.#send, ['reports', extract], signal))
        origins.set(row['hash'], {
          transaction: transactionOf(row),
          receivedMs: timeOf(row['receive_time']),
        });
    });
    return origins;
  }

  #facts(nodes: readonly string[], scans: readonly unknown[], signal: AbortSignal): Promise<readonly Row[]> {
    const columns = ['certname', 'timestamp', 'environment', scans.length > 0 ? 'facts' : noopFact];
    return pollRows(this.#send, ['inventory', ['extract', columns, isAmong(nodes)]], signal);
  }

  async #resources(
    nodes: readonly string[],
    scans: readonly SharedScan<Question>[],
    signal: AbortSignal,
  ): Promise<readonly Row[]> {
    if (scans.length === 0) return [];
    const version = `${scans.length} ${scans.at(-1)?.number}`;
    if (this.#resourceQuery?.version !== version)
      this.#resourceQuery = {
        version,
        columns: resourceColumns(scans),
        conditions: resourceConditions(scans),
      };
    const { columns, conditions } = this.#resourceQuery;
    return pollRows(
      this.#send,
      ['resources', ['extract', columns, ['and', isAmong(nodes), ...conditions]]],
      signal,
    );
  }

  async #inBatches(
    nodes: readonly string[],
    read: (batch: readonly string[]) => Promise<void>,
  ): Promise<void> {
    for (let from = 0; from < nodes.length;) {
      const batch = nodes.slice(from, from + this.batchSize);
      try {
        await read(batch);
      } catch (error) {
        if (error instanceof PuppetDbError) this.batchSize = Math.ceil(batch.length / 4);
        throw error;
      }
      from += batch.length;
      this.batchSize = Math.min(namesMax, this.batchSize + 1);
    }
  }
}
