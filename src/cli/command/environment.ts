/** Everything that a command uses besides files and the network. Provided by the process, or by a test. */
import type { Claim, Mirror } from '../../client/index.ts';
import type {
  AccessState,
  Change,
  ClusterStatus,
  DrainStanding,
  Future,
  MemberList,
  Operation,
  OperationResult,
  Rebalanced,
  Revocation,
  SnapshotReadPart,
  WaitsPage,
  WriteResult,
} from '../../protocol/index.ts';

export interface OutputStream {
  /** Bytes are written as they are. It returns false if they are buffered; `done` is then called when they are written, or cannot be. */
  write(data: string | Uint8Array, done?: (error?: Error | null) => void): unknown;
  readonly isTTY?: boolean;
  /** The size of the terminal. It changes with the window, and is 0 if the terminal does not know it. */
  readonly columns?: number;
  readonly rows?: number;
}

type Resolve = Extract<Operation, { readonly kind: 'resolve' }>;

interface RequestOptions {
  /** Absent: no limit. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

interface ReadOptions extends RequestOptions {
  /** Leaves sealed values unopened. A relay ignores it. */
  readonly asStored?: boolean;
}

interface CommandListPage {
  readonly futures: readonly Future[];
  readonly next: string | undefined;
  /** The store's revision. Not available through a relay. */
  readonly revision?: number;
}

export type SubscriptionEvent = Change | { readonly kind: 'reset' } | { readonly kind: 'caught_up' };

interface AccessChange {
  readonly revision: number;
  readonly unchanged: boolean;
}

interface AwaitOptions extends RequestOptions {
  readonly leastGeneration?: number;
  /** For deadlock detection: `what` is blocked by this wait, and `owes` lists the keys that it can publish only afterwards. */
  readonly blocking?: { readonly what: string; readonly owes: readonly string[] };
}

/** The client of the commands on futures. Implemented by the client library and by `RelayClient`. */
export interface FuturesClient {
  /** `lastError` is the reason why no server can be reached, `server` the one that answers. */
  readonly state: {
    readonly kind: string;
    readonly lastError?: Error;
    readonly server?: { readonly serverName: string; readonly principal?: string };
  };
  /** With `stale`, one server or the relay answers alone, possibly with old data. */
  get(key: string, options: ReadOptions & { readonly stale?: boolean }): Promise<Future | undefined>;
  list(
    pattern: string,
    options: ReadOptions & { readonly after?: string; readonly limit?: number; readonly values?: boolean },
  ): Promise<CommandListPage>;
  await(
    alternatives: { readonly anyOf: readonly (readonly string[])[] },
    options: AwaitOptions,
  ): Promise<{ readonly futures: readonly Future[] }>;
  awaitMany(
    pattern: string,
    options: AwaitOptions & { readonly atLeast: number },
  ): Promise<readonly Future[]>;
  awaitMany(
    alternatives: { readonly anyOf: readonly string[] },
    options: AwaitOptions & { readonly atLeast: number },
  ): Promise<readonly { readonly futures: readonly Future[] }[]>;
  claim(
    key: string,
    options: RequestOptions & { readonly as: string; readonly ttlMs?: number },
  ): Promise<Claim>;
  batch(operations: readonly Operation[], options: RequestOptions): Promise<WriteResult>;
  /** `sealedFor`: the readers who can decrypt the value, as node names or selectors such as role=web. */
  resolveSealed(
    operation: Resolve,
    sealedFor: readonly string[],
    options: RequestOptions,
  ): Promise<OperationResult & { readonly sealedFor: readonly string[] }>;
  /** Encrypts something that is larger than a value for the certificates of these nodes. A relay does not offer it. */
  sealPackage?(content: Uint8Array, nodes: readonly string[], options: RequestOptions): Promise<Uint8Array>;
  /** Cluster time. Needs a majority of the servers. Not available through a relay. */
  clock?(options: RequestOptions): Promise<number>;
  /** This client's own permissions. Not available through a relay. */
  rights?(options: RequestOptions): Promise<AccessState>;
  /** Relay only: whether a future that a `stale` read has returned came from the relay's cache. */
  isFromCache?(future: Future): boolean;
  /** Relay only: a client whose awaits accept cached values during an outage. */
  withStaleAwaits?(): FuturesClient;
  /** Relay only: its principal, as 'realm:name'. Undefined before its first connection; throws if that was refused. */
  identify?(): Promise<string | undefined>;
  /** Relay only: POST /v1/turn. */
  turn?(body: Readonly<Record<string, unknown>>, options: AwaitOptions): Promise<unknown>;
  /** Through a relay, `state` takes the place of `isCurrent`. */
  subscribe(
    patterns: readonly string[],
    options: { readonly from: 'present' | 'new'; readonly signal: AbortSignal },
  ): AsyncIterable<SubscriptionEvent> & { readonly isCurrent?: boolean };
  /** Never with local expiry: an outage must not empty synced files, and a relay does not report cluster time. */
  mirror(
    patterns: readonly string[],
    options: { readonly localExpiry: false; readonly signal: AbortSignal },
  ): Mirror;
  waits(
    pattern: string,
    options: RequestOptions & { readonly after?: string; readonly limit?: number },
  ): Promise<WaitsPage>;
  status(options: RequestOptions): Promise<ClusterStatus>;
  close(): Promise<void>;
}

/** Adds the methods for cluster administration. */
export interface CommandClient extends FuturesClient {
  members(options: RequestOptions): Promise<MemberList>;
  /** Returns the new server's id. */
  addMember(
    member: {
      readonly name: string;
      readonly peersAddress: string;
      readonly agentsUrl: string;
      readonly replaces?: number;
    },
    options: RequestOptions,
  ): Promise<number>;
  promoteMember(member: number, options: RequestOptions): Promise<void>;
  removeMember(member: number, options: RequestOptions): Promise<void>;
  /** Returns the new leader's id. */
  transferLeader(options: RequestOptions & { readonly to?: number }): Promise<number>;
  drainServer(
    member: number,
    options: RequestOptions & { readonly graceMs?: number; readonly end?: boolean },
  ): Promise<DrainStanding>;
  rebalance(options: RequestOptions & { readonly graceMs?: number }): Promise<Rebalanced>;
  access(options: RequestOptions): Promise<AccessState>;
  applyPolicies(
    document: Uint8Array,
    options: RequestOptions & { readonly ifRevision?: number; readonly force?: boolean },
  ): Promise<AccessChange>;
  revoke(
    revocation: Revocation,
    options: RequestOptions & { readonly untilMs?: number },
  ): Promise<AccessChange>;
  restore(revocation: Revocation, options: RequestOptions): Promise<AccessChange>;
  readSnapshot(options: RequestOptions & { readonly stale: boolean }): AsyncIterable<SnapshotReadPart>;
}

export interface CommandEnvironment {
  readonly stdout: OutputStream;
  readonly stderr: OutputStream;
  readonly stdin: AsyncIterable<Uint8Array> & { readonly isTTY?: boolean; readonly fd?: number };
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly workingDirectory: string;
  /** Milliseconds since 1970. */
  now(): number;
  pause(ms: number): Promise<void>;
  /** Connects in the background, with this profile. */
  connect(profileFile: string, tokenFile?: string): Promise<CommandClient>;
  /** From now on, SIGHUP calls the listener instead of ending the process. */
  onHangup(listener: () => void): void;
  /** From now on, a failed write to `stdout` is left to the writer instead of ending the process. */
  handleOutputErrors?(): void;
  /** The socket of the relay that this profile names; undefined if it names none. */
  relayOf(profileFile: string): Promise<string | undefined>;
  /** The client opens a connection for each request. */
  connectToRelay(socket: string): Promise<FuturesClient>;
  /**
   * Aborted when the process is asked to end (SIGINT, SIGTERM, SIGHUP). Until this is called, these signals end it at
   * once.
   */
  interruption(): AbortSignal;
}
