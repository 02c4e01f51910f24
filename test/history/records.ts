/**
 * A history: the requests of programs, their responses, and the times of faults. All times are by one clock that never jumps,
 * virtual or real. The records may be in any order.
 */

/** A requested write of one key. Options that were not given are absent. */
export interface HistoryWrite {
  readonly kind: 'declare' | 'resolve' | 'reject' | 'delete' | 'touch';
  readonly key: string;
  /** declare: open the next generation, even of a settled one. */
  readonly renew?: boolean;
  /** declare: how long the future may stay pending. */
  readonly deadlineMs?: number;
  /** declare: the future is rejected if its producer's session ends. */
  readonly tied?: boolean;
  /** resolve: the value as text. */
  readonly value?: string;
  /** reject: the code of the rejection. */
  readonly code?: string;
  /** resolve, reject, touch: how long the outcome stays fresh. */
  readonly ttlMs?: number;
  /** resolve, reject: may replace an outcome that is still fresh. */
  readonly supersede?: boolean;
  readonly ifRevision?: number;
  readonly ifGeneration?: number;
  readonly ifAbsent?: boolean;
}

/** The answer to a write, for one key. */
export interface HistoryWritten {
  readonly generation: number;
  readonly state: 'pending' | 'resolved' | 'rejected' | 'expired';
  /** The revision of the key. */
  readonly revision: number;
  readonly unchanged: boolean;
}

/** What a read, an await or a push showed of one key. `absent`: the key does not exist. */
export type HistorySeen =
  | { readonly state: 'absent' }
  | {
      readonly state: 'pending' | 'resolved' | 'rejected' | 'expired';
      readonly generation: number;
      readonly revision: number;
      /** Resolved: the value as text. */
      readonly value?: string;
      /** Rejected: the code. */
      readonly code?: string;
      /** The cluster time at which the outcome expires. */
      readonly expiresAtMs?: number;
      readonly deadlineAtMs?: number;
      /** The cluster time of its last change. */
      readonly changedAtMs?: number;
    };

/** The answer was an error with a public code, and nothing happened. An error that leaves this open is recorded as `unknown`. */
export interface HistoryError {
  readonly error: string;
}

interface Asked {
  /** Requests with the same number are sent by one client. */
  readonly client: number;
  /** In virtual time, or in real time if the processes are real. */
  readonly callMs: number;
  /** Absent if there was no answer until the end of the run. */
  readonly returnMs?: number | undefined;
  /** The relay that was asked. Absent: the program used the library. */
  readonly relay?: string;
  /** A server may have refused it temporarily, so that the client sent it again after later requests. */
  readonly mayBeDeferred?: boolean;
}

/** One write, one linearizable read, or a batch of writes that happen together or not at all. */
export type HistoryOperation = Asked &
  (
    | {
        readonly kind: HistoryWrite['kind'];
        readonly key: string;
        readonly input: HistoryWrite;
        /** `unknown`: the write may have happened at any time since the call, or never. */
        readonly output: HistoryWritten | HistoryError | 'unknown';
        /** When the relay answered that it had only queued the write. `output` is then what it reported later. */
        readonly queuedMs?: number;
      }
    | {
        readonly kind: 'get';
        readonly key: string;
        readonly output: HistorySeen | HistoryError | 'unknown';
      }
    | {
        readonly kind: 'batch';
        /** At least two writes, each of a different key. The results are in the same order. */
        readonly input: readonly HistoryWrite[];
        readonly output: readonly HistoryWritten[] | HistoryError | 'unknown';
      }
  );

export interface HistoryFuture {
  readonly key: string;
  readonly seen: HistorySeen;
}

/** A read that is no `get` of the current state. */
export interface HistoryRead extends Asked {
  readonly kind: 'read';
  /** `cached get`, `cached await`: a relay has marked its answer as coming from the cache. */
  readonly how: 'list' | 'stale get' | 'cached get' | 'cached await';
  readonly returnMs: number;
  readonly output: readonly HistoryFuture[];
  /** A listing's pattern. Absent: all keys. */
  readonly pattern?: string;
  /** A listing's page covers the keys after `after`, up to and including `next`. Absent: no bound. */
  readonly after?: string | undefined;
  readonly next?: string | undefined;
}

export interface HistoryAwait extends Asked {
  readonly kind: 'await';
  /** All keys that can be in the answer. */
  readonly keys: readonly string[];
  readonly atLeast: number;
  /** An await for many, which returns all keys that have values. */
  readonly isMany?: boolean;
  readonly leastGeneration?: number;
  /** `open`: the program is still waiting. */
  readonly output: readonly HistoryFuture[] | HistoryError | 'open';
}

interface HistoryPosition {
  readonly clusterId: string;
  readonly revision: number;
}

export type HistoryEvent = { readonly atMs: number } & (
  | { readonly kind: 'future'; readonly key: string; readonly revision: number; readonly seen: HistorySeen }
  | { readonly kind: 'deleted'; readonly key: string; readonly revision: number }
  | { readonly kind: 'reset' | 'caught_up'; readonly position: HistoryPosition }
);

/** A subscription or a mirror. */
interface Reader {
  readonly client: number;
  readonly patterns: readonly string[];
  readonly callMs: number;
  /** What a narrow link adds to the time that a message is under way. */
  readonly linkMs?: number;
  /** When the program stopped reading. */
  readonly endMs?: number;
}

export interface HistorySubscription extends Reader {
  readonly kind: 'subscription';
  /** Where it resumes. Absent: it starts with the current state. */
  readonly from?: HistoryPosition;
  /** The cluster of the events before the first reset. */
  readonly clusterId?: string;
  readonly events: readonly HistoryEvent[];
  /** The position that it gave for resuming, when the program stopped reading. */
  readonly endPosition?: HistoryPosition | undefined;
}

export interface HistoryMirrorState {
  readonly atMs: number;
  readonly position: HistoryPosition;
  /** The differences from the previous state. A value that was dropped is `absent`. */
  readonly changes: readonly HistoryFuture[];
}

export interface HistoryMirror extends Reader {
  readonly kind: 'mirror';
  readonly states: readonly HistoryMirrorState[];
}

/** A claim that was reported as won. Only its holder deletes a claimed key. */
export interface HistoryClaim extends Asked {
  readonly kind: 'claim';
  readonly key: string;
  readonly name: string;
  readonly ttlMs: number | undefined;
  readonly returnMs: number;
  readonly generation?: number | undefined;
  readonly validForMs?: number | undefined;
  /** Only if it is by the history's clock. Unlike `validForMs`, it stays exact if the program is slow to take the answer. */
  readonly validUntilMs?: number | undefined;
}

/** A holder stops relying on its claim, and asks to delete the key. */
export interface HistoryRelease {
  readonly kind: 'release';
  readonly key: string;
  readonly name: string;
  readonly callMs: number;
}

/** A program that has declared a tied future, which nobody settles. Reads of the key show whether it was reported as lost. */
export interface HistoryProducer {
  readonly kind: 'producer';
  readonly key: string;
  readonly graceMs: number;
  /** The longest time for which it may have been unable to reach a cluster that could have taken it back. */
  readonly awayMs: number;
  /** When its process ended. Absent: it lives, and keeps trying to connect. */
  readonly diedMs?: number;
  /** What silent connections, or slow disks and links, may add to the time until it is reported. */
  readonly slownessMs?: number;
}

export interface HistoryFault {
  readonly kind: 'fault';
  readonly name: string;
  readonly beginMs: number;
  readonly endMs: number;
  /** Whether it may keep a relay from every working server. A rolling restart does not, and nor does a restart of the relay. */
  readonly isOutage: boolean;
}

/** The cluster is lost, and replaced by a new one with the state of its snapshot. */
export interface HistoryRestore {
  readonly kind: 'restore';
  /** When the snapshot was requested, and the revision that it reported. */
  readonly saveMs: number;
  readonly revision: number;
  /** No old server runs after this. */
  readonly lostMs: number;
  /** No new server runs before this. */
  readonly startMs: number;
  /** The new cluster has answered. */
  readonly endMs: number;
  readonly clusterId: string;
}

/** The end of a run. All faults were over at `sinceMs`, and readers then had time to receive what was known by then. */
export interface HistoryRest {
  readonly kind: 'rest';
  readonly sinceMs: number;
}

export type HistoryRecord =
  | HistoryOperation
  | HistoryRead
  | HistoryAwait
  | HistorySubscription
  | HistoryMirror
  | HistoryClaim
  | HistoryRelease
  | HistoryProducer
  | HistoryFault
  | HistoryRestore
  | HistoryRest;

export type History = readonly HistoryRecord[];

const operationKinds: ReadonlySet<HistoryRecord['kind']> = new Set<HistoryOperation['kind']>([
  'declare',
  'resolve',
  'reject',
  'delete',
  'touch',
  'batch',
  'get',
]);

export const isOperation = (record: HistoryRecord): record is HistoryOperation =>
  operationKinds.has(record.kind);

export const recordsOf = <Kind extends HistoryRecord['kind']>(
  history: History,
  kind: Kind,
): Extract<HistoryRecord, { kind: Kind }>[] =>
  history.filter((record): record is Extract<HistoryRecord, { kind: Kind }> => record.kind === kind);
