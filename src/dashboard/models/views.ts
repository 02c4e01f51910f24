/**
 * The data that the dashboard's server sends to the page. The page subscribes to a topic, such as one node, and receives its view.
 * Rows have an `id` that identifies them while their list changes. A `tone` selects a status icon and colour.
 */
import type { SchedulesView, TurnsView } from './site-views.ts';
import type { Action, RecentEvent, Link, NameSample, Rows, StatusTone } from './parts.ts';
import type { Topic } from './topics.ts';
import type { NetGameView } from './net-game.ts';
import type { PlanNetView } from './plan-net.ts';
import type { FlowView, KeysView, ShownValue } from './key-views.ts';
import type { ApprovalsView, OutputView, PlanRunsView, PlanRunView, OutputExpansion } from './run-views.ts';
import type { NodeReruns, RerunsView } from './rerun-views.ts';
import type { ViewerView } from './viewer.ts';

/** An incident in a few sentences. */
export interface IncidentSummary {
  /** Part of the incident's URL. The same cause always has the same id. */
  readonly id: string;
  /** What has happened, without a time: 'db9 is offline'. */
  readonly what: string;
  /** The word between `what` and the time: 'since 02:41' for a state, 'at 02:41' for an event. */
  readonly moment: 'since' | 'at';
  /** When the incident started. */
  readonly sinceMs?: number;
  /** The impact, in whole sentences. */
  readonly effect: string;
}

/** One root cause, with everything that it affects. */
export interface IncidentRow extends IncidentSummary {
  /** `caution`: no harm yet. */
  readonly weight: 'bad' | 'caution';
  /** When the waiters get an error. */
  readonly failsAtMs?: number;
  /** What to do, in a sentence. */
  readonly next: string;
  readonly actions: readonly Action[];
  /** The clients that it blocks. */
  readonly held: NameSample;
  /** A link for each symptom. */
  readonly details: readonly Link[];
  readonly notes: readonly IncidentNote[];
  /** Whether the viewer may add a note. */
  readonly mayReply: boolean;
  readonly address: IncidentTopic;
}

type IncidentTopic = Extract<Topic, { readonly kind: 'incident' }>;

/** One user's note on an incident. */
export interface IncidentNote {
  readonly id: string;
  readonly who: string;
  readonly atMs: number;
  /** The author is handling the incident. */
  readonly isOnIt: boolean;
  readonly text: string;
  readonly snoozedUntilMs?: number;
}

/** One occurrence of an incident. */
export interface OccurrenceRow extends Omit<IncidentSummary, 'sinceMs'> {
  readonly sinceMs: number;
  /** Absent while it is active. */
  readonly untilMs?: number;
  /** No dashboard was running when it ended, so `untilMs` may be too late. */
  readonly isLate?: boolean;
  /** The highest observed number of affected nodes. */
  readonly nodes: number;
  /** Its notes. */
  readonly said: readonly string[];
  readonly address: IncidentTopic;
}

interface IncidentsView {
  readonly kind: 'incidents';
  /** The newest first. */
  readonly past: Rows<OccurrenceRow>;
  /** False if the viewer may not read the history. */
  readonly isKnown: boolean;
  /** Whether this dashboard may record incidents. */
  readonly isWritten: boolean;
}

export interface IncidentView {
  readonly kind: 'incident';
  /** The cluster's label in the URL. */
  readonly cluster: string;
  /** False if the URL refers to another cluster. */
  readonly isHere: boolean;
  /** Set if the incident is active. */
  readonly present?: IncidentRow;
  /** Set if it has ended. Both are absent if it is unknown. */
  readonly past?: OccurrenceRow;
  /** Its other occurrences in the last week. */
  readonly others: readonly OccurrenceRow[];
}

/** The Incidents page: what is wrong now. */
export interface NowView {
  readonly kind: 'now';
  /** Most severe first. */
  readonly incidents: Rows<IncidentRow>;
  /** How many incidents are snoozed. They come last. */
  readonly snoozed: number;
  /** The most recent resolved incidents. */
  readonly past: readonly OccurrenceRow[];
  /** Counts of what is healthy. */
  readonly calm: {
    readonly waits: number;
    readonly runs: number;
    readonly plans: number;
    readonly nodes: number;
    readonly servers: number;
  };
  /** Warnings about data that could not be read, so that missing data is not mistaken for health. */
  readonly unseen: readonly string[];
}

export interface MissingKey {
  readonly id: string;
  /** The awaited key, or the awaited pattern and how many of its keys are needed. */
  readonly what: string;
  /** Absent for a pattern. */
  readonly key?: string;
  /** A sentence that explains why there is no value. */
  readonly story: string;
  /** Nothing is working on the value. */
  readonly isStalled: boolean;
  readonly sinceMs: number;
  readonly waiters: NameSample;
}

export interface WaitsView {
  readonly kind: 'waits';
  readonly missing: Rows<MissingKey>;
  /** How many of the keys are stalled. */
  readonly stalled: number;
  /** Warnings about data that could not be read. */
  readonly unseen: readonly string[];
}

export interface Waiter {
  readonly id: string;
  readonly who: string;
  readonly node: string;
  /** Where in its manifest it waits: `File[/etc/a] (site.pp:12)`. */
  readonly place?: string;
  readonly run?: string;
  /** The server that it is connected to. */
  readonly server?: string;
  readonly sinceMs: number;
  readonly isStalled: boolean;
}

/** One link in the chain from a missing key to its cause: `who` publishes `key`, but waits for the next link's key first. */
export interface ChainLink {
  readonly id: string;
  readonly key: string;
  /** Absent if the key is undeclared, or hidden from the viewer. */
  readonly who?: string;
  /** Where in its manifest `who` publishes the key. */
  readonly publishedBy?: string;
  /** Where in its manifest `who` is blocked, waiting for the next link's key. */
  readonly waitsAt?: string;
}

interface WaitView {
  readonly kind: 'wait';
  readonly key: string;
  /** Why the key has no value. Absent: it has one. */
  readonly story?: string;
  readonly advice?: string;
  readonly isStalled: boolean;
  readonly chain: readonly ChainLink[];
  /** Set for a deadlock: the last link waits for this earlier key of the chain, which closes the cycle. */
  readonly closes?: string;
  readonly waiters: Rows<Waiter>;
  readonly actions: readonly Action[];
}

export const noPuppetRun = 'no Puppet run';

export interface NodeRow {
  readonly id: string;
  readonly node: string;
  readonly tone: StatusTone;
  /** 'away', 'applying', 'waiting', the last outcome of Puppet, or else `noPuppetRun`. */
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
