/**
 * The state of a subscription (patterns, cursor, unsent changes), and of the connection that controls its flow.
 *
 * Changes come from the `FeedSource`, which is the replicated state. Each change is first admitted: it is queued for a subscription, and
 * counts against the connection's window, a limit on unsent bytes. Later, `Feed.take` takes it from that queue for sending.
 */
import assert from 'node:assert/strict';
import type { Position, SharedChange, SubscriptionStart } from '../../protocol/index.ts';
import { parsePattern, type Pattern } from '../../protocol/scopes/index.ts';
import type { Pin } from '../state/index.ts';
import type { FeedSource } from './types.ts';
import { TransientMap } from '../../lib/collections/index.ts';

/** Where a subscription begins. */
export interface Origin {
  readonly cursor: number;
  /**
   * Deletions up to this revision are not sent. A client that starts without data has never seen the keys that were deleted before it
   * subscribed. For all other clients it is 0, so that no deletion is skipped.
   */
  readonly base: number;
  /** The requested position is unusable, so the client must drop its data and gets the whole state. */
  readonly reset: boolean;
}

/** Revisions can be compared only within one cluster and epoch. Restoring a backup starts a new epoch. */
const isSameEpoch = (position: Position, source: FeedSource): boolean =>
  position.clusterId === source.clusterId && position.epoch === source.epoch;

/** Whether the client has seen a revision that this server has not applied yet. */
export const isAhead = (position: Position, source: FeedSource): boolean =>
  isSameEpoch(position, source) && position.revision > source.revision;

export const originOf = (start: SubscriptionStart, source: FeedSource): Origin => {
  switch (start.kind) {
    case 'present_state':
      return { cursor: 0, base: source.revision, reset: false };
    case 'only_new':
      return { cursor: source.revision, base: 0, reset: false };
    case 'after': {
      const { position } = start;
      // The state no longer has the deletions up to `forgottenUpTo`, so an older position would miss some.
      const canResume =
        isSameEpoch(position, source) &&
        position.revision <= source.revision &&
        position.revision >= source.forgottenUpTo;
      return canResume
        ? { cursor: position.revision, base: 0, reset: false }
        : { cursor: 0, base: source.revision, reset: true };
    }
    default:
      return start satisfies never;
  }
};

/** Parses a subscription's patterns, which were validated when the client subscribed. */
export const patternsOf = (texts: string | readonly string[]): readonly Pattern[] =>
  (typeof texts === 'string' ? [texts] : texts).map((text) => {
    const parsed = parsePattern(text);
    assert(parsed.ok, `the pattern ${text} was accepted before`);
    return parsed.pattern;
  });

/** A subscription's distinct patterns. A single one is stored without an array. */
export interface SubscribedPatterns {
  readonly texts: string | readonly string[];
  /**
   * Restricts the scan while catching up, so that its duration reveals nothing about keys that the client may not see. `within[i]` is the
   * pattern whose keys may be scanned to find the matches of `texts[i]`, or '' if that scan is unrestricted. Undefined if all are.
   */
  readonly within: readonly string[] | undefined;
}

/** Parses `SubscribedPatterns.within`. An unrestricted entry ('') is not a valid pattern, and so becomes undefined. */
export const parseWithin = (
  texts: readonly string[] | undefined,
): readonly (Pattern | undefined)[] | undefined =>
  texts?.map((text) => {
    const parsed = parsePattern(text);
    return parsed.ok ? parsed.pattern : undefined;
  });

/** The progress of a lagging subscription that reads the changes it has missed. */
export interface CatchUpProgress {
  /** Deletions up to this revision need not be sent, see `Origin`. */
  readonly base: number;
  /** The state that the present pass reads. Undefined between passes. */
  pin: Pin | undefined;
  /** The client has no exact state before this revision, because a replaced value's TTL ended before it was sent. */
  exactFrom: number;
  /** How many passes in a row have ended before `exactFrom`. */
  inexactPasses: number;
  /** Whether the client has been notified of a pass in progress, and must therefore be notified when it finishes. */
  hasReportedPass: boolean;
  /** Whether the client was notified that it has the initial state. That happens only once, even if it falls behind again. */
  hasReportedCaughtUp: boolean;
  /** The subscription's `texts` and `within`, parsed when they are first needed. */
  patterns: readonly Pattern[] | undefined;
  within: readonly (Pattern | undefined)[] | undefined;
  /** A hint from the source's last scan for its next one: too many keys match to collect and sort them. */
  manyKeys: boolean;
}

const startCatchUp = (base: number, hasReportedCaughtUp: boolean): CatchUpProgress => ({
  base,
  pin: undefined,
  exactFrom: 0,
  inexactPasses: 0,
  hasReportedPass: false,
  hasReportedCaughtUp,
  patterns: undefined,
  within: undefined,
  manyKeys: false,
});

/** Changes that were admitted to a subscription and not taken yet. */
export interface PendingChanges {
  /** The changes in revision order. */
  readonly changes: SharedChange[];
  /**
   * The index in `changes` where the revision that is being admitted starts, or -1 between revisions. A revision is sent whole or not at
   * all, so its changes are removed again if they do not all fit.
   */
  groupStart: number;
  /** The size of that revision's changes so far. */
  groupBytes: number;
  /** The serial number of the last admitted change, so that a change that matches two patterns is sent once. */
  lastChangeNumber: number;
  /** Whether the subscription is listed in its connection's `Flow.flushing`. */
  isFlushScheduled: boolean;
}

export const nothingPending = (): PendingChanges => ({
  changes: [],
  groupStart: -1,
  groupBytes: 0,
  lastChangeNumber: 0,
  isFlushScheduled: false,
});

/** A request that the feed tracks: an await, a subscription, or an answer that was not taken yet. */
export interface FeedRequest {
  readonly connection: Connection;
  readonly request: number;
  /**
   * True if the request was answered, ended or cancelled, or if its connection was closed. Then nothing more is sent for
   * it.
   */
  readonly over: boolean;
  end(): void;
}

/**
 * One subscription. It is either live and gets its changes as they happen, or it lags and reads on from its cursor, a
 * slice at a time, when its connection has room.
 *
 * Invariants: while it lags, all matching changes up to `cursor` have been admitted, and none after it. `pending` has
 * whole revisions in order, and for a lagging subscription none beyond the cursor.
 *
 * Fields that only a busy subscription needs are in separate objects, so an idle one takes 80 bytes.
 */
export class Subscription implements FeedRequest {
  readonly connection: Connection;
  readonly request: number;
  /** A single pattern without `within`, the usual case, is stored as text alone. It is parsed when it is needed. */
  readonly #patterns: string | SubscribedPatterns;
  cursor: number;
  over = false;
  /** The progress of catching up. `undefined` if the subscription is live. */
  catchUpProgress: CatchUpProgress | undefined;
  pending: PendingChanges | undefined;

  constructor(connection: Connection, request: number, subscribed: SubscribedPatterns, origin: Origin) {
    this.connection = connection;
    this.request = request;
    const { texts, within } = subscribed;
    this.#patterns = typeof texts === 'string' && within === undefined ? texts : subscribed;
    this.cursor = origin.cursor;
    this.catchUpProgress = startCatchUp(origin.base, /* hasReportedCaughtUp */ false);
    this.pending = undefined;
  }

  /** One pattern, or several different ones. */
  get texts(): string | readonly string[] {
    return typeof this.#patterns === 'string' ? this.#patterns : this.#patterns.texts;
  }

  /** See `SubscribedPatterns`. */
  get within(): readonly string[] | undefined {
    return typeof this.#patterns === 'string' ? undefined : this.#patterns.within;
  }

  end(): void {
    this.over = true;
    this.releasePin();
  }

  /** Ends the present pass. The next one continues from the cursor, up to the revision that the source has then. */
  releasePin(): void {
    const progress = this.catchUpProgress;
    if (progress?.pin === undefined) return;
    progress.pin.release();
    progress.pin = undefined;
  }

  /** The subscription is no longer live, and reads the changes after its cursor from the store. */
  fallBehind(): void {
    // The client has the initial state, so it needs every deletion.
    this.catchUpProgress ??= startCatchUp(/* base */ 0, /* hasReportedCaughtUp */ true);
  }

  /** Whether the store has forgotten deletions that the subscription still needs. Then it cannot continue without a gap. */
  needsCompactedDeletions(source: FeedSource): boolean {
    const needsDeletionsAfter = Math.max(this.cursor, this.catchUpProgress?.base ?? 0);
    return source.forgottenUpTo > needsDeletionsAfter;
  }
}

/** A connection's flow control state. */
export interface Flow {
  /** The size of the admitted changes that the socket has not taken yet. */
  outstanding: number;
  /** How many bytes did not fit into the window. While this is not 0, the connection's lagging subscriptions wait. */
  needed: number;
  /** Subscriptions with admitted changes that `take` has not returned yet. */
  readonly flushing: Subscription[];
  /** Subscriptions that are not live, in the order in which they get their next slice. */
  readonly lagging: Subscription[];
  /** Whether the connection is in the queue of `SendScheduler`. */
  scheduled: boolean;
}

/**
 * What the feed knows about one connection. It exists from the first request to the last one, or to the end of the
 * connection.
 */
export class Connection {
  readonly gateway: number;
  readonly id: number;
  /** A single request is stored without a map, which saves 200 bytes. That is the usual case. */
  #requests: FeedRequest | TransientMap<number, FeedRequest> | undefined;
  /** How many keys its awaits name. */
  waitingKeys = 0;
  /** `undefined` if there is nothing to send. That is so for most connections, and an idle one takes 64 bytes. */
  flow: Flow | undefined;

  constructor(gateway: number, id: number) {
    this.gateway = gateway;
    this.id = id;
  }

  get hasRequests(): boolean {
    return this.#requests !== undefined;
  }

  find(request: number): FeedRequest | undefined {
    const stored = this.#requests;
    if (stored instanceof TransientMap) return stored.get(request);
    return stored?.request === request ? stored : undefined;
  }

  /** A copy, because requests may end while the caller goes through them. */
  requests(): readonly FeedRequest[] {
    const stored = this.#requests;
    if (stored === undefined) return [];
    return stored instanceof TransientMap ? [...stored.values()] : [stored];
  }

  add(entry: FeedRequest): void {
    assert(
      this.find(entry.request) === undefined,
      `request ${entry.request} of connection ${this.id} is in flight already: the gateway must refuse the second`,
    );
    const stored = this.#requests;
    if (stored === undefined) this.#requests = entry;
    else if (stored instanceof TransientMap) stored.set(entry.request, entry);
    else {
      this.#requests = new TransientMap();
      this.#requests.set(stored.request, stored);
      this.#requests.set(entry.request, entry);
    }
  }

  /** Ends the request and removes it. */
  finish(entry: FeedRequest): void {
    assert(!entry.over && this.find(entry.request) === entry, `request ${entry.request} ended twice`);
    entry.end();
    const stored = this.#requests;
    if (!(stored instanceof TransientMap)) {
      this.#requests = undefined;
      return;
    }
    stored.delete(entry.request);
    // Go back to storing a single request without a map.
    if (stored.size === 1) for (const remaining of stored.values()) this.#requests = remaining;
  }
}
