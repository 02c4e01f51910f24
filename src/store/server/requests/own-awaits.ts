/**
 * Lists the open awaits of this server, for people. The feed knows what they wait for, and the gateways who waits. A page is
 * collected over several iterations, so that a hundred thousand awaits do not hold up the others.
 */
import type { Feed, WaitPlace, WaitSearch } from '../../feed/index.ts';
import type { WaitsQuestion } from '../../peers/index.ts';
import { limits, type OpenAwait } from '../../../protocol/index.ts';
import { parsePattern } from '../../../protocol/scopes/index.ts';
import type { AgentName, ConnectionId, GatewayEvent } from '../port.ts';

/** About a millisecond. */
const visitsPerIteration = 4096;

/** A gateway that has not named its agents by then will never do it. */
const namesMsMax = 10_000;

export interface OwnAwaitsOptions {
  readonly self: { readonly id: number; readonly name: string };
  readonly feed: Feed;
  readonly nowMs: () => number;
  readonly tell: (gateway: number, event: GatewayEvent) => void;
}

export interface OwnAwaitsPage {
  readonly awaits: readonly OpenAwait[];
  /** Undefined: these were the last. */
  readonly next: string | undefined;
}

type Done = (page: OwnAwaitsPage) => void;

/** A page whose agents have no names yet. */
interface Nameless {
  readonly search: WaitSearch;
  readonly done: Done;
  readonly untilMs: number;
  readonly names: Map<number, ReadonlyMap<ConnectionId, AgentName>>;
  /** Gateways that have not answered. */
  readonly asked: Set<number>;
}

export class OwnAwaits {
  readonly #options: OwnAwaitsOptions;
  #searches: { readonly search: WaitSearch; readonly done: Done }[] = [];
  readonly #nameless = new Map<number, Nameless>();
  #lastQuestion = 0;

  constructor(options: OwnAwaitsOptions) {
    this.#options = options;
  }

  /** Whether a search has work left for another iteration. */
  get pending(): boolean {
    return this.#searches.length > 0;
  }

  /** `done` is called in a later iteration. Never, if a gateway does not answer. */
  ask({ pattern, after, limit }: Omit<WaitsQuestion, 'id'>, done: Done): void {
    const parsed = parsePattern(pattern);
    if (!parsed.ok) throw new Error(`a waits request with the invalid pattern ${pattern} was not refused`);
    const place = placeFromText(after);
    const search = this.#options.feed.searchWaits({
      pattern: parsed.pattern,
      after: place,
      limit,
      bytesMax: limits.listPageBytesMax,
    });
    this.#searches.push({ search, done });
  }

  /** Advances one search. Call it once per iteration. */
  run(): void {
    const first = this.#searches.shift();
    if (first === undefined) return;
    if (first.search.step(visitsPerIteration)) this.#askForNames(first.search, first.done);
    else this.#searches.push(first);
  }

  tick(nowMs: number): void {
    for (const [question, { untilMs }] of this.#nameless)
      if (nowMs >= untilMs) this.#nameless.delete(question);
  }

  /** A gateway answers `names_wanted`. */
  named(gateway: number, question: number, agents: readonly AgentName[]): void {
    const nameless = this.#nameless.get(question);
    if (nameless?.asked.delete(gateway) !== true) return;
    nameless.names.set(gateway, new Map(agents.map((agent) => [agent.connection, agent])));
    if (nameless.asked.size === 0) this.#finish(question, nameless);
  }

  #askForNames(search: WaitSearch, done: Done): void {
    const connections = new Map<number, Set<ConnectionId>>();
    for (const { gateway, connection } of search.found) {
      const ids = connections.get(gateway);
      if (ids === undefined) connections.set(gateway, new Set([connection]));
      else ids.add(connection);
    }
    this.#lastQuestion += 1;
    const question = this.#lastQuestion;
    const untilMs = this.#options.nowMs() + namesMsMax;
    const nameless = { search, done, untilMs, names: new Map(), asked: new Set(connections.keys()) };
    if (connections.size === 0) {
      this.#finish(question, nameless);
      return;
    }
    this.#nameless.set(question, nameless);
    for (const [gateway, ids] of connections)
      this.#options.tell(gateway, { kind: 'names_wanted', question, connections: [...ids] });
  }

  #finish(question: number, { search, names, done }: Nameless): void {
    this.#nameless.delete(question);
    const { id: member, name: server } = this.#options.self;
    const awaits: OpenAwait[] = [];
    for (const { gateway, connection, request: _request, alternatives, ...rest } of search.found) {
      const agent = names.get(gateway)?.get(connection);
      // The connection has ended since, and its awaits with it.
      if (agent === undefined) continue;
      const { principal, clientName } = agent;
      const sets = alternatives.map((keys) => ({ keys, hidden: 0 }));
      awaits.push({ member, server, principal, clientName, alternatives: sets, ...rest });
    }
    const last = search.found.at(-1);
    done({ awaits, next: search.isCut && last !== undefined ? textOfPlace(member, last) : undefined });
  }
}

/** A place in the awaits of the whole cluster, as agents pass it back. They are in the order of these numbers. */
const textOfPlace = (member: number, { gateway, connection, request }: WaitPlace): string =>
  [member, gateway, connection, request].join('.');

/** The place of a member's first await. */
export const startOf = (member: number): string =>
  textOfPlace(member, { gateway: 0, connection: 0, request: 0 });

const numbersOf = (text: string): readonly number[] => text.split('.').map(Number);

const placeFromText = (text: string): WaitPlace => {
  const [, gateway = 0, connection = 0, request = 0] = numbersOf(text);
  return { gateway, connection, request };
};

/** The member to which the place belongs; 0 for the place before all. */
export const memberOf = (text: string): number => numbersOf(text)[0] ?? 0;
