/** What callers pass to the client, and the plain results that they get. */
import { FuturestoreError, helloProblem, limits } from '../protocol/index.ts';
import type { Future, Position, SubscriptionStart, Welcome } from '../protocol/index.ts';
import { reconnectBackoff, tokenProblem } from './connection/index.ts';
import type { ClientLogger, ServerMemory } from './base/index.ts';
import { errorOf } from './base/index.ts';
import type { ClientIdentity, TokenSource } from './connection/index.ts';
import type { RequestOptions } from './requests.ts';
import type { SeenStore } from './rewinds.ts';
import type { LastingSession } from './session.ts';

export interface ClientOptions {
  /** The servers' addresses: wss://host:port. The client is connected to one of them. */
  readonly endpoints: readonly string[];
  /** With it, the client also tries the servers that the cluster has named, and keeps their addresses there. Default: only `endpoints`. */
  readonly serverMemory?: ServerMemory;
  /** A name for the servers' logs and status: at most 128 printable ASCII characters. Default "futurestore-client". */
  readonly name?: string;
  /** The timeout of requests that have none of their own, in milliseconds. Default: none. */
  readonly timeoutMs?: number;
  /**
   * How long the cluster keeps this client's session without a connection, in milliseconds: 1 s to 24 h, default 60 s. Then
   * pending futures that are tied to the client are rejected with PRODUCER_LOST.
   */
  readonly sessionGraceMs?: number;
  /** How long a server may take from the first packet to its welcome, in milliseconds. Default 10 s. */
  readonly connectTimeoutMs?: number;
  /**
   * The longest pause between two connection attempts, in milliseconds. The default of 10 s suits thousands of clients; a few
   * interactive ones can use less. While servers refuse connections as too busy, a pause can be three times as long.
   */
  readonly reconnectPauseMs?: number;
  /**
   * Close the client if all servers keep refusing it, even though it has been connected before. For programs that then make a new client.
   * Default false: it keeps trying, and `state.lastError` says why it is not connected.
   */
  readonly closeWhenRefused?: boolean;
  /**
   * A JWT, for clients without a certificate, or for claims that their certificate does not have. A function is called for
   * each connection, and again before the token expires. With a fixed text, the client ends for good when it expires.
   */
  readonly token?: TokenSource;
  readonly logger?: ClientLogger;
  /** A session that outlives this process. Absent: the client makes one of its own, and closes it at the end. */
  readonly session?: LastingSession;
  /**
   * If the program keeps data that an earlier client has read, pass that client's `seen`. If the cluster has been
   * restored to an older state since then, this client counts that in `rewinds`, so the program can discard the data.
   */
  readonly seen?: SeenStore | undefined;
  /** Called at every change of `state`. */
  readonly onStateChange?: (state: ClientState) => void;
}

/** The state of the client's connection. Only `closed` is final. */
export type ClientState =
  | { readonly kind: 'connecting'; readonly endpoint: string }
  | {
      readonly kind: 'connected';
      readonly endpoint: string;
      readonly server: Welcome;
      /** How often the store has gone back, as in a restore. When it grows, drop what you remember of the store. Absent: never. */
      readonly rewinds?: number;
    }
  /** No server could be reached. The next try is at `retryAtMs`, in milliseconds since 1970. */
  | { readonly kind: 'waiting'; readonly retryAtMs: number; readonly lastError: FuturestoreError }
  | { readonly kind: 'closed'; readonly error: FuturestoreError };

export interface GetOptions extends RequestOptions {
  /** The connected server answers alone, possibly with an old state. Default false: the latest state. */
  readonly stale?: boolean;
  /** Sealed values stay as they are stored. Default false: they are opened if they are for this client. */
  readonly asStored?: boolean;
}

export interface SnapshotOptions extends RequestOptions {
  /** A server without a leader sends its own state, which may lack acknowledged writes. Default false: it refuses. */
  readonly stale?: boolean;
}

export interface ListOptions extends GetOptions {
  /** Continue after this key: pass the last page's `next`. */
  readonly after?: string;
  /** How many futures a page may have: 1 to 1000, default 100. A page also ends at 256 KiB. */
  readonly limit?: number;
  /** Include the values, except those of sensitive futures. Default false. */
  readonly values?: boolean;
}

export interface ListPage {
  readonly futures: readonly Future[];
  /** Pass it as `after` to get the next page. Undefined: this was the last page. */
  readonly next: string | undefined;
  readonly revision: number;
}

export interface WaitsOptions extends RequestOptions {
  /** Continue after this cursor: pass the last page's `next`. */
  readonly after?: string;
  /** How many awaits a page may have: 1 to 1000, default 100. A page also ends at 256 KiB. */
  readonly limit?: number;
}

export interface SubscribeOptions {
  /** First the present state (default), only new changes, or the changes after a position. */
  readonly from?: 'present' | 'new' | Position | undefined;
  /** Ends the subscription; the iterator throws CANCELLED. */
  readonly signal?: AbortSignal;
  /** Reports `caught_up` each time that the events so far add up to the exact state of one revision, and only then. */
  readonly markStates?: boolean;
}

export interface MirrorOptions extends Pick<SubscribeOptions, 'signal'> {
  /** False: an outage drops no value, because the mirror then gives producers time to renew theirs. Default: true. */
  readonly localExpiry?: boolean;
}

export interface NewMember {
  /** The CN of its certificate. */
  readonly name: string;
  /** Its address for the other servers: 'host:port'. */
  readonly peersAddress: string;
  /** Its address for agents: 'wss://host:port'. */
  readonly agentsUrl: string;
  /** The id of the member that it replaces. */
  readonly replaces?: number;
}

export interface TransferOptions extends RequestOptions {
  /** The id of the new leader. Absent: the most up-to-date server. */
  readonly to?: number;
}

export interface DrainServerOptions extends RequestOptions {
  /** The time over which the agents leave, in milliseconds: at most an hour. Absent: the server chooses. */
  readonly graceMs?: number;
  /** End the drain: the server takes agents again. */
  readonly end?: boolean;
}

export interface RebalanceOptions extends RequestOptions {
  /** The time over which the agents move, in milliseconds: at most an hour. Absent: the server chooses. */
  readonly graceMs?: number;
}

export interface ApplyPoliciesOptions extends RequestOptions {
  /** Apply only if the present policies have this revision; 0: if none have been applied yet. */
  readonly ifRevision?: number;
  /** Apply even if this client could then no longer change policies. */
  readonly force?: boolean;
}

export interface RevokeOptions extends RequestOptions {
  /** Forget the revocation at this time, in milliseconds since 1970, because the credential has expired by then. */
  readonly untilMs?: number;
}

export interface AccessChange {
  /** The revision of this change; or, if nothing changed, of the last change. */
  readonly revision: number;
  /** Nothing had to be changed. */
  readonly unchanged: boolean;
}

export interface CloseOptions {
  /** How long to wait for the answers to requests in flight, in milliseconds. Default 2 s. */
  readonly graceMs?: number;
}

/** Throws INVALID_ARGUMENT if the client cannot work with these options. */
export function checkOptions(options: ClientOptions, identity: ClientIdentity): void {
  const { endpoints, sessionGraceMs, connectTimeoutMs, reconnectPauseMs, timeoutMs } = options;
  if (!Array.isArray(endpoints) || endpoints.length === 0) {
    throw new FuturestoreError(
      'INVALID_ARGUMENT',
      'endpoints must name at least one server, as wss://host:port',
    );
  }
  const problem = helloProblem(identity);
  if (problem !== undefined) throw errorOf(problem);
  if (options.token !== undefined && typeof options.token !== 'function') {
    const unfit = tokenProblem(options.token);
    if (unfit !== undefined) throw new FuturestoreError('INVALID_ARGUMENT', unfit);
  }
  checkMilliseconds('sessionGraceMs', sessionGraceMs, limits.sessionGraceMsMin, limits.sessionGraceMsMax);
  checkMilliseconds('connectTimeoutMs', connectTimeoutMs, 1, limits.durationMsMax);
  checkMilliseconds('reconnectPauseMs', reconnectPauseMs, reconnectBackoff.baseMs, limits.durationMsMax);
  checkMilliseconds('timeoutMs', timeoutMs, 1, limits.durationMsMax);
}

function checkMilliseconds(name: string, value: number | undefined, min: number, max: number): void {
  if (value === undefined || (Number.isSafeInteger(value) && value >= min && value <= max)) return;
  const text = `${name} is ${String(value)}: it must be a whole number of milliseconds, ${String(min)}..${String(max)}`;
  throw new FuturestoreError('INVALID_ARGUMENT', text);
}

export function startOf(from: SubscribeOptions['from']): SubscriptionStart {
  if (from === undefined || from === 'present') return { kind: 'present_state' };
  if (from === 'new') return { kind: 'only_new' };
  const { clusterId, epoch, revision } = from;
  return { kind: 'after', position: { clusterId, epoch, revision } };
}
