/** Futures and the operations on them, as plain data for all modules; and the limits of the protocol. */

export type FutureState = 'pending' | 'resolved' | 'rejected' | 'expired';

export interface Rejection {
  readonly code: string;
  readonly message: string;
}

/** The latest state of one key. These objects never change, so they may be shared. */
export interface Future {
  readonly key: string;
  /** 1, 2, 3, …. A generation is never used again for the same key, even after the key was deleted. */
  readonly generation: number;
  readonly state: FutureState;
  /** The revision of its last change. */
  readonly revision: number;
  /** Resolved only. Shares no memory with a receive buffer. */
  readonly value?: Uint8Array;
  readonly contentType: string;
  readonly sensitive: boolean;
  /** Rejected only. */
  readonly rejection?: Rejection;
  /** The principal that declared it, or that settled it if nobody had declared it. */
  readonly producer: string;
  /** Cluster time of the last change, in milliseconds since 1970. */
  readonly changedAtMs: number;
  /** Settled with a TTL: from this time on the future counts as expired, whatever `state` says. */
  readonly expiresAtMs?: number;
  /** Pending with a deadline. */
  readonly deadlineAtMs?: number;
  /**
   * Pending, and its producer has had no connection since then. If the producer does not come back, the future is rejected with
   * PRODUCER_LOST at `producerLostAtMs`. Both are only in answers to `get` and `list`.
   */
  readonly producerGoneSinceMs?: number;
  readonly producerLostAtMs?: number;
  /** The writer's encoded identity, for keys such as plan runs, on which the servers later act for it. It is never sent to a client. */
  readonly author?: string;
  /** Set by the client on a value that was sealed. It is never sent. */
  readonly sealed?: Sealed;
}

export interface Sealed {
  /** The names of the readers. */
  readonly for: readonly string[];
  /** Why this client cannot open it. Then `value` is still the sealed one. */
  readonly problem?: string;
}

/** All conditions that are given must hold. */
export interface Preconditions {
  readonly ifRevision?: number;
  readonly ifGeneration?: number;
  readonly ifAbsent?: boolean;
}

export type Operation = { readonly key: string; readonly preconditions: Preconditions } & (
  | {
      readonly kind: 'declare';
      /** If the future is settled, start its next generation. */
      readonly renew: boolean;
      readonly deadlineMs?: number;
      /** Reject the future if the producer's session ends while it is pending. */
      readonly tied: boolean;
    }
  | {
      readonly kind: 'resolve';
      readonly value: Uint8Array;
      readonly contentType: string;
      readonly sensitive: boolean;
      readonly ttlMs?: number;
      /** If the future is settled, replace it with a new generation. */
      readonly supersede: boolean;
    }
  | {
      readonly kind: 'reject';
      readonly rejection: Rejection;
      readonly ttlMs?: number;
      /** If the future is settled, replace it with a new generation. */
      readonly supersede: boolean;
    }
  | { readonly kind: 'delete' }
  /** Gives a settled future a new TTL. */
  | { readonly kind: 'touch'; readonly ttlMs: number }
);

type Resolve = Extract<Operation, { readonly kind: 'resolve' }>;

/** Makes a `resolve`. Unless `others` say so, it has no conditions, replaces no value, and its value is not sensitive. */
export const resolveTo = (
  key: string,
  value: Uint8Array,
  others: Pick<Resolve, 'contentType'> & Partial<Resolve>,
): Resolve => ({
  kind: 'resolve',
  key,
  preconditions: {},
  value,
  sensitive: false,
  supersede: false,
  ...others,
});

export interface OperationResult {
  readonly generation: number;
  readonly state: FutureState;
  /** The key's revision. */
  readonly revision: number;
  /** The key was already in this state, so nothing happened. */
  readonly unchanged: boolean;
}

export interface WriteResult {
  readonly revision: number;
  readonly results: readonly OperationResult[];
}

/** A point in the cluster's history, from which a subscription can resume. The epoch changes when the cluster is restored. */
export interface Position {
  readonly clusterId: string;
  readonly epoch: number;
  readonly revision: number;
}

/** A change of a key: its new state, or its deletion. */
export type Change =
  | { readonly kind: 'future'; readonly revision: number; readonly key: string; readonly future: Future }
  | { readonly kind: 'deleted'; readonly revision: number; readonly key: string };

/** The limits of the protocol. */
export const limits = {
  keyBytesMax: 512,
  keySegmentsMax: 16,
  segmentBytesMax: 128,
  valueBytesMax: 1024 * 1024,
  /** Small, because nobody has identified the client yet. A server that accepts tokens adds `tokenBytesMax`. */
  frameBytesBeforeHelloMax: 16 * 1024,
  /** Room for the largest value, its key, and the rest of its request. */
  frameBytesMax: 1024 * 1024 + 64 * 1024,
  contentTypeBytesMax: 128,
  rejectionMessageBytesMax: 4096,
  rejectionCodeBytesMax: 64,
  operationsPerWriteMax: 256,
  awaitAlternativesMax: 64,
  awaitKeysMax: 256,
  /** How many futures the answer to an await of a pattern may have. Their values are limited by the size of a frame. */
  awaitMatchesMax: 4096,
  patternsPerSubscriptionMax: 64,
  subscriptionsPerConnectionMax: 1024,
  requestsInFlightPerConnectionMax: 4096,
  /** How many answers the cluster remembers for a session. So at most this many of its writes may be unanswered. */
  rememberedAnswersMax: 4096,
  listPageFuturesMax: 1000,
  listPageFuturesDefault: 100,
  listPageBytesMax: 256 * 1024,
  /** Ten years: longer than any deployment waits, far below 2^53. */
  durationMsMax: 10 * 366 * 24 * 3600 * 1000,
  sessionGraceMsMin: 1000,
  sessionGraceMsMax: 24 * 3600 * 1000,
  clientNameBytesMax: 128,
  /** Usual tokens have one or two KiB, and one with 200 groups 11 to 25 KiB. */
  tokenBytesMax: 32 * 1024,
  memberIdMax: 2 ** 31,
  /** The longest time over which agents leave a server: an operator waits for it. */
  departureGraceMsMax: 3600 * 1000,
  /** As JSON, with all certificates and keys. A thousand rules take about 150 KiB. */
  policyDocumentBytesMax: 512 * 1024,
  /** All revocations are in one answer, in every server's memory, and in its snapshots. */
  revocationsMax: 4096,
  tokenIdBytesMax: 256,
  /** A client accepts this much: a part of a snapshot may hold many small values and then the largest one, in base64. */
  serverFrameBytesMax: 2 * (1024 * 1024 + 64 * 1024),
  sessionIdBytes: 16,
} as const;

export const defaultContentType = 'text/plain; charset=utf-8';

/** The content type of sealed values: general JWE (RFC 7516). */
export const sealedContentType = 'application/vnd.futurestore.sealed+json';

/** @internal */
export const withoutValue = (future: Future): Future => {
  if (future.value === undefined) return future;
  const { value: _value, ...rest } = future;
  return rest;
};

/**
 * An earlier version of a future, with the expiry of the latest version if that has only renewed it.
 * @internal
 */
export const withLatestExpiry = (version: Future, latest: Future | undefined): Future =>
  latest?.expiresAtMs !== undefined &&
  latest.generation === version.generation &&
  latest.state === version.state
    ? { ...version, expiresAtMs: latest.expiresAtMs }
    : version;

/**
 * A slow reader skips a replaced value whose TTL has ended, and gets the new one in its next pass. A reader that stays more than a TTL
 * behind would never get the key that way. So after this many such passes in a row, the new value is sent in place of the old one.
 * @internal
 */
export const skippingPassesMax = 2;
