/**
 * The feed's interface to the server. The feed reads the replicated state (its `source`), and produces answers to awaits, and pushes:
 * messages with changes for a subscription.
 */
import assert from 'node:assert/strict';
import { encodeChange, type Change, type Failure } from '../../protocol/index.ts';
import { parsePattern } from '../../protocol/scopes/index.ts';
import { Connections } from './connections.ts';
import { Encodings } from './encodings.ts';
import { Notices } from './notices.ts';
import { PatternWait } from './tally.ts';
import { PatternWaits, type PatternQuery } from './pattern-waits.ts';
import {
  originOf,
  Subscription,
  type Connection,
  type FeedRequest,
  type SubscribedPatterns,
} from './subscription.ts';
import { Subscriptions } from './subscriptions.ts';
import type {
  AwaitRequest,
  FeedCounts,
  FeedEvent,
  FeedOptions,
  FeedSource,
  SubscribeRequest,
  Waiting,
} from './types.ts';
import { Wait } from './wait.ts';
import { Waits } from './waits.ts';
import { WaitSearch, type WaitSearchQuery } from './wait-search.ts';
import { defaultVisits, Work } from './work.ts';

const invalidPattern = (text: string, problem: string): Failure => ({
  code: 'INVALID_KEY',
  message: `The pattern ${JSON.stringify(text)} ${problem}`,
});

/** Removes duplicate patterns, and converts them to the form in which a subscription stores them. */
const subscribedPatternsOf = (
  patterns: SubscribeRequest['patterns'],
  within: SubscribeRequest['within'],
): SubscribedPatterns => {
  // `within[i]` is a wider pattern to which the search for `patterns[i]` is restricted, so that its duration reveals no hidden keys.
  const unrestricted = '';
  const withinByPattern = new Map(patterns.map((text, index) => [text, within?.[index] ?? unrestricted]));
  const texts = [...withinByPattern.keys()];
  // A single pattern is stored without an array, to save memory.
  const onlyText = texts.length === 1 ? texts[0] : undefined;
  return {
    texts: onlyText ?? texts,
    within: within === undefined ? undefined : [...withinByPattern.values()],
  };
};

/** An admission queues one change for one subscription, and takes 0.1–0.3 µs. This limit keeps an iteration to a few milliseconds. */
const defaultDeliveriesPerTakeMax = 16_384;

/**
 * Passes changes to the awaits and subscriptions that wait for them. The server's loop drives it: it passes in the
 * gateways' requests, calls `changed` after each apply, and then `take` until nothing is `pending` or the iteration is over.
 */
export class Feed {
  readonly #waitingKeysMax: number;
  readonly #bytesPerTakeMax: number;
  readonly #connections = new Connections();
  /** Queued refusals, and the confirmations and endings of subscriptions. */
  readonly #notices = new Notices(this.#connections);
  /** Awaits for explicit keys. */
  readonly #waits = new Waits(this.#connections);
  readonly #patternWaits: PatternWaits;
  readonly #subscriptions: Subscriptions;
  #source: FeedSource;

  constructor({
    source,
    windowBytes = 64 * 1024,
    waitingKeysPerConnectionMax = 65_536,
    bytesPerTakeMax = 4 * 1024 * 1024,
    encodingsBytesMax = 8 * 1024 * 1024,
    encode = encodeChange,
    deliveriesPerTakeMax = defaultDeliveriesPerTakeMax,
  }: FeedOptions) {
    assert(windowBytes >= 1, `a window of ${windowBytes} bytes is none`);
    this.#source = source;
    this.#waitingKeysMax = waitingKeysPerConnectionMax;
    this.#bytesPerTakeMax = bytesPerTakeMax;
    this.#patternWaits = new PatternWaits(this.#connections, deliveriesPerTakeMax);
    this.#subscriptions = new Subscriptions({
      connections: this.#connections,
      encodings: new Encodings(encode, encodingsBytesMax),
      notices: this.#notices,
      windowBytes,
      revision: source.revision,
      deliveriesPerTakeMax,
    });
  }

  /**
   * Registers an await, either for a `pattern` or for `alternatives`, which are sets of keys. An alternative is complete when all its keys
   * are resolved and not expired. A later `take` answers the await, judging only by the state at that moment:
   *
   * - By default, with the futures of one complete alternative, or with a single rejected future.
   * - With `atLeast`, when that many alternatives are complete, or that many matching keys are resolved, with all of their futures. A
   *   rejection ends such an await only if the number can no longer be reached.
   *
   * Returns undefined, and queues a failure as the answer, if the pattern is invalid or the connection waits for too many keys. The caller
   * handles timeouts, by cancelling the await.
   */
  await(awaitRequest: AwaitRequest, nowMs: number): Waiting | undefined {
    const {
      gateway,
      connection: connectionId,
      request,
      alternatives,
      leastGeneration = 0,
      atLeast,
      pattern,
    } = awaitRequest;
    const connection = this.#connections.findOrMake(gateway, connectionId);
    if (pattern !== undefined) {
      const query = { within: awaitRequest.within, leastGeneration, atLeast: atLeast ?? 1, nowMs };
      return this.#awaitPattern(connection, request, pattern, query);
    }
    assert(
      alternatives.length > 0 && alternatives.every((keys) => keys.length > 0),
      `request ${request} of connection ${connectionId} awaits no alternative, or one without keys: the gateway must refuse it`,
    );
    const wait = new Wait(connection, request, alternatives, leastGeneration, atLeast, nowMs);
    if (!this.#checkKeyLimit(connection, request, wait.keyCount)) return undefined;
    this.#waits.add(wait, this.#source, nowMs);
    return wait;
  }

  #awaitPattern(
    connection: Connection,
    request: number,
    text: string,
    query: Omit<PatternQuery, 'pattern'>,
  ): Waiting | undefined {
    const parsed = parsePattern(text);
    if (!parsed.ok) {
      this.#refuse(connection, request, invalidPattern(text, parsed.problem));
      return undefined;
    }
    if (!this.#checkKeyLimit(connection, request, query.atLeast)) return undefined;
    return this.#patternWaits.add(connection, request, { ...query, pattern: parsed.pattern });
  }

  /** Whether the connection may wait for so many more keys. If not, the request is refused. */
  #checkKeyLimit(connection: Connection, request: number, keys: number): boolean {
    if (connection.waitingKeys + keys <= this.#waitingKeysMax) return true;
    this.#refuse(connection, request, {
      code: 'LIMIT_EXCEEDED',
      message:
        `This connection is already waiting for ${connection.waitingKeys} keys, and this request adds ${keys}; ` +
        `at most ${this.#waitingKeysMax} are allowed: wait for fewer keys at a time`,
    });
    return false;
  }

  /**
   * Registers a subscription. The answer is the position at which the subscription starts. Pushes follow until it is cancelled or ended.
   */
  subscribe({ gateway, connection: connectionId, request, patterns, within, start }: SubscribeRequest): void {
    const connection = this.#connections.findOrMake(gateway, connectionId);
    for (const text of patterns) {
      const parsed = parsePattern(text);
      if (!parsed.ok) {
        this.#refuse(connection, request, invalidPattern(text, parsed.problem));
        return;
      }
    }
    assert(patterns.length > 0, `subscription ${request} of connection ${connectionId} has no pattern`);
    const subscribed = subscribedPatternsOf(patterns, within);
    this.#subscriptions.add(connection, request, subscribed, originOf(start, this.#source), this.#source);
  }

  /**
   * Ends the request without an answer. Unknown requests are ignored, because the request may just have been answered.
   */
  cancel(gateway: number, connectionId: number, request: number): void {
    const connection = this.#connections.find(gateway, connectionId);
    const entry = connection?.find(request);
    if (connection === undefined || entry === undefined) return;
    this.#remove(entry);
    this.#connections.removeIfIdle(connection);
  }

  /** Ends all requests of the connection. */
  closed(gateway: number, connectionId: number): void {
    const connection = this.#connections.find(gateway, connectionId);
    if (connection === undefined) return;
    for (const entry of connection.requests()) this.#remove(entry);
    this.#connections.remove(connection);
  }

  /** Call it when the connection's socket has taken this many bytes of pushes. */
  delivered(gateway: number, connectionId: number, bytes: number): void {
    const connection = this.#connections.find(gateway, connectionId);
    if (connection === undefined) return;
    this.#subscriptions.delivered(connection, bytes);
    this.#connections.removeIfIdle(connection);
  }

  /** Call it after each apply, with the changes in the order of revisions. The source must have them already. */
  changed(changes: readonly Change[], nowMs: number): void {
    const last = changes.at(-1);
    if (last === undefined) return;
    assert(
      last.revision <= this.#source.revision,
      `revision ${last.revision} is not applied yet: the source is at ${this.#source.revision}`,
    );
    this.#waits.changed(changes, this.#source, nowMs);
    this.#patternWaits.changed(changes, this.#source, nowMs);
    this.#subscriptions.changed(changes);
  }

  /**
   * Returns what is to be sent now, at cluster time `nowMs`, without values whose TTL has ended. An answer to a
   * subscription comes before its pushes. `take` stops when it has used up `visitsMax` (events, keys read and changes
   * compared) or its bytes. Then `pending` stays true.
   */
  take(nowMs: number, visitsMax: number = defaultVisits): FeedEvent[] {
    // `work` collects the events to send, and tracks the remaining budget.
    const work = new Work(nowMs, visitsMax, this.#bytesPerTakeMax);
    this.#notices.take(work);
    // So that no step is starved, `reserveHalf` withholds half of the remaining budget for the later steps, until `useReserve`.
    if (this.#patternWaits.pending || this.#subscriptions.pending) work.reserveHalf();
    this.#waits.take(work, this.#source);
    work.useReserve();
    if (this.#subscriptions.pending) work.reserveHalf();
    this.#patternWaits.take(work, this.#source);
    work.useReserve();
    this.#subscriptions.take(work, this.#source);
    return work.events;
  }

  /** Whether another `take` would return more, without any new event. */
  get pending(): boolean {
    return (
      this.#notices.pending ||
      this.#waits.pending ||
      this.#patternWaits.pending ||
      this.#subscriptions.pending
    );
  }

  /**
   * Call it after a snapshot was installed: the whole state was replaced, with no call of `changed`. All awaits are checked again.
   * Subscriptions continue from their cursors, or are ended with UNAVAILABLE if they would miss something.
   */
  replaceSource(source: FeedSource): void {
    const sameHistory = source.clusterId === this.#source.clusterId && source.epoch === this.#source.epoch;
    this.#source = source;
    this.recheckAwaits();
    this.#subscriptions.sourceReplaced(source, sameHistory);
  }

  /** Call it if keys may have got values without a call of `changed`. */
  recheckAwaits(): void {
    this.#waits.reevaluateAll();
    this.#patternWaits.restart();
  }

  /** Whether the feed has changes for a subscription of the connection, or its end, that were not taken yet. */
  behind(gateway: number, connectionId: number): boolean {
    const connection = this.#connections.find(gateway, connectionId);
    // A client that does not know that its subscription has ended would apply a heartbeat to it, and resume after changes that it never got.
    if (connection !== undefined && this.#notices.hasFinal(connection)) return true;
    const flow = connection?.flow;
    // `flushing` has the subscriptions with queued changes, and `lagging` those that are still catching up.
    return flow !== undefined && flow.flushing.length + flow.lagging.length > 0;
  }

  /**
   * For the heartbeat of connection `id`: the revision up to which `take` has returned every change for its subscriptions.
   * Undefined if one of them is behind.
   */
  progress(gateway: number, id: number): number | undefined {
    return this.behind(gateway, id) ? undefined : this.#subscriptions.revision;
  }

  /** Lists open awaits for operators. The caller advances the search in steps, each short enough for one iteration. */
  searchWaits(query: WaitSearchQuery): WaitSearch {
    return new WaitSearch(this.#connections, query);
  }

  get counts(): FeedCounts {
    return {
      waits: this.#waits.count + this.#patternWaits.count,
      waitingKeys: this.#waits.keys,
      subscriptions: this.#subscriptions.count,
    };
  }

  #remove(entry: FeedRequest): void {
    if (entry instanceof Wait) this.#waits.remove(entry);
    else if (entry instanceof PatternWait) this.#patternWaits.remove(entry);
    else if (entry instanceof Subscription) this.#subscriptions.remove(entry);
    // What remains is a request whose final answer is still queued.
    else entry.connection.finish(entry);
  }

  #refuse(connection: Connection, request: number, failure: Failure): void {
    this.#notices.addFinal(connection, request, {
      kind: 'answer',
      gateway: connection.gateway,
      connection: connection.id,
      request,
      body: { kind: 'failed', failure },
    });
  }
}
