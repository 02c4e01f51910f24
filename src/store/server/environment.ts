/** What a server needs from outside besides disk and network. Tests and the simulation pass their own. */
import { randomBytes } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import type { Entry, SnapshotPoint } from '../raft/index.ts';
import type { Applied, LogEntry } from '../state/index.ts';

export interface Timer {
  readonly cancel: () => void;
}

export interface Environment {
  /** Milliseconds since 1970. It may jump. */
  wallMs(): number;
  /** Milliseconds since an arbitrary start. It never goes backwards. */
  monotonicMs(): number;
  /** Uniform in [0, 1). */
  random(): number;
  /** Random bytes that are good enough for secrets. */
  randomBytes(count: number): Uint8Array;
  /** Runs the callback after all input that has already arrived. */
  defer(callback: () => void): void;
  setTimer(delayMs: number, callback: () => void): Timer;
}

export const nodeEnvironment: Environment = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  random: () => Math.random(),
  randomBytes: (count) => randomBytes(count),
  defer: (callback) => {
    setImmediate(callback);
  },
  setTimer: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};

/** The server's log. Loggers of pino have this form. */
export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Called with what the server measures. Everything else is in its status. */
export interface ServerMetrics {
  /** A write was synced to disk. */
  diskSynced(seconds: number): void;
  /** A tick ran, this much later than it was due. */
  ticked(lateSeconds: number): void;
  /** Committed entries were applied. */
  applied(seconds: number, entries: number): void;
  /** Raft has dropped this many proposed commands. */
  proposalsFailed(count: number): void;
  /** This many futures have expired. */
  expired(count: number): void;
  leaderChanged(): void;
  snapshotSent(ok: boolean): void;
  snapshotReceived(ok: boolean): void;
  requests(kind: string, count: number): void;
}

export const noMetrics: ServerMetrics = {
  diskSynced() {},
  ticked() {},
  applied() {},
  proposalsFailed() {},
  expired() {},
  leaderChanged() {},
  snapshotSent() {},
  snapshotReceived() {},
  requests() {},
};

/** Watches the state, for tests and the simulation. It must not call the server. */
export interface ServerObserver {
  /** `log` and `outcome` are undefined for entries without commands. */
  applied(entry: Entry, log: LogEntry | undefined, outcome: Applied | undefined): void;
  /** A snapshot has replaced the state. */
  restored(point: SnapshotPoint): void;
}
