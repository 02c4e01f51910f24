/**
 * The feed delivers changes to awaits (by key) and to subscriptions (by pattern).
 *
 * Owns this server's open awaits and subscriptions, each subscription's cursor, and each connection's count of unsent
 * bytes. None of this is replicated or stored, and it ends with the connection.
 *
 * May call protocol (types, limits, the encoding of a change) and scopes (patterns). The server passes in the state as
 * a `FeedSource`.
 *
 * Guarantees:
 * - The feed is pure and synchronous: no I/O, clock, timer or promise. Each `take` does bounded work.
 * - An await's result is correct at the moment it is taken.
 * - A subscription gets changes in revision order, without gaps or duplicates. After each push without `catchingUpTo`, its client has
 *   exactly the state of that revision.
 * - A slow reader costs a cursor and a pin, not a queue.
 * - A subscription that cannot continue is ended with the reason.
 */
export { Feed } from './feed.ts';
export type { FoundWait, WaitCursor, WaitSearch } from './wait-search.ts';
export type {
  AwaitRequest,
  FeedCounts,
  FeedEvent,
  FeedEventBody,
  FeedOptions,
  FeedSource,
  SubscribeRequest,
  Waiting,
} from './types.ts';
export { isAhead } from './subscription.ts';
