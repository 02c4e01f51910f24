/** Lists this server's open awaits, page by page. */
import { matches, overlaps, type Pattern } from '../../protocol/scopes/index.ts';
import type { Connections } from './connections.ts';
import { PatternWait } from './tally.ts';
import { Wait, type WaitDescription } from './wait.ts';
import type { Connection, FeedRequest } from './subscription.ts';

/** The sort key of an await, which also serves as a cursor. */
export interface WaitCursor {
  readonly gateway: number;
  readonly connection: number;
  readonly request: number;
}

export interface FoundWait extends WaitCursor, WaitDescription {
  /** Cluster time, to the second. */
  readonly sinceMs: number;
}

export interface WaitSearchQuery {
  /** Only awaits that name a key of this pattern, or a pattern that has a key in common with it. */
  readonly pattern: Pattern;
  /** Only awaits after this cursor. */
  readonly after: WaitCursor;
  /** How many awaits the page may have. */
  readonly limit: number;
  /** The page is complete when its keys have this many bytes. The last await may exceed it. */
  readonly bytesMax: number;
}

const isWait = (entry: FeedRequest): entry is Wait | PatternWait =>
  entry instanceof Wait || entry instanceof PatternWait;

/** Collects one page of open awaits, a bounded number of keys at a time. Awaits that begin or end meanwhile may be missing. */
export class WaitSearch {
  readonly #connections: Connections;
  readonly #query: WaitSearchQuery;
  readonly found: FoundWait[] = [];
  #bytes = 0;
  /** The search visits gateways, their connections and their requests, each in ascending order. These four fields are its position. */
  #gateway: number;
  /** The current gateway's connections. */
  #connectionIds: Float64Array;
  #connectionIndex = 0;
  /** The search continues after this request of the current connection. */
  #afterRequest: number;

  constructor(connections: Connections, query: WaitSearchQuery) {
    const { gateway, connection, request } = query.after;
    this.#connections = connections;
    this.#query = query;
    this.#gateway = gateway;
    this.#connectionIds = connections.idsFrom(gateway, connection);
    const isCursorConnectionOpen = this.#connectionIds[0] === connection;
    this.#afterRequest = isCursorConnectionOpen ? request : 0;
  }

  /** Whether the page is full, so that more awaits may follow. */
  get isPageFull(): boolean {
    return this.found.length >= this.#query.limit || this.#bytes >= this.#query.bytesMax;
  }

  /** Visits about `visitsMax` keys and connections. Returns true when the page is full or nothing is left to search. */
  step(visitsMax: number): boolean {
    let visitsLeft = visitsMax;
    while (visitsLeft > 0) {
      if (this.isPageFull) return true;
      const id = this.#connectionIds[this.#connectionIndex];
      if (id === undefined) {
        const next = this.#connections.gatewayAfter(this.#gateway);
        if (next === undefined) return true;
        this.#gateway = next;
        this.#connectionIds = this.#connections.idsFrom(next, 0);
        this.#connectionIndex = 0;
        continue;
      }
      const connection = this.#connections.find(this.#gateway, id);
      visitsLeft -= 1;
      if (connection === undefined) this.#nextConnection();
      else visitsLeft -= this.#searchConnection(connection, visitsLeft);
    }
    return this.isPageFull;
  }

  #nextConnection(): void {
    this.#connectionIndex += 1;
    this.#afterRequest = 0;
  }

  /** Searches the current connection, and advances to the next one unless it had to stop early. Returns how many keys were visited. */
  #searchConnection(connection: Connection, visitsMax: number): number {
    let visits = 0;
    const waits = connection
      .requests()
      .filter((entry) => isWait(entry))
      .filter(({ request }) => request > this.#afterRequest)
      .sort((a, b) => a.request - b.request);
    for (const wait of waits) {
      // Examine at least one await, so that each step makes progress.
      if (this.isPageFull || (visits > 0 && visits >= visitsMax)) return visits;
      this.#afterRequest = wait.request;
      visits += wait instanceof Wait ? wait.keyCount : 1;
      this.#addIfMatching(connection, wait);
    }
    this.#nextConnection();
    return visits;
  }

  #addIfMatching(connection: Connection, wait: Wait | PatternWait): void {
    const { pattern } = this.#query;
    let isMatch = false;
    let bytes = 0;
    if (wait instanceof PatternWait) {
      bytes = wait.tally.pattern.text.length;
      isMatch = overlaps(pattern, wait.tally.pattern);
    } else
      wait.eachKey((key) => {
        bytes += key.length;
        isMatch ||= matches(pattern, key);
      });
    if (!isMatch) return;
    this.#bytes += bytes;
    this.found.push({
      gateway: connection.gateway,
      connection: connection.id,
      request: wait.request,
      sinceMs: wait.sinceS * 1000,
      ...wait.describe(),
    });
  }
}
