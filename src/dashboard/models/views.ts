/**
 * The data that the dashboard's server sends to the page. The page subscribes to a topic, such as one node, and receives its view.
 * Rows have an `id` that identifies them while their list changes. A `tone` selects a status icon and colour.
 */
import type { SchedulesView, TurnsView } from './site-views.ts';
import type { Action, RecentEvent, Rows, StatusTone } from './parts.ts';
import type { IncidentsView, IncidentView, NowView } from './incident-views.ts';
import type { Waiter, WaitsView, WaitView } from './wait-views.ts';
import type { NetGameView } from './net-game.ts';
import type { PlanNetView } from './plan-net.ts';
import type { FlowView, KeysView, ShownValue } from './key-views.ts';
import type { ApprovalsView, OutputView, PlanRunsView, PlanRunView, OutputExpansion } from './run-views.ts';
import type { NodeReruns, RerunsView } from './rerun-views.ts';
import type { ViewerView } from './viewer.ts';

export const noPuppetRun = 'no Puppet run';

export interface NodeRow {
  readonly id: string;
  readonly node: string;
  readonly tone: StatusTone;
  /** 'offline', 'stuck', 'keeps its turn', 'applying', 'waiting', the last outcome of Puppet, or else `noPuppetRun`. */
  readonly status: string;
  readonly detail: string;
  /** Absent if it has never run. */
  readonly sinceMs?: number;
  /** A one-line summary of its connection, its Puppet facts and its turns. */
  readonly about: string;
  readonly lastOrder?: LastOrder;
}

export interface LastOrder {
  readonly plan: string;
  readonly run: string;
  readonly step: string;
  /** The run's title. */
  readonly title: string;
  readonly tone: StatusTone;
  readonly status: string;
  readonly sinceMs: number;
}

interface NodesView {
  readonly kind: 'nodes';
  /** Nodes with problems first. */
  readonly nodes: Rows<NodeRow>;
  /** The number of nodes by status. */
  readonly counts: Readonly<Record<string, { readonly tone: StatusTone; readonly count: number }>>;
  /** The error in an invalid filter. */
  readonly problem?: string;
}

/** A Puppet run. */
export interface PuppetRunRow {
  readonly id: string;
  readonly run: string;
  readonly tone: StatusTone;
  readonly status: string;
  readonly detail: string;
  readonly sinceMs: number;
  /** The run is in progress. */
  readonly isGoingOn: boolean;
}

export interface NodeWait {
  readonly id: string;
  /** Where in its manifest the node waits. */
  readonly place?: string;
  readonly keys: readonly string[];
  readonly pattern?: string;
  readonly sinceMs: number;
  /** A sentence that explains why there is no value. */
  readonly story: string;
  readonly advice: string;
  /** Nothing is working on the awaited value. */
  readonly isStalled: boolean;
}

export interface UnpublishedKey {
  readonly id: string;
  readonly key: string;
  /** Where in its manifest the node publishes the key. */
  readonly place?: string;
  /** How many wait for it. */
  readonly waiters: number;
  readonly sinceMs: number;
}

/** A value that was replaced after the node used it. `used` and `present` are generations. */
export interface OutdatedValue {
  readonly id: string;
  readonly key: string;
  readonly used: number;
  readonly present: number;
}

export interface NodeOrder {
  readonly id: string;
  readonly plan: string;
  readonly run: string;
  readonly step: string;
  readonly tone: StatusTone;
  readonly status: string;
  readonly detail: string;
  readonly work: string;
  readonly sinceMs: number;
  readonly output?: OutputExpansion;
}

export interface NodeView {
  readonly kind: 'node';
  readonly node: string;
  readonly isKnown: boolean;
  readonly tone: StatusTone;
  readonly status: string;
  /** When the node went offline. */
  readonly awaySinceMs?: number;
  /** Its last activity, if its connection state is unknown. */
  readonly lastSeenMs?: number;
  /** Facts about its relay, as name and text. */
  readonly facts: readonly { readonly name: string; readonly text: string }[];
  readonly waits: readonly NodeWait[];
  /** The keys that it has declared but not yet settled. */
  readonly owes: readonly UnpublishedKey[];
  /** The newest first. */
  readonly orders: readonly NodeOrder[];
  readonly runs: readonly PuppetRunRow[];
  /** Restarts that were due and have not been made: 'Service[nginx]'. */
  readonly restartsOwed: readonly string[];
  readonly outdated: readonly OutdatedValue[];
  /** Absent while reruns are off. */
  readonly reruns?: NodeReruns;
  readonly actions: readonly Action[];
}

/** A node whose last Puppet run used the value. `isOld`: the value has been replaced since. */
export interface FutureUse {
  readonly id: string;
  readonly node: string;
  readonly run: string;
  /** Absent for an input of the catalog. `how` then says how the compiler read it. */
  readonly generation?: number;
  readonly how?: string;
  readonly isOld: boolean;
}

export interface FutureView {
  readonly kind: 'future';
  readonly key: string;
  /** 'absent': not declared. 'hidden': the viewer may not see it. */
  readonly state: 'pending' | 'resolved' | 'rejected' | 'expired' | 'absent' | 'hidden';
  readonly tone: StatusTone;
  readonly generation: number;
  readonly producer?: string;
  readonly changedAtMs?: number;
  readonly expiresAtMs?: number;
  readonly deadlineAtMs?: number;
  readonly contentType?: string;
  readonly value?: ShownValue;
  /** Why it has no value. */
  readonly story?: string;
  readonly waiters: Rows<Waiter>;
  readonly uses: readonly FutureUse[];
  readonly actions: readonly Action[];
}

export interface ServerRow {
  readonly id: number;
  readonly name: string;
  readonly tone: StatusTone;
  readonly role: string;
  readonly agents: number;
  /** Log entries behind the leader. */
  readonly lag: number;
  readonly keys: number;
  readonly version: string;
  readonly heardMsAgo?: number;
  readonly warnings: readonly string[];
  readonly actions: readonly Action[];
}

interface ClusterView {
  readonly kind: 'cluster';
  /** Empty if the cluster has no name. */
  readonly name: string;
  readonly clusterId: string;
  readonly actions: readonly Action[];
  readonly servers: readonly ServerRow[];
  /** Changes of leader, the newest first. */
  readonly leaders: readonly RecentEvent[];
  /** What changed in the last hour, the newest first. */
  readonly changes: readonly RecentEvent[];
  /** Warnings about data that could not be read. */
  readonly unseen: readonly string[];
}

export type View =
  | ViewerView
  | ApprovalsView
  | KeysView
  | FlowView
  | RerunsView
  | NowView
  | IncidentsView
  | IncidentView
  | WaitsView
  | WaitView
  | NodesView
  | NodeView
  | FutureView
  | ClusterView
  | SchedulesView
  | TurnsView
  | PlanRunsView
  | PlanRunView
  | OutputView
  | PlanNetView
  | NetGameView;

export type ViewOf<Kind extends View['kind']> = Extract<View, { readonly kind: Kind }>;
