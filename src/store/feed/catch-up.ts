/**
 * Brings lagging subscriptions up to date. Each reads the changes after its cursor from the replicated state (the `source`), and pushes
 * them to its client. A push has only whole revisions, and only as many as fit into the connection's limit on unsent bytes.
 *
 * A subscription reads in passes. A pass reads the state as of the revision at which the pass began, so it ends however fast keys change,
 * and the client then has exactly that state. If the source has moved on, another pass follows. Otherwise the subscription becomes live.
 *
 * A pass cannot send a replaced value whose TTL has ended, and must not report its key as expired. It skips the key, and leaves the exact
 * state and `caughtUp` to the next pass. See `skippingPassesMax` for a reader whose passes all take that long.
 */
import assert from 'node:assert/strict';
import { skippingPassesMax, type SharedChange } from '../../protocol/index.ts';
import type { Pattern } from '../../protocol/scopes/index.ts';
import { readChanges } from './changes-page.ts';
import type { Encodings } from './encodings.ts';
import type { LiveSubscriptions } from './live.ts';
import type { SendScheduler } from './schedule.ts';
import { patternsOf, parseWithin, type CatchUpProgress, type Subscription } from './subscription.ts';
import type { ChangesPage } from '../state/index.ts';
import { shownAt } from './shown.ts';
import type { FeedEvent, FeedSource } from './types.ts';
import type { Work } from './work.ts';

/** Advances lagging subscriptions, one bounded page at a time. */
export class CatchUp {
  readonly #encodings: Encodings;
  readonly #schedule: SendScheduler;
  readonly #live: LiveSubscriptions;

  constructor(encodings: Encodings, schedule: SendScheduler, live: LiveSubscriptions) {
    this.#encodings = encodings;
    this.#schedule = schedule;
    this.#live = live;
  }

  /**
   * Reads one page of changes, and adds a push with those that fit to `work`, which holds this iteration's events and budget. Afterwards the
   * subscription is live, has more to read, or waits for room on its connection.
   */
  advance(subscription: Subscription, work: Work, source: FeedSource): void {
    const { catchUpProgress: progress, connection } = subscription;
    // The subscription must be lagging, and the changes that were queued while it was live must have been sent.
    assert(
      progress !== undefined && subscription.pending === undefined,
      'what was admitted goes before what is read',
    );
    const flowControl = this.#schedule.flowOf(connection);
    const unsentBytesBefore = flowControl.outstanding;
    const toSend: SharedChange[] = [];
    if (progress.pin?.isLost() === true) subscription.releasePin();
    const target = progress.pin?.revision ?? source.revision;
    const patterns = (progress.patterns ??= patternsOf(subscription.texts));
    if (subscription.cursor < target) {
      const page = this.#readPage(subscription, progress, patterns, work, source);
      this.#collectWhatFits(subscription, progress, page, toSend, work, source);
    }
    const endsPass = subscription.cursor >= target;
    if (endsPass) subscription.releasePin();
    // Most passes end with their first page, and need no pin.
    else if (progress.pin === undefined) progress.pin = source.pin(patterns, subscription.cursor);
    else progress.pin.readUpTo = subscription.cursor;
    if (subscription.cursor >= source.revision) this.#live.add(patterns, subscription);

    const bytes = flowControl.outstanding - unsentBytesBefore;
    // The budget is charged one unit for this call, and one for each change.
    work.spend(1 + toSend.length, bytes);
    const isExact = endsPass && target >= progress.exactFrom;
    const hasAllKeys = isExact || (endsPass && progress.inexactPasses >= skippingPassesMax);
    if (endsPass) progress.inexactPasses = isExact ? 0 : progress.inexactPasses + 1;
    const caughtUp = hasAllKeys && !progress.hasReportedCaughtUp;
    const mustReportEnd = caughtUp || (hasAllKeys && progress.hasReportedPass);
    if (toSend.length === 0 && !mustReportEnd) return;
    progress.hasReportedCaughtUp ||= caughtUp;
    progress.hasReportedPass = !isExact;
    const push: FeedEvent = {
      kind: 'push',
      gateway: connection.gateway,
      connection: connection.id,
      subscription: subscription.request,
      changes: toSend,
      revision: subscription.cursor,
      caughtUp,
      bytes,
    };
    const catchingUpTo = endsPass && !hasAllKeys ? progress.exactFrom : target;
    work.events.push(isExact ? push : { ...push, catchingUpTo });
  }

  /** Reads the changes after the cursor. The page is complete up to its revision `upTo`. */
  #readPage(
    subscription: Subscription,
    progress: CatchUpProgress,
    patterns: readonly Pattern[],
    work: Work,
    source: FeedSource,
  ): ChangesPage {
    // `within` restricts the search to keys that the client may see.
    progress.within ??= parseWithin(subscription.within);
    // `manyKeys` is a hint from the previous page's search: too many keys match to collect and sort them.
    const { pin, within, manyKeys } = progress;
    const query = { revision: subscription.cursor, patterns, pin, within, manyKeys };
    const page = readChanges(source, query, work);
    progress.manyKeys = page.manyKeys;
    return page;
  }

  /**
   * Appends the page's changes to `toSend`, and moves the cursor past them. Each revision is appended first, and measured when it is
   * complete. The first one that does not fit is removed again, and ends the page.
   */
  #collectWhatFits(
    subscription: Subscription,
    progress: CatchUpProgress,
    page: ChangesPage,
    toSend: SharedChange[],
    work: Work,
    source: FeedSource,
  ): void {
    let revision = subscription.cursor;
    let revisionStartIndex = 0;
    let revisionBytes = 0;
    for (const change of page.changes) {
      if (change.revision > page.upTo) break;
      if (change.revision < revision) {
        assert.fail(`the source gave revision ${change.revision} after ${revision}`);
      }
      const startsNextRevision = change.revision > revision;
      if (startsNextRevision) {
        if (!this.#tryReserveRoom(subscription, revisionBytes)) {
          toSend.length = revisionStartIndex;
          return this.#pauseBefore(subscription, revision, revisionBytes);
        }
        revision = change.revision;
        revisionStartIndex = toSend.length;
        revisionBytes = 0;
      }
      // A client that started without data at revision `base` never saw the keys that were deleted before that.
      if (change.kind === 'deleted' && change.revision <= progress.base) continue;
      const freshFuture = change.kind === 'future' ? shownAt(change.future, source, work.nowMs) : undefined;
      if (freshFuture !== undefined && freshFuture.revision > change.revision) {
        progress.exactFrom = Math.max(progress.exactFrom, freshFuture.revision);
        if (progress.inexactPasses < skippingPassesMax) continue;
      }
      const shared = this.#encodings.of(change, freshFuture);
      toSend.push(shared);
      revisionBytes += shared.encoded.length;
    }
    // The page's last revision is now complete too.
    if (!this.#tryReserveRoom(subscription, revisionBytes)) {
      toSend.length = revisionStartIndex;
      return this.#pauseBefore(subscription, revision, revisionBytes);
    }
    const isWaitingForRoom = subscription.connection.flow?.needed !== 0;
    assert(!isWaitingForRoom, 'a connection without room was given a slice');
    subscription.cursor = page.upTo;
  }

  /** Adds to the connection's unsent bytes. Returns false if that would exceed its limit. */
  #tryReserveRoom({ connection }: Subscription, bytes: number): boolean {
    const flowControl = this.#schedule.flowOf(connection);
    const fits = bytes === 0 || this.#schedule.fits(flowControl, bytes);
    if (fits) flowControl.outstanding += bytes;
    return fits;
  }

  /** The subscription will read this revision again when its connection has room for it. */
  #pauseBefore(subscription: Subscription, revision: number, revisionBytes: number): void {
    subscription.cursor = revision - 1;
    this.#schedule.waitForRoom(this.#schedule.flowOf(subscription.connection), revisionBytes);
  }
}
