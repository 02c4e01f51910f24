/**
 * Finds out, with a few small queries, which questions may have a new answer. Periodic rechecks cover whatever this misses.
 *
 * A question is a collection of exported resources, or a PuppetDB query, that a catalog depends on.
 */
import { createHash } from 'node:crypto';
import { exportsQuery, objectsIn, type SendQuery } from './question-queries.ts';

export interface Activity {
  /** A node has new facts, a new catalog or a new report, or is gone, or its exports were read for the first time. */
  readonly hasActivity: boolean;
  /** The types whose exports have changed, or `all` if that is unknown. */
  readonly types: ReadonlySet<string> | 'all';
  /** Nodes that are gone, or whose earlier exports are unknown. They may have withdrawn exports of types that `types` lacks. */
  readonly nodes: ReadonlySet<string>;
}

type Row = Readonly<Record<string, unknown>>;

/** The checksums of one node's exported resources, by resource type. */
type ExportChecksums = ReadonlyMap<string, string>;

interface KnownNode {
  readonly catalogTimestamp: unknown;
  /** The timestamps of its catalog, facts and report, as one string for comparison. */
  readonly timestamps: string;
  /** Undefined until a poll has fetched the exports of its current catalog. */
  readonly exports: ExportChecksums | undefined;
}

const timeFields = ['catalog_timestamp', 'facts_timestamp', 'report_timestamp'];
/** How far each poll looks back. PuppetDB timestamps a command when it arrives, and may store it after later ones. */
const overlapMs = 60_000;
/** Nodes are counted once in this many polls, because deactivation and expiry change no timestamp. */
const pollsPerNodeCount = 5;
/** The most node names in one query. PuppetDB's query time grows with the square of their number. */
const namesMax = 250;

const timestampsOf = (row: Row): string => JSON.stringify(timeFields.map((field) => row[field]));

export class ActivityPoll {
  readonly #send: SendQuery;
  readonly #nodes = new Map<string, KnownNode>();
  /** The newest timestamp seen, on PuppetDB's clock. Reports are excluded, because their times come from the nodes. */
  #latestMs = 0;
  #polls = 0;

  constructor(send: SendQuery) {
    this.#send = send;
  }

  /** What has happened since the last call that succeeded. */
  async poll(signal: AbortSignal): Promise<Activity> {
    this.#polls += 1;
    // Normally only the recently active nodes are listed. All are listed at first, and when their number is not as expected.
    let listsAllNodes = this.#latestMs === 0;
    if (!listsAllNodes && this.#polls % pollsPerNodeCount === 0)
      listsAllNodes = (await this.#countNodes(signal)) !== this.#nodes.size;
    const since = new Date(this.#latestMs - overlapMs).toISOString();
    const isRecent = ['or', ...timeFields.map((field) => ['>', field, since])];
    const columns = ['certname', ...timeFields];
    const extract = listsAllNodes ? ['extract', columns] : ['extract', columns, isRecent];
    const rows = objectsIn(await this.#send(['from', 'nodes', extract], signal));
    const rowByNode = new Map(rows.map((row) => [String(row['certname']), row]));

    // If too many nodes have a new catalog, no exports are fetched, and all types count as changed.
    const nodesWithNewCatalog = this.#nodesWithNewCatalog(rowByNode);
    const hasTooManyCatalogs = nodesWithNewCatalog.length > namesMax;
    const nodesToFetch = this.#topUpWithUnfetchedNodes(nodesWithNewCatalog);
    const exportsByNode = hasTooManyCatalogs
      ? new Map<string, ExportChecksums>()
      : await this.#exportChecksumsOf(nodesToFetch, signal);

    const goneNodes = listsAllNodes ? this.#forgetUnlistedNodes(rowByNode) : [];
    const nodesWithoutBaseline = [...exportsByNode.keys()].filter(
      (name) => this.#nodes.get(name)?.exports === undefined,
    );
    const hasNewTimestamps = [...rowByNode].some(
      ([name, row]) => timestampsOf(row) !== this.#nodes.get(name)?.timestamps,
    );
    const activity: Activity = {
      hasActivity: goneNodes.length > 0 || nodesToFetch.length > 0 || hasNewTimestamps,
      types: hasTooManyCatalogs ? 'all' : this.#changedTypes(exportsByNode),
      nodes: new Set([...goneNodes, ...nodesWithoutBaseline]),
    };
    this.#rememberForNextPoll(rowByNode, exportsByNode);
    return activity;
  }

  #nodesWithNewCatalog(rowByNode: ReadonlyMap<string, Row>): readonly string[] {
    const names: string[] = [];
    for (const [name, row] of rowByNode) {
      // PuppetDB reports null for a node without a catalog.
      const previousTimestamp = this.#nodes.get(name)?.catalogTimestamp ?? null;
      if (row['catalog_timestamp'] !== previousTimestamp) names.push(name);
    }
    return names;
  }

  /** Uses a query's spare room for nodes that have no checksums yet. Their next catalog would otherwise count as a change. */
  #topUpWithUnfetchedNodes(nodesWithNewCatalog: readonly string[]): readonly string[] {
    const names = new Set(nodesWithNewCatalog);
    for (const [name, node] of this.#nodes) if (node.exports === undefined) names.add(name);
    return [...names].slice(0, namesMax);
  }

  /** Returns the names of the forgotten nodes. */
  #forgetUnlistedNodes(rowByNode: ReadonlyMap<string, Row>): readonly string[] {
    const names = [...this.#nodes.keys()].filter((name) => !rowByNode.has(name));
    for (const name of names) this.#nodes.delete(name);
    return names;
  }

  #changedTypes(exportsByNode: ReadonlyMap<string, ExportChecksums>): ReadonlySet<string> {
    const types = new Set<string>();
    for (const [name, after] of exportsByNode) {
      const before = this.#nodes.get(name)?.exports ?? new Map<string, string>();
      for (const type of [...after.keys(), ...before.keys()])
        if (before.get(type) !== after.get(type)) types.add(type);
    }
    return types;
  }

  #rememberForNextPoll(
    rowByNode: ReadonlyMap<string, Row>,
    exportsByNode: ReadonlyMap<string, ExportChecksums>,
  ): void {
    for (const [name, exports] of exportsByNode) {
      const node = this.#nodes.get(name);
      if (node !== undefined) this.#nodes.set(name, { ...node, exports });
    }
    for (const [name, row] of rowByNode) {
      const previous = this.#nodes.get(name);
      const catalogTimestamp = row['catalog_timestamp'];
      // After a new catalog, only checksums from this poll are valid.
      const exports =
        catalogTimestamp === previous?.catalogTimestamp ? previous?.exports : exportsByNode.get(name);
      this.#nodes.set(name, { catalogTimestamp, timestamps: timestampsOf(row), exports });
      for (const timestamp of [catalogTimestamp, row['facts_timestamp']])
        this.#latestMs = Math.max(this.#latestMs, Date.parse(String(timestamp)) || 0);
    }
  }

  async #countNodes(signal: AbortSignal): Promise<unknown> {
    const [row] = objectsIn(
      await this.#send(['from', 'nodes', ['extract', [['function', 'count']]]], signal),
    );
    return row?.['count'];
  }

  async #exportChecksumsOf(
    nodes: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, ExportChecksums>> {
    const checksumsByNode = new Map(nodes.map((name) => [name, new Map<string, string>()]));
    if (nodes.length === 0) return checksumsByNode;
    // `resource` is PuppetDB's hash of the parameters.
    const query = exportsQuery(
      ['certname', 'type', 'title', 'tags', 'resource'],
      [['in', 'certname', ['array', nodes]]],
    );
    const rows = objectsIn(await this.#send(query, signal)).map((row) => ({
      row,
      text: JSON.stringify(row),
    }));
    // Each row is hashed together with its type's checksum so far, so the rows need a fixed order.
    rows.sort((one, other) => (one.text < other.text ? -1 : 1));
    for (const { row, text } of rows) {
      const checksums = checksumsByNode.get(String(row['certname']));
      if (checksums === undefined) continue;
      const type = String(row['type']);
      const hash = createHash('sha256').update(`${checksums.get(type)} ${text}`);
      checksums.set(type, hash.digest('base64'));
    }
    return checksumsByNode;
  }
}
