/** What the history returns. All times are cluster time, and all strings can contain arbitrary user input. */
import type { historyStatuses } from '../../dashboard/index.ts';

export type HistoryStatus = (typeof historyStatuses)[number];

/** An event of a run between its start and its end. */
export interface HistoryAction {
  /** asked, answered, approved, refused, cancelled or altered. Newer servers may record others. */
  readonly kind: string;
  readonly atMs: number;
  /** 'realm:name'. */
  readonly by: string;
  readonly step?: string;
  /** Only the orders of these nodes were cancelled. */
  readonly nodes?: readonly string[];
}

/** Bolt starts a separate run for each operation on a node. This summarises those of one Bolt process that match a search. */
interface HistoryGroup {
  /** A search for this `boltProcess` lists them. */
  readonly boltProcess: string;
  readonly title: string;
  /** That of an operation that has failed, or else of one that is running. */
  readonly status: HistoryStatus;
  readonly nodeCount: number;
}

/** Each rerun is a run on one node. This summarises those of one change that match a search. */
interface RerunGroup extends Omit<HistoryGroup, 'boltProcess'> {
  /** A search for this `change` lists them. */
  readonly change: string;
}

export interface HistoryEntry {
  /** The same on every console. */
  readonly id: string;
  readonly plan: string;
  readonly run?: string;
  /** The plan's name, or what an ad hoc run does. */
  readonly title: string;
  readonly status: HistoryStatus;
  readonly startedAtMs: number;
  /** 'realm:name'. Absent if the start was missed. */
  readonly startedBy?: string;
  /** Who triggered the CI job that started the run, such as 'github:octocat'. */
  readonly triggeredBy?: string;
  readonly endedAtMs?: number;
  readonly cause?: string;
  readonly noop?: boolean;
  /** The run that this one resumes. */
  readonly resumes?: string;
  /** The version of the published plan. */
  readonly version?: number;
  readonly commit?: string;
  readonly nodeCount?: number;
  readonly failedCount?: number;
  /** The outcome on the node that the query names. */
  readonly nodeStatus?: string;
  /** In a grouped search: this entry is the newest of these operations, and the others are not listed. */
  readonly group?: HistoryGroup;
  readonly reruns?: RerunGroup;
  /** Of a published plan: what the requester has sent and, since 0.6, the fixed values and defaults. */
  readonly parameters?: Readonly<Record<string, string>>;
  readonly actions: readonly HistoryAction[];
  /** The console could not read the run's nodes or their outcomes. */
  readonly isPartial: boolean;
}

interface HistoryNode {
  readonly node: string;
  /** An order's outcome, or `done_earlier` in a resumed run, or `unknown` if a release before 0.6 has dropped it. Absent until the run has finished. */
  readonly status?: string;
  readonly cause?: string;
}

interface HistoryStep {
  readonly name: string;
  /** For a step inside a loop. */
  readonly iteration?: { readonly loop: string; readonly node: string };
  readonly work: string;
  readonly status?: string;
  readonly cause?: string;
  readonly nodes: readonly HistoryNode[];
}

export interface HistoryDetails extends HistoryEntry {
  /** Each node with its worst outcome. */
  readonly nodes: readonly HistoryNode[];
  readonly steps: readonly HistoryStep[];
}

/** A time for which the history may be incomplete. It has no counts, because these would include hidden runs. */
export interface HistoryGap {
  readonly reason:
    'before_first_start' | 'runs_missing' | 'details_missing' | 'restored' | 'retention' | 'damaged';
  readonly fromMs?: number;
  readonly untilMs: number;
  /** A sentence for people. */
  readonly text: string;
}
