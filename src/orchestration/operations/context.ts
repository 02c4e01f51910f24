/** What every operation, such as starting or cancelling a run, is given: a client for the store, a source of plans, and a way to warn. */
import type { Stream, StreamRequest } from '../../client/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Change, Future, Operation, WaitsPage, WriteResult } from '../../protocol/index.ts';
import type { PlanSource } from './plans/plan-source.ts';

interface RequestOptions {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

interface PageOptions extends RequestOptions {
  readonly after?: string;
  readonly limit?: number;
}

export type SubscriptionEvent = Change | { readonly kind: 'reset' } | { readonly kind: 'caught_up' };

export interface StorePage {
  readonly futures: readonly Future[];
  readonly next: string | undefined;
}

/** Enough to read the state of nodes, runs and waits. */
export interface StoreReader {
  get(key: string, options: RequestOptions): Promise<Future | undefined>;
  list(pattern: string, options: PageOptions & { readonly values?: boolean }): Promise<StorePage>;
  waits(pattern: string, options: PageOptions): Promise<WaitsPage>;
}

/** A client that connects to the servers directly, or through the node's relay. Optional methods are missing from one of the two. */
export interface StoreClient extends StoreReader {
  readonly state: {
    readonly kind: string;
    readonly lastError?: Error;
    readonly server?: { readonly serverName: string; readonly principal?: string };
  };
  await(
    alternatives: { readonly anyOf: readonly (readonly string[])[] },
    options: RequestOptions & { readonly leastGeneration?: number },
  ): Promise<{ readonly futures: readonly Future[] }>;
  batch(operations: readonly Operation[], options: RequestOptions): Promise<WriteResult>;
  subscribe(
    patterns: readonly string[],
    options: { readonly from: 'present'; readonly signal: AbortSignal },
  ): AsyncIterable<SubscriptionEvent>;
  /** Cluster time. A relay does not offer it. */
  clock?(options: RequestOptions): Promise<number>;
  /** Futures with a revision up to this one come from a snapshot. 0 if the cluster was never restored. A relay does not offer it. */
  restoreFloor?(options: RequestOptions): Promise<number>;
  /** Encrypts for the certificates of these nodes. A relay does not offer it. */
  sealPackage?(content: Uint8Array, nodes: readonly string[], options: RequestOptions): Promise<Uint8Array>;
  openStream?(request: StreamRequest): Promise<Stream>;
  /** The key by which nodes recognise this client in streams. */
  callerKey?(): Promise<string | undefined>;
  /** The client's own rules, as a policy document. A relay does not offer it. */
  rights?(options: RequestOptions): Promise<{ readonly document: Uint8Array }>;
  /** The cluster's policy document, which is empty if none has been applied. A relay does not offer it. */
  access?(options: RequestOptions): Promise<{ readonly document: Uint8Array }>;
  /** Returns the client's principal. Only a relay's client has this method. */
  identify?(): Promise<string | undefined>;
}

/** Something that the user should know, and that does not stop the operation. */
export interface Notice {
  /** A `plan_warning` is a whole line, with the file and line number if there is one. */
  readonly kind: 'warning' | 'plan_warning' | 'progress';
  readonly text: string;
}

export interface OperationContext {
  readonly client: StoreClient;
  /** For each request to the store. */
  readonly timeoutMs: number;
  readonly source: PlanSource;
  /** This machine's time, in milliseconds since 1970. */
  readonly now: () => number;
  /** Must reach the user. A front end that answers requests collects the notices with `RequestWarnings`. */
  readonly notify: (notice: Notice) => void;
  /** Called after all warnings, just before a run is written or requested, or a node is forgotten. If it throws, nothing is done. */
  readonly beforeStart?: () => void;
  /** This process exits once the run has started, so work that exchanges files or input with it is refused. */
  readonly isDetached?: boolean;
  /**
   * The caller is a CI job. Its runs may start only if the servers record the person who triggered it as a requester, so that an approval
   * rule can exclude that person.
   */
  readonly countsActor?: boolean;
}

/** For operations that also work without a cluster. */
export interface OfflineContext extends Omit<OperationContext, 'client'> {
  readonly client?: undefined;
}

export const warn = ({ notify }: Pick<OperationContext, 'notify'>, text: string): void =>
  notify({ kind: 'warning', text });

/** Falls back to this machine's time through a relay. */
export const clusterTime = async ({ client, timeoutMs, now }: OperationContext): Promise<number> =>
  (await client.clock?.({ timeoutMs })) ?? now();

/** 'realm:name'. A client learns it when it connects. */
export const ownPrincipal = async (context: OperationContext): Promise<string> => {
  const { client } = context;
  // Any request waits for the connection. The time itself is not needed.
  if (client.state.server?.principal === undefined) await clusterTime(context);
  const principal = client.state.server?.principal ?? (await client.identify?.());
  if (principal !== undefined) return principal;
  throw new FuturestoreError('UNAVAILABLE', 'no server is connected, so your name is not known: try again');
};

/** Asks for cluster time once, and returns a clock that continues from there. */
export const clusterClock = async (context: OperationContext): Promise<() => number> => {
  const { client, timeoutMs, now } = context;
  const aheadMs = client.clock === undefined ? 0 : (await client.clock({ timeoutMs })) - now();
  return () => now() + aheadMs;
};
