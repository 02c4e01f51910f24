/** Follows PuppetDB's nodes: lists those that have run or left, reads them, and finds the questions that their differences can affect. */
import { PuppetDbError } from './connection.ts';
import { NodeListing, timeOf, type Listing, type ListingNeeds } from './node-listing.ts';
import { NodeReader } from './node-reader.ts';
import { hasChanged, needsReportOrigin, nextNodeRuns, type NodeRuns } from './node-runs.ts';
import type { Likelihood, NodeDifference, QuestionFilter } from './question-filter.ts';
import type { Row, SendRequest } from './question-queries.ts';
import type { Table } from './question-scans.ts';
import type { Reading } from './scan-table.ts';

interface NodeChange<Question> {
  readonly node: string;
  /** Undefined if it has joined. */
  readonly before: NodeRuns | undefined;
  readonly affected: ReadonlyMap<Question, Likelihood>;
}

export interface Activity<Question> {
  /** Empty after the first poll, which has nothing to compare with. */
  readonly changes: readonly NodeChange<Question>[];
  readonly hasInactiveChanged: boolean;
  /** No node has left unnoticed. */
  readonly isCounted: boolean;
}

/** Reads all nodes once, a batch after each poll, so that their next runs can be compared for questions that are new. */
interface Sweep<Question> {
  readonly table: 'facts' | 'resources';
  remaining: readonly string[];
  /** The last batch. It is valid only for the nodes that the next poll finds unchanged. */
  staged: ReadonlyMap<string, { readonly reading: Reading<Question> }>;
  /** The number of scans and guesses when the last sweep started. */
  startedAtCount: number;
  spentMs: number;
  notBeforeMs: number;
}

/** Sweeping this many nodes costs about as much as one needless question. */
const nodesPerQuestion = 100;
/** After a sweep, the next one waits this many times as long as it took. */
const sweepPauseFactor = 10;
const failedSweepPauseMs = 10_000;
const departuresKeptMs = 3_600_000;

const isSameRow = (one: Row | undefined, other: Row): boolean =>
  one !== undefined && Object.keys(other).every((column) => one[column] === other[column]);

export class ActivityPoll<Question> {
  /** The active nodes. */
  readonly nodes = new Map<string, NodeRuns>();
  /** When recent departures were noticed, in cluster time, the oldest first. */
  readonly departures = new Map<string, number>();
  /** The deactivated and expired nodes, the most recent first. Undefined before the first poll. */
  inactive: readonly string[] | undefined;
  #inactiveChecksum: string | undefined;
  readonly #filter: QuestionFilter<Question>;
  readonly #listing: NodeListing;
  readonly #reader: NodeReader<Question>;
  readonly #monotonicMs: () => number;
  readonly #sweeps = (['resources', 'facts'] as const).map((table): Sweep<Question> => ({
    table,
    remaining: [],
    staged: new Map(),
    startedAtCount: 0,
    spentMs: 0,
    notBeforeMs: 0,
  }));

  constructor(send: SendRequest, filter: QuestionFilter<Question>, monotonicMs: () => number) {
    this.#filter = filter;
    this.#listing = new NodeListing(send, monotonicMs);
    this.#reader = new NodeReader(send, filter);
    this.#monotonicMs = monotonicMs;
  }

  /** What has happened since the last call that succeeded. `nowMs` is the cluster time. */
  async poll(needs: ListingNeeds, nowMs: number, signal: AbortSignal): Promise<Activity<Question>> {
    const isFirst = this.inactive === undefined;
    const rowOf = (node: string): Row | undefined => this.nodes.get(node)?.row;
    const listing = await this.#listing.list(this.nodes, needs, signal);
    const moved = [...listing.rows].filter(([node, row]) => !isSameRow(rowOf(node), row));
    const nodesWhere = (test: (before: Row | undefined, row: Row) => boolean): readonly string[] =>
      moved.filter(([node, row]) => test(rowOf(node), row)).map(([node]) => node);
    const options = { forScans: !isFirst, signal };
    const withNewFacts = nodesWhere((before, row) => hasChanged(before, row, 'facts'));
    const withNewCatalog = nodesWhere((before, row) => hasChanged(before, row, 'catalog'));
    const facts = await this.#reader.read('facts', withNewFacts, options);
    const resources = await this.#reader.read('resources', withNewCatalog, options);
    const catalogs = await this.#reader.catalogOrigins(withNewCatalog, signal);
    const withUnclearReport = moved.filter(([node, row]) => needsReportOrigin(this.nodes.get(node), row));
    const reports = await this.#reader.reportOrigins(
      withUnclearReport.map(([node]) => node),
      signal,
    );

    // Nothing below can fail, so a poll takes effect as a whole.
    this.#listing.accept(listing, rowOf);
    const changes: NodeChange<Question>[] = [];
    for (const [node, row] of moved) {
      const before = this.nodes.get(node);
      const read = facts.get(node)?.facts;
      const isNoop = read?.receivedMs === timeOf(row['facts_timestamp']) ? read.isNoop : undefined;
      const [catalog, report] = [catalogs.get(node), reports.get(row['latest_report_hash'])];
      this.nodes.set(node, nextNodeRuns(before, { row, nowMs, isNoop, catalog, report }));
      if (isFirst) continue;
      const readings = new Map<Table, Reading<Question>>([['nodes', this.#filter.tables.nodes.read([row])]]);
      for (const [table, all] of [
        ['facts', facts],
        ['resources', resources],
      ] as const) {
        const reading = all.get(node)?.reading;
        if (reading !== undefined) readings.set(table, reading);
      }
      changes.push(this.#apply({ node, kind: before === undefined ? 'joined' : 'ran', readings }, before));
    }
    if (listing.inactive !== undefined) changes.push(...this.#removeUnlisted(listing.rows, nowMs));
    for (const sweep of this.#sweeps) this.#applyStaged(sweep, new Set(changes.map(({ node }) => node)));
    const hasInactiveChanged = this.#updateInactive(listing) && !isFirst;
    return { changes, hasInactiveChanged, isCounted: listing.isCounted };
  }

  /** Reads the next batch of each sweep that is due. A failure is left for the next poll to find. */
  async sweep(signal: AbortSignal): Promise<void> {
    for (const sweep of this.#sweeps) {
      const startMs = this.#monotonicMs();
      if (startMs < sweep.notBeforeMs || sweep.staged.size > 0) continue;
      if (sweep.remaining.length === 0) this.#startIfWorthwhile(sweep);
      const batch = sweep.remaining.slice(0, this.#reader.batchSize);
      if (batch.length === 0) continue;
      try {
        sweep.staged = await this.#reader.read(sweep.table, batch, { forScans: true, signal });
      } catch (error) {
        if (!(error instanceof PuppetDbError)) throw error;
        sweep.notBeforeMs = this.#monotonicMs() + failedSweepPauseMs;
        return;
      }
      sweep.remaining = sweep.remaining.slice(batch.length);
      sweep.spentMs += this.#monotonicMs() - startMs;
      if (sweep.remaining.length === 0)
        sweep.notBeforeMs = this.#monotonicMs() + sweepPauseFactor * sweep.spentMs;
    }
  }

  #startIfWorthwhile(sweep: Sweep<Question>): void {
    const { lastNumber, readings } = this.#filter.tables[sweep.table];
    const count = lastNumber + this.#filter.guesses[sweep.table];
    const threshold = sweep.startedAtCount === 0 ? 1 : Math.max(1, this.nodes.size / nodesPerQuestion);
    if (count - sweep.startedAtCount < threshold) return;
    sweep.startedAtCount = count;
    sweep.spentMs = 0;
    sweep.remaining = [...this.nodes.keys()].filter(
      (node) => (readings.get(node)?.lastNumber ?? 0) < lastNumber,
    );
  }

  /** Earlier fingerprints stay, because a difference from them is a change that a poll has yet to find. */
  #applyStaged(sweep: Sweep<Question>, changed: ReadonlySet<string>): void {
    const { readings } = this.#filter.tables[sweep.table];
    for (const [node, { reading }] of sweep.staged) {
      const old = readings.get(node);
      const knownNumber = old?.lastNumber ?? 0;
      if (changed.has(node) || !this.nodes.has(node) || knownNumber >= reading.lastNumber) continue;
      const kept = [...(old?.fingerprints ?? [])].filter(([scan]) => scan.readers.size > 0);
      const added = [...reading.fingerprints].filter(([scan]) => scan.number > knownNumber);
      readings.set(node, { lastNumber: reading.lastNumber, fingerprints: new Map([...kept, ...added]) });
    }
    sweep.staged = new Map();
  }

  #apply(difference: NodeDifference<Question>, before: NodeRuns | undefined): NodeChange<Question> {
    const { node } = difference;
    const { nodes } = this.#filter.tables;
    // The earlier row is at hand, so this table needs no sweep.
    if (before !== undefined) nodes.readings.set(node, nodes.read([before.row]));
    const affected = this.#filter.apply(difference);
    nodes.readings.delete(node);
    return { node, before, affected };
  }

  #removeUnlisted(rows: ReadonlyMap<string, Row>, nowMs: number): readonly NodeChange<Question>[] {
    for (const [node, atMs] of this.departures)
      if (atMs < nowMs - departuresKeptMs) this.departures.delete(node);
    return [...this.nodes]
      .filter(([node]) => !rows.has(node))
      .map(([node, before]) => {
        this.nodes.delete(node);
        this.departures.set(node, nowMs);
        return this.#apply({ node, kind: 'left', readings: new Map() }, before);
      });
  }

  /** Returns whether a full listing has found a change among them. */
  #updateInactive({ inactive, inactiveChecksum }: Listing): boolean {
    this.inactive = inactive ?? this.inactive?.filter((node) => !this.nodes.has(node));
    if (inactiveChecksum === undefined || inactiveChecksum === this.#inactiveChecksum) return false;
    this.#inactiveChecksum = inactiveChecksum;
    return true;
  }
}
