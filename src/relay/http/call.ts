/** What every route handler gets: the relay's services, and one call from a program (a local client of the API). */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { limits } from '../../protocol/index.ts';
import type { CacheCorrections } from '../cache-corrections.ts';
import type { ClusterClock } from '../clock.ts';
import type { Follower } from '../follower.ts';
import type { Host } from '../host.ts';
import type { Leases } from '../leases.ts';
import type { RelayMetrics } from '../metrics.ts';
import type { Reads } from '../reads.ts';
import type { Turns } from '../turns/turns.ts';
import type { Uplink } from '../uplink.ts';
import type { WriteQueue } from '../write-queue.ts';
import type { BodyReader } from './incoming.ts';
import { numberParameter } from './incoming.ts';
import type { LocalStreams } from './stream-routes.ts';
import type { FormatFuture } from './watch.ts';

/** For requests without a limit of their own: long enough for an election and a reconnect. */
export const defaultTimeoutMs = 30_000;

/** Counts what is in use, up to a limit. */
interface Quota {
  readonly max: number;
  inUse: number;
}

/** The parts of the relay that route handlers use. */
export interface RelayServices {
  /** The machine's clock, timers and processes. */
  readonly host: Host;
  /** The connection to the servers. */
  readonly uplink: Uplink;
  readonly clock: ClusterClock;
  readonly reads: Reads;
  /** Must be shown every response that bypasses `reads`. */
  readonly corrections: CacheCorrections;
  /** Keeps chosen keys current in the cache. */
  readonly follower: Follower;
  readonly queue: WriteQueue;
  readonly bodies: BodyReader;
  readonly metrics: RelayMetrics;
  /** Converts a future to JSON. */
  readonly formatFuture: FormatFuture;
  readonly watches: Quota;
  readonly streams: LocalStreams;
  readonly leases: Leases;
  readonly leasesMax: number;
  readonly turns: Turns;
  readonly status: () => Promise<Record<string, unknown>>;
}

export interface Call {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The value of the path parameter, such as `{key}`. */
  readonly rest: string;
  readonly query: URLSearchParams;
  /** Aborted when the program hangs up. */
  readonly signal: AbortSignal;
}

/** The options for a client request that is made on behalf of this call. */
export const callOptions = (
  call: Call,
  timeoutMs: number | undefined,
): { readonly signal: AbortSignal; readonly timeoutMs?: number } =>
  timeoutMs === undefined
    ? { signal: call.signal }
    : { signal: call.signal, timeoutMs: Math.max(1, timeoutMs) };

export const timeoutOf = (query: URLSearchParams): number =>
  numberParameter(query, 'timeout_ms', limits.durationMsMax) ?? defaultTimeoutMs;
