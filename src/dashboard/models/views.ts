/** Each topic's view, as plain data. Rows have an `id` that identifies them while their list changes. */
import type { SchedulesView, TurnsView } from './site-views.ts';
import type { Action, Happening, Link, Names, Rows, Tone } from './parts.ts';
import type { Topic } from './topics.ts';
import type { NetGameView } from './net-game.ts';
import type { PlanNetView } from './plan-net.ts';

/** An incident in a few sentences. */
export interface ToldIncident {
  /** Stands in its address. It stays the same for the same cause. */
  readonly id: string;
  /** What has happened, without a time: 'db9 is offline'. */
  readonly what: string;
  /** How the time is added: 'since 02:41' for a state, 'at 02:41' for an event. */
  readonly moment: 'since' | 'at';
  /** When the trouble began. */
  readonly sinceMs?: number;
  /** What follows from it, in whole sentences. */
  readonly effect: string;
}

/** One cause, however many suffer from it. */
export interface IncidentRow extends ToldIncident {
  /** `question`: a person has to decide. `caution`: no harm yet. */
  readonly weight: 'bad' | 'question' | 'caution';
  /** When those who wait get an error. */
  readonly failsAtMs?: number;
  /** What to do, in a sentence. */
  readonly next: string;
  readonly actions: readonly Action[];
  /** Who waits because of it. */
  readonly held: Names;
  /** All that is wrong because of it, each with the page that says more. */
  readonly details: readonly Link[];
  readonly notes: readonly IncidentNote[];
  /** Whether the viewer can say something about it. */
  readonly mayReply: boolean;
  readonly address: IncidentTopic;
}

type IncidentTopic = Extract<Topic, { readonly kind: 'incident' }>;

/** What one person says about an incident. */
export interface IncidentNote {
  readonly id: string;
  readonly who: string;
  readonly atMs: number;
  readonly isOnIt: boolean;
  readonly text: string;
  readonly snoozedUntilMs?: number;
}

/** One time that an incident has happened. */
export interface PastIncident extends Omit<ToldIncident, 'sinceMs'> {
  readonly sinceMs: number;
  /** Absent: it goes on. */
  readonly untilMs?: number;
  /** It may have ended earlier, but nobody looked. */
  readonly isLate?: boolean;
  /** How many nodes it concerned, at the worst moment that was seen. */
  readonly nodes: number;
  /** What people said about it. */
  readonly said: readonly string[];
  readonly address: IncidentTopic;
}

interface IncidentsView {
  readonly kind: 'incidents';
  /** The newest first. */
  readonly past: Rows<PastIncident>;
  /** False: the policies don't let the viewer see them. */
  readonly isKnown: boolean;
  /** Whether this dashboard may write them down. */
  readonly isWritten: boolean;
}

export interface IncidentView {
  readonly kind: 'incident';
  /** As in the address. */
  readonly cluster: string;
  /** False: the address is about another cluster. */
  readonly isHere: boolean;
  /** If it goes on. */
  readonly present?: IncidentRow;
  /** If it is over. Both are absent if nobody remembers it. */
  readonly past?: PastIncident;
  /** The other times in the last week. */
  readonly others: readonly PastIncident[];
}

export interface NowView {
  readonly kind: 'now';
  /** What does most harm comes first. */
  readonly incidents: Rows<IncidentRow>;
  /** How many of them somebody has snoozed. They are the last ones. */
  readonly snoozed: number;
  /** The latest that are over. */
  readonly past: readonly PastIncident[];
  /** What goes on as it should. */
  readonly calm: {
    readonly waits: number;
    readonly runs: number;
    readonly plans: number;
    readonly nodes: number;
    readonly servers: number;
  };
  /** What could not be looked at, and why: a page that says 'nothing is wrong' must say this, too. */
  readonly unseen: readonly string[];
}

export interface MissingKey {
  readonly id: string;
  /** The key; or the pattern, with the awaited number. */
  readonly what: string;
  /** Absent for a pattern. */
  readonly key?: string;
  readonly story: string;
  /** Nobody is at work on it. */
  readonly isStalled: boolean;
  readonly sinceMs: number;
  readonly waiters: Names;
}

export interface WaitsView {
  readonly kind: 'waits';
  readonly missing: Rows<MissingKey>;
  /** How many nobody is at work on. */
  readonly stalled: number;
  readonly unseen: readonly string[];
}

export interface Waiter {
  readonly id: string;
  readonly who: string;
  readonly node: string;
  /** `File[/etc/a] (site.pp:12)` */
  readonly place?: string;
  readonly run?: string;
  /** The server that it is connected to. */
  readonly server?: string;
  readonly sinceMs: number;
  readonly isStalled: boolean;
}

/** One step of the way from a missing key to its cause: `who` publishes `key`, but waits for the next link's key first. */
export interface ChainLink {
  readonly id: string;
  readonly key: string;
  /** Absent: nobody has announced it, or the viewer may not know. */
  readonly who?: string;
  /** What publishes the key. */
  readonly publishedBy?: string;
  /** Where `who` waits before that. */
  readonly waitsAt?: string;
}

export interface WaitView {
  readonly kind: 'wait';
  readonly key: string;
  /** Why the key has no value. Absent: it has one. */
  readonly story?: string;
  readonly advice?: string;
  readonly isStalled: boolean;
  readonly chain: readonly ChainLink[];
  /** The chain's last link waits for this key of the chain: these wait for each other. */
  readonly closes?: string;
  readonly waiters: Rows<Waiter>;
  readonly actions: readonly Action[];
}

export interface NodeRow {
  readonly id: string;
  readonly node: string;
  readonly tone: Tone;
  /** 'away', 'applying', 'waiting', the last outcome of Puppet, or else 'connected'. */
  readonly status: string;
  readonly detail: string;
  /** Absent if it has never run. */
  readonly sinceMs?: number;
  /** Its connection, its facts and its turns. */
  readonly about: string;
  readonly lastOrder?: LastOrder;
}

export interface LastOrder {
  readonly plan: string;
  readonly run: string;
  readonly step: string;
  /** Of the run. */
  readonly title: string;
  readonly tone: Tone;
  readonly status: string;
  readonly sinceMs: number;
}

interface NodesView {
  readonly kind: 'nodes';
  /** Those in trouble first. */
  readonly nodes: Rows<NodeRow>;
  readonly counts: Readonly<Record<string, { readonly tone: Tone; readonly count: number }>>;
  /** Why the filter finds none, if it has a mistake. */
  readonly problem?: string;
}

export interface RunRow {
  readonly id: string;
  readonly run: string;
  readonly tone: Tone;
  readonly status: string;
  readonly detail: string;
  readonly sinceMs: number;
  readonly isGoingOn: boolean;
}

export interface NodeWait {
  readonly id: string;
  readonly place?: string;
  readonly keys: readonly string[];
  readonly pattern?: string;
  readonly sinceMs: number;
  readonly story: string;
  readonly advice: string;
  /** Nobody is at work on what it waits for. */
  readonly isStalled: boolean;
}

export interface OwedKey {
  readonly id: string;
  readonly key: string;
  readonly place?: string;
  /** How many wait for it. */
  readonly waiters: number;
  readonly sinceMs: number;
}

/** The node works with a value that has been replaced since. */
export interface OutdatedValue {
  readonly id: string;
  readonly key: string;
  readonly used: number;
  readonly present: number;
}

/** What the node was told to do. */
export interface NodeOrder {
  readonly id: string;
  readonly plan: string;
  readonly run: string;
  readonly step: string;
  readonly tone: Tone;
  readonly status: string;
  readonly detail: string;
  readonly work: string;
  readonly sinceMs: number;
  readonly output?: ShownOutput;
}

export interface NodeView {
  readonly kind: 'node';
  readonly node: string;
  readonly isKnown: boolean;
  readonly tone: Tone;
  readonly status: string;
  /** It has no connection since then. */
  readonly awaySinceMs?: number;
  /** Its last sign, if nothing tells whether it is connected. */
  readonly lastSeenMs?: number;
  /** Facts about its relay, as name and text. */
  readonly facts: readonly { readonly name: string; readonly text: string }[];
  readonly waits: readonly NodeWait[];
  readonly owes: readonly OwedKey[];
  /** The newest first. */
  readonly orders: readonly NodeOrder[];
  readonly runs: readonly RunRow[];
  /** Restarts that were due and have not been made: 'Service[nginx]'. */
  readonly restartsOwed: readonly string[];
  readonly outdated: readonly OutdatedValue[];
  readonly actions: readonly Action[];
}

export type ShownValue =
  | { readonly kind: 'text'; readonly text: string; readonly isWhole: boolean }
  | { readonly kind: 'bytes'; readonly size: number }
  /** Its producer marked it as sensitive, so it never reaches the page. */
  | { readonly kind: 'sensitive' };

export interface FutureUse {
  readonly id: string;
  readonly node: string;
  readonly run: string;
  readonly generation: number;
  readonly isOld: boolean;
}

export interface FutureView {
  readonly kind: 'future';
  readonly key: string;
  /** 'absent': nobody has announced it. 'hidden': the viewer may not see it. */
  readonly state: 'pending' | 'resolved' | 'rejected' | 'expired' | 'absent' | 'hidden';
  readonly tone: Tone;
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
  readonly tone: Tone;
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
  /** '' if nobody has named it. */
  readonly name: string;
  readonly clusterId: string;
  readonly actions: readonly Action[];
  readonly servers: readonly ServerRow[];
  /** The newest first. */
  readonly leaders: readonly Happening[];
  /** What changed in the last hour, the newest first. */
  readonly changes: readonly Happening[];
  readonly unseen: readonly string[];
}

export interface PlanRunRow {
  readonly id: string;
  readonly plan: string;
  /** The plan's name, or what an ad hoc run does. */
  readonly title: string;
  readonly run: string;
  readonly tone: Tone;
  readonly status: string;
  readonly detail: string;
  readonly startedAtMs: number;
  readonly startedBy: string;
}

/** A run that a schedule will begin. */
export interface ComingRun {
  readonly schedule: string;
  readonly plan: string;
  readonly by: string;
  /** The time where the schedule is from. */
  readonly time: string;
  readonly atMs: number;
  /** Why nothing has begun the last time. */
  readonly leftOut?: string;
}

interface PlanRunsView {
  readonly kind: 'plan-runs';
  /** The first ones, in their order. */
  readonly coming: readonly ComingRun[];
  /** The newest first. */
  readonly runs: Rows<PlanRunRow>;
}

/** Whether a page shows what nodes print there at once, or only when somebody asks for it. */
export type ShownOutput = 'open' | 'closed';

export interface PrintedLine {
  /** Its number. */
  readonly id: number;
  readonly text: string;
}

/** What some nodes have printed, if it is the same. A node that is still at work stands alone. */
export interface PrintedGroup {
  readonly id: string;
  readonly nodes: Names;
  readonly tone: Tone;
  readonly status: string;
  /** The last ones. */
  readonly lines: readonly PrintedLine[];
  /** Why there are none. */
  readonly none?: string;
  /** There were more before these. The command prints all. */
  readonly command?: string;
}

interface OutputView {
  readonly kind: 'output';
  /** Those in trouble first. */
  readonly groups: readonly PrintedGroup[];
  /** How many nodes are not shown. */
  readonly others: number;
}

export interface TargetRow {
  readonly id: string;
  readonly node: string;
  readonly tone: Tone;
  readonly status: string;
  readonly reason: string;
  readonly attempt: number;
  readonly sinceMs?: number;
  /** When its first try began and its last one ended: its place on the time axis. */
  readonly beganAtMs?: number;
  readonly endedAtMs?: number;
}

export interface StepRow {
  readonly id: string;
  readonly name: string;
  readonly tone: Tone;
  readonly status: string;
  readonly reason: string;
  /** What it does, or what a person is asked. */
  readonly work: string;
  readonly require: readonly string[];
  /** How many targets stand how, for one bar. Empty if the step asks a person. */
  readonly counts: readonly { readonly status: string; readonly tone: Tone; readonly count: number }[];
  /** All targets if they are few. Otherwise the first of those that are neither ok nor still to come. */
  readonly notable: readonly TargetRow[];
  /** When its first target began and its last one ended: its place on the time axis. */
  readonly beganAtMs?: number;
  readonly endedAtMs?: number;
  readonly actions: readonly Action[];
  /** Absent: its nodes print nothing, or have not begun. */
  readonly output?: ShownOutput;
}

export interface PlanRunView {
  readonly kind: 'plan-run';
  readonly plan: string;
  /** The plan's name, or what an ad hoc run does. */
  readonly title: string;
  readonly run: string;
  readonly isKnown: boolean;
  readonly tone: Tone;
  readonly status: string;
  readonly cause?: string;
  readonly description?: string;
  readonly isNoop: boolean;
  readonly startedAtMs?: number;
  readonly startedBy?: string;
  readonly endedAtMs?: number;
  readonly steps: readonly StepRow[];
  /** Of the step that the topic names. */
  readonly targets?: Rows<TargetRow>;
  readonly actions: readonly Action[];
}

export type View =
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
