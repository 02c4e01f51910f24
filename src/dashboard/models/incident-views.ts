/** The views of incidents, present and past. */
import type { Action, Link, NameSample, Rows } from './parts.ts';
import type { Topic } from './topics.ts';

/** In characters. */
export const noteLengthMax = 500;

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
  /** How many nodes it is about. A new note covers these. */
  readonly nodeCount: number;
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
  /** The nodes that the incident has affected only since the note was written: 'web3 and web4'. */
  readonly excludes?: string;
  /** The note has a snooze that no longer applies: the incident has got worse, or may have ended while nobody was recording. */
  readonly snoozeEndedBy?: 'worsening' | 'gap';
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

export interface IncidentsView {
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
