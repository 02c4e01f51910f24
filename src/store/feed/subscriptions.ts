/**
 * Turns changes of the source (the replicated state) into pushes to subscribers. A subscription is in one of two states:
 *
 * - Live: each change is admitted, that is, queued in `subscription.pending`, and later flushed as part of a push.
 * - Lagging: the subscription scans the source from its cursor, the last revision that it has received.
 *
 * A connection's `flow` lists its subscriptions that await a flush (`flushing`) or a scan (`lagging`). The server collects the pushes by
 * calling `take` in each iteration of its loop.
 */
import assert from 'node:assert/strict';
import type { Change, Failure, Position, SharedChange } from '../../protocol/index.ts';
import { CatchUp } from './catch-up.ts';
import type { Connections } from './connections.ts';
import type { Encodings } from './encodings.ts';
import { LiveSubscriptions } from './live.ts';
import type { Notices } from './notices.ts';
import { SendScheduler } from './schedule.ts';
import { shownAt } from './shown.ts';
import {
  type Origin,
  type SubscribedPatterns,
  Subscription,
  type Connection,
  type Flow,
} from './subscription.ts';
import type { FeedSource } from './types.ts';
import type { Work } from './work.ts';

interface SubscriptionsOptions {
  readonly connections: Connections;
  /** A cache, so that a change is encoded once for all subscribers. */
  readonly encodings: Encodings;
  /** The queue for events other than pushes: answers, and the ends of subscriptions. */
  readonly notices: Notices;
  /** How many undelivered bytes a connection may have. */
  readonly windowBytes: number;
  readonly revision: number;
  /** How many changes may be admitted in one iteration. Beyond that, subscriptions start to lag. */
  readonly deliveriesPerTakeMax: number;
}

/** Only a lagging subscription has `catchUpProgress`, the progress of its scan. */
const isLive = (subscription: Subscription): boolean => subscription.catchUpProgress === undefined;

/**
 * The revision up to which all of the subscription's changes have been admitted. Live subscriptions advance together, with `liveRevision`,
 * and their own cursors are not updated. Such a cursor can still be the newer of the two, just after a scan.
 */
const admittedUpTo = (subscription: Subscription, liveRevision: number): number =>
  isLive(subscription) ? Math.max(subscription.cursor, liveRevision) : subscription.cursor;

/** Whether the subscription's cursor, or the revision at which it started, is newer than the source. */
const isAheadOf = ({ cursor, catchUpProgress }: Subscription, source: FeedSource): boolean =>
  Math.max(cursor, catchUpProgress?.base ?? 0) > source.revision;

const compactedFailure = (cursor: number, source: FeedSource): Failure => ({
  code: 'UNAVAILABLE',
  message:
    `The subscription is at revision ${cursor}, but the deletions up to ${source.forgottenUpTo} have been compacted: ` +
    'subscribe again from its position to receive a reset and the current state',
});

const stateReplacedFailure = (cursor: number, source: FeedSource): Failure => ({
  code: 'UNAVAILABLE',
  message:
    `The subscription is at revision ${cursor} of a state that has been replaced; the new state is at revision ` +
    `${source.revision} of epoch ${source.epoch}: subscribe again from its position to receive a reset`,
});

/** All subscriptions of this server. Connections are served round-robin. */
export class Subscriptions {
  readonly #connections: Connections;
  readonly #encodings: Encodings;
  readonly #notices: Notices;
  readonly #scheduler: SendScheduler;
  readonly #live: LiveSubscriptions;
  readonly #catchUp: CatchUp;
  #count = 0;

  constructor({
    connections,
    encodings,
    notices,
    windowBytes,
    revision,
    deliveriesPerTakeMax,
  }: SubscriptionsOptions) {
    this.#connections = connections;
    this.#encodings = encodings;
    this.#notices = notices;
    this.#scheduler = new SendScheduler(windowBytes);
    this.#live = new LiveSubscriptions(encodings, this.#scheduler, revision, deliveriesPerTakeMax);
    this.#catchUp = new CatchUp(encodings, this.#scheduler, this.#live);
  }

  get count(): number {
    return this.#count;
  }

  /** Whether `take` has anything to do. */
  get pending(): boolean {
    return this.#scheduler.hasScheduledConnections;
  }

  /** The revision up to which all changes were passed on. */
  get revision(): number {
    return this.#live.revision;
  }

  /** `request` is the number of the client's request, which also identifies the subscription. `origin` is where it starts. */
  add(
    connection: Connection,
    request: number,
    patterns: SubscribedPatterns,
    origin: Origin,
    source: FeedSource,
  ): void {
    const subscription = new Subscription(connection, request, patterns, origin);
    connection.add(subscription);
    this.#count += 1;
    const position: Position = {
      clusterId: source.clusterId,
      epoch: source.epoch,
      revision: origin.cursor,
    };
    this.#notices.add(subscription, {
      kind: 'answer',
      gateway: connection.gateway,
      connection: connection.id,
      request,
      body: { kind: 'subscribed', position, reset: origin.reset },
    });
    // Every subscription starts by catching up.
    this.#scheduler.scheduleCatchUp(subscription);
  }

  remove(subscription: Subscription): void {
    this.#live.remove(subscription);
    this.#scheduler.forget(subscription);
    subscription.connection.finish(subscription);
    this.#count -= 1;
    assert(this.#count >= 0, 'a subscription was removed that was not there');
  }

  changed(changes: readonly Change[]): void {
    this.#live.route(changes);
  }

  /** The gateway has sent this many bytes of pushes, which makes room for more. */
  delivered(connection: Connection, bytes: number): void {
    this.#scheduler.release(connection, bytes);
  }

  /**
   * A snapshot has replaced the state. Each subscription catches up from its cursor, or is ended if the new state does not include that
   * position. `sameHistory` is false if the new state is of another cluster or epoch, which ends all subscriptions.
   */
  sourceReplaced(source: FeedSource, sameHistory: boolean): void {
    if (!sameHistory) this.#encodings.clear();
    const oldRevision = this.#live.revision;
    this.#live.resetRevision(source.revision);
    for (const connection of this.#connections.all()) {
      for (const request of connection.requests()) {
        if (!(request instanceof Subscription)) continue;
        request.releasePin();
        if (isLive(request)) {
          request.cursor = admittedUpTo(request, oldRevision);
          this.#live.fallBehind(request);
        }
        if (!sameHistory || isAheadOf(request, source))
          this.#end(request, stateReplacedFailure(request.cursor, source));
      }
    }
  }

  /**
   * Adds pushes to `work` until its budget is spent. Each connection sends its queued changes first, and then catches up one subscription.
   */
  take(work: Work, source: FeedSource): void {
    this.#live.beginIteration();
    while (!work.exhausted) {
      const connection = this.#scheduler.next();
      if (connection === undefined) return;
      const { flow } = connection;
      // The connection's requests may have ended meanwhile.
      if (flow === undefined) continue;
      this.#flush(connection, flow, work, source);
      if (flow.flushing.length === 0 && !work.exhausted) this.#catchUpNext(flow, work, source);
      this.#scheduler.requeue(connection);
    }
  }

  /** Makes one push for each subscription with admitted changes. */
  #flush(connection: Connection, flow: Flow, work: Work, source: FeedSource): void {
    let flushed = 0;
    for (const subscription of flow.flushing) {
      if (work.exhausted) break;
      flushed += 1;
      const admitted = subscription.pending?.changes;
      subscription.pending = undefined;
      assert(admitted !== undefined && admitted.length > 0, 'nothing was admitted that could be flushed');
      const revision = admittedUpTo(subscription, this.#live.revision);
      const { bytes, exactFrom } = this.#dropExpiredValues(admitted, connection, work, source);
      // The push and each of its changes cost one unit of the budget.
      work.spend(1 + admitted.length, bytes);
      work.events.push({
        kind: 'push',
        gateway: connection.gateway,
        connection: connection.id,
        subscription: subscription.request,
        changes: admitted,
        revision,
        // Only the push that completes a subscription's first scan sets this flag.
        caughtUp: false,
        bytes,
        ...(exactFrom > revision && { catchingUpTo: exactFrom }),
      });
    }
    flow.flushing.splice(0, flushed);
  }

  /**
   * Removes, in place, the values that have expired since they were admitted. Returns the new size of all changes. A value that has been
   * replaced is skipped, so the client has no exact state before the revision `exactFrom`.
   */
  #dropExpiredValues(
    admitted: SharedChange[],
    connection: Connection,
    work: Work,
    source: FeedSource,
  ): { readonly bytes: number; readonly exactFrom: number } {
    let exactFrom = 0;
    let bytes = 0;
    let admittedBytes = 0;
    let at = 0;
    for (const shared of admitted) {
      admittedBytes += shared.encoded.length;
      const current = this.#withoutExpiredValue(shared, source, work.nowMs);
      const { change } = current;
      if (change.kind === 'future' && change.future.revision > change.revision) {
        exactFrom = Math.max(exactFrom, change.future.revision);
        continue;
      }
      admitted[at] = current;
      bytes += current.encoded.length;
      at += 1;
    }
    admitted.length = at;
    // The connection's window was charged with the original size.
    if (bytes !== admittedBytes) this.#scheduler.release(connection, admittedBytes - bytes);
    return { bytes, exactFrom };
  }

  #withoutExpiredValue(shared: SharedChange, source: FeedSource, nowMs: number): SharedChange {
    const { change } = shared;
    if (change.kind !== 'future') return shared;
    const futureNow = shownAt(change.future, source, nowMs);
    return futureNow === change.future ? shared : this.#encodings.of(change, futureNow);
  }

  /** Lets the first of the connection's lagging subscriptions scan a slice. If it still lags, it moves to the end of the queue. */
  #catchUpNext(flow: Flow, work: Work, source: FeedSource): void {
    const subscription = flow.lagging[0];
    const isWaitingForRoom = flow.needed > 0;
    if (subscription === undefined || isWaitingForRoom) return;
    if (subscription.needsCompactedDeletions(source)) {
      work.spend(1, 0);
      this.#end(subscription, compactedFailure(subscription.cursor, source));
      return;
    }
    this.#catchUp.advance(subscription, work, source);
    flow.lagging.shift();
    if (!isLive(subscription)) flow.lagging.push(subscription);
  }

  #end(subscription: Subscription, failure: Failure): void {
    const { connection, request } = subscription;
    this.remove(subscription);
    this.#notices.addFinal(connection, request, {
      kind: 'ended',
      gateway: connection.gateway,
      connection: connection.id,
      subscription: request,
      failure,
    });
  }
}
