/** Lists the nodes that may have changed in PuppetDB. Usually these are only the recently active ones. */
import { createHash } from 'node:crypto';
import { isAmong, namesMax, pollRows, type Row, type SendRequest } from './question-queries.ts';

export interface Listing {
  /** Rows of active nodes, by name. */
  readonly rows: ReadonlyMap<string, Row>;
  /** Present if all nodes were listed: the deactivated and expired ones, the most recent first. */
  readonly inactive?: readonly string[];
  /** A checksum of the inactive nodes' rows. It shows changes that the names do not, such as a second deactivation. */
  readonly inactiveChecksum?: string;
  /** No node has left unnoticed. */
  readonly isCounted: boolean;
}

export interface ListingNeeds {
  /** `count` makes sure that departures are noticed, and `all` also finds what the timestamps do not show. */
  readonly thoroughness: 'usual' | 'count' | 'all';
  /** These are listed whatever their timestamps. */
  readonly nodes: readonly string[];
}

/** These are on PuppetDB's clock, whereas a report's time comes from its node. */
const receiptFields = ['catalog_timestamp', 'facts_timestamp'];
/** How far each poll looks back. PuppetDB timestamps a command when it arrives, and may store it after later ones. */
const overlapMs = 60_000;
/** Nodes are counted once in this many polls, because deactivation and expiry change no timestamp. */
const pollsPerCount = 2;
const fullListingIntervalMs = 60_000;
const lagKeptMs = 10 * 60_000;

/** 0 for null. */
export const timeOf = (value: unknown): number => Date.parse(String(value)) || 0;

const inactiveSinceMs = (row: Row): number => Math.max(timeOf(row['deactivated']), timeOf(row['expired']));

const byName = (rows: readonly Row[]): Map<string, Row> =>
  new Map(rows.map((row) => [String(row['certname']), row]));

export class NodeListing {
  readonly #send: SendRequest;
  readonly #monotonicMs: () => number;
  /** The newest time of receipt so far. It shows how far PuppetDB has worked through its queue. */
  #latestMs = 0;
  /** Bounds `#latestMs`, which stays in the future when PuppetDB's clock is set back. */
  #puppetDbMs = 0;
  /** Extends the overlap after late arrivals, such as from a second PuppetDB whose clock is behind. */
  #lag = { ms: 0, untilMs: 0 };
  #nextFullListingAtMs = -Infinity;
  #polls = 0;

  constructor(send: SendRequest, monotonicMs: () => number) {
    this.#send = send;
    this.#monotonicMs = monotonicMs;
  }

  /** `known` has the active nodes, as of the last accepted listing. */
  async list(
    known: ReadonlyMap<string, unknown>,
    { thoroughness, nodes }: ListingNeeds,
    signal: AbortSignal,
  ): Promise<Listing> {
    this.#polls += 1;
    const nowMs = this.#monotonicMs();
    const listsAll = thoroughness === 'all' || nodes.length > namesMax || nowMs >= this.#nextFullListingAtMs;
    const isCountDue = this.#polls % pollsPerCount === 0;
    if (listsAll || isCountDue) this.#puppetDbMs = Number(await this.#send({ kind: 'time' }, signal));
    if (listsAll) return this.#listAll(signal);
    const since = new Date(this.#sinceMs() - (nowMs < this.#lag.untilMs ? this.#lag.ms : 0)).toISOString();
    const conditions: unknown[] = [...receiptFields, 'report_timestamp'].map((field) => ['>', field, since]);
    if (nodes.length > 0) conditions.push(isAmong(nodes));
    const rows = byName(await pollRows(this.#send, ['nodes', ['or', ...conditions]], signal));
    if (thoroughness === 'usual' && !isCountDue) return { rows, isCounted: false };
    const [counted] = await pollRows(this.#send, ['nodes', ['extract', [['function', 'count']]]], signal);
    const expected = known.size + [...rows.keys()].filter((name) => !known.has(name)).length;
    return counted?.['count'] === expected ? { rows, isCounted: true } : this.#listAll(signal);
  }

  /** Moves on, once the caller has dealt with the listing. Until then, the next one covers the same time. */
  accept({ rows, inactive }: Listing, earlierRowOf: (node: string) => Row | undefined): void {
    const [nowMs, sinceMs] = [this.#monotonicMs(), this.#sinceMs()];
    if (inactive !== undefined) this.#nextFullListingAtMs = nowMs + fullListingIntervalMs;
    for (const [name, row] of rows)
      for (const field of receiptFields) {
        const [receivedMs, earlier] = [timeOf(row[field]), earlierRowOf(name)];
        this.#latestMs = Math.max(this.#latestMs, receivedMs);
        if (
          earlier === undefined ||
          earlier[field] === row[field] ||
          receivedMs === 0 ||
          receivedMs > sinceMs
        )
          continue;
        const lagMs = nowMs < this.#lag.untilMs ? this.#lag.ms : 0;
        this.#lag = { ms: Math.max(lagMs, sinceMs - receivedMs + overlapMs), untilMs: nowMs + lagKeptMs };
      }
  }

  #sinceMs(): number {
    return Math.max(0, Math.min(this.#latestMs, this.#puppetDbMs) - overlapMs);
  }

  async #listAll(signal: AbortSignal): Promise<Listing> {
    const all = byName(await pollRows(this.#send, ['nodes', ['=', 'node_state', 'any']], signal));
    const inactive = [...all]
      .map(([name, row]) => ({ name, sinceMs: inactiveSinceMs(row) }))
      .filter(({ sinceMs }) => sinceMs > 0)
      .sort((one, other) => other.sinceMs - one.sinceMs || (one.name < other.name ? -1 : 1))
      .map(({ name }) => name);
    const hash = createHash('sha256');
    for (const name of inactive) {
      hash.update(JSON.stringify(all.get(name)));
      all.delete(name);
    }
    return { rows: all, inactive, inactiveChecksum: hash.digest('base64'), isCounted: true };
  }
}
