/**
 * The feed passes changes to those who wait for them: to awaits by key, to subscriptions by pattern.
 *
 * It owns the open awaits and subscriptions of this server, and knows how far each subscription has come and how many
 * bytes each connection still has to take. None of this is replicated or on disk. It ends with the connection.
 *
 * It may call protocol (types, limits, the encoding of a change) and scopes (patterns). The server passes in the state, of which
 * the feed uses only what `FeedSource` names.
 *
 * Promises:
 * - It is pure and synchronous: no I/O, clock, timer or promise. The work of each `take` is bounded.
 * - An await is answered with what is true when the answer is taken.
 * - A subscription gets each key's latest state in the order of revisions, without gaps or repeats.
 * - A slow reader costs a cursor, not a queue.
 * - A subscription that cannot go on is ended with its reason.
 */
export { Feed } from './feed.ts';
export type { FoundWait, WaitPlace, WaitSearch } from './wait-search.ts';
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
