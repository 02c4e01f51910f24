/** The live subscriptions of one connection, from the server's answer until they end. */
import type { AnswerBody, Failure } from '../../../protocol/index.ts';
import type { Scope } from '../../../protocol/scopes/index.ts';
import { visibilityOf } from '../access/visible-values.ts';
import { firstLevelWithVisibility } from './client-levels.ts';
import { subscriptionBytes } from '../quotas/held-memory.ts';
import type { HeldMemory } from '../quotas/held-memory.ts';
import type { Outbox } from './outbox.ts';

type Subscribed = Extract<AnswerBody, { readonly kind: 'subscribed' }>;

interface Subscription {
  /** A single pattern is kept without an array, which would take 56 bytes. */
  readonly patterns: string | readonly string[];
  /** Everything up to this revision has been sent. */
  revision: number;
  /** Absent for most subscriptions, which saves each 8 bytes. */
  readonly visibility?: string;
}

const listOf = (patterns: Subscription['patterns']): readonly string[] =>
  typeof patterns === 'string' ? [patterns] : patterns;

export class Subscriptions {
  readonly #outbox: Outbox;
  /** By the id of the request that made the subscription. */
  readonly #live = new Map<number, Subscription>();
  /** The revision that the last heartbeat named. */
  #heartbeatRevision = 0;

  /** Counts the bytes that this connection holds, for its quota. */
  readonly #memory: HeldMemory;

  constructor(outbox: Outbox, memory: HeldMemory) {
    this.#outbox = outbox;
    this.#memory = memory;
  }

  get size(): number {
    return this.#live.size;
  }

  has(subscription: number): boolean {
    return this.#live.has(subscription);
  }

  /** Whether the key itself is one of the subscription's patterns. */
  hasExactKey(subscription: number, key: string): boolean {
    return listOf(this.#live.get(subscription)?.patterns ?? []).includes(key);
  }

  /** The patterns of each subscription. Subscriptions may end during the iteration. */
  *allPatterns(): Generator<readonly [subscription: number, patterns: readonly string[]]> {
    for (const [subscription, { patterns }] of this.#live) yield [subscription, listOf(patterns)];
  }

  /** Returns the server's answer as the client must get it. */
  begin(
    subscription: number,
    patterns: readonly string[],
    answer: Subscribed,
    scope: Scope | undefined,
  ): Subscribed {
    const visibility = this.#visibilityOf(patterns, scope);
    const [only, ...others] = patterns;
    const kept = only !== undefined && others.length === 0 ? only : patterns;
    const live = { patterns: kept, revision: answer.position.revision };
    this.#live.set(subscription, visibility === undefined ? live : { visibility, ...live });
    this.#memory.add(subscriptionBytes(patterns));
    return visibility === undefined ? answer : { ...answer, visibility };
  }

  /** Whether this scope shows the subscription other sensitive values than the one with which it began. */
  changesVisibility(subscription: number, scope: Scope): boolean {
    const live = this.#live.get(subscription);
    return live !== undefined && live.visibility !== this.#visibilityOf(listOf(live.patterns), scope);
  }

  #visibilityOf(patterns: readonly string[], scope: Scope | undefined): string | undefined {
    return this.#outbox.level < firstLevelWithVisibility ? undefined : visibilityOf(patterns, scope);
  }

  /** Everything up to the revision has been sent for this subscription. */
  sent(subscription: number, revision: number): void {
    const live = this.#live.get(subscription);
    if (live !== undefined) live.revision = revision;
  }

  /** A heartbeat told the client that all subscriptions have everything up to this revision. */
  markHeartbeatSent(revision: number): void {
    this.#heartbeatRevision = revision;
  }

  /** Everything up to this revision has been sent for all subscriptions. */
  get sentRevision(): number {
    let lowest = Infinity;
    for (const { revision } of this.#live.values()) lowest = Math.min(lowest, revision);
    return Math.max(this.#heartbeatRevision, lowest);
  }

  /** Tells the client the reason, and the position to resume from. Does nothing if there is no such subscription. */
  end(subscription: number, failure: Failure): void {
    const live = this.#live.get(subscription);
    if (live === undefined) return;
    this.#live.delete(subscription);
    this.#memory.add(-subscriptionBytes(listOf(live.patterns)));
    this.#outbox.add({ kind: 'ended', subscription, revision: live.revision, failure });
  }

  clear(): void {
    this.#live.clear();
  }
}
