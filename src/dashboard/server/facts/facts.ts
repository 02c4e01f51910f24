/**
 * The dashboard's knowledge of the cluster, as plain data. The views are computed from this alone.
 *
 * A fact here is a piece of that data, not a Puppet fact.
 */
import type { ClusterStatus, Future, OpenAwait, SilentServer } from '../../../client/index.ts';
import type { NodeRun, StoredRecord, TurnQueues } from '../../../orchestration/waits/index.ts';
import type { KnownSchedule } from '../../../orchestration/schedules/index.ts';
import type { RerunReport } from '../../../orchestration/operations/index.ts';
import type { MissedChange } from '../history/missed-reruns.ts';
import type { PublicationFact } from './followed-publications.ts';
import type { HistoryFacts } from '../history/recorder.ts';
import type { SelectorData } from '../../../orchestration/plans/language/index.ts';
import type { NodeRecord } from '../../../orchestration/plans/model/index.ts';
import type { RunRecords } from '../../../orchestration/plans/engine/index.ts';

/** A waiting record: a client's list of what it waits for, and of the keys that it will publish afterwards. */
export interface WaitingRecordFact {
  readonly stored: StoredRecord;
  readonly writtenAtMs: number;
}

/** A Puppet run. */
export interface PuppetRunFact {
  /** The run's future, without its value. */
  readonly future: Future;
  readonly run: NodeRun;
}

/** A leader, and when the dashboard first saw it lead. */
export interface LeaderFact {
  readonly name: string;
  readonly term: number;
  readonly sinceMs: number;
}

export interface WaitFacts {
  readonly awaits: readonly OpenAwait[];
  /** The servers whose waits could not be listed. */
  readonly silent: readonly SilentServer[];
  /** Waiting records by key. */
  readonly records: ReadonlyMap<string, WaitingRecordFact>;
  /** Awaited keys. Undefined: there is no such key. A key that the viewer may not see is not in the map. */
  readonly states: ReadonlyMap<string, Future | undefined>;
  /** For each undeclared key, an existing key with a similar name, or '' if none was found. */
  readonly similarKeys: ReadonlyMap<string, string>;
  /** The futures that match an awaited pattern, or belong to an awaited turn. */
  readonly futuresByPattern: ReadonlyMap<string, readonly Future[]>;
}

export interface NodeRecordFact extends NodeRecord {
  readonly writtenAtMs: number;
  readonly producer?: string;
}

export interface NodeFacts {
  /** By node, and then by the run's id. */
  readonly runs: ReadonlyMap<string, ReadonlyMap<string, PuppetRunFact>>;
  readonly nodeRecords: ReadonlyMap<string, NodeRecordFact>;
  /** By node: the future that shows whether its relay is connected. */
  readonly connections: ReadonlyMap<string, Future>;
  /** By node: when the servers last counted its time offline. */
  readonly countedAtMs?: ReadonlyMap<string, number>;
}

export interface PlanRunFact {
  readonly records: RunRecords;
  /** Incremented on each change, to invalidate cached views of the run. */
  readonly changes: number;
}

export interface PlanFacts {
  /** By the run's id. */
  readonly runs: ReadonlyMap<string, PlanRunFact>;
  /** `queues` has each turn's queue of holders and waiters. `changeCount` is incremented on each change. */
  readonly turns: { readonly queues: TurnQueues; readonly changeCount: number };
}

export interface RerunFacts {
  readonly isLoaded: boolean;
  /** Absent if the viewer may not read it. */
  readonly report?: RerunReport;
  /** Why the report is missing or old. */
  readonly problem?: string;
  /** Only in report mode. */
  readonly missed: readonly MissedChange[];
}

/** `waits`, `nodes`, `plans` and `reruns` are replaced by new objects on each change, so views can cache by identity. */
export interface Facts {
  /** Cluster time. */
  readonly nowMs: number;
  readonly waits: WaitFacts;
  readonly nodes: NodeFacts;
  readonly plans: PlanFacts;
  readonly reruns: RerunFacts;
  readonly schedules: { readonly known: readonly KnownSchedule[] };
  readonly publications: { readonly of: (plan: string) => PublicationFact };
  /** Groups and classes, for selectors. */
  readonly selectorFacts: SelectorData;
  readonly status: ClusterStatus | undefined;
  /** The leaders since the dashboard started, newest first. */
  readonly leaders: readonly LeaderFact[];
  /** When each current server problem started, keyed by 'server 2' or 'the cluster'. */
  readonly troubleSince: ReadonlyMap<string, number>;
  /** The stored incident history. Replaced by a new object on each change. */
  readonly history: HistoryFacts;
  readonly clusterId: string;
  /** Empty if the cluster has no name. */
  readonly clusterName: string;
  /** Warnings about data that could not be read. */
  readonly missingDataWarnings: readonly string[];
}
