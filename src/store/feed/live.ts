/**
 * Queues new changes for live subscriptions: those that are up to date. One that has fallen behind reads its changes from the state instead.
 *
 * A change goes into the subscription's `pending` queue, and its size is added to the unsent bytes of the connection (`flow.outstanding`).
 * The changes of the current revision form an open group at the end of the queue. When the revision ends, the group is kept if the
 * connection has room for it, and rolled back otherwise.
 */
import assert from 'node:assert/strict';
import type { Change, SharedChange } from '../../protocol/index.ts';
import { SegmentTrie, type Pattern } from '../../protocol/scopes/index.ts';
import type { Encodings } from './encodings.ts';
import type { SendScheduler } from './schedule.ts';
import {
  nothingPending,
  patternsOf,
  type Flow,
  type PendingChanges,
  type Subscription,
} from './subscription.ts';

/** The `groupStart` of a queue without changes of the current revision. */
const noGroup = -1;

const hasOpenGroup = ({ groupStart }: PendingChanges): boolean => groupStart !== noGroup;

const closeGroup = (pending: PendingChanges): void => {
  pending.groupStart = noGroup;
  pending.groupBytes = 0;
};

const isLive = (subscription: Subscription): boolean => subscription.catchUpProgress === undefined;

const failOutOfOrder = (revision: number, before: number): never =>
  assert.fail(`revision ${revision} came after ${before}: changes must be passed in once and in order`);

/**
 * Passes changes to live subscriptions as they happen.
 *
 * A subscription gets a revision as a whole or not at all, because its position is a revision. If a revision does not
 * fit, the subscription falls behind, with its cursor before that revision. The same happens when an iteration has no budget
 * left: thousands of changes for thousands of subscriptions are millions of deliveries. Subscriptions that are behind
 * catch up in slices, and skip changes that were overwritten meanwhile.
 */
export class LiveSubscriptions {
  readonly #encodings: Encodings;
  readonly #scheduler: SendScheduler;
  readonly #deliveriesPerIteration: number;
  /** Only live subscriptions, so that lagging ones cost nothing when a key changes. */
  readonly #trie = new SegmentTrie<Subscription>();
  /** The revision up to which all changes were passed on. */
  #revision: number;
  /** How many more times a change may be queued in this iteration. This budget keeps an iteration short. */
  #deliveriesLeft: number;
  /** The change that is being routed. It is a field so that the trie's callback needs no closure per change. */
  #change: Change | undefined;
  /** The serial number of `#change`. */
  #changeNumber = 0;
  /** `#change`, encoded when the first subscription needs it. */
  #encodedChange: SharedChange | undefined;
  /** The subscriptions that match a change of the present revision. */
  readonly #matchedInRevision: Subscription[] = [];
  /** The subscriptions that match `#change` when no budget is left. They are rolled back once the trie has been searched. */
  readonly #overBudget: Subscription[] = [];
  /** The trie's callback, allocated once for all changes. */
  readonly #visit = (subscription: Subscription): void => this.#queueChangeFor(subscription);

  constructor(
    encodings: Encodings,
    scheduler: SendScheduler,
    revision: number,
    deliveriesPerIteration: number,
  ) {
    this.#encodings = encodings;
    this.#scheduler = scheduler;
    this.#revision = revision;
    this.#deliveriesPerIteration = deliveriesPerIteration;
    this.#deliveriesLeft = deliveriesPerIteration;
  }

  get revision(): number {
    return this.#revision;
  }

  /** Continues at this revision, after a snapshot has replaced the state. */
  resetRevision(revision: number): void {
    this.#revision = revision;
  }

  /** Makes the subscription live. */
  add(patterns: readonly Pattern[], subscription: Subscription): void {
    subscription.catchUpProgress = undefined;
    for (const pattern of patterns) this.#trie.add(pattern, subscription);
  }

  /** Stops passing changes to the subscription. */
  remove(subscription: Subscription): void {
    if (!isLive(subscription)) return;
    for (const pattern of patternsOf(subscription.texts)) this.#trie.remove(pattern, subscription);
  }

  /** Makes a live subscription catch up from its cursor instead. */
  fallBehind(subscription: Subscription): void {
    this.remove(subscription);
    subscription.fallBehind();
    this.#scheduler.scheduleCatchUp(subscription);
  }

  /** A new iteration begins, with a new budget of deliveries. */
  beginIteration(): void {
    this.#deliveriesLeft = this.#deliveriesPerIteration;
  }

  /** Queues each change for the subscriptions that match its key, one revision at a time. */
  route(changes: readonly Change[]): void {
    const first = changes[0];
    if (first === undefined) return;
    if (first.revision <= this.#revision) failOutOfOrder(first.revision, this.#revision);
    let { revision } = first;
    for (const change of changes) {
      if (change.revision !== revision) {
        if (change.revision < revision) failOutOfOrder(change.revision, revision);
        this.#closeRevision(revision);
        revision = change.revision;
      }
      this.#routeChange(change);
    }
    this.#closeRevision(revision);
    this.#change = undefined;
    this.#revision = revision;
  }

  #routeChange(change: Change): void {
    this.#changeNumber += 1;
    this.#change = change;
    this.#trie.match(change.key, this.#visit);
    this.#encodedChange = undefined;
    if (this.#overBudget.length > 0) this.#rollBackOverBudget(change.revision);
  }

  #queueChangeFor(subscription: Subscription): void {
    const change = this.#change;
    assert(change !== undefined, 'a subscription was visited while no change was routed');
    // A subscription may have read a revision from the state before it was passed on here.
    if (change.revision <= subscription.cursor) return;
    // The change has already matched another pattern of this subscription.
    if (subscription.pending?.lastChangeNumber === this.#changeNumber) return;
    if (this.#deliveriesLeft === 0) {
      this.#overBudget.push(subscription);
      return;
    }
    this.#deliveriesLeft -= 1;
    const pending = (subscription.pending ??= nothingPending());
    pending.lastChangeNumber = this.#changeNumber;
    this.#encodedChange ??= this.#encodings.of(change, change.kind === 'future' ? change.future : undefined);
    if (!hasOpenGroup(pending)) {
      pending.groupStart = pending.changes.length;
      this.#matchedInRevision.push(subscription);
    }
    const bytes = this.#encodedChange.encoded.length;
    pending.changes.push(this.#encodedChange);
    pending.groupBytes += bytes;
    this.#scheduler.flowOf(subscription.connection).outstanding += bytes;
  }

  #rollBackOverBudget(revision: number): void {
    for (const subscription of this.#overBudget) {
      // A subscription is listed once for each matching pattern, so skip it if it has already fallen behind.
      if (isLive(subscription)) this.#rollBack(subscription, revision);
    }
    this.#overBudget.length = 0;
  }

  /** The revision is complete: it stays if it fits, and is taken back if it does not. */
  #closeRevision(revision: number): void {
    for (const subscription of this.#matchedInRevision) {
      const { pending } = subscription;
      // Skip a subscription that was already rolled back, because the budget ran out.
      if (pending === undefined || !hasOpenGroup(pending)) continue;
      const flow = this.#scheduler.flowOf(subscription.connection);
      if (this.#checkRoomOrWait(flow, pending.groupBytes) === 'fits') {
        closeGroup(pending);
        this.#scheduler.scheduleFlush(subscription);
      } else {
        this.#rollBack(subscription, revision);
      }
    }
    this.#matchedInRevision.length = 0;
  }

  /** Checks that the connection has room for a queued group. If not, its lagging subscriptions are paused until it has. */
  #checkRoomOrWait(flow: Flow, groupBytes: number): 'fits' | 'waiting' {
    // The scheduler expects bytes that are not in `outstanding` yet, so the group is taken out for these two calls.
    flow.outstanding -= groupBytes;
    const fits = this.#scheduler.fits(flow, groupBytes);
    if (!fits) this.#scheduler.waitForRoom(flow, groupBytes);
    flow.outstanding += groupBytes;
    return fits ? 'fits' : 'waiting';
  }

  /** Unqueues the revision's changes, and makes the subscription read them from the state instead. */
  #rollBack(subscription: Subscription, revision: number): void {
    const { pending, connection } = subscription;
    if (pending !== undefined && hasOpenGroup(pending)) {
      this.#scheduler.flowOf(connection).outstanding -= pending.groupBytes;
      pending.changes.length = pending.groupStart;
      closeGroup(pending);
      if (pending.changes.length === 0) subscription.pending = undefined;
    }
    subscription.cursor = revision - 1;
    this.fallBehind(subscription);
  }
}
