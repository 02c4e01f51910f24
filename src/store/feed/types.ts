/**
 * The input and output of the feed, which matches the changes of the state against clients' awaits and subscriptions.
 *
 * The server collects the output with `Feed.take`. A push is a message with changes for one subscription.
 */
import type { AnswerBody, Change, Failure, SharedChange, SubscriptionStart } from '../../protocol/index.ts';
import type { Store } from '../state/index.ts';

/** What the feed reads of the state. It sees everything that was applied. */
export type FeedSource = Pick<
  Store,
  'clusterId' | 'epoch' | 'revision' | 'forgottenUpTo' | 'get' | 'fresh' | 'changesAfter' | 'pin' | 'list'
>;

export interface FeedOptions {
  readonly source: FeedSource;
  /** How many bytes of pushes a connection may have that its socket has not taken yet. Default 64 KiB. */
  readonly windowBytes?: number;
  /**
   * How many keys the awaits of one connection may wait for together. Beyond that they get LIMIT_EXCEEDED. An await of a
   * pattern counts as many as it needs. Default 65,536.
   */
  readonly waitingKeysPerConnectionMax?: number;
  /** About how many bytes of values and encodings one `take` may return. Default 4 MiB. */
  readonly bytesPerTakeMax?: number;
  /**
   * The most deliveries to live subscriptions between two `take`s, and likewise to pattern awaits. The rest catch up from the state.
   * Default 16,384.
   */
  readonly deliveriesPerTakeMax?: number;
  /** The size of the cache of encoded changes, which subscriptions share. Default 8 MiB. */
  readonly encodingsBytesMax?: number;
  /** Encodes a change as an agent.Change message. Only tests replace it. */
  readonly encode?: (change: Change) => Uint8Array;
}

export interface AwaitRequest {
  /** The server's number for one of its gateways. */
  readonly gateway: number;
  readonly connection: number;
  readonly request: number;
  /** Non-empty sets of keys. A set is complete when all its keys have values. Empty if there is a pattern. */
  readonly alternatives: readonly (readonly string[])[];
  /** Earlier generations are ignored. */
  readonly leastGeneration?: number;
  /** How many alternatives must be complete, or how many keys of the pattern must have a value. */
  readonly atLeast?: number;
  readonly pattern?: string;
  /** Restricts the search to a wider pattern whose keys the requester may all see, so that its duration reveals no hidden keys. */
  readonly within?: string;
}

/** A handle for an open await, with which the server can time it out. It must not be kept once the await is `over`. */
export interface Waiting {
  readonly connection: { readonly gateway: number; readonly id: number };
  readonly request: number;
  /** True if it was answered or cancelled, or if its connection was closed. */
  readonly over: boolean;
}

export interface SubscribeRequest {
  readonly gateway: number;
  readonly connection: number;
  readonly request: number;
  readonly patterns: readonly string[];
  /** For each pattern: as `AwaitRequest.within`, or '' for no restriction. */
  readonly within?: readonly string[] | undefined;
  readonly start: SubscriptionStart;
}

export type FeedEventBody =
  | {
      readonly kind: 'answer';
      readonly connection: number;
      readonly request: number;
      readonly body: Extract<AnswerBody, { readonly kind: 'awaited' | 'subscribed' | 'failed' }>;
    }
  | {
      readonly kind: 'push';
      readonly connection: number;
      /** The id of the request that made the subscription. */
      readonly subscription: number;
      /** Whole revisions, in order. */
      readonly changes: readonly SharedChange[];
      /** All matching changes up to this position have been sent. The client can resume here. */
      readonly revision: number;
      /** True once, in the push that ends the first pass that has skipped no key. */
      readonly caughtUp: boolean;
      /** Set unless the client now has an exact state. See `Push.catchingUpTo`. */
      readonly catchingUpTo?: number;
      /** The size of the encoded changes. The server passes it to `Feed.delivered` once they are sent, which makes room for more. */
      readonly bytes: number;
    }
  | {
      readonly kind: 'ended';
      readonly connection: number;
      readonly subscription: number;
      readonly failure: Failure;
    };

/** An event and the gateway that it is for. */
export type FeedEvent = FeedEventBody & { readonly gateway: number };

export interface FeedCounts {
  readonly waits: number;
  /** How many different keys are awaited. */
  readonly waitingKeys: number;
  readonly subscriptions: number;
}
