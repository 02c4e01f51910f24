/** The views of the key browser. */
import type { NameSample, Rows, StatusTone } from './parts.ts';

export type ShownValue =
  | { readonly kind: 'text'; readonly text: string; readonly isWhole: boolean }
  | { readonly kind: 'bytes'; readonly size: number }
  /** Its producer marked it as sensitive, so it never reaches the page. */
  | { readonly kind: 'sensitive' };

export interface KeyRow {
  /** The key. */
  readonly id: string;
  readonly state: 'pending' | 'resolved' | 'rejected' | 'expired';
  readonly tone: StatusTone;
  readonly isSensitive: boolean;
  /** The start of the value. Absent if the listing did not include it. */
  readonly value?: ShownValue;
  readonly producer: string;
  readonly changedAtMs: number;
  /** The nodes whose last Puppet run used the value. */
  readonly users: NameSample;
  /** The number of `users` that have an earlier generation of the value. */
  readonly outdated: number;
  /** The clients that await the key. A `NameSample` is a count with the first few names. */
  readonly waiters: NameSample;
}

export interface KeysView {
  readonly kind: 'keys';
  readonly keys: readonly KeyRow[];
  /** Where the next page starts. Absent on the last one. */
  readonly next?: string;
  /** How many keys a search has compared so far. Absent unless one is in progress. */
  readonly searchedCount?: number;
  /** Every key was checked against the filter, so there are no other matches. */
  readonly isComplete: boolean;
  /** Why the filter may match nothing. */
  readonly note?: string;
  /** Warnings about data that could not be read. */
  readonly unseen: readonly string[];
}

/** Nodes whose names differ only in their numbers. */
export interface NodeGroup {
  /** Such as 'web*'. */
  readonly id: string;
  /** The only member's name, or else the id. */
  readonly name: string;
  readonly count: number;
}

/** A flow of data: one kind of value that a group of nodes publishes, and the nodes that use it or wait for it. */
export interface Flow {
  readonly id: string;
  /** The value's name: its key without `nodes/NODE/`. */
  readonly value: string;
  /** The only key, or a pattern that matches all. Absent for exported resources and PuppetDB queries. */
  readonly keys?: string;
  /** The producers. A key outside `nodes/` has its first segment here instead, with a count of 0. */
  readonly from: NodeGroup;
  /** The main groups of consumers. `others` counts the nodes in the rest. */
  readonly to: readonly (NodeGroup & { readonly tone: StatusTone })[];
  readonly others: number;
  readonly tone: StatusTone;
  readonly status: 'delivered' | 'outdated' | 'awaited' | 'stuck';
}

export interface FlowView {
  readonly kind: 'flow';
  /** Stuck and awaited values first, then those with the most consumers. */
  readonly flows: Rows<Flow>;
  /** The first few, for the diagram. */
  readonly drawn: readonly Flow[];
  /** Warnings about data that could not be read. */
  readonly unseen: readonly string[];
}
