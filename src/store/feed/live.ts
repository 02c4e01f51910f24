import assert from 'node:assert/strict';
import type { Change, SharedChange } from '../../protocol/index.ts';
import { SegmentTrie, type Pattern } from '../../protocol/scopes/index.ts';
import type { Encodings } from './encodings.ts';
import type { Schedule } from './schedule.ts';
import { nothingPending, patternsOf, type Subscription } from './subscription.ts';

const failOrder = (revision: number, before: number): never =>
  assert.fail(`revision ${revision} came after ${before}: changes must be passed in once and in order`);

/**
 * Passes changes to live subscriptions as they happen.
 *
 * A subscription gets a revision as a whole or not at all, because its position is a revision. If a revision does not
 * fit, the subscription falls behind, with its cursor before that revision. The same happens when an iteration has no time
 * left: thousands of changes for thousands of subscriptions are millions of deliveries. Subscriptions that are behind
 * read on in slices, and skip changes that were overwritten meanwhile.
 */
export class Live {
  readonly #encodings: Encodings;
  readonly #schedule: Schedule;
  readonly #admissionsPerIteration: number;
  /** Only live subscriptions, so that lagging ones cost nothing when a key changes. */
  readonly #trie = new SegmentTrie<Subscription>();
  /** The revision up to which all changes were passed on. */
  #revision: number;
  #admissionsLeft: number;
  /** The present change: its number, the change, and its encoding as soon as a subscription needs it. */
  #number = 0;
  #change: Change | undefined;
  #shared: SharedChange | undefined;
  /** The subscriptions that match a change of the present revision. */
  readonly #touched: Subscription[] = [];
  /** The subscriptions that match the present change and for which no time is left. */
  readonly #late: Subscription[] = [];
  /** One closure for all changes. */
  readonly #visit = (subscription: Subscription): void => this.#admit(subscription);

  constructor(encodings: Encodings, schedule: Schedule, revision: number, admissionsPerIteration: number) {
    this.#encodings = encodings;
    this.#schedule = schedule;
    this.#revision = revision;
    this.#admissionsPerIteration = admissionsPerIteration;
    this.#admissionsLeft = admissionsPerIteration;
  }

  get revision(): number {
    return this.#revision;
  }

  jump(revision: number): void {
    this.#revision = revision;
  }

  /** The subscription has become live. */
  add(patterns: readonly Pattern[], subscription: Subscription): void {
    subscription.reading = undefined;
    for (const pattern of patterns) this.#trie.add(pattern, subscription);
  }

  /** The subscription is over. */
  remove(subscription: Subscription): void {
    if (subscription.reading !== undefined) return;
    for (const pattern of patternsOf(subscription.texts)) this.#trie.remove(pattern, subscription);
  }

  /** Makes a live subscription read on from its cursor. */
  fallBehind(subscription: Subscription): void {
    this.remove(subscription);
    subscription.fallBehind();
    this.#schedule.lag(subscription);
  }

  /** A new iteration begins, with new time for deliveries. */
  beginIteration(): void {
    this.#admissionsLeft = this.#admissionsPerIteration;
  }

  route(changes: readonly Change[]): void {
    const first = changes[0];
    if (first === undefined) return;
    if (first.revision <= this.#revision) failOrder(first.revision, this.#revision);
    let { revision } = first;
    for (const change of changes) {
      if (change.revision !== revision) {
        if (change.revision < revision) failOrder(change.revision, revision);
        this.#closeRevision(revision);
        revision = change.revision;
      }
      this.#number += 1;
      this.#change = change;
      this.#trie.match(change.key, this.#visit);
      this.#shared = undefined;
      if (this.#late.length > 0) this.#leaveBehind(revision);
    }
    this.#closeRevision(revision);
    this.#change = undefined;
    this.#revision = revision;
  }

  #admit(subscription: Subscription): void {
    const change = this.#change;
    assert(change !== undefined, 'a subscription was visited while no change was routed');
    // A subscription may have read a revision from the state before it was passed on here.
    if (change.revision <= subscription.cursor) return;
    if (subscription.pending?.seen === this.#number) return;
    if (this.#admissionsLeft === 0) {
      this.#late.push(subscription);
      return;
    }
    this.#admissionsLeft -= 1;
    const pending = (subscription.pending ??= nothingPending());
    pending.seen = this.#number;
    this.#shared ??= this.#encodings.of(change, change.kind === 'future' ? change.future : undefined);
    if (pending.groupStart < 0) {
      pending.groupStart = pending.changes.length;
      this.#touched.push(subscription);
    }
    const bytes = this.#shared.encoded.length;
    pending.changes.push(this.#shared);
    pending.groupBytes += bytes;
    this.#schedule.flowOf(subscription.connection).outstanding += bytes;
  }

  #leaveBehind(revision: number): void {
    for (const subscription of this.#late) {
      // The change may match several patterns of the subscription.
      if (subscription.reading === undefined) this.#takeBack(subscription, revision);
    }
    this.#late.length = 0;
  }

  /** The revision is complete: it stays if it fits, and is taken back if it does not. */
  #closeRevision(revision: number): void {
    for (const subscription of this.#touched) {
      const { pending } = subscription;
      // The subscription has fallen behind meanwhile.
      if (pending === undefined || pending.groupStart < 0) continue;
      const { groupBytes } = pending;
      const flow = this.#schedule.flowOf(subscription.connection);
      flow.outstanding -= groupBytes;
      const fits = this.#schedule.fits(flow, groupBytes);
      if (!fits) this.#schedule.block(flow, groupBytes);
      flow.outstanding += groupBytes;
      if (fits) {
        pending.groupStart = -1;
        pending.groupBytes = 0;
        this.#schedule.flush(subscription);
      } else this.#takeBack(subscription, revision);
    }
    this.#touched.length = 0;
  }

  /** The subscription will read the revision from the state instead. */
  #takeBack(subscription: Subscription, revision: number): void {
    const { pending, connection } = subscription;
    if (pending !== undefined && pending.groupStart >= 0) {
      this.#schedule.flowOf(connection).outstanding -= pending.groupBytes;
      pending.changes.length = pending.groupStart;
      pending.groupStart = -1;
      pending.groupBytes = 0;
      if (pending.changes.length === 0) subscription.pending = undefined;
    }
    subscription.cursor = revision - 1;
    this.fallBehind(subscription);
  }
}
