/**
 * Lists this server's open awaits for operators. The feed is searched for the awaited keys, and then the gateways are asked for the
 * names of the waiting agents. A page is collected over several loop iterations, so that 100,000 awaits do not block other work.
 */
import type { Feed, WaitCursor, WaitSearch } from '../../feed/index.ts';
import type { WaitsQuestion } from '../../peers/index.ts';
import { limits, type OpenAwait } from '../../../protocol/index.ts';
import { parsePattern } from '../../../protocol/scopes/index.ts';
import type { AgentName, ConnectionId, GatewayEvent } from '../port.ts';

/** How many keys are examined per iteration. That takes about a millisecond. */
const visitsPerIteration = 4096;

/** How long a page waits for the gateways' names before it is dropped. */
const namesMsMax = 10_000;

export interface OwnAwaitsOptions {
  readonly self: { readonly id: number; readonly name: string };
  readonly feed: Feed;
  readonly nowMs: () => number;
  readonly tell: (gateway: number, event: GatewayEvent) => void;
}

export interface OwnAwaitsPage {
  readonly awaits: readonly OpenAwait[];
  /** The cursor of the next page, or undefined after the last one. */
  readonly next: string | undefined;
}

type Done = (page: OwnAwaitsPage) => void;

/** A page whose agents have no names yet. */
interface UnnamedPage {
  readonly search: WaitSearch;
  readonly done: Done;
  readonly untilMs: number;
  /** The answers so far, by gateway. */
  readonly names: Map<number, ReadonlyMap<ConnectionId, AgentName>>;
  /** Gateways that have not answered. */
  readonly pendingGateways: Set<number>;
}

export class OwnAwaits {
  readonly #options: OwnAwaitsOptions;
  #searches: { readonly search: WaitSearch; readonly done: Done }[] = [];
  /** By `question`, the id that pairs a `names_wanted` event with the gateways' answers. */
  readonly #unnamedPages = new Map<number, UnnamedPage>();
  #lastQuestionId = 0;

  constructor(options: OwnAwaitsOptions) {
    this.#options = options;
  }

  /** Whether a search has work left for another iteration. */
  get hasWorkLeft(): boolean {
    return this.#searches.length > 0;
  }

  /** Starts to collect a page. `done` gets it in a later iteration, but is never called if a gateway does not answer. */
  ask({ pattern, after, limit }: Omit<WaitsQuestion, 'id'>, done: Done): void {
    const parsed = parsePattern(pattern);
    if (!parsed.ok) throw new Error(`a waits request with the invalid pattern ${pattern} was not refused`);
    const search = this.#options.feed.searchWaits({
      pattern: parsed.pattern,
      after: parseCursor(after),
      limit,
      bytesMax: limits.listPageBytesMax,
    });
    this.#searches.push({ search, done });
  }

  /** Advances one search, in round-robin order. Call it once per iteration. */
  advanceSearch(): void {
    const first = this.#searches.shift();
    if (first === undefined) return;
    const isComplete = first.search.step(visitsPerIteration);
    if (isComplete) this.#askForNames(first.search, first.done);
    else this.#searches.push(first);
  }

  /** Drops the pages that have waited too long for names. */
  tick(nowMs: number): void {
    for (const [question, { untilMs }] of this.#unnamedPages)
      if (nowMs >= untilMs) this.#unnamedPages.delete(question);
  }

  /** A gateway answers `names_wanted`. */
  receiveNames(gateway: number, question: number, agents: readonly AgentName[]): void {
    const unnamedPage = this.#unnamedPages.get(question);
    // Ignore the answer if the page has timed out, or is not waiting for this gateway.
    if (unnamedPage === undefined || !unnamedPage.pendingGateways.has(gateway)) return;
    unnamedPage.pendingGateways.delete(gateway);
    unnamedPage.names.set(gateway, new Map(agents.map((agent) => [agent.connection, agent])));
    if (unnamedPage.pendingGateways.size === 0) this.#finish(question, unnamedPage);
  }

  #askForNames(search: WaitSearch, done: Done): void {
    const connectionsByGateway = new Map<number, Set<ConnectionId>>();
    for (const { gateway, connection } of search.found) {
      const ids = connectionsByGateway.get(gateway);
      if (ids === undefined) connectionsByGateway.set(gateway, new Set([connection]));
      else ids.add(connection);
    }
    this.#lastQuestionId += 1;
    const question = this.#lastQuestionId;
    const untilMs = this.#options.nowMs() + namesMsMax;
    const unnamedPage = {
      search,
      done,
      untilMs,
      names: new Map(),
      pendingGateways: new Set(connectionsByGateway.keys()),
    };
    if (connectionsByGateway.size === 0) {
      this.#finish(question, unnamedPage);
      return;
    }
    this.#unnamedPages.set(question, unnamedPage);
    for (const [gateway, ids] of connectionsByGateway)
      this.#options.tell(gateway, { kind: 'names_wanted', question, connections: [...ids] });
  }

  #finish(question: number, { search, names, done }: UnnamedPage): void {
    this.#unnamedPages.delete(question);
    const { id: member, name: server } = this.#options.self;
    const awaits: OpenAwait[] = [];
    for (const { gateway, connection, request: _request, alternatives, ...rest } of search.found) {
      const agent = names.get(gateway)?.get(connection);
      // The connection has ended since, and its awaits with it.
      if (agent === undefined) continue;
      const { principal, clientName } = agent;
      // `hidden` counts the keys that the reader may not see. Nothing is filtered at this stage.
      const sets = alternatives.map((keys) => ({ keys, hidden: 0 }));
      awaits.push({ member, server, principal, clientName, alternatives: sets, ...rest });
    }
    const last = search.found.at(-1);
    // A search that stopped at the page's limit continues after its last await.
    done({ awaits, next: search.isPageFull && last !== undefined ? formatCursor(member, last) : undefined });
  }
}

/** Formats a cursor into the awaits of the whole cluster, which are ordered by these four numbers. */
const formatCursor = (member: number, { gateway, connection, request }: WaitCursor): string =>
  [member, gateway, connection, request].join('.');

/** The cursor before a member's first await. */
export const firstCursorOf = (member: number): string =>
  formatCursor(member, { gateway: 0, connection: 0, request: 0 });

const numbersOf = (cursor: string): readonly number[] => cursor.split('.').map(Number);

const parseCursor = (cursor: string): WaitCursor => {
  const [, gateway = 0, connection = 0, request = 0] = numbersOf(cursor);
  return { gateway, connection, request };
};

/** The member that a cursor points to, or 0 for the empty cursor. */
export const memberOfCursor = (cursor: string): number => numbersOf(cursor)[0] ?? 0;
