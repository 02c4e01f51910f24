/** The views of automatic reruns. An input is a key, pattern, collection of exported resources or query that a node's catalog depends on. */
import type { Action, NameSample, Rows, StatusTone } from './parts.ts';

export interface RerunRow {
  /** The node. */
  readonly id: string;
  readonly tone: StatusTone;
  readonly status: string;
  /** Why it waits or is held. */
  readonly detail: string;
  /** What has changed. */
  readonly reason: string;
  /** The id of the rerun in progress. */
  readonly run?: string;
  readonly outdatedSinceMs?: number;
  readonly actions: readonly Action[];
}

/** A change, and the nodes that lack it. */
export interface ChangeRow {
  readonly id: string;
  readonly reason: string;
  readonly nodes: NameSample;
  readonly sinceMs?: number;
}

/** A change that reached its nodes only with their regular Puppet runs, because the mode is report. */
export interface MissedChangeRow extends ChangeRow {
  readonly medianWaitMs: number;
  readonly longestWaitMs: number;
}

export interface RerunsView {
  readonly kind: 'reruns';
  /** Absent if the viewer may not read the status, or if it cannot be read. */
  readonly mode?: string;
  readonly pausedBy?: string;
  readonly counts: readonly { readonly status: string; readonly tone: StatusTone; readonly count: number }[];
  /** The oldest first. */
  readonly changes: readonly ChangeRow[];
  /** Only in report mode, and once a node has caught up. The newest change comes first. */
  readonly missed?: {
    readonly reruns: number;
    readonly medianWaitMs: number;
    readonly changes: readonly MissedChangeRow[];
  };
  /** Those that need a person first, and the current ones last. */
  readonly nodes: Rows<RerunRow>;
  readonly actions: readonly Action[];
  /** Warnings about data that could not be read. */
  readonly unseen: readonly string[];
}

export interface InputRow {
  readonly id: string;
  /** A `question` is a collection or a query. */
  readonly kind: string;
  readonly name: string;
  readonly tone: StatusTone;
  readonly status: string;
  /** The producers of an input of the node, or the consumers of one that it contributes to. */
  readonly nodes: NameSample;
}

export interface NodeReruns {
  /** Absent if the node has reported no inputs. */
  readonly status?: RerunRow;
  readonly inputs: readonly InputRow[];
  readonly contributions: readonly InputRow[];
  /** Some inputs have too many producers to name, so the node may contribute to more. */
  readonly mayContributeToMore: boolean;
}
